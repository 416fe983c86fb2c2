//! Lists backups, reads their manifests, and pins them against deletion.
//!
//! A backup exists if its manifest exists. The names of the objects contain the revision, the start and the results of
//! verifications, so a few calls list thousands of backups. Manifests are read on demand: a damaged one does not
//! prevent the others from being listed. Lists are *newest first*: by revision within an archive, and by time between
//! archives.
//!
//! Each backup has a folder in its archive, named after its start. There a verification stores `Verified` or `Damaged`,
//! and a drill stores `Proven` or `Disproven`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::TryStreamExt;
use jiff::Timestamp;

use crate::{
    base::{digest::Digest, key::Key, time},
    error::{Error, Result},
    formats::{
        authenticity,
        layout::{
            ATTACHMENTS, ArchivePath, BackupId, ENCRYPTED_DATA, FOR_GOOD, Kind, ObjectPath, PIN,
            Raised, VERSION,
        },
        manifest::Manifest,
    },
    stores::{Entry, Span, Store},
};

/// The content of a pin, and of other objects of which only the name matters.
pub(crate) const MARKER: &[u8] = b"{}\n";
/// A manifest has a few kilobytes plus the spec, which Kubernetes limits to 1.5 MB.
const MAX_MANIFEST_SIZE: u64 = 8 << 20;

/// A backup whose manifest is in the store, as the list shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The archive that contains it.
    pub archive: ArchivePath,
    /// Its ID.
    pub id: BackupId,
    /// When the manifest was written, by the clock of the store.
    pub committed: Timestamp,
    /// The size of the data. Absent if there is no data.
    pub stored_size: Option<u64>,
    /// When a verification or a restore drill last found the backup good.
    pub verified: Option<Timestamp>,
    /// When the backup last failed a verification or a restore drill. `None` if it never did, or a later success has
    /// cleared the failure.
    pub damaged: Option<Timestamp>,
    /// When a client last pinned it in order to read it, for instance for a restore, by the clock of the store.
    pub wanted: Option<Timestamp>,
    /// Whether retention keeps the backup indefinitely, see [`crate::deleting::keep`].
    pub is_kept: bool,
    /// When most of its keys had vanished, if retention has recorded that.
    pub dropped: Option<Timestamp>,
    /// When a user last released it from its holds.
    pub released: Option<Timestamp>,
    /// Whether it has failed a restore drill, and passed none since. [`Self::damaged`] is then the time of that drill,
    /// or of a later failed verification.
    pub(crate) is_disproven: bool,
    /// All objects in its folder except manifests.
    pub(crate) others: Vec<Key>,
    /// Whether its folder has another manifest. That happens only if a person has copied a backup there. Deleting this
    /// backup then deletes only its manifest, because the other backup may need the rest.
    pub(crate) shares_its_folder: bool,
}

impl Listed {
    /// Whether a client has [pinned](pin) the backup within the last [`PIN`], and so may still be reading it. `now` is
    /// the present time of the store.
    pub fn is_read(&self, now: Timestamp) -> bool {
        self.wanted.is_some_and(|time| now.duration_since(time) < PIN)
    }

    /// Whether its data is encrypted, judging by the name of that object.
    pub fn is_encrypted(&self) -> bool {
        self.archive.object(self.id, ENCRYPTED_DATA).is_ok_and(|key| self.others.contains(&key))
    }

    /// Whether its folder has the object with attachments: small files stored with an encrypted backup, such as the
    /// keys of a control plane.
    pub fn has_attachments(&self) -> bool {
        self.archive.object(self.id, ATTACHMENTS).is_ok_and(|key| self.others.contains(&key))
    }

    /// Whether the backup has failed a restore drill although its bytes may be intact. A failure is stored only once a
    /// newer backup has passed the drill, because until then the cause may be the image or the drill itself.
    pub fn is_disproven(&self) -> bool {
        self.is_disproven
    }

    /// The time of each restore drill, and whether the backup passed it.
    pub fn drills(&self) -> impl Iterator<Item = (Timestamp, bool)> {
        self.others.iter().filter_map(|key| match ObjectPath::parse(key)?.kind {
            Kind::Proven(time) => Some((time, true)),
            Kind::Disproven(time) => Some((time, false)),
            _ => None,
        })
    }

