//! Finds the data that was left behind when an etcd was emptied, reverted or replaced under the same cluster name.
//!
//! A backup's [`Lineage`] lists the earlier histories. The sidecar compares each with the new history, and stores the
//! [`Verdict`] as a [`Marker`], which may [settle](crate#terms) it. One archive may hold several histories.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use archive::formats::layout::{ArchivePath, BackupId, OUTSIDE_KUBERNETES};
use archive::formats::lineage::{Earlier, Lineage, Marker, Verdict};

use super::items::Inventory;
use crate::inventory::backup::Backup;

/// An earlier history that is still stored. Its text completes a sentence about the later etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsettled {
    /// Its archive.
    pub archive: ArchivePath,
    /// Its last backup.
    pub backup: BackupId,
    /// `None` until it was compared with the later one.
    pub verdict: Option<Verdict>,
    /// Whether it is in the copy, and not in this store.
    pub is_elsewhere: bool,
}

impl Unsettled {
    fn new(last: &Backup, verdict: Option<Verdict>) -> Self {
        Self { archive: last.archive.clone(), backup: last.id, verdict, is_elsewhere: false }
    }

    /// The flags that select its last state.
    pub fn flags(&self) -> String {
        format!("--uid {} --backup {} --at latest", self.archive.uid(), self.backup)
    }
}

impl fmt::Display for Unsettled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.verdict {
            Some(Verdict::Concurrent) => {
                "began while the earlier etcd of this name was still running"
            }
            // This is `Unrelated`, because the remaining verdicts settle a history.
            Some(_) => "does not have the data of the earlier etcd of this name",
            None => "may lack the data of the earlier etcd of this name",
        })?;
        f.write_str(if self.is_elsewhere {
            ", whose backups you must read in the copy"
        } else {
            ""
        })
    }
}

impl Inventory {
    /// The lineage of a backup, with the verdicts that were stored since. A manifest without a lineage counts as having
    /// no earlier histories.
    pub fn lineage(&self, backup: &Backup) -> Lineage {
        let lineage = backup.lineage.clone().unwrap_or_else(|| Lineage::first(backup.id));
        lineage.with_markers(&self.markers_of(&backup.archive))
    }

    /// The verdicts that are stored in one archive.
    pub fn markers_of(&self, archive: &ArchivePath) -> BTreeSet<Marker> {
        self.archives.get(archive).map_or_default(|contents| contents.markers.clone())
    }

    /// The unsettled histories before that of `backup` which are still stored, newest first.
    pub fn unsettled(&self, backup: &Backup) -> Vec<Unsettled> {
        let lineage = self.lineage(backup);
        let mut unsettled: Vec<_> =
            lineage.unsettled().filter_map(|earlier| self.find_stored(backup, earlier)).collect();
        // An older, settled history is reported only as a substitute, if no unsettled one is stored.
        if unsettled.is_empty() {
            unsettled.extend(self.predecessor_of_unsettled(backup, &lineage));
        }
        if let Some(last) = self.before_provisional(backup) {
            // The lineage may omit the history of `last`, and all that this history has left unsettled. `last` itself
            // needs no warning if the revisions in its archive may simply have continued up to `backup`.
            let may_be_same_history = last.archive == backup.archive && last.id < backup.id;
            if !may_be_same_history {
                unsettled.push(Unsettled::new(last, None));
            }
            unsettled.extend(self.unsettled(last));
        }
        unsettled
    }

    /// Looks up an unsettled history from the lineage of `backup`. If it has no good backup left, the result may name
    /// one of an older history in its archive. `None` if there is nothing to warn of, normally because the backups of
    /// both were deleted.
    fn find_stored(&self, backup: &Backup, earlier: &Earlier) -> Option<Unsettled> {
        let Some(last) = self.last_of(backup, &earlier.uid, earlier.backup) else {
            let in_copy = Unsettled {
                archive: with_uid(&backup.archive, &earlier.uid)?,
                backup: earlier.backup,
                verdict: earlier.verdict,
                is_elsewhere: true,
            };
            // `is_in_copy` says that only the copy had this history, so its absence here is not a deletion.
            return earlier.is_in_copy.then_some(in_copy);
        };
        // An unreadable backup in the same archive most likely means that the encryption key was replaced, and not
        // etcd. The two histories are compared if the old key comes back.
        if last.archive == backup.archive && !last.has_manifest() {
            return None;
        }
        Some(Unsettled::new(last, earlier.verdict))
    }

