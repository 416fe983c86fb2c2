//! What `inquire` has found out, with the effective spec at hand.

use std::collections::{BTreeMap, BTreeSet};

use api::resources::status::{Downtime, Problem, Question};
use jiff::Timestamp;
use planner::{Healing, Preflight, ReadBack, RestoreSource, RunningCluster, Sharing};

use crate::observe::backups::start::StartCheck;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::resources::placement::NodeLimits;

/// The answers of one reconcile. An empty field means that the thing does not exist.
#[derive(Default)]
pub struct Answers {
    /// Which members have to be replaced or moved.
    pub repairs: Repairs,
    /// Since when the next new member has lacked room that a member's pod would free.
    pub kept_out_since: Option<Timestamp>,
    /// What could be restored in place of a survivor that cannot be backed up.
    pub read_back: Option<ReadBack>,
    /// The etcd of `spec.adopt`, or what keeps the cluster from taking it over.
    pub running: Option<Result<RunningCluster, Obstacle>>,
    /// The data to restore, unless the planner chooses among the cluster's own backups.
    pub source: RestoreSource,
    /// The details of that backup.
    pub chosen: Option<SelectedBackup>,
    /// What the search for a new cluster's data has left to do.
    pub start: StartCheck,
    /// Whether members that stop could be created again.
    pub preflight: Preflight,
    /// Those of the effective spec, and those that were found meanwhile.
    pub problems: Vec<Problem>,
    /// The question whether the clients of an adopted etcd have moved.
    pub about_old_members: Option<Question>,
}

impl Answers {
    pub fn blocked(&self) -> Option<&Problem> {
        self.problems.iter().find(|problem| problem.blocks)
    }
}

/// Members that are down, or share a node.
#[derive(Default)]
pub struct Repairs {
    /// How long members have been down.
    pub healing: Healing,
    /// The same for the status.
    pub downtimes: Vec<Downtime>,
    /// The members that are down or stopping because of a drain.
    pub drained: BTreeSet<u32>,
    /// How many bytes the leader has sent to members that catch up, by member number.
    pub replication: BTreeMap<u32, u64>,
    /// The member that moves to another node.
    pub sharing: Sharing,
    /// Where its successor must not run.
    pub move_limits: NodeLimits,
}

/// The backup that was selected for `spec.restore`, without what the planner reads.
pub struct SelectedBackup {
    /// Names the selected backup, and says how it differs from what the user asked for.
    pub message: String,
    /// The highest revision of all backups of all clusters of that name.
    pub highest: i64,
    /// A hash of what the user has asked for.
    pub asked: Option<String>,
    /// The last revision that is restored, if that is not as far as the backup and its change log reach.
    pub revision: Option<i64>,
}
