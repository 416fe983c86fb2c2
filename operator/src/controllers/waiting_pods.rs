//! Which deleted pods still wait, and which of them may end.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::init_protocol::pre_stop::OPERATOR_GRACE;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::observe::members::pod_shutdown::waits;
use crate::observe::state::ClusterState;
use crate::resources::pre_stop::has_hook;

#[derive(Default)]
pub struct WaitingPods(Mutex<HashMap<String, bool>>);

impl WaitingPods {
    /// Notes what was decided for a cluster. A pod that does not wait any more, since its node was
    /// not shut down after all, gets a new decision the next time.
    pub fn decide(&self, current: &ClusterState, stay: &BTreeSet<u32>) {
        let mut all = self.all();
        for (number, pod) in &current.observed.pods {
            let Some(uid) = current.pods.get(number).and_then(|pod| pod.uid()) else { continue };
            if pod.shutting_down && !pod.terminating {
                all.insert(uid, stay.contains(number));
            } else {
                all.remove(&uid);
            }
        }
    }

    /// Whether the pod is to stay, if it waits. A reconcile may take long while members do not
    /// answer. Until it has decided, each of them stays.
    pub fn stays(&self, pod: &Pod, now: Timestamp) -> Option<bool> {
        if is_let_go(pod) {
            return Some(false);
        }
        let decided = pod.uid().and_then(|uid| self.all().get(&uid).copied());
        decided.or_else(|| waits(pod, false, now).then_some(true))
    }

    pub(crate) fn decided(&self) -> HashSet<String> {
        self.all().keys().cloned().collect()
    }

    /// Forgets those of the `decided` pods that are not among `pods`. Later decisions stay.
    pub(crate) fn forget_gone(&self, mut decided: HashSet<String>, pods: &[Arc<Pod>]) {
        for uid in pods.iter().filter_map(|pod| pod.metadata.uid.as_ref()) {
            decided.remove(uid);
        }
        self.all().retain(|uid, _| !decided.contains(uid));
    }

    pub(crate) fn all(&self) -> MutexGuard<'_, HashMap<String, bool>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the pod was deleted by the operator, or by force. Its etcd is not to wait. The API server stores 1
/// for a shorter grace period that is over already (`BeforeDelete` in `k8s.io/apiserver`).
pub fn is_let_go(pod: &Pod) -> bool {
    let grace = pod.metadata.deletion_grace_period_seconds;
    is_deleted(pod)
        && grace.is_some_and(|grace| [0, 1, OPERATOR_GRACE.into()].contains(&grace))
        && has_hook(pod)
}

pub(crate) fn is_deleted(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::containers::{ETCD_CONTAINER, GUARD_CONTAINER};

    #[test]
    fn a_pod_that_the_operator_has_deleted_may_end_whatever_was_decided_before() {
        let now = "2026-11-24T10:00:00Z".parse().unwrap();
        let pod = |uid: &str, grace: Option<i64>| -> Pod {
            let container = |name: &str, state: Value| json!([{"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": state}]);
            let hook =
                json!({"preStop": {"exec": {"command": ["/tools/etcd-restore-init", "leave"]}}});
            serde_json::from_value(json!({
                "metadata": {
                    "uid": uid,
                    "deletionGracePeriodSeconds": grace,
                    "deletionTimestamp": grace.map(|_| "2026-11-24T10:00:20Z"),
                },
                "spec": {"containers": [{"name": ETCD_CONTAINER, "lifecycle": hook}]},
                "status": {
                    "phase": "Running",
                    "initContainerStatuses": container(GUARD_CONTAINER, json!({"terminated": {"exitCode": 0}})),
                    "containerStatuses": container(ETCD_CONTAINER, json!({"running": {}})),
                },
            }))
            .unwrap()
        };
        let waiting = WaitingPods::default();
        waiting.all().extend([("stays".to_owned(), true), ("ends".to_owned(), false)]);
        for (uid, grace, expected) in [
            ("stays", Some(120), Some(true)),
            ("ends", Some(120), Some(false)),
            ("new", Some(120), Some(true)),
            ("new", None, None),
            ("new", Some(30), Some(true)),
            ("stays", Some(29), Some(false)),
            ("stays", Some(1), Some(false)),
            ("new", Some(0), Some(false)),
        ] {
            assert_eq!(waiting.stays(&pod(uid, grace), now), expected, "{uid} with {grace:?}");
        }
    }
}
