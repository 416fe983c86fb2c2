//! The earlier histories that a later one has not succeeded. They stay restorable until the user has chosen.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use archive::{
    layout::{ArchivePath, BackupId, OUTSIDE_KUBERNETES},
    lineage::{Lineage, Marker, Verdict},
};

use super::items::Inventory;
use crate::inventory::backup::Backup;

/// An earlier history that is still stored. Its text completes a sentence about the later etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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
            Some(_) => "does not have the data of the earlier etcd of this name",
            None => "may lack the data of the earlier etcd of this name",
        })?;
        f.write_str(if self.is_elsewhere { ", whose backups are in the copy" } else { "" })
    }
}

impl Inventory {
    /// The history of a backup, with all stored verdicts.
    pub fn lineage(&self, backup: &Backup) -> Lineage {
        let lineage = backup.lineage.clone().unwrap_or_else(|| Lineage::first(backup.id));
        lineage.with_markers(&self.markers_of(&backup.archive))
    }

    /// The verdicts that are stored in one archive.
    pub fn markers_of(&self, archive: &ArchivePath) -> BTreeSet<Marker> {
        self.archives.get(archive).map(|contents| contents.markers.clone()).unwrap_or_default()
    }

    /// The stored histories that this backup's has not succeeded, newest first.
    pub fn unsettled(&self, backup: &Backup) -> Vec<Unsettled> {
        let lineage = self.lineage(backup);
        let stored = lineage.unsettled().filter_map(|earlier| {
            let Some(last) = self.last_of(backup, &earlier.uid, earlier.backup) else {
                let archive = ArchivePath::new(
                    backup.archive.namespace(),
                    backup.archive.cluster(),
                    &earlier.uid,
                )
                .ok()?;
                let elsewhere = Unsettled {
                    archive,
                    backup: earlier.backup,
                    verdict: earlier.verdict,
                    is_elsewhere: true,
                };
                return earlier.is_in_copy.then_some(elsewhere);
            };
            // Most likely only the key was replaced. They are compared if it comes back.
            if last.archive == backup.archive && !last.has_manifest() {
                return None;
            }
            Some(Unsettled::new(last, earlier.verdict))
        });
        let mut unsettled: Vec<_> = stored.collect();
        if unsettled.is_empty() {
            unsettled.extend(self.stand_in(backup, &lineage));
        }
        if let Some(last) = self.before_provisional(backup) {
            let may_continue = last.archive == backup.archive && last.id < backup.id;
            let left = Unsettled::new(last, None);
            unsettled.extend((!may_continue).then_some(left));
            unsettled.extend(self.unsettled(last));
        }
        unsettled
    }

    /// A copy may lack the unsettled history, and yet have one from which that was restored.
    fn stand_in(&self, backup: &Backup, lineage: &Lineage) -> Option<Unsettled> {
        let older = lineage.earlier.iter().skip_while(|earlier| earlier.is_settled);
        let mut unrelated = older
            .filter(|earlier| earlier.is_settled && earlier.verdict == Some(Verdict::Unrelated));
        let last =
            unrelated.find_map(|earlier| self.last_of(backup, &earlier.uid, earlier.backup))?;
        Some(Unsettled::new(last, Some(Verdict::Unrelated)))
    }

    /// For a provisional backup: the last one that it has yet to be compared with. The operator vouches for each new
    /// cluster ID of a Cluster.
    fn before_provisional(&self, backup: &Backup) -> Option<&Arc<Backup>> {
        if !backup.is_provisional() {
            return None;
        }
        let is_comparable = |one: &Backup| {
            let is_unmanaged =
                [one, backup].iter().all(|it| it.archive.namespace() == OUTSIDE_KUBERNETES);
            has_same_ids(one, backup)
                || is_unmanaged && one.archive.cluster() == backup.archive.cluster()
        };
        let known =
            self.catalog.backups.iter().filter(|one| one.has_manifest() && !one.is_provisional());
        let earlier = known.filter(|one| is_comparable(one) && one.id.start() < backup.id.start());
        earlier.max_by_key(|one| one.id.start())
    }

    /// The last backup of an earlier history than that of `later`. It was `named` when the next history began, but one
    /// that is still running has newer ones. `None` if all are deleted.
    pub fn last_of(&self, later: &Backup, uid: &str, named: BackupId) -> Option<&Arc<Backup>> {
        let archive =
            ArchivePath::new(later.archive.namespace(), later.archive.cluster(), uid).ok()?;
        let has_begun = |one: &Backup| match &one.lineage {
            Some(lineage) => {
                lineage.earlier.is_empty() && !lineage.is_provisional
                    || lineage.began.start() <= named.start()
            }
            None => true,
        };
        let of_archive = self.catalog.backups.iter().filter(|one| one.archive == archive);
        let of_history = of_archive.filter(|one| {
            one.id == named
                || has_begun(one) && (archive != later.archive || one.id.start() < named.start())
        });
        of_history
            .max_by_key(|one| (one.is_good(), one.id == named && archive == later.archive, one.id))
    }

    /// The backups that stay with the log after them, because one archive has histories that are not settled.
    pub(super) fn awaiting_choice(&self, archive: &ArchivePath) -> BTreeSet<BackupId> {
        let Some(last) = last_taken(self.backups_of(archive)) else { return BTreeSet::new() };
        let own = self.unsettled(last).into_iter().filter(|earlier| earlier.archive == *archive);
        let uncompared = self.before_provisional(last).filter(|one| one.archive == *archive);
        let earlier = own.map(|earlier| earlier.backup).chain(uncompared.map(|one| one.id));
        // The last one may have the lowest revision, and then looks like the oldest.
        earlier.flat_map(|earlier| [earlier, last.id]).collect()
    }
}

fn has_same_ids(one: &Backup, other: &Backup) -> bool {
    one.archive == other.archive && one.stored.etcd_cluster_id == other.stored.etcd_cluster_id
}

/// The backup of one archive that was taken last, among those whose manifest can be read.
pub fn last_taken<'a>(
    backups: impl IntoIterator<Item = &'a Arc<Backup>>,
) -> Option<&'a Arc<Backup>> {
    let readable: Vec<_> = backups.into_iter().filter(|one| one.has_manifest()).collect();
    let newest = *readable.iter().max_by_key(|one| one.id)?;
    // A lower revision is later only if its writer has seen the higher one. Clocks alone may be wrong.
    let has_seen_newest = |one: &Backup| {
        one.follows.as_ref().is_some_and(|it| it.has_backup(&newest.archive, newest.id))
    };
    let later = readable.into_iter().filter(|one| has_seen_newest(one));
    later.max_by_key(|one| one.id.start()).or(Some(newest))
}

/// For the backups of a Cluster: the message if its etcd has gone back without a restore.
pub fn divergence(backups: &[Arc<Backup>]) -> Option<String> {
    let mut last = last_taken(backups)?;
    if last.is_provisional() {
        last = last_taken(
            backups.iter().filter(|one| !one.is_provisional() && has_same_ids(one, last)),
        )?;
    }
    let lineage = last.lineage.as_ref()?;
    let is_stored = |id: &BackupId| backups.iter().any(|one| one.id == *id);
    let earlier = lineage.unsettled().map(|earlier| earlier.backup).filter(is_stored).last()?;
    Some(format!(
        "etcd's data went back without a restore before {}, as when a volume is reverted. The earlier history is backup \
         {earlier} with the change log after it, and the present one is backup {}",
        lineage.began.start(),
        last.id
    ))
}
