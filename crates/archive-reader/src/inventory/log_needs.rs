//! Decides which backups must stay for a change log to be restorable, and which parts of the log may be deleted.
//!
//! What cannot be read now may become readable with its key, so it is kept. It may also be forged or broken, so it
//! never takes the place of something usable.

use std::collections::{BTreeMap, BTreeSet};

use archive::deleting::log::{self, Base, Expired, expire_idle_parts};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::RunId;
use archive::listing::inventory::{StoredRun, Usability};
use jiff::{SignedDuration, Timestamp};

use super::{histories::Pieces, items::Inventory};
use crate::inventory::backup::Backup;

/// How much of a change log must stay restorable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogRule {
    /// Every revision that its stored pieces reach. For callers that do not know the log's retention.
    Stored,
    /// Like `Stored`, and also keeps the backups that the log needs to reach back this far: the newest one from before
    /// that period, and a few later ones, which limit how much of the log a restore replays and let old pieces expire.
    /// See [`log::needed`].
    StoredAnd(SignedDuration),
    /// Only this far back, with every backup of that time. Older pieces may lose their backup before they expire.
    Only(SignedDuration),
}

/// Why a change log needs a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// The log is replayed from this backup to restore revisions that the [`LogRule`] covers.
    Start,
    /// The log may continue this backup, whose manifest cannot be read to tell whether another backup would do.
    UnreadBackup,
    /// A run of unknown history may continue this backup, so an older backup may be no substitute.
    UnreadRun,
}

impl Inventory {
    /// The backups of an archive that must stay for its change log, each with the reason. [`Need::Start`] overrides the
    /// other reasons.
    pub(super) fn log_needs(
        &self,
        archive: &ArchivePath,
        rule: LogRule,
        store_time: Timestamp,
    ) -> BTreeMap<BackupId, Need> {
        let runs = self.runs_of(archive);
        let unknown_history = self.runs_of_unknown_history(archive);
        // Unsigned backups that encrypted ones have replaced are not needed.
        let superseded = self.superseded(archive);
        let mut needs = BTreeMap::new();
        for backup in self.backups_of(archive).filter(|backup| !superseded.contains(&backup.id)) {
            // A run may continue a backup if it has the backup's revision or the next one.
            let continues = |run: &StoredRun| run.touches(backup.id.revision());
            if is_unread_but_may_be_intact(backup) && runs.iter().any(continues) {
                needs.insert(backup.id, Need::UnreadBackup);
            } else if backup.is_good() && unknown_history.iter().copied().any(continues) {
                needs.insert(backup.id, Need::UnreadRun);
            }
        }
        let bases = self.bases(archive, store_time);
        let starts = match rule {
            LogRule::Stored => self.range_starts(archive),
            LogRule::StoredAnd(keep) => {
                [self.range_starts(archive), log::needed(&bases, store_time, keep)].concat()
            }
            LogRule::Only(keep) => bases_within(bases, store_time, keep),
        };
        needs.extend(
            starts.iter().map(|base| (BackupId::new(base.revision, base.start), Need::Start)),
        );
        needs
    }

    /// The backups that are needed to restore all ranges of the stored log.
    ///
    /// A damaged or unreadable piece splits a range, but may become usable later. So the ranges count both with such
    /// pieces (`Stored`) and without them (`Usable`).
    fn range_starts(&self, archive: &ArchivePath) -> Vec<Base> {
        let histories =
            [Pieces::Stored, Pieces::Usable].map(|pieces| self.histories(archive, pieces));
        let histories = histories.into_iter().flatten();
        let stretches =
            histories.flat_map(|history| log::holes(&history.runs, &history.bases).stretches);
        stretches.flat_map(|stretch| stretch.begins).collect()
    }

    /// The runs whose history is unknown: those without a description, and all from the first unreadable run that may
    /// hide a restore of etcd. After a hidden restore, an older backup would seem to lead through those runs, in place
    /// of the backup that really does.
    fn runs_of_unknown_history(&self, archive: &ArchivePath) -> Vec<&StoredRun> {
        let usable = self.backups_of(archive).filter(|backup| backup.is_good());
        let oldest = usable.map(|backup| backup.id.start()).min();
        let mut unknown_history = Vec::new();
        let mut may_follow_hidden_restore = false;
        for stored in self.runs_of(archive) {
            let info = stored.run.info.as_ref();
            match stored.usability {
                // No restore combines it with an encrypted backup.
                Usability::Unsigned => continue,
                Usability::Unreadable(_) => {
                    // If this run continues an earlier one without a gap, etcd was not restored between the two. And
                    // without an older backup, a hidden restore cannot cause a wrong choice.
                    let is_continuation = info.is_some_and(|info| info.continues.is_some());
                    let has_older_backup = oldest.is_some_and(|time| time <= stored.run.id.start());
                    may_follow_hidden_restore |= has_older_backup && !is_continuation;
                }
                // A usable run shows a restore in its `info`. The other two have no `info`, so they are added below.
                // They do not affect later runs, because no key or access will reveal a restore in them.
                Usability::Usable | Usability::Damaged | Usability::Incomplete => {}
            }
            if may_follow_hidden_restore || info.is_none() {
                unknown_history.push(stored);
            }
        }
        unknown_history
    }

