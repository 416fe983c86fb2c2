//! Reads the result of a restore drill from its pod.

use api::init_protocol::drill::DrillReport;
use api::names::labels;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use kube::ResourceExt;

use crate::k8s::containers::DRILL_CONTAINER;
use crate::observe::pods::kubelet_message::why_waiting;
use crate::observe::scheduler_message::without_preemption;

/// A pod that has not started by then gives up its turn.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
const QUOTED: usize = 500;

pub fn is_running(pod: &Pod) -> bool {
    pod.labels().get(labels::COMPONENT).is_some_and(|it| it == labels::COMPONENT_DRILL)
        && !pod.status.as_ref().is_some_and(has_ended)
}

/// An injected proxy keeps the pod running after the drill's container has exited.
fn has_ended(status: &PodStatus) -> bool {
    let has_exited = |it: &ContainerStatus| {
        it.name == DRILL_CONTAINER && it.state.as_ref().is_some_and(|it| it.terminated.is_some())
    };
    matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"))
        || containers(status).any(has_exited)
}

/// The result; `None` while the drill runs. A pod that ends without a report decides nothing.
pub fn report(pod: &Pod, now: Timestamp) -> Option<DrillReport> {
    let status = pod.status.clone().unwrap_or_default();
    let drill = containers(&status).find(|container| container.name == DRILL_CONTAINER);
    let state = drill.and_then(|drill| drill.state.clone()).unwrap_or_default();
    if let Some(ended) = &state.terminated
        && let Ok(report) = serde_json::from_str(ended.message.as_deref().unwrap_or_default())
    {
        return Some(report);
    }
    let created = pod.creation_timestamp().map_or(now, |time| time.0);
    let what = match status.phase.as_deref() {
        _ if has_ended(&status) => "ended without a result",
        Some("Running") => return None,
        _ if now.duration_since(created) > START_TIMEOUT => "did not start within five minutes",
        _ => return None,
    };
    let why: String = cause(&status)
        .unwrap_or_else(|| "no reason is known".into())
        .chars()
        .take(QUOTED)
        .collect();
    Some(undecided(format!("pod {} {what}: {why}", pod.name_any())))
}

/// The report of a drill that has failed for its own reasons.
pub fn undecided(message: String) -> DrillReport {
    DrillReport { message, ..DrillReport::default() }
}

fn containers(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    status.init_container_statuses.iter().chain(&status.container_statuses).flatten()
}

fn cause(status: &PodStatus) -> Option<String> {
    let mut conditions = status.conditions.iter().flatten();
    let unscheduled = conditions.find(|it| it.type_ == "PodScheduled" && it.status != "True");
    let of_container = || {
        containers(status).find_map(|container| {
            let ended = container.state.as_ref()?.terminated.as_ref();
            let Some(failed) = ended.filter(|it| it.exit_code != 0) else {
                return why_waiting(container);
            };
            let words = [&failed.reason, &failed.message];
            Some(words.into_iter().flatten().map(|it| it.trim()).collect::<Vec<_>>().join(": "))
        })
    };
    let of_scheduler = || unscheduled?.message.as_deref().map(without_preemption);
    status.message.clone().or_else(of_scheduler).or_else(of_container)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_drill_ends_with_its_container_although_a_proxy_runs_on() {
        let pod = |state: Value| -> Pod {
            let container = |name: &str, state: Value| json!({"name": name, "state": state, "image": "", "imageID": "", "ready": false, "restartCount": 0});
            let both =
                [container("proxy", json!({"running": {}})), container(DRILL_CONTAINER, state)];
            serde_json::from_value(json!({
                "metadata": {"name": "kv-drill", "labels": {labels::COMPONENT: labels::COMPONENT_DRILL}},
                "status": {"phase": "Running", "containerStatuses": both},
            }))
            .unwrap()
        };
        let running = pod(json!({"running": {}}));
        assert!(is_running(&running) && report(&running, Timestamp::UNIX_EPOCH).is_none());
        let killed = pod(json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}}));
        assert!(!is_running(&killed));
        let message = report(&killed, Timestamp::UNIX_EPOCH).unwrap().message;
        assert_eq!(message, "pod kv-drill ended without a result: OOMKilled");
    }
}
