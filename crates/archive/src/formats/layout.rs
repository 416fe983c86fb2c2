//! The keys of a backup's objects, and the facts encoded in them.
//!
//! `v1/<namespace>/<cluster>/<uid>/snapshots/<UTC start>/<object>`. The version, the namespace and the UID are in
//! the path. So clusters never share a folder, and a cluster that is created again with the same name does not
//! continue the backups of the earlier one.
//!
//! The last revision of a snapshot is only known after its last byte, and object stores cannot rename. So the folder is
//! named after the start, and the manifest, which is written last, has the revision in its name. A list shows both.
//!
//! Outside Kubernetes there is no namespace and no UID. The namespace is then `_`, which is no valid name in
//! Kubernetes, and the UID is `etcd-` with the cluster ID of etcd. That ID is a hash of the first members' peer
//! URLs and the cluster token. So it is not unique: a cluster that is recreated or restored with the same URLs and
//! token has the same ID, and so have all single etcds with default settings. Before a backup is written, the
//! newest one must be compared with etcd. A UID of the user's choice avoids the ambiguity.

use std::fmt;
use std::str::FromStr;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    base::{
        digest::Digest,
        key::{Key, check_segment},
        time,
    },
    error::{Error, Result},
};

/// The version of the layout: the first segment of every key.
pub const VERSION: &str = "v1";
/// The namespace of clusters that have none.
pub const OUTSIDE_KUBERNETES: &str = "_";
/// The folder of the backups within an archive.
const SNAPSHOTS: &str = "snapshots";
/// The object with the snapshot's bytes in gzip.
pub const DATA: &str = "data.db.gz";
/// The same, encrypted.
pub const ENCRYPTED_DATA: &str = "data.db.gz.age";
/// The key file of an encrypted backup, encrypted to the escrow recipients.
pub const ESCROWED_KEYS: &str = "key.age";
/// The files that are attached to an encrypted backup, see [`crate::attachments`].
pub const ATTACHMENTS: &str = "files.age";
/// Users may write this instead of an ID: the newest backup that is not known to be damaged.
pub const LATEST: &str = "latest";
/// How long a backup is kept after a client has read it. A restore over a slow line may take long, and its
/// container may be restarted many times.
pub const PIN: SignedDuration = SignedDuration::from_hours(24);
/// The time in the name of the marker that keeps a backup indefinitely, see [`crate::deleting::keep`].
pub(crate) const FOR_GOOD: Timestamp = Timestamp::constant(253_370_764_800, 0);
/// Times from here to [`FOR_GOOD`], the years 9997 and 9998, name markers of the kind [`Kind::Held`].
const HELD: Timestamp = Timestamp::constant(253_307_692_800, 0);
/// The object that reserves a folder for one writer.
pub const ATTEMPT: &str = "attempt.json";

/// The ID of a backup within its archive: `000000000001e240-20261122T164906Z`. Sorts by revision, then by start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BackupId {
    revision: u64,
    start: Timestamp,
}

impl BackupId {
    /// `revision` is the last one in the snapshot, `start` the time at which the snapshot was begun.
    pub fn new(revision: u64, start: Timestamp) -> Self {
        Self { revision, start: time::whole_second(start) }
    }

    /// The last revision in the backup.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// When the snapshot was begun, in whole seconds.
    pub fn start(&self) -> Timestamp {
        self.start
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.revision, time::print(self.start))
    }
}

impl FromStr for BackupId {
    type Err = Error;

    /// Accepts upper and lower case, because names in Kubernetes are lower case.
    fn from_str(text: &str) -> Result<Self> {
        let parse = |text: &str| {
            let (revision, start) = text.split_once('-')?;
            let revision = u64::from_str_radix(revision, 16).ok()?;
            Some(Self { revision, start: time::parse(&start.to_ascii_uppercase())? })
        };
        parse(text).filter(|id| id.to_string().eq_ignore_ascii_case(text)).ok_or_else(|| {
            Error::BadInput(format!(
                "invalid backup ID {text:?}; run `list` to see the IDs, such as 000000000001e240-20261122T164906Z"
            ))
        })
    }
}