    /// The backups of an archive as starting points of its change log. `store_time` tells which of them a client has
    /// pinned so recently that it may still be reading.
    pub fn bases(&self, archive: &ArchivePath, store_time: Timestamp) -> Vec<Base> {
        self.backups_of(archive).map(|backup| backup.base(Some(store_time))).collect()
    }

    /// Protects the log of an earlier history while the user has yet to choose between that history and the present
    /// one. Runs before the returned one keep all their changes. It is the last run that records the start of another
    /// history. If none does, the present history is assumed to begin with the last run. `None` if no choice is
    /// pending, so that every run may expire.
    fn first_run_that_may_expire(&self, archive: &ArchivePath) -> Option<RunId> {
        // A choice is pending if the present history may lack the data of an earlier one in this archive, and neither a
        // restore nor the user has settled that.
        if !super::unsettled::awaits_choice(self, archive) {
            return None;
        }
        let newest_first = || self.runs_of(archive).iter().rev().map(|stored| &stored.run);
        // `is_other_history`: etcd was restored before this run, and kept its cluster ID. A new cluster ID leaves no
        // choice in this archive: it comes from a restore by the operator, or without one it starts another archive.
        let first =
            newest_first().find(|run| run.info.as_ref().is_some_and(|info| info.is_other_history));
        first.or(newest_first().next()).map(|run| run.id)
    }

    /// The objects of an archive's change log that are older than `keep` and no longer needed.
    ///
    /// Unsigned runs never expire here, because the sidecar deletes them separately once a usable backup has their last
    /// revision. Nothing expires in an archive with an unreadable folder, which may hold the backup that the oldest
    /// pieces continue.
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
        // The unreadable backups may turn out to be good or bad. Only what expires in both cases is deleted.
        let optimistic_bases = self.backups_of(archive).map(|backup| Base {
            is_sound: backup.is_good() || is_unread_but_may_be_intact(backup),
            ..backup.base(Some(store_time))
        });
        let if_good = log::expired(&runs, &optimistic_bases.collect::<Vec<_>>(), store_time, keep);
        let pieces: BTreeSet<_> = if_good.pieces.into_iter().collect();
        expired.pieces.retain(|step| pieces.contains(step));
        expired.runs.retain(|run| if_good.runs.contains(run));
        if let Some(first_run) = self.first_run_that_may_expire(archive) {
            expired.pieces.retain(|step| step.run >= first_run);
            // Their `run.json` files stay, because they tell the histories apart.
            expired.runs.clear();
        }
        // This loses no moment of any history, so it need not wait for a choice.
        let named = self.backups_of(archive).filter_map(|backup| backup.snapshot()?.run).collect();
        expire_idle_parts(&mut expired, &runs, &named, store_time, keep);
        expired
    }
}

/// Whether the backup is unreadable or unsigned, and the listing of its objects shows no damage.
pub(super) fn is_unread_but_may_be_intact(backup: &Backup) -> bool {
    // Only the manifest has the size.
    let expected_size = None;
    let is_damaged = backup.listed.as_ref().is_some_and(|it| it.flaw(expected_size).is_some());
    backup.usability().is_unread() && !is_damaged
}

/// The backups that cover the last `keep`: the newest sound backup from before that period, and every backup that has a
/// higher revision or did not start earlier. Returns all backups if none that is sound is so old.
fn bases_within(mut bases: Vec<Base>, store_time: Timestamp, keep: SignedDuration) -> Vec<Base> {
    let border = store_time.checked_sub(keep).unwrap_or(Timestamp::MIN);
    if let Some(first) = log::first(&bases, border) {
        // Neither order is enough alone: a clock may go back, and a restore of etcd may lower the revision.
        bases.retain(|base| base.revision > first.revision || base.start >= first.start);
    }
    bases
}
