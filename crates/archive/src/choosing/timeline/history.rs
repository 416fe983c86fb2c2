//! Groups a timeline into histories, and chooses within one of them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::values::{Choice, Log, Snapshot, Timeline};
use crate::choosing::refusal::Refusal;
use crate::formats::{
    cluster::EtcdId,
    log::{self, Run, RunId},
};

/// The UID, the etcd cluster ID, and the run that started the history if an earlier one has the same cluster ID.
type HistoryId<'a> = (&'a str, Option<EtcdId>, Option<RunId>);

/// The backups and runs of one history.
pub(super) struct History<'a> {
    pub(super) snapshots: Vec<&'a Snapshot>,
    pub(super) runs: Vec<Run>,
}

impl Timeline {
    /// Splits the timeline into one for each history that has a sound backup. Each has one log, without a mark.
    pub fn by_history(&self) -> Vec<Self> {
        let one = |((uid, ..), history): (HistoryId<'_>, History<'_>)| Self {
            snapshots: history.snapshots.into_iter().cloned().collect(),
            logs: vec![Log { uid: uid.to_owned(), runs: history.runs, mark: None }],
        };
        self.histories().into_iter().map(one).collect()
    }

    /// The runs in the history of this backup.
    pub fn runs(&self, of: &Snapshot) -> Vec<Run> {
        let runs = self.logs.iter().filter(|log| log.uid == of.uid).flat_map(|log| &log.runs);
        let id = |run: &Run| run.info.as_ref().map(|info| info.cluster.etcd_cluster_id);
        let own = self.history_of(of);
        let history = |run: &Run| self.history(&of.uid, id(run), Some(run.id), run.id.start());
        runs.filter(|run| history(run) == own).cloned().collect()
    }

    pub(super) fn histories(&self) -> BTreeMap<HistoryId<'_>, History<'_>> {
        let mut histories: BTreeMap<_, History<'_>> = BTreeMap::new();
        for one in self.sound() {
            let begin = || History { snapshots: Vec::new(), runs: self.runs(one) };
            histories.entry(self.history_of(one)).or_insert_with(begin).snapshots.push(one);
        }
        histories
    }

    pub(super) fn history_of<'a>(&self, snapshot: &'a Snapshot) -> HistoryId<'a> {
        self.history(&snapshot.uid, snapshot.etcd_cluster, snapshot.run, snapshot.id.start())
    }

    /// The history of a run. Without one, the history at a time, which depends on clocks.
    pub(super) fn history<'a>(
        &self,
        uid: &'a str,
        cluster: Option<EtcdId>,
        own: Option<RunId>,
        time: Timestamp,
    ) -> HistoryId<'a> {
        let has_started = |run: &RunId| own.map_or(run.start() <= time, |own| *run <= own);
        let runs = self.logs.iter().filter(|log| log.uid == uid).flat_map(|log| &log.runs);
        let infos = runs.filter_map(|run| run.info.as_ref());
        let starts = infos.filter(|info| {
            info.is_other_history() && Some(info.cluster.etcd_cluster_id) == cluster
        });
        (uid, cluster, starts.map(|info| info.run).filter(has_started).max())
    }

    pub(super) fn sound(&self) -> impl Iterator<Item = &Snapshot> {
        self.snapshots.iter().filter(|one| one.is_sound)
    }
}

impl<'a> History<'a> {
    /// The newest backup up to this revision.
    pub(super) fn before(&self, revision: u64) -> Option<&'a Snapshot> {
        let before = self.snapshots.iter().filter(|one| one.id.revision() <= revision);
        before.copied().max_by_key(|one| one.id)
    }

    /// This backup with the log up to the revision.
    pub(super) fn follow(&self, snapshot: &'a Snapshot, revision: u64) -> Option<Choice<'a>> {
        // After a restore that kept revisions, runs of another history may have the same ones.
        let origin = |run| log::origin(&self.runs, run);
        let of_backup = snapshot.run.map(origin);
        let own = self.runs.iter().filter(|run| Some(origin(run.id)) == of_backup);
        let path = |runs: &[Run]| log::path(runs, snapshot.id.revision(), revision).ok();
        // Each origin has a chain of its own.
        let (pieces, joint) = match path(&own.cloned().collect::<Vec<_>>()) {
            Some(pieces) => (pieces, snapshot.position),
            None => (path(&snapshot.going_on(&self.runs))?, None),
        };
        Some(Choice { snapshot, pieces, joint, revision })
    }

    pub(super) fn lead(&self, revision: u64) -> Option<Choice<'a>> {
        let followed = self.before(revision).and_then(|snapshot| self.follow(snapshot, revision));
        let later = || {
            // Prefer the earliest later backup, because it lacks the fewest expired leases.
            let after = self.snapshots.iter().copied();
            let after = after.filter(|one| (one.oldest()..one.id.revision()).contains(&revision));
            let snapshot = after.min_by_key(|one| one.id)?;
            Some(Choice { snapshot, pieces: Vec::new(), joint: None, revision })
        };
        let Some(followed) = followed else { return later() };
        // Prefer a backup with outdated users to a backup without authentication.
        let is_as_closed =
            |later: &Choice<'_>| later.snapshot.auth_enabled || !followed.snapshot.auth_enabled;
        let later = later().filter(|later| self.has_other_users(&followed) && is_as_closed(later));
        Some(later.unwrap_or(followed))
    }

    /// Whether users changed between the chosen backup and the revision. Authentication counts as enabled from the last
    /// time that etcd was seen without it, which may be before the chosen backup.
    fn has_other_users(&self, choice: &Choice<'_>) -> bool {
        let chosen = choice.snapshot;
        let is_between = |later: &&Snapshot| {
            let is_closed = later.auth_enabled && !chosen.auth_enabled;
            let first = if is_closed { 0 } else { chosen.id.revision() };
            let revisions = first..=choice.revision;
            later.id > chosen.id
                && later.users_changed.is_some_and(|it| revisions.contains(&it.revision))
        };
        !choice.pieces.is_empty() && self.snapshots.iter().any(is_between)
    }

    /// The last restorable revision before `wanted`.
    fn end(&self, wanted: u64) -> Option<u64> {
        let before = self.before(wanted)?;
        let last = before.id.revision();
        match log::path(&before.going_on(&self.runs), last, wanted) {
            Err(log::Error::Gap { first, .. }) => Some(first.saturating_sub(1)),
            _ => Some(last),
        }
    }
}

pub(super) fn missing<'a>(
    histories: impl IntoIterator<Item = &'a History<'a>>,
    wanted: u64,
) -> Refusal {
    let (mut before, mut after) = (None, None);
    for history in histories {
        before = before.max(history.end(wanted));
        let oldest = history.snapshots.iter().map(|one| one.oldest());
        let oldest = oldest.filter(|&oldest| oldest > wanted).min();
        after = after.into_iter().chain(oldest).min();
    }
    match (before, after) {
        (None, None) => Refusal::Nothing,
        _ => Refusal::Revision { wanted, before, after },
    }
}
