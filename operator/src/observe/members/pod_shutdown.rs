//! Pods that are to end, and whose etcd runs until the operator lets it end.

use api::init_protocol::pre_stop::OPERATOR_GRACE;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use planner::PodState;

use crate::observe::pods::state::pod_state;
use crate::resources::pre_stop::has_hook;

/// Whether the etcd of this pod waits, because the pod is being deleted or its node is being shut
/// down. A pod that the operator has deleted is to end at once.
pub fn waits(pod: &Pod, is_node_ending: bool, now: Timestamp) -> bool {
    let grace = pod.metadata.deletion_grace_period_seconds.unwrap_or_default();
    let is_to_end = match &pod.metadata.deletion_timestamp {
        Some(end) => grace != i64::from(OPERATOR_GRACE) && now < end.0,
        None => is_node_ending,
    };
    is_to_end && has_hook(pod) && matches!(pod_state(pod), PodState::Running { .. })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::k8s::containers::{ETCD_CONTAINER, GUARD_CONTAINER};
    use crate::observe::members::pod_shutdown;

    const NOW: &str = "2026-11-24T10:00:00Z";

    pub fn waits(meta: &Value, hook: &Value, state: &Value, is_node_ending: bool) -> bool {
        let container = |name: &str, state: &Value| json!([{"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": state}]);
        let pod = json!({
            "metadata": meta,
            "spec": {"containers": [{"name": ETCD_CONTAINER, "lifecycle": hook}]},
            "status": {
                "phase": "Running",
                "initContainerStatuses": container(GUARD_CONTAINER, &json!({"terminated": {"exitCode": 0}})),
                "containerStatuses": container(ETCD_CONTAINER, state),
            },
        });
        pod_shutdown::waits(
            &serde_json::from_value(pod).unwrap(),
            is_node_ending,
            NOW.parse().unwrap(),
        )
    }

    #[test]
    fn only_a_pod_with_a_hook_and_time_waits_when_it_is_deleted_or_its_node_shut_down() {
        let deleted = |grace: i64, end: &str| json!({"deletionGracePeriodSeconds": grace, "deletionTimestamp": end});
        let hook = json!({"preStop": {"exec": {"command": ["/tools/etcd-restore-init", "leave"]}}});
        let (runs, ended) = (json!({"running": {}}), json!({"terminated": {"exitCode": 0}}));
        let (later, over) = ("2026-11-24T10:04:00Z", "2026-11-24T09:59:59Z");
        for (meta, hook, state, is_node_ending, expected) in [
            (deleted(300, later), &hook, &runs, false, true),
            (deleted(300, over), &hook, &runs, false, false),
            (deleted(30, later), &hook, &runs, false, true),
            (deleted(10, later), &hook, &runs, false, true),
            (deleted(29, later), &hook, &runs, false, false),
            (deleted(300, later), &json!({}), &runs, false, false),
            (deleted(300, later), &hook, &ended, false, false),
            (json!({}), &hook, &runs, false, false),
            (json!({}), &hook, &runs, true, true),
            (deleted(29, later), &hook, &runs, true, false),
        ] {
            assert_eq!(
                waits(&meta, hook, state, is_node_ending),
                expected,
                "{meta} {hook} {state}"
            );
        }
    }
}
