//! Pods whose guard has found data on the volume that is not the member's own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::init_protocol::data_owner::EXIT_FOREIGN_DATA;
use api::names::objects::data_claim;
use api::names::reason::Reason;
use api::resources::status::Problem;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use planner::names::ClusterName;
use serde::Deserialize;

use crate::clock;
use crate::k8s::containers::{GUARD_CONTAINER, init_container};

/// The guard refuses as soon as it starts. If it has run for this long since a refusal, the volume was emptied, and the
/// guard waits for its member to be added. The kubelet may be slow to report an exit.
const ACCEPTED_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// The part of the guard's termination message that is shown.
#[derive(Deserialize)]
struct Report {
    message: String,
}

/// Whose data the guard has found, also between its restarts.
pub fn refusal(pod: &Pod) -> Option<String> {
    let guard = guard(pod)?;
    let running_since =
        guard.state.as_ref().and_then(|it| it.running.as_ref()?.started_at.as_ref());
    if running_since.is_some_and(|since| clock::now().duration_since(since.0) >= ACCEPTED_AFTER) {
        return None;
    }
    let mut states = [&guard.state, &guard.last_state].into_iter().flatten();
    let end = states.find_map(|state| state.terminated.as_ref())?;
    if end.exit_code != i32::from(EXIT_FOREIGN_DATA) {
        return None;
    }
    let report = end.message.as_deref().and_then(|it| serde_json::from_str::<Report>(it).ok());
    let unreported =
        || "etcd is not started, because its volume holds data that is not its own".into();
    Some(report.map_or_else(unreported, |report| report.message))
}

pub fn is_accepted(pod: &Pod) -> bool {
    let end = guard(pod).and_then(|guard| guard.state.as_ref()?.terminated.as_ref());
    end.is_some_and(|end| end.exit_code == 0)
}

fn guard(pod: &Pod) -> Option<&ContainerStatus> {
    init_container(pod, GUARD_CONTAINER)
}

pub fn numbers(pods: &BTreeMap<u32, Arc<Pod>>) -> BTreeSet<u32> {
    pods.iter().filter(|(_, pod)| refusal(pod).is_some()).map(|(number, _)| *number).collect()
}

/// Says whose data was found, and how to go on. The other members are not affected, so it blocks nothing.
pub fn problem(name: &ClusterName, pods: &BTreeMap<u32, Arc<Pod>>) -> Option<Problem> {
    let refused = pods.iter().filter_map(|(number, pod)| {
        let member = name.member(*number);
        Some((refusal(pod)?, format!("pvc/{} pod/{member}", data_claim(&member))))
    });
    let (refusals, objects): (Vec<String>, Vec<String>) = refused.unzip();
    if refusals.is_empty() {
        return None;
    }
    let message = format!(
        "{}; if you need that data, first set the reclaim policy of its PersistentVolume to Retain; to continue on \
         a new volume, run `kubectl -n {} delete {}`",
        refusals.join("; "),
        name.namespace,
        objects.join(" ")
    );
    Some(Problem::new(Reason::ForeignData, message))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::observe::pods::fixture::{exited, guarded, refused_data, waiting};

    fn running_for(seconds: i64) -> Value {
        json!({"running": {"startedAt": clock::now() - SignedDuration::from_secs(seconds)}})
    }

    #[test]
    fn a_refusal_lasts_until_the_guard_accepts_the_volume() {
        for (state, last, is_refused) in [
            (refused_data(), json!({}), true),
            (exited(4), json!({}), true),
            (waiting("CrashLoopBackOff"), refused_data(), true),
            (running_for(0), refused_data(), true),
            (running_for(3600), refused_data(), false),
            (exited(0), refused_data(), false),
            (exited(3), refused_data(), false),
            (waiting("CrashLoopBackOff"), exited(1), false),
            (running_for(0), json!({}), false),
        ] {
            assert_eq!(refusal(&guarded(&state, &last)).is_some(), is_refused, "{state} {last}");
        }
    }

    #[test]
    fn the_problem_says_whose_data_it_is_and_names_only_the_refused_objects() {
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let mut pods = BTreeMap::from([(0, Arc::new(guarded(&exited(0), &json!({}))))]);
        assert_eq!(problem(&name, &pods), None);

        pods.insert(3, Arc::new(guarded(&refused_data(), &json!({}))));
        assert_eq!(numbers(&pods), BTreeSet::from([3]));
        let Problem { message, blocks, .. } = problem(&name, &pods).unwrap();
        let command = "`kubectl -n shop delete pvc/data-orders-0003 pod/orders-0003`";
        assert!(message.starts_with("it holds data of u-0; "), "{message}");
        assert!(message.ends_with(command) && !blocks, "{message}");
    }
}
