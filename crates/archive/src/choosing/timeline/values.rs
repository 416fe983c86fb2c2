//! The input and the result of a choice.

use std::cmp::Reverse;

use jiff::SignedDuration;

use crate::formats::{
    cluster::EtcdId,
    layout::BackupId,
    log::{self, Mark, Position, Run, RunId, Step, UsersChanged},
};

/// The backups and change logs that a restore can choose from.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The backups; the newest comes first, as in every list.
    pub snapshots: Vec<Snapshot>,
    /// The change logs of their archives.
    pub logs: Vec<Log>,
}

/// The facts about a backup that the choice depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Its ID, with its last revision.
    pub id: BackupId,
    /// The UID of its archive.
    pub uid: String,
    /// The etcd cluster ID. Revisions are comparable only within one etcd cluster.
    pub etcd_cluster: Option<EtcdId>,
    /// The revision up to which etcd had compacted.
    pub compact_revision: u64,
    /// The run of the change log that its manifest names.
    pub run: Option<RunId>,
    /// The position in that run that its manifest names.
    pub position: Option<Position>,
    /// The change of users that triggered the backup.
    pub users_changed: Option<UsersChanged>,
    /// Whether etcd's authentication is enabled in the backup.
    pub auth_enabled: bool,
    /// Whether the backup has no known damage.
    pub is_sound: bool,
}

/// The change log of an archive.
#[derive(Clone, Debug, PartialEq)]
pub struct Log {
    /// The UID of the archive.
    pub uid: String,
    /// Its runs.
    pub runs: Vec<Run>,
    /// The last mark that was answered by the requested time, and the ID of its etcd cluster.
    pub mark: Option<(EtcdId, Mark)>,
}

impl Log {
    /// How far the writer's clock went back, if that leaves the time of [`Self::mark`] in doubt.
    pub fn clock_error(&self) -> Option<SignedDuration> {
        let (_, mark) = self.mark?;
        Some(mark.asked.duration_since(mark.answered)).filter(|by| *by > log::CLOCK_TOLERANCE)
    }

    /// The run with this mark: of the pieces that have its revision, the first to reach its time.
    pub(super) fn run_of(&self, cluster: EtcdId, mark: &Mark) -> Option<RunId> {
        let is_of_cluster = |run: &&Run| {
            run.info.as_ref().is_some_and(|info| info.cluster.etcd_cluster_id == cluster)
        };
        let steps = self.runs.iter().filter(is_of_cluster).flat_map(steps);
        let having = steps.filter(|Step { piece, .. }| {
            (piece.first.saturating_sub(1)..=piece.last).contains(&mark.revision)
                && piece.time.as_second() >= mark.answered.as_second()
        });
        having.min_by_key(|step| (step.piece.time, Reverse(step.run))).map(|step| step.run)
    }
}

pub(super) fn steps(run: &Run) -> impl Iterator<Item = Step> {
    run.pieces.iter().map(|listed| Step { piece: listed.name, run: run.id })
}

/// The backup and the pieces that restore a moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice<'a> {
    /// The backup.
    pub snapshot: &'a Snapshot,
    /// The pieces of the change log that follow the backup.
    pub pieces: Vec<Step>,
    /// The position that the pieces must pass through to belong to the backup's history, if known.
    pub joint: Option<Position>,
    /// The last revision of the restored data. Later revisions in the backup are left out.
    pub revision: u64,
}

impl Snapshot {
    /// The runs that may continue this backup. Drops runs of another origin that ended before the backup's origin
    /// started, because a restore undid their changes after the backup's revision.
    pub(super) fn going_on(&self, runs: &[Run]) -> Vec<Run> {
        let Some(own) = self.run.map(|run| log::origin(runs, run)) else { return runs.to_vec() };
        let is_later = |run: &Run| {
            run.pieces.iter().any(|it| it.name.time.as_second() > own.start().as_second())
        };
        let goes_on =
            |run: &&Run| run.id >= own || is_later(run) || log::origin(runs, run.id) == own;
        runs.iter().filter(goes_on).cloned().collect()
    }

    pub(super) fn alone(&self) -> Choice<'_> {
        Choice { snapshot: self, pieces: Vec::new(), joint: None, revision: self.id.revision() }
    }

    pub(super) fn oldest(&self) -> u64 {
        self.compact_revision.max(1)
    }
}