impl TryFrom<String> for BackupId {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

impl From<BackupId> for String {
    fn from(id: BackupId) -> Self {
        id.to_string()
    }
}

/// The archive of one cluster: the folder of its backups.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ArchivePath {
    namespace: String,
    cluster: String,
    uid: String,
}

impl ArchivePath {
    /// The archive of a Cluster object. Each part must be one plain name.
    pub fn new(namespace: &str, cluster: &str, uid: &str) -> Result<Self> {
        let [namespace, cluster, uid] =
            [("namespace", namespace), ("cluster", cluster), ("UID", uid)]
                .map(|(what, name)| checked(what, name));
        Ok(Self { namespace: namespace?, cluster: cluster?, uid: uid? })
    }

    /// The archive of an etcd cluster outside Kubernetes, by a name of the user's choice and the
    /// cluster ID that etcd reports.
    pub fn outside_kubernetes(cluster: &str, etcd_cluster_id: u64) -> Result<Self> {
        Self::new(OUTSIDE_KUBERNETES, cluster, &format!("etcd-{etcd_cluster_id:016x}"))
    }

    /// The namespace, or [`OUTSIDE_KUBERNETES`].
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The cluster's name.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The UID of the Cluster object, or what replaces it outside Kubernetes.
    pub fn uid(&self) -> &str {
        &self.uid
    }

    /// The folder of this archive.
    pub fn folder(&self) -> Result<Key> {
        format!("{VERSION}/{}/{}/{}", self.namespace, self.cluster, self.uid).parse()
    }

    /// The folder of the archives of all clusters with this name, present and earlier ones.
    pub fn folder_of_name(namespace: &str, cluster: &str) -> Result<Key> {
        let [namespace, cluster] = [("namespace", namespace), ("cluster", cluster)]
            .map(|(what, name)| checked(what, name));
        format!("{VERSION}/{}/{}", namespace?, cluster?).parse()
    }

    /// The key of the object which records that another cluster of this name was backed up at the same time.
    pub fn concurrent(&self) -> Result<Key> {
        self.folder()?.join("concurrent.json")
    }

    /// The archive that contains this object.
    pub(crate) fn of(key: &Key) -> Option<Self> {
        let mut segments = key.as_str().split('/');
        (segments.next()? == VERSION).then_some(())?;
        Self::new(segments.next()?, segments.next()?, segments.next()?).ok()
    }

    /// The folder of all backups.
    pub(crate) fn snapshots(&self) -> Result<Key> {
        self.folder()?.join(SNAPSHOTS)
    }

    /// The folder of the backup that was begun in this second.
    pub fn backup(&self, start: Timestamp) -> Result<Key> {
        self.snapshots()?.join(&time::print(start))
    }

    /// The key of an object of a backup.
    pub fn object(&self, id: BackupId, name: &str) -> Result<Key> {
        self.backup(id.start)?.join(name)
    }

    /// The key of an unencrypted backup's data.
    pub fn data(&self, id: BackupId) -> Result<Key> {
        self.object(id, DATA)
    }

    /// The key of a backup's manifest.
    pub fn manifest(&self, id: BackupId) -> Result<Key> {
        self.object(id, &format!("manifest-{:016x}.json", id.revision))
    }

    /// The key of the object which records that a client read the backup at `time`.
    pub fn wanted(&self, id: BackupId, time: Timestamp) -> Result<Key> {
        self.object(id, &format!("wanted-{}.json", time::print(time)))
    }

    /// The key of the object which records that a restore of the backup has raised etcd's revision.
    pub fn raised(&self, id: BackupId, Raised { revision, restore }: Raised) -> Result<Key> {
        self.object(id, &format!("raised-{revision:016x}-{restore:016x}.json"))
    }

    /// The key of the result of a verification that finished at `time`.
    pub fn verification(&self, id: BackupId, time: Timestamp, is_good: bool) -> Result<Key> {
        let word = if is_good { "verified" } else { "damaged" };
        self.object(id, &format!("{word}-{}.json", time::print(time)))
    }

    /// The key of the result of a restore drill that finished at `time`.
    pub fn drill(&self, id: BackupId, time: Timestamp, is_proven: bool) -> Result<Key> {
        let word = if is_proven { "proven" } else { "disproven" };
        self.object(id, &format!("{word}-{}.json", time::print(time)))
    }
}

