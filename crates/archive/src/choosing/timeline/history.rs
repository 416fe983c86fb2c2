//! Groups a timeline into histories, and chooses within one of them.
//!
//! A restore of etcd starts another [history](crate#terms). Usually etcd then has another cluster ID. If it keeps its
//! ID, the next run records the restore in `is_other_history`.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::values::{Choice, Log, Snapshot, Timeline};
use crate::choosing::refusal::Refusal;
use crate::formats::{
    cluster::EtcdId,
    log::{self, Run, RunId, RunInfo},
};

/// What tells histories apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HistoryId<'a> {
    /// The cluster UID under which the data is stored.
    uid: &'a str,
    etcd_cluster: Option<EtcdId>,
    /// The run that recorded the restore, if an earlier history has the same etcd cluster ID.
    first_run: Option<RunId>,
}

impl<'a> HistoryId<'a> {
    /// Identifies the history of data that was written during `current_run`, by the last restore recorded up to that
    /// run. A writer makes its run's ID sort after the earlier ones, even if its clock is wrong. If the run is unknown,
    /// the last restore up to `time` decides, which relies on the clocks.
    fn new<'b>(
        uid: &'a str,
        restores: impl Iterator<Item = &'b RunInfo>,
        cluster: Option<EtcdId>,
        current_run: Option<RunId>,
        time: Timestamp,
    ) -> Self {
        let has_started = |run: &RunId| {
            current_run.map_or(run.start() <= time, |current_run| *run <= current_run)
        };
        let restores = restores.filter(|info| Some(info.cluster.etcd_cluster_id) == cluster);
        let first_run = restores.map(|info| info.run).filter(has_started).max();
        Self { uid, etcd_cluster: cluster, first_run }
    }
}

pub(super) struct History<'a> {
    pub(super) snapshots: Vec<&'a Snapshot>,
    pub(super) runs: Vec<Run>,
}

impl Timeline {
    /// Returns a separate timeline for each history that has a sound backup. Each has one log, whose [`Log::mark`] is
    /// unset.
    pub fn by_history(&self) -> Vec<Self> {
        let to_timeline = |(id, history): (HistoryId<'_>, History<'_>)| Self {
            snapshots: history.snapshots.into_iter().cloned().collect(),
            logs: vec![Log::new(id.uid.to_owned(), history.runs)],
        };
        self.histories().into_iter().map(to_timeline).collect()
    }

    /// The runs in the history of this backup. A run without `info` has no known etcd cluster ID, so it matches only a
    /// backup that has none either.
    pub fn runs(&self, of: &Snapshot) -> Vec<Run> {
        let runs = self.logs.iter().filter(|log| log.uid == of.uid).flat_map(|log| &log.runs);
        let cluster_of = |run: &Run| run.info.as_ref().map(|info| info.cluster.etcd_cluster_id);
        let wanted = self.history_of(of);
        let restores: Vec<_> = self.restores(&of.uid).collect();
        let history = |run: &Run| {
            HistoryId::new(
                &of.uid,
                restores.iter().copied(),
                cluster_of(run),
                Some(run.id),
                run.id.start(),
            )
        };
        runs.filter(|run| history(run) == wanted).cloned().collect()
    }

    /// Groups the sound backups by history. A history without a sound backup cannot be restored, and is left out.
    pub(super) fn histories(&self) -> BTreeMap<HistoryId<'_>, History<'_>> {
        let mut histories: BTreeMap<_, History<'_>> = BTreeMap::new();
        for backup in self.sound_backups() {
            let new_history = || History { snapshots: Vec::new(), runs: self.runs(backup) };
            histories
                .entry(self.history_of(backup))
                .or_insert_with(new_history)
                .snapshots
                .push(backup);
        }
        histories
    }

    pub(super) fn history_of<'a>(&self, snapshot: &'a Snapshot) -> HistoryId<'a> {
        self.history(&snapshot.uid, snapshot.etcd_cluster, snapshot.run, snapshot.id.start())
    }

    /// See [`HistoryId::new`].
    pub(super) fn history<'a>(
        &self,
        uid: &'a str,
        cluster: Option<EtcdId>,
        current_run: Option<RunId>,
        time: Timestamp,
    ) -> HistoryId<'a> {
        HistoryId::new(uid, self.restores(uid), cluster, current_run, time)
    }

    /// The runs that record a restore.
    fn restores(&self, uid: &str) -> impl Iterator<Item = &RunInfo> {
        let runs = self.logs.iter().filter(move |log| log.uid == uid).flat_map(|log| &log.runs);
        runs.filter_map(|run| run.info.as_ref()).filter(|info| info.is_other_history)
    }

    pub(super) fn sound_backups(&self) -> impl Iterator<Item = &Snapshot> {
        self.snapshots.iter().filter(|backup| backup.is_sound)
    }
}

