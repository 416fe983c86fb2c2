//! The backups and pieces that a change log needs.
//!
//! What cannot be read now may come back with its key, so it is kept. It may also be forged or broken, so it never
//! takes the place of something usable.

use std::collections::{BTreeMap, BTreeSet};

use archive::{
    inventory::{StoredRun, Usability},
    layout::{ArchivePath, BackupId},
    log::{self, Base, Expired},
};
use jiff::{SignedDuration, Timestamp};

use super::{histories::Pieces, items::Inventory};
use crate::inventory::backup::Backup;

/// How much of a change log must stay restorable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogRule {
    /// Every revision that its stored pieces reach. For callers that do not know the log's retention.
    Stored,
    /// The same, and the backups that it needs to reach back this far, see [`log::needed`].
    StoredAnd(SignedDuration),
    /// Only this far back, with every backup of that time. Older pieces may lose their backup before they expire.
    Only(SignedDuration),
}

/// Why a change log needs a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// A range begins with it.
    Start,
    /// The log continues it, and only its manifest could tell whether it is spare.
    UnreadBackup,
    /// Only a run that cannot be read could tell whether it is spare.
    UnreadRun,
}

impl Inventory {
    /// The backups of an archive that must stay for its change log.
    pub fn needed_by_log(
        &self,
        archive: &ArchivePath,
        rule: LogRule,
        store_time: Timestamp,
    ) -> BTreeSet<BackupId> {
        self.log_needs(archive, rule, store_time).into_keys().collect()
    }

    pub(super) fn log_needs(
        &self,
        archive: &ArchivePath,
        rule: LogRule,
        store_time: Timestamp,
    ) -> BTreeMap<BackupId, Need> {
        let runs = self.runs_of(archive);
        let doubtful = self.doubtful_runs(archive);
        let superseded = self.superseded(archive);
        let mut needs = BTreeMap::new();
        for backup in self.backups_of(archive).filter(|it| !superseded.contains(&it.id)) {
            let continues = |run: &StoredRun| run.touches(backup.id.revision());
            if may_be_intact(backup) && runs.iter().any(continues) {
                needs.insert(backup.id, Need::UnreadBackup);
            } else if backup.is_good() && doubtful.iter().copied().any(continues) {
                needs.insert(backup.id, Need::UnreadRun);
            }
        }
        let bases = self.bases(archive, store_time);
        let starts = match rule {
            LogRule::Stored => self.range_starts(archive),
            LogRule::StoredAnd(keep) => {
                [self.range_starts(archive), log::needed(&bases, store_time, keep)].concat()
            }
            LogRule::Only(keep) => since_first(bases, store_time, keep),
        };
        needs.extend(starts.iter().map(|it| (BackupId::new(it.revision, it.start), Need::Start)));
        needs
    }

    /// A damaged piece starts another range, but may also be repaired. So the ranges count with and without it.
    fn range_starts(&self, archive: &ArchivePath) -> Vec<Base> {
        let histories = [Pieces::Stored, Pieces::Usable].map(|it| self.histories(archive, it));
        let histories = histories.into_iter().flatten();
        let stretches = histories.flat_map(|it| log::holes(&it.runs, &it.bases).stretches);
        stretches.flat_map(|stretch| stretch.begins).collect()
    }

    /// The runs whose history is unknown. An unreadable run may hide that etcd was restored before it. An older backup
    /// would then seem to lead through this run and all later ones, in place of the backup that really does.
    fn doubtful_runs(&self, archive: &ArchivePath) -> Vec<&StoredRun> {
        let usable = self.backups_of(archive).filter(|backup| backup.is_good());
        let oldest = usable.map(|backup| backup.id.start()).min();
        let mut doubtful = Vec::new();
        let mut may_be_restored = false;
        for stored in self.runs_of(archive) {
            let info = stored.run.info.as_ref();
            match stored.usability {
                // No restore combines it with a backup that these keys can read.
                Usability::Unsigned => continue,
                Usability::Unreadable(_) => {
                    let is_continuation = info.is_some_and(|info| info.continues.is_some());
                    let has_older = oldest.is_some_and(|time| time <= stored.run.id.start());
                    may_be_restored |= has_older && !is_continuation;
                }
                Usability::Usable | Usability::Damaged | Usability::Incomplete => {}
            }
            if may_be_restored || info.is_none() {
                doubtful.push(stored);
            }
        }
        doubtful
    }

    /// The backups of an archive as starting points of its change log. Only usable ones are sound.
    pub fn bases(&self, archive: &ArchivePath, store_time: Timestamp) -> Vec<Base> {
        self.backups_of(archive).map(|backup| backup.base(Some(store_time))).collect()
    }

    /// The run with which the present history began, while an earlier one in the archive awaits the user's choice.
    fn present_run(&self, archive: &ArchivePath) -> Option<log::RunId> {
        if self.awaiting_choice(archive).is_empty() {
            return None;
        }
        let runs = || self.runs_of(archive).iter().rev().map(|stored| &stored.run);
        let first =
            runs().find(|run| run.info.as_ref().is_some_and(log::RunInfo::is_other_history));
        first.or(runs().next()).map(|run| run.id)
    }

    /// The objects of an archive's change log that are older than `keep` and no longer needed, whether or not the
    /// unreadable backups turn out to be good. Unsigned runs are left alone, and so is an archive with an unreadable
    /// folder, which may hold the backup that the oldest pieces continue.
    pub fn expired(
        &self,
        archive: &ArchivePath,
        keep: SignedDuration,
        store_time: Timestamp,
    ) -> Expired {
        if !self.unreadable_folders_of(archive).is_empty() {
            return Expired::default();
        }
        let runs = self.log_of(archive, Pieces::Stored);
        let mut expired = log::expired(&runs, &self.bases(archive, store_time), store_time, keep);
        let hopeful = self.backups_of(archive).map(|backup| Base {
            is_sound: backup.is_good() || may_be_intact(backup),
            ..backup.base(Some(store_time))
        });
        let if_good = log::expired(&runs, &hopeful.collect::<Vec<_>>(), store_time, keep);
        let pieces: BTreeSet<_> = if_good.pieces.into_iter().collect();
        expired.pieces.retain(|step| pieces.contains(step));
        expired.runs.retain(|run| if_good.runs.contains(run));
        if let Some(present) = self.present_run(archive) {
            expired.pieces.retain(|step| step.run >= present);
            // The `run.json` files tell the histories apart.
            expired.runs.clear();
        }
        expired
    }
}

/// Whether the backup cannot be used now, and its listing shows no damage.
pub(super) fn may_be_intact(backup: &Backup) -> bool {
    let has_flaw = backup.listed.as_ref().is_some_and(|listed| listed.flaw(None).is_some());
    backup.usability().is_unread() && !has_flaw
}

/// All backups but those before the log's first one, by both revision and time.
fn since_first(mut bases: Vec<Base>, store_time: Timestamp, keep: SignedDuration) -> Vec<Base> {
    let border = store_time.checked_sub(keep).unwrap_or(Timestamp::MIN);
    if let Some(first) = log::first(&bases, border) {
        bases.retain(|base| base.revision > first.revision || base.start >= first.start);
    }
    bases
}
