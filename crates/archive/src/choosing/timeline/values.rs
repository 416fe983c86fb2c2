//! The input and the result of choosing the data for a restore.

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
    /// The backups, newest first. Within one archive, that means by revision.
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
    /// The etcd cluster ID. Revisions are comparable only within one etcd cluster. `None` if the backup comes from a
    /// sidecar's list that has no valid ID for it.
    pub etcd_cluster: Option<EtcdId>,
    /// The revision up to which etcd had compacted.
    pub compact_revision: u64,
    /// The run that was being written during the backup, according to the manifest.
    pub run: Option<RunId>,
    /// A revision of that run and the log's running hash there, which ties the backup to the run.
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
    /// How far the writer's clock went back, if that makes the time of [`Self::mark`] uncertain.
    pub clock_jump: Option<SignedDuration>,
}

impl Log {
    /// A log in which no time was searched.
    pub fn new(uid: String, runs: Vec<Run>) -> Self {
        Self { uid, runs, mark: None, clock_jump: None }
    }

    /// Finds the run that wrote `mark`, from the names of the pieces. A name has the piece's revisions and the second
    /// of its last mark. The earliest piece that can hold `mark` decides. In a tie the names do not show which run
    /// wrote it, and taking the newer one keeps the result independent of the order of `runs`.
    pub(super) fn run_with_mark(&self, cluster: EtcdId, mark: &Mark) -> Option<RunId> {
        let is_of_cluster = |run: &&Run| {
            run.info.as_ref().is_some_and(|info| info.cluster.etcd_cluster_id == cluster)
        };
        let steps = self.runs.iter().filter(is_of_cluster).flat_map(steps);
        let candidates = steps.filter(|Step { piece, .. }| {
            // A mark before the piece's first change has the revision `first - 1`.
            (piece.first.saturating_sub(1)..=piece.last).contains(&mark.revision)
                && piece.time.as_second() >= mark.answered.as_second()
        });
        candidates.min_by_key(|step| (step.piece.time, Reverse(step.run))).map(|step| step.run)
    }
}

/// The run's pieces, each with the ID of the run.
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
    /// The backup's [`Snapshot::position`], if the pieces must have the same hash there. The restore checks that, so
    /// that it never applies another etcd's changes.
    pub joint: Option<Position>,
    /// The last revision of the restored data. Later revisions in the backup are left out.
    pub revision: u64,
}

impl Snapshot {
    /// Selects the runs that may continue this backup: all of them, if the backup names no run.
    ///
    /// Drops the runs of another origin that ended before the origin of the backup's run started. If they have higher
    /// revisions than the backup, a restore has undone those changes.
    pub(super) fn continuing_runs(&self, runs: &[Run]) -> Vec<Run> {
        let origin_of = log::origins(runs);
        let Some(origin) = self.run.map(&origin_of) else { return runs.to_vec() };
        let wrote_after_origin_began = |run: &Run| {
            run.pieces.iter().any(|piece| piece.name.time.as_second() > origin.start().as_second())
        };
        // Run IDs sort in the order in which the runs began.
        let may_continue = |run: &&Run| {
            let ended_before_origin = run.id < origin && !wrote_after_origin_began(run);
            !ended_before_origin || origin_of(run.id) == origin
        };
        runs.iter().filter(may_continue).cloned().collect()
    }

    /// The choice of this whole backup without the change log.
    pub(super) fn alone(&self) -> Choice<'_> {
        Choice { snapshot: self, pieces: Vec::new(), joint: None, revision: self.id.revision() }
    }

    /// The lowest revision that this backup can restore. etcd's revisions start at 1.
    pub(super) fn first_revision(&self) -> u64 {
        self.compact_revision.max(1)
    }
}
