//! What the deadline for unhealthy members depends on, besides their present state.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

/// How long members have been down, and what earlier attempts have shown. With the default, a member is replaced only
/// for a cause that carries its own time, such as a crash loop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Healing {
    /// Since when the voters that are healthy now have been a quorum. No deadline runs before that.
    pub quorum_since: Option<Timestamp>,
    /// The members that are not healthy, and the pods that have a node but are not ready to join, by number.
    pub outages: BTreeMap<u32, Outage>,
    /// The new members that were given up before they voted, since the cluster last matched its spec.
    pub failed_joins: BTreeSet<u32>,
    /// The pods whose volume holds data that is not their own.
    pub foreign_data: BTreeSet<u32>,
    /// The member in [`crate::Sharing::moves`] cannot take its volume along, or cannot be spared for a restart,
    /// so a new member replaces it.
    pub moves_by_replacement: bool,
}

/// For rules that replace no member.
pub(crate) static NO_OUTAGE: Healing = Healing {
    quorum_since: None,
    outages: BTreeMap::new(),
    failed_joins: BTreeSet::new(),
    foreign_data: BTreeSet::new(),
    moves_by_replacement: false,
};

/// The time during which a member has not been healthy, whatever states it went through.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// When it began.
    pub since: Timestamp,
    /// When its etcd first ran during the outage. Neither a restart nor a new pod gives it more time.
    pub running_since: Option<Timestamp>,
    /// The leader still exchanges Raft messages with the member's etcd, or cannot be asked about that.
    pub is_replicated: bool,
}