    /// Finds an older history to report in place of an unsettled one that this store lacks, as a copy may.
    ///
    /// Suppose that A was restored as B, which settled A, and that B was then emptied. If the store has nothing of B, A
    /// is the best data left. So this looks at the settled histories before the unsettled one, and returns the newest
    /// stored one whose data `backup` does not have.
    fn predecessor_of_unsettled(&self, backup: &Backup, lineage: &Lineage) -> Option<Unsettled> {
        let older = lineage.earlier.iter().skip_while(|earlier| earlier.is_settled);
        // A history stays settled, but each new history gets its own verdict on it. So `Unrelated` means that the etcd
        // of `backup` lacks A's data, although B had it.
        let mut unrelated = older
            .filter(|earlier| earlier.is_settled && earlier.verdict == Some(Verdict::Unrelated));
        let last =
            unrelated.find_map(|earlier| self.last_of(backup, &earlier.uid, earlier.backup))?;
        Some(Unsettled::new(last, Some(Verdict::Unrelated)))
    }

    /// The backup that a provisional `backup` has yet to be compared with: the last one before it that is readable and
    /// not provisional. `None` if `backup` is not provisional.
    fn before_provisional(&self, backup: &Backup) -> Option<&Arc<Backup>> {
        if !backup.is_provisional() {
            return None;
        }
        // In Kubernetes, a new UID or etcd cluster ID is the operator's doing and needs no comparison. Outside
        // Kubernetes, all backups of the name are compared.
        let is_comparable = |candidate: &Backup| {
            let is_unmanaged = candidate.archive.namespace() == OUTSIDE_KUBERNETES
                && backup.archive.namespace() == OUTSIDE_KUBERNETES;
            has_same_uid_and_etcd_id(candidate, backup)
                || (is_unmanaged && candidate.archive.cluster() == backup.archive.cluster())
        };
        let known = self
            .catalog
            .backups
            .iter()
            .filter(|candidate| candidate.has_manifest() && !candidate.is_provisional());
        let earlier = known.filter(|candidate| {
            is_comparable(candidate) && candidate.id.start() < backup.id.start()
        });
        earlier.max_by_key(|candidate| candidate.id.start())
    }

    /// The last stored backup of an earlier history. Good backups are preferred, because warnings suggest restoring it.
    /// Only later histories are ruled out, so the result may be of an even older history in that archive. `None` if the
    /// archive has no backup of either.
    ///
    /// `uid` and `recorded_last` are from that history's entry in the lineage of `later`. `recorded_last` was its last
    /// backup when the next history began. It may have been deleted since, and an etcd that still runs has newer ones.
    pub fn last_of(
        &self,
        later: &Backup,
        uid: &str,
        recorded_last: BackupId,
    ) -> Option<&Arc<Backup>> {
        let archive = with_uid(&later.archive, uid)?;
        // Histories that share an archive follow each other, so the earlier one has ended with `recorded_last`.
        let shares_archive = archive == later.archive;
        let is_of_later_history = |backup: &Backup| {
            let is_after_end = shares_archive && backup.id.start() >= recorded_last.start();
            backup.id != recorded_last
                && (is_after_end || is_of_history_after(backup, recorded_last))
        };
        // While the copy was unreachable, the next etcd may have stored provisional backups in this archive. Their
        // times cannot rule them out, because the clock may have gone back.
        let is_in_copy = later.lineage.iter().flat_map(|lineage| &lineage.earlier).any(|earlier| {
            earlier.is_in_copy && earlier.uid == uid && earlier.backup == recorded_last
        });
        let is_ruled_out =
            |backup: &Backup| is_of_later_history(backup) || is_in_copy && backup.is_provisional();
        let of_archive = self.catalog.backups.iter().filter(|backup| backup.archive == archive);
        of_archive.filter(|backup| !is_ruled_out(backup)).max_by_key(|backup| {
            // In a shared archive, the highest ID may be from an even older history, so the recorded end wins.
            let is_known_end = shares_archive && backup.id == recorded_last;
            (backup.is_good(), is_known_end, backup.id)
        })
    }