impl<'a> History<'a> {
    pub(super) fn newest_backup_until(&self, revision: u64) -> Option<&'a Snapshot> {
        let before = self.snapshots.iter().filter(|backup| backup.id.revision() <= revision);
        before.copied().max_by_key(|backup| backup.id)
    }

    /// Chooses `snapshot` plus the pieces that lead from it to `revision`. `None` if the log lacks a revision in
    /// between.
    pub(super) fn with_log(&self, snapshot: &'a Snapshot, revision: u64) -> Option<Choice<'a>> {
        // Prefer the runs that share their origin with the backup's run. After a restore of etcd, other runs may have
        // the same revision numbers for other changes.
        let origin = log::origins(&self.runs);
        let backup_origin = snapshot.run.map(&origin);
        let same_origin = self.runs.iter().filter(|run| Some(origin(run.id)) == backup_origin);
        let path = |runs: &[Run]| log::path(runs, snapshot.id.revision(), revision).ok();
        let (pieces, joint) = match path(&same_origin.cloned().collect::<Vec<_>>()) {
            // `joint` makes the restore compare the log's running hash with the hash in the backup's manifest.
            Some(pieces) => (pieces, snapshot.position),
            // Fall back to all runs but those that ended before the backup's origin began. There is no `joint` then,
            // because each origin starts a new hash.
            None => (path(&snapshot.continuing_runs(&self.runs))?, None),
        };
        Some(Choice { snapshot, pieces, joint, revision })
    }

    /// Chooses the data for `revision`: normally the backup before it plus the change log. A later backup is used if
    /// that is impossible, or if etcd's users changed since the earlier backup: only backups contain users.
    pub(super) fn choose(&self, revision: u64) -> Option<Choice<'a>> {
        let earlier =
            self.newest_backup_until(revision).and_then(|backup| self.with_log(backup, revision));
        let later = self.rewind_later_backup(revision);
        let Some(earlier) = earlier else { return later };
        // Keep the earlier backup if only it has authentication enabled: outdated users are better than unprotected
        // data.
        let keeps_auth =
            |later: &Choice<'_>| later.snapshot.auth_enabled || !earlier.snapshot.auth_enabled;
        let later = later.filter(|later| self.has_outdated_users(&earlier) && keeps_auth(later));
        Some(later.unwrap_or(earlier))
    }

    /// Chooses a later backup in which `revision` is not yet compacted. The restore leaves out the higher revisions.
    fn rewind_later_backup(&self, revision: u64) -> Option<Choice<'a>> {
        // The range excludes the backup's own revision, for which `newest_backup_until` finds the backup.
        let has_revision = |backup: &&Snapshot| {
            (backup.first_revision()..backup.id.revision()).contains(&revision)
        };
        // A backup has only the leases of its own time, so the earliest lacks the fewest of those that existed at
        // `revision`.
        let snapshot =
            self.snapshots.iter().copied().filter(has_revision).min_by_key(|backup| backup.id)?;
        Some(Choice { snapshot, pieces: Vec::new(), joint: None, revision })
    }

    /// Whether etcd's users changed during the part of the log that `choice` applies. Such a change triggers a backup,
    /// which records its revision in `users_changed`.
    fn has_outdated_users(&self, choice: &Choice<'_>) -> bool {
        let chosen = choice.snapshot;
        let records_change = |later: &&Snapshot| {
            let enabled_auth = later.auth_enabled && !chosen.auth_enabled;
            // The enabling of authentication is recorded with the last revision at which etcd was seen without it,
            // which may be before the chosen backup.
            let first = if enabled_auth { 0 } else { chosen.id.revision() };
            let revisions = first..=choice.revision;
            later.id > chosen.id
                && later.users_changed.is_some_and(|change| revisions.contains(&change.revision))
        };
        // Without pieces, the chosen backup was taken at the wanted revision, so its users are right for that revision.
        !choice.pieces.is_empty() && self.snapshots.iter().any(records_change)
    }

    /// The last restorable revision before `wanted`. Called only if this history cannot restore `wanted`, so the log
    /// has a gap on the way there.
    fn last_revision_before(&self, wanted: u64) -> Option<u64> {
        let before = self.newest_backup_until(wanted)?;
        let last = before.id.revision();
        match log::path(&before.continuing_runs(&self.runs), last, wanted) {
            Err(log::Error::Gap { first, .. }) => Some(first.saturating_sub(1)),
            _ => Some(last),
        }
    }
}

/// Builds the refusal for a revision that no history has, with the nearest restorable revision on each side.
pub(super) fn missing_revision<'a>(
    histories: impl IntoIterator<Item = &'a History<'a>>,
    wanted: u64,
) -> Refusal {
    let (mut before, mut after) = (None, None);
    for history in histories {
        before = before.max(history.last_revision_before(wanted));
        // `first_revision` is the lowest revision that a backup can restore, because etcd had not compacted it.
        let oldest = history.snapshots.iter().map(|backup| backup.first_revision());
        let oldest = oldest.filter(|&oldest| oldest > wanted).min();
        after = after.into_iter().chain(oldest).min();
    }
    match (before, after) {
        (None, None) => Refusal::Nothing,
        _ => Refusal::Revision { wanted, before, after },
    }
}