/// The key of the temporary object with which `listing/clock.rs` reads the clock of the store.
pub(crate) fn clock_probe(folder: &Key, time: Timestamp) -> Result<Key> {
    folder.join(&format!("removing-{}.json", time::print(time)))
}

impl fmt::Display for ArchivePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.namespace, self.cluster, self.uid)
    }
}

fn checked(what: &str, name: &str) -> Result<String> {
    check_segment(name).map_err(|error| Error::BadInput(format!("{what}: {error}")))?;
    Ok(name.to_owned())
}

/// The revision at which a restored etcd continues. Until that etcd has a backup, nothing else shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Raised {
    /// etcd's revision before its first write.
    pub revision: u64,
    /// Identifies the restore. Members that are restored together have the same number.
    pub restore: u64,
}

impl Raised {
    /// The number of the restore with this unique name, such as the members' token.
    pub fn number_of(name: &str) -> u64 {
        let digest = Digest::of(name.as_bytes());
        digest.as_bytes().first_chunk().copied().map_or_default(u64::from_be_bytes)
    }
}

/// The parts of the key of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectPath {
    pub(crate) archive: ArchivePath,
    pub(crate) start: Timestamp,
    pub(crate) kind: Kind,
}

/// The kinds of objects in a backup's folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Attempt,
    Data,
    EscrowedKeys,
    Attachments,
    /// With the last revision of the backup.
    Manifest(u64),
    Verified(Timestamp),
    Damaged(Timestamp),
    Proven(Timestamp),
    Disproven(Timestamp),
    Wanted(Timestamp),
    /// A marker that releases up to 0.1.2 have stored. It is named like [`Self::Wanted`], but is not a pin.
    Held,
    /// Most keys of the backup had vanished at this time, so retention holds it.
    Dropped(Timestamp),
    /// A user has ended the holds that began before this time.
    Released(Timestamp),
    Removing(Timestamp),
    Raised(Raised),
    /// Written by a later version, or by hand.
    Unknown,
}

impl ObjectPath {
    /// `None` for an object that belongs to no backup.
    pub(crate) fn parse(key: &Key) -> Option<Self> {
        let archive = ArchivePath::of(key)?;
        let mut segments = key.as_str().split('/').skip(4);
        let mut next = || segments.next();
        (next()? == SNAPSHOTS).then_some(())?;
        let start = time::parse(next()?)?;
        let kind = Kind::of(next()?);
        segments.next().is_none().then_some(Self { archive, start, kind })
    }
}

impl Kind {
    fn of(name: &str) -> Self {
        match name {
            DATA | ENCRYPTED_DATA => Self::Data,
            ESCROWED_KEYS => Self::EscrowedKeys,
            ATTACHMENTS => Self::Attachments,
            ATTEMPT => Self::Attempt,
            _ => Self::parse_numbered(name).unwrap_or(Self::Unknown),
        }
    }

    fn parse_numbered(name: &str) -> Option<Self> {
        let (word, number) = name.strip_suffix(".json")?.split_once('-')?;
        match word {
            "manifest" => hexadecimal(number).map(Self::Manifest),
            "raised" => {
                let (revision, restore) = number.split_once('-')?;
                let (revision, restore) = (hexadecimal(revision)?, hexadecimal(restore)?);
                Some(Self::Raised(Raised { revision, restore }))
            }
            "verified" => time::parse(number).map(Self::Verified),
            "damaged" => time::parse(number).map(Self::Damaged),
            "proven" => time::parse(number).map(Self::Proven),
            "disproven" => time::parse(number).map(Self::Disproven),
            "wanted" => match time::parse(number)? {
                time if (HELD..FOR_GOOD).contains(&time) => Some(Self::Held),
                time => Some(Self::Wanted(time)),
            },
            "dropped" => time::parse(number).map(Self::Dropped),
            "released" => time::parse(number).map(Self::Released),
            "removing" => time::parse(number).map(Self::Removing),
            _ => None,
        }
    }
}

/// Accepts only the spelling that we write.
fn hexadecimal(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|number| format!("{number:016x}") == text)
}

#[cfg(test)]
mod tests;