    /// The backups that retention must keep until the user has chosen between the histories of one archive: the last
    /// backup of each unsettled or uncompared history, and that of the present one. Empty if there is nothing to
    /// choose.
    pub(super) fn awaiting_choice(&self, archive: &ArchivePath) -> BTreeSet<BackupId> {
        let Some(last) = last_taken(self.backups_of(archive)) else { return BTreeSet::new() };
        let in_archive =
            self.unsettled(last).into_iter().filter(|earlier| earlier.archive == *archive);
        let uncompared =
            self.before_provisional(last).filter(|candidate| candidate.archive == *archive);
        let mut kept: BTreeSet<_> = in_archive.map(|earlier| earlier.backup).collect();
        kept.extend(uncompared.map(|backup| backup.id));
        if !kept.is_empty() {
            // The present history may have the lowest revisions, and its last backup then looks old to the policy.
            kept.insert(last.id);
        }
        kept
    }
}

/// Whether the user has yet to choose between the histories of this archive.
pub fn awaits_choice(inventory: &Inventory, archive: &ArchivePath) -> bool {
    !inventory.awaiting_choice(archive).is_empty()
}

/// The archive with the same namespace and cluster name as `archive`, and this UID.
fn with_uid(archive: &ArchivePath, uid: &str) -> Option<ArchivePath> {
    ArchivePath::new(archive.namespace(), archive.cluster(), uid).ok()
}

/// Whether `backup` belongs to a new history that began after the backup `id`.
fn is_of_history_after(backup: &Backup, id: BackupId) -> bool {
    backup.lineage.as_ref().is_some_and(|lineage| {
        // In the first history, `began` is only the first backup with a lineage. Older backups may be of the same etcd.
        // A provisional lineage may be empty only because a store did not answer, so it may well be of a later etcd.
        let is_first_history = lineage.earlier.is_empty() && !lineage.is_provisional;
        !is_first_history && lineage.began.start() > id.start()
    })
}

fn has_same_uid_and_etcd_id(one: &Backup, other: &Backup) -> bool {
    one.archive == other.archive && one.stored.etcd_cluster_id == other.stored.etcd_cluster_id
}

/// The backup of one archive that was taken last, among those whose manifest can be read.
pub fn last_taken<'a>(
    backups: impl IntoIterator<Item = &'a Arc<Backup>>,
) -> Option<&'a Arc<Backup>> {
    let readable: Vec<_> =
        backups.into_iter().filter(|candidate| candidate.has_manifest()).collect();
    let highest = *readable.iter().max_by_key(|candidate| candidate.id)?;
    // The highest ID is normally the last. A lower ID is later only if its manifest records that the highest ID, or one
    // above it, already existed, because clocks alone may be wrong.
    let has_seen_highest = |candidate: &Backup| {
        candidate
            .follows
            .as_ref()
            .is_some_and(|follows| follows.has_backup(&highest.archive, highest.id))
    };
    let later = readable.into_iter().filter(|candidate| has_seen_highest(candidate));
    later.max_by_key(|candidate| candidate.id.start()).or(Some(highest))
}

/// Returns a message for the user if the backups of one Cluster show that its etcd has gone back without a restore. The
/// message names the oldest unsettled history whose last backup is still stored, because that one has the data from
/// before the first loss.
pub fn divergence(backups: &[Arc<Backup>]) -> Option<String> {
    let (earlier, last) = diverged_backups(backups)?;
    let lineage = last.lineage.as_ref()?;
    Some(format!(
        "etcd's data went back without a restore before {}, as when a volume is reverted. The earlier timeline is backup \
         {earlier} with the change log after it, and the present one is backup {}",
        lineage.began.start(),
        last.id
    ))
}

/// The last backups of the earlier and of the present history that [`divergence`] names.
pub fn diverged_backups(backups: &[Arc<Backup>]) -> Option<(BackupId, &Arc<Backup>)> {
    let mut last = last_taken(backups)?;
    // A provisional lineage may omit histories, so the last complete lineage of the same etcd cluster decides.
    if last.is_provisional() {
        last = last_taken(backups.iter().filter(|candidate| {
            !candidate.is_provisional() && has_same_uid_and_etcd_id(candidate, last)
        }))?;
    }
    let lineage = last.lineage.as_ref()?;
    let is_stored = |id: &BackupId| backups.iter().any(|candidate| candidate.id == *id);
    let earlier = lineage.unsettled().map(|earlier| earlier.backup).filter(is_stored).last()?;
    Some((earlier, last))
}