    /// The restores of the backup that have [recorded](record_restore) their revision.
    pub fn restores(&self) -> impl Iterator<Item = Raised> {
        self.others.iter().filter_map(|key| match ObjectPath::parse(key)?.kind {
            Kind::Raised(raised) => Some(raised),
            _ => None,
        })
    }

    /// Why the backup counts as damaged, judging by the listing. A restore uses such a backup only if its ID is given,
    /// and retention does not count it as a good one.
    ///
    /// `expected_size` is the size of the data according to the manifest, if that was read.
    pub fn flaw(&self, expected_size: Option<u64>) -> Option<String> {
        match (self.stored_size, expected_size, self.damaged) {
            (None, ..) => Some("its data is not in the store; delete it".to_owned()),
            (Some(size), Some(expected_size), _) if size != expected_size => Some(format!(
                "its data has {size} bytes, but its manifest says {expected_size}; delete it"
            )),
            (.., Some(time)) if self.is_disproven => Some(format!(
                "it failed a restore drill that a newer backup passed at {time}; use a newer backup"
            )),
            (.., Some(time)) => Some(format!(
                "it was found damaged when it was read back at {time}; verify it again, or delete it"
            )),
            _ => None,
        }
    }
}

/// A manifest and the digest of its bytes, by which a restore recognizes exactly this backup.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed {
    /// The manifest.
    pub manifest: Manifest,
    /// The SHA-256 of the manifest's bytes.
    pub digest: Digest,
}

/// The backups of one archive, newest first.
pub async fn list(store: &dyn Store, archive: &ArchivePath) -> Result<Vec<Listed>> {
    list_below(store, &archive.folder()?).await
}

/// The backups of all clusters with this name, present and earlier ones, newest first.
pub async fn list_of_name(
    store: &dyn Store,
    namespace: &str,
    cluster: &str,
) -> Result<Vec<Listed>> {
    list_below(store, &ArchivePath::folder_of_name(namespace, cluster)?).await
}

/// The backups of all clusters in the store, newest first.
pub async fn list_of_all(store: &dyn Store) -> Result<Vec<Listed>> {
    // The layout's version is the top folder of all archives.
    list_below(store, &VERSION.parse()?).await
}

/// The backups that were begun in this second: one at most, unless a person has copied another.
pub async fn list_in(
    store: &dyn Store,
    archive: &ArchivePath,
    start: Timestamp,
) -> Result<Vec<Listed>> {
    list_below(store, &archive.backup(start)?).await
}

async fn list_below(store: &dyn Store, folder: &Key) -> Result<Vec<Listed>> {
    Ok(backups_in(folders_below(store, folder).await?))
}

/// The committed backups in these folders, newest first.
pub(crate) fn backups_in(folders: BTreeMap<(ArchivePath, Timestamp), Folder>) -> Vec<Listed> {
    let folders = folders.into_iter();
    let backups = folders.flat_map(|((archive, start), folder)| folder.list(&archive, start));
    newest_first(backups.collect())
}

/// Sorts backups, newest first. Within an archive the ID decides, which sorts by revision. Revisions of different
/// archives cannot be compared, so the archives are merged by [`sort_key`].
fn newest_first(backups: Vec<Listed>) -> Vec<Listed> {
    let mut by_archive: BTreeMap<ArchivePath, Vec<Listed>> = BTreeMap::new();
    let mut sorted = Vec::with_capacity(backups.len());
    for listed in backups {
        by_archive.entry(listed.archive.clone()).or_default().push(listed);
    }
    for archive in by_archive.values_mut() {
        archive.sort_by_key(|listed| listed.id);
    }
    // An exhausted archive has the lowest key, `None`, so it is only picked when all are exhausted.
    while let Some(archive) =
        by_archive.values_mut().max_by_key(|archive| archive.last().map(sort_key))
    {
        let Some(newest) = archive.pop() else { break };
        sorted.push(newest);
    }
    sorted
}

