//! A cluster is reported as running only once its pods are ready, since Services lead clients to ready pods only.

use kube::ResourceExt;
use planner::{Members, Phase, Plan};

use crate::observe::state::ClusterState;
use crate::status::members::pod_is_ready;

/// Keeps the phase of a cluster until its pods are ready. A running cluster stays so while a pod is not ready: a
/// quorum of etcd answers, and the column Ready shows the rest.
#[must_use]
pub fn until_pods_are_ready(plan: Plan, current: &ClusterState) -> Plan {
    let before = current.cluster.status.as_ref().and_then(|status| status.phase);
    let phase = match before {
        None | Some(api::resources::status::Phase::Creating) => Phase::Creating,
        Some(api::resources::status::Phase::Scaling) => Phase::Scaling,
        Some(api::resources::status::Phase::Healing) => Phase::Healing,
        Some(_) => return plan,
    };
    // The pod of a replaced member stays until its node is back.
    let listed = current.members().map(Members::numbers);
    let is_member = |number: &u32| listed.as_ref().is_none_or(|listed| listed.contains(number));
    let pods = current.pods.iter().filter(|(number, pod)| is_member(number) && !pod_is_ready(pod));
    let unready: Vec<String> = pods.map(|(_, pod)| pod.name_any()).collect();
    if plan.phase != Phase::Running || unready.is_empty() {
        return plan;
    }
    let message = format!("waiting until these pods are ready: {}", unready.join(", "));
    Plan { phase, message, ..plan }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use planner::Requeue;
    use serde_json::json;

    use super::*;
    use crate::status::alarms::tests::current;

    #[test]
    fn a_cluster_is_running_once_its_pods_are_ready_and_stays_so_when_one_is_not() {
        let phase = |before: Option<api::resources::status::Phase>, ready: &str| {
            let mut current = current("");
            let cluster = Arc::make_mut(&mut current.cluster);
            cluster.status.get_or_insert_default().phase = before;
            let conditions = json!([{"type": "Ready", "status": ready}]);
            let pod =
                json!({"metadata": {"name": "orders-0003"}, "status": {"conditions": conditions}});
            current.pods.insert(3, Arc::new(serde_json::from_value(pod).unwrap()));
            let message = "the only member is healthy".to_owned();
            let recheck = Requeue::AtRest;
            let plan = Plan {
                phase: Phase::Running,
                message,
                step: None,
                image_to_pull: None,
                prospects: Vec::new(),
                must_stay: [].into(),
                question: None,
                requeue: recheck,
            };
            let plan = until_pods_are_ready(plan, &current);
            assert_eq!(plan.phase != Phase::Running, plan.message.contains("orders-0003"));
            plan.phase
        };
        assert_eq!(phase(None, "False"), Phase::Creating);
        assert_eq!(phase(Some(api::resources::status::Phase::Healing), "False"), Phase::Healing);
        assert_eq!(phase(Some(api::resources::status::Phase::Healing), "True"), Phase::Running);
        assert_eq!(phase(Some(api::resources::status::Phase::Running), "False"), Phase::Running);
    }
}
