//! What the deadline for unhealthy members depends on, besides their present state.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

/// How long members have been down, and what earlier attempts have shown. With the default, no deadline passes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Healing {
    /// The members that are not healthy, and the pods that have a node but are not ready to join, by number.
    pub outages: BTreeMap<u32, Outage>,
    /// The new members that were given up before they voted, since the cluster last matched its spec.
    pub failed_joins: BTreeSet<u32>,
    /// The pods whose volume holds data that is not their own.
    pub foreign_data: BTreeSet<u32>,
    /// What members hold that their successors need in order to be scheduled, by the number of the old member.
    pub in_the_way: BTreeMap<u32, InTheWay>,
    /// The members that are down, and whose successors no node would take, whatever they gave up.
    pub without_node: BTreeSet<u32>,
    /// The member whose volume the user has allowed to be deleted, in answer to [`crate::Subject::Volume`].
    pub volume_given_up: Option<u32>,
    /// The member in [`crate::Sharing::moves`] cannot take its volume along, or cannot be spared for a restart,
    /// so a new member replaces it.
    pub moves_by_replacement: bool,
}

/// What the [`crate::Clock`] shows for a member that is down. Each time is the present minus the time counted, so it
/// moves only while the clock stands still.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// When the member went down.
    pub since: Timestamp,
    /// See [`crate::Downtime::restarted`].
    pub restarted_at: Option<Timestamp>,
    /// See [`crate::Downtime::running`].
    pub running_since: Option<Timestamp>,
    /// See [`crate::Downtime::moving`].
    pub moving_since: Option<Timestamp>,
    /// The leader may still exchange Raft messages with the member's etcd.
    pub is_replicated: bool,
}

/// What a member holds that its successor needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InTheWay {
    /// Its pod's place on a node, since this time.
    Pod(Timestamp),
    /// Its volume, of which there is no spare one.
    Volume,
}