/// Orders backups of different archives by time: a newer backup has a greater key.
///
/// The start decides, because it is part of the ID and survives a copy of the store. If the store dates the manifest
/// before that start, the writer's clock was ahead, and the store's time is used. Starts have whole seconds, so the
/// exact time of the manifest and then the revision break ties.
pub(crate) fn sort_key(listed: &Listed) -> (Timestamp, Timestamp, u64) {
    let committed = time::whole_second(listed.committed);
    (listed.id.start().min(committed), listed.committed, listed.id.revision())
}

/// Lists the archives with backups below `folder`, or in the whole store. Unfinished backups count, so that `prune` can
/// remove them. An archive that only has a change log is left out.
pub async fn archives(store: &dyn Store, folder: Option<&Key>) -> Result<BTreeSet<ArchivePath>> {
    let all = VERSION.parse()?;
    let folder = folder.unwrap_or(&all);
    let folders = folders_below(store, folder).await?.into_keys().map(|(archive, _)| archive);
    let unfinished = store.unfinished(folder).await?;
    let unfinished = unfinished.iter().filter_map(|upload| ObjectPath::parse(&upload.key));
    Ok(folders.chain(unfinished.map(|path| path.archive)).collect())
}

/// Lists the folders of all backups, committed or not, by archive and start of the backup.
pub(crate) async fn folders_below(
    store: &dyn Store,
    folder: &Key,
) -> Result<BTreeMap<(ArchivePath, Timestamp), Folder>> {
    let mut folders: BTreeMap<_, Folder> = BTreeMap::new();
    let mut entries = store.list(folder);
    while let Some(entry) = entries.try_next().await? {
        if let Some(path) = ObjectPath::parse(&entry.key) {
            folders.entry((path.archive, path.start)).or_default().entries.push((path.kind, entry));
        }
    }
    Ok(folders)
}

/// The objects in the folder of a backup.
#[derive(Debug, Default)]
pub(crate) struct Folder {
    pub(crate) entries: Vec<(Kind, Entry)>,
}

impl Folder {
    pub(crate) fn is_committed(&self) -> bool {
        self.entries.iter().any(|(kind, _)| matches!(kind, Kind::Manifest(_)))
    }

    /// Describes the backup of each manifest in the folder. There is at most one, unless a person has copied another.
    fn list(&self, archive: &ArchivePath, start: Timestamp) -> Vec<Listed> {
        let others = || self.entries.iter().filter(|(kind, _)| !matches!(kind, Kind::Manifest(_)));
        let checks = self.last_checks();
        // Any later success clears a failed verification, but only a drill clears a failed drill, because a backup with
        // intact bytes may still fail to restore.
        let passed = checks.verified.max(checks.proven);
        let damaged = checks.damaged.filter(|failure| !failure.is_cleared_by(passed));
        let disproven = checks.disproven.filter(|failure| !failure.is_cleared_by(checks.proven));
        // A pin with the time `FOR_GOOD` keeps the backup indefinitely, and does not mean that a client reads it.
        let pins =
            others().filter(|(kind, _)| matches!(kind, Kind::Wanted(time) if *time != FOR_GOOD));
        let wanted = pins.map(|(_, entry)| entry.modified).max();
        let is_kept = others().any(|(kind, _)| *kind == Kind::Wanted(FOR_GOOD));
        let manifests = self.entries.len().saturating_sub(others().count());
        let data = others().find(|(kind, _)| *kind == Kind::Data);
        let listed = |(kind, entry): &(Kind, Entry)| {
            let Kind::Manifest(revision) = *kind else { return None };
            Some(Listed {
                archive: archive.clone(),
                id: BackupId::new(revision, start),
                committed: entry.modified,
                stored_size: data.map(|(_, entry)| entry.size),
                verified: passed.map(|check| check.time_in_name),
                damaged: damaged.max(disproven).map(|check| check.time_in_name),
                is_disproven: disproven.is_some(),
                wanted,
                is_kept,
                dropped: checks.dropped.map(|it| it.time_in_name),
                released: checks.released.map(|it| it.time_in_name),
                others: others().map(|(_, entry)| entry.key.clone()).collect(),
                shares_its_folder: manifests > 1,
            })
        };
        self.entries.iter().filter_map(listed).collect()
    }

