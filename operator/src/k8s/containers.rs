//! Names of the containers in a member's pod, and whether etcd started.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};

/// The container that runs etcd.
pub const ETCD_CONTAINER: &str = "etcd";

/// The init container that decides whether etcd may start.
pub const GUARD_CONTAINER: &str = "guard";

/// The init container that restores the data directory from a backup, in the first member of a restored cluster.
pub const RESTORE_CONTAINER: &str = "restore";

/// The container that checks an image before an upgrade, or before a member that is down is replaced.
pub const PULL_CONTAINER: &str = "trial";

/// The status of the container with this name.
pub fn container<'a>(
    statuses: Option<&'a Vec<ContainerStatus>>,
    name: &str,
) -> Option<&'a ContainerStatus> {
    statuses?.iter().find(|status| status.name == name)
}

/// Whether etcd has restarted in this pod.
pub fn has_restarted(pod: &Pod) -> bool {
    let containers = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    container(containers, ETCD_CONTAINER).is_some_and(|etcd| etcd.restart_count > 0)
}

/// Whether etcd has never started in this pod.
pub fn never_ran(pod: &Pod) -> bool {
    let containers = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    container(containers, ETCD_CONTAINER).is_none_or(|etcd| {
        let waits = etcd.state.as_ref().is_none_or(|state| state.waiting.is_some());
        // After the first end of etcd, the restart may wait, for an image for example.
        let has_ended = etcd.last_state.as_ref().is_some_and(|state| state.terminated.is_some());
        waits && etcd.restart_count == 0 && !has_ended
    })
}

pub(crate) const CRASH_LOOP: &str = "CrashLoopBackOff";

/// The container of a restore drill.
pub const DRILL_CONTAINER: &str = "drill";
