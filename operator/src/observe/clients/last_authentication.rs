//! When etcd's authentication was last seen to be as the spec says.
//!
//! To ask etcd for it costs an entry in its log, so the operator asks only if something has changed, and every hour.

use jiff::{SignedDuration, Timestamp};

use crate::certificates::connection::EtcdUsers;
use crate::observe::state::ClusterState;

const AGAIN: SignedDuration = SignedDuration::from_hours(1);

#[derive(Clone, PartialEq, Eq)]
pub struct DesiredAuthentication {
    pub is_on: bool,
    pub users: EtcdUsers,
    /// The ID of the etcd cluster. A restored cluster has another one, and the users of its backup.
    pub cluster_id: u64,
}

/// The last time that it was so.
#[derive(Default)]
pub struct LastAuthentication {
    seen: Option<(Timestamp, DesiredAuthentication)>,
    /// The ID of the etcd cluster in which this process has enabled authentication. The cached status may not say so yet.
    enabled_in: Option<u64>,
}

impl LastAuthentication {
    /// Whether this was so a short while ago.
    pub fn is_recent(&self, wanted: &DesiredAuthentication, now: Timestamp) -> bool {
        self.seen.as_ref().is_some_and(|(at, was)| was == wanted && now.duration_since(*at) < AGAIN)
    }

    /// Remembers that it is so now.
    pub fn note(&mut self, wanted: DesiredAuthentication, now: Timestamp) {
        self.enabled_in.take_if(|_| !wanted.is_on);
        self.seen = Some((now, wanted));
    }

    /// Whether the status says that authentication is on, or this process has enabled it in this etcd cluster.
    pub fn is_on(&self, current: &ClusterState) -> bool {
        let etcd = current.etcd.list.as_ref().map(|(members, _)| members.cluster_id.0);
        was_on(current) || etcd.is_some() && self.enabled_in == etcd
    }

    pub fn note_enabled(&mut self, cluster_id: u64) {
        self.enabled_in = Some(cluster_id);
    }
}

/// Whether the status says that authentication is on.
pub fn was_on(current: &ClusterState) -> bool {
    crate::record::records(&current.cluster).is_some_and(|it| it.is_authenticated)
}
