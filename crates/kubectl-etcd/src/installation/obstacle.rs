//! Why a pod does not run, in words that follow "the pod".

use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod, PodStatus};
use kube::ResourceExt;
use kube::api::ListParams;

use crate::kubernetes::Kubernetes;

/// `None` if nothing is known to be wrong.
pub(crate) async fn of_pod(kubernetes: &Kubernetes, pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let found = in_status(status);
    if found.is_some() || status.phase.as_deref() != Some("Pending") {
        return found;
    }
    // Only an Event tells of a Secret or a host folder that cannot be mounted.
    last_warning(kubernetes, &pod.uid()?).await.map(|why| format!("cannot start: {why}"))
}

/// The last warning about the object with this UID, if the user may list Events.
pub(super) async fn last_warning(kubernetes: &Kubernetes, uid: &str) -> Option<String> {
    // A pod's status says whether it still cannot be scheduled.
    let fields = format!("involvedObject.uid={uid},type=Warning,reason!=FailedScheduling");
    let events: Vec<Event> = kubernetes.list(&ListParams::default().fields(&fields)).await.ok()?;
    events.into_iter().max_by_key(|it| it.last_timestamp.as_ref().map(|time| time.0))?.message
}

fn in_status(status: &PodStatus) -> Option<String> {
    let mut conditions = status.conditions.iter().flatten();
    if let Some(it) = conditions.find(|it| it.type_ == "PodScheduled" && it.status == "False") {
        return Some(format!("cannot be scheduled: {}", it.message.as_deref().unwrap_or_default()));
    }
    // The kubelet has refused or evicted it.
    if let Some(message) = &status.message {
        return Some(format!("has failed: {message}"));
    }
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses);
    containers.flatten().find_map(of_container)
}

fn of_container(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref()?;
    let waiting = state.waiting.as_ref();
    let reason = waiting.and_then(|it| it.reason.as_deref()).unwrap_or_default();
    let last = if reason == "CrashLoopBackOff" { container.last_state.as_ref()? } else { state };
    let Some(ended) = last.terminated.as_ref().filter(|it| it.exit_code != 0) else {
        return Some(format!("cannot start: {reason}: {}", waiting?.message.as_ref()?));
    };
    let why = match (ended.reason.as_deref(), &ended.message) {
        (Some("OOMKilled"), _) => "it is out of memory; raise its limit",
        (_, Some(log)) => error_in(log),
        (reason, None) => reason.unwrap_or("it has left no message"),
    };
    Some(format!("has exited with code {}: {why}", ended.exit_code))
}

/// The termination message is the end of the log.
fn error_in(log: &str) -> &str {
    let mut lines = log.trim().lines().rev();
    let error = lines.clone().find_map(|line| line.strip_prefix("error: "));
    error.or_else(|| lines.next()).unwrap_or_default()
}