    fn last_checks(&self) -> LastChecks {
        let mut checks = LastChecks::default();
        for (kind, entry) in &self.entries {
            let (last, time_in_name) = match *kind {
                Kind::Verified(time) => (&mut checks.verified, time),
                Kind::Damaged(time) => (&mut checks.damaged, time),
                Kind::Proven(time) => (&mut checks.proven, time),
                Kind::Disproven(time) => (&mut checks.disproven, time),
                Kind::Dropped(time) => (&mut checks.dropped, time),
                Kind::Released(time) => (&mut checks.released, time),
                _ => continue,
            };
            let check = CheckTime { stored_second: entry.modified.as_second(), time_in_name };
            *last = (*last).max(Some(check));
        }
        checks
    }
}

/// When a backup last got each result of a verification or a restore drill, and each marker of a hold. `None` means
/// never, and sorts first.
#[derive(Default)]
struct LastChecks {
    verified: Option<CheckTime>,
    damaged: Option<CheckTime>,
    proven: Option<CheckTime>,
    disproven: Option<CheckTime>,
    dropped: Option<CheckTime>,
    released: Option<CheckTime>,
}

/// When a result was recorded. Sorts by the store's clock first, because the checker's clock may have been ahead.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CheckTime {
    stored_second: i64,
    /// By the checker's clock.
    time_in_name: Timestamp,
}

impl CheckTime {
    /// Whether `success` came after this failure. The times have whole seconds, and in a tie the failure counts.
    fn is_cleared_by(self, success: Option<Self>) -> bool {
        success.is_some_and(|success| success > self)
    }
}

/// Reads the manifest of a backup. Fails if it does not match its path, or if the store has keys and none of them has
/// signed it.
pub async fn read(store: &dyn Store, archive: &ArchivePath, id: BackupId) -> Result<Committed> {
    Ok(read_with_bytes(store, archive, id).await?.0)
}

/// Like [`read`], and also returns the bytes as they are stored.
pub async fn read_with_bytes(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
) -> Result<(Committed, Bytes)> {
    let key = archive.manifest(id)?;
    let bytes = store.get(&key, Span::ALL).await?.bytes(MAX_MANIFEST_SIZE).await?;
    let what = format!("backup {id} of {archive}");
    let manifest = Manifest::from_bytes(&what, &bytes)?;
    // The signature covers the path that the manifest names, which need not be the path that was read.
    let authenticated = authenticity::check_manifest(&store.keys(), &what, &manifest, &bytes);
    if manifest.id != id || manifest.archive().ok().as_ref() != Some(archive) {
        let claimed = &manifest.cluster;
        let is_in_copied_folder =
            manifest.id == id && manifest.archive().is_ok_and(|own| own.uid() == archive.uid());
        if is_in_copied_folder && !authenticated.as_ref().is_err_and(Error::is_not_authentic) {
            return Err(Error::other_name(&what, &claimed.namespace, &claimed.name));
        }
        return Err(Error::damaged(
            what,
            format!(
                "its manifest belongs to backup {} of {}/{}/{}; was it copied here by hand?",
                manifest.id, claimed.namespace, claimed.name, claimed.uid
            ),
        ));
    }
    authenticated?;
    Ok((Committed { manifest, digest: Digest::of(&bytes) }, bytes))
}

/// Records in the folder of the backup that a client reads it, so that retention keeps it for a day. Clients call this
/// before they begin to read, and again when they continue.
pub async fn pin(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    now: Timestamp,
) -> Result<()> {
    put_marker(store, &archive.wanted(id, now)?).await
}

/// Records in the folder of the backup which revisions a restored etcd will use, so that the next restore avoids them.
pub async fn record_restore(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
    raised: Raised,
) -> Result<()> {
    put_marker(store, &archive.raised(id, raised)?).await
}

async fn put_marker(store: &dyn Store, key: &Key) -> Result<()> {
    let lock_until = None;
    store.put_if_absent(key, Bytes::from_static(MARKER), lock_until).await.map(drop)
}

#[cfg(test)]
mod tests;
