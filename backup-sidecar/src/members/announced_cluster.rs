//! What an announcement says, and for how long that holds.

use std::time::Duration;

use etcd::ClusterId;

/// By then the kubelet has updated the configuration file, and the addresses may belong to other pods.
pub(super) const VALID_FOR: Duration = Duration::from_mins(3);

/// An etcd cluster and the client URLs of its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AnnouncedCluster {
    pub id: ClusterId,
    pub endpoints: Vec<String>,
}
