//! Names of the containers in a member's pod, and whether etcd started.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};

pub const ETCD_CONTAINER: &str = "etcd";

/// The init container that decides whether etcd may start.
pub const GUARD_CONTAINER: &str = "guard";

/// The init container that restores the data directory from a backup, in the first member of a restored cluster.
pub const RESTORE_CONTAINER: &str = "restore";

/// The container that checks an image before an upgrade, or before a member that is down is replaced.
pub const PULL_CONTAINER: &str = "trial";

pub fn container<'a>(
    statuses: Option<&'a Vec<ContainerStatus>>,
    name: &str,
) -> Option<&'a ContainerStatus> {
    statuses?.iter().find(|status| status.name == name)
}

pub fn app_container<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    container(pod.status.as_ref()?.container_statuses.as_ref(), name)
}

pub fn init_container<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    container(pod.status.as_ref()?.init_container_statuses.as_ref(), name)
}

pub fn is_running(container: &ContainerStatus) -> bool {
    container.state.as_ref().is_some_and(|state| state.running.is_some())
}

pub fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == type_)
}

pub fn is_finished(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|it| it.phase.as_deref()), Some("Failed" | "Succeeded"))
}

pub fn has_restarted(pod: &Pod) -> bool {
    app_container(pod, ETCD_CONTAINER).is_some_and(|etcd| etcd.restart_count > 0)
}

pub fn never_ran(pod: &Pod) -> bool {
    app_container(pod, ETCD_CONTAINER).is_none_or(|etcd| {
        let waits = etcd.state.as_ref().is_none_or(|state| state.waiting.is_some());
        // After the first end of etcd, the restart may wait, for an image for example.
        let has_ended = etcd.last_state.as_ref().is_some_and(|state| state.terminated.is_some());
        waits && etcd.restart_count == 0 && !has_ended
    })
}

pub(crate) const CRASH_LOOP: &str = "CrashLoopBackOff";

pub const DRILL_CONTAINER: &str = "drill";
