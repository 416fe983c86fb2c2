//! A restored first member that does not start follows a corrected spec.
//!
//! Its flags and its volume are fixed, the kubelet retries only every five minutes, and its last error may have been
//! caused by a setting that is gone. No client has reached it, so it holds nothing that the backup lacks.

use api::names::annotations;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use planner::{PodState, Record, RestoreCause};

use crate::observe::pods::volumes::asks_for_another_size;
use crate::observe::pods::{self, restore::failure_reason, state::pod_state};
use crate::resources::restore_container::spec_version;
use crate::spec::Effective;

/// Whether this is such a member, and a new pod would be made from another spec.
pub fn is_outdated(
    pod: &Pod,
    claim: Option<&PersistentVolumeClaim>,
    cluster: &Effective,
    record: &Record,
) -> bool {
    let Some(restore) = &record.restore else { return false };
    if !pod.annotations().contains_key(annotations::RESTORED_FROM) || pods::is_marked(pod) {
        return false;
    }
    // Once `spec.restore` is removed, only this pod still names the key of its backup.
    if restore.cause == RestoreCause::Manual && !cluster.desired.from_backup {
        return false;
    }
    let has_failed = failure_reason(pod).is_some()
        || matches!(pod_state(pod), PodState::RestoreRefused(_) | PodState::CrashLooping(_));
    let made_from = pod.annotations().get(annotations::RESTORE_SPEC);
    has_failed && made_from != Some(&spec_version(cluster))
        || claim.is_some_and(|claim| asks_for_another_size(cluster, claim))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use planner::NodeState;
    use serde_json::{Value, json};

    use super::*;
    use crate::observe::pods::fixture::{container, exited, running, waiting};
    use crate::observe::state::ClusterState;
    use crate::observe::state::fixture::{pinned, state};
    use crate::spec::held_encryption::HeldEncryption;
    use crate::spec::validate;

    fn failure(fault: &str) -> Value {
        let report = json!({"reason": "R", "message": "why", "retryable": false, "fault": fault});
        json!({"terminated": {"exitCode": 3, "message": report.to_string()}})
    }

    /// A cluster of generation 5, whose first member was made from `generation` and restores like this.
    fn restoring(cause: &str, generation: &str, restore: &Value) -> ClusterState {
        let recorded = json!({"cause": cause, "firstMember": 3, "stage": "Restoring", "backup": pinned("u-1", "b")});
        let claim = json!({"spec": {"resources": {"requests": {"storage": "1Gi"}}}});
        let spec = json!({"size": 1, "storage": {"volumeClaimTemplate": claim}});
        let mut current = state(&spec, &json!({"served": true, "restore": recorded}));
        let none = json!({});
        let notes = json!({annotations::RESTORED_FROM: "b", annotations::RESTORE_SPEC: generation});
        let init = [container("guard", &exited(0), &none), container("restore", restore, &none)];
        let etcd = container("etcd", &waiting("PodInitializing"), &none);
        let pod = json!({
            "metadata": {"name": "kv-0003", "annotations": notes},
            "status": {"phase": "Pending", "initContainerStatuses": init, "containerStatuses": [etcd]},
        });
        let pod: Pod = serde_json::from_value(pod).unwrap();
        current.observed.pods.insert(3, pods::read(&pod, &current.name, NodeState::Ready, true));
        current.pods.insert(3, Arc::new(pod));
        current
    }

    fn is_recreated(current: &ClusterState, held: HeldEncryption) -> bool {
        let cluster = Effective { held_encryption: held, ..validate(&current.cluster) };
        current.marked_pods(&cluster, "guard:1")[&3].state == PodState::Outdated
    }

    #[test]
    fn a_first_member_that_fails_is_recreated_once_the_spec_has_changed() {
        // A backup that was refused under another spec must not make the recovery fall back to an older one.
        for fault in ["other", "store", "backup"] {
            let made_from = |generation| restoring("Recovery", generation, &failure(fault));
            assert!(is_recreated(&made_from("4"), HeldEncryption::No), "{fault}");
            assert!(!is_recreated(&made_from("5"), HeldEncryption::No), "{fault}");
            assert!(is_recreated(&made_from("5"), HeldEncryption::Off), "{fault}");
        }
    }

    #[test]
    fn a_restore_that_makes_progress_or_is_no_longer_in_the_spec_keeps_its_pod() {
        assert!(!is_recreated(&restoring("Recovery", "4", &running()), HeldEncryption::No));
        assert!(!is_recreated(&restoring("Manual", "4", &failure("store")), HeldEncryption::No));
    }

    #[test]
    fn a_first_member_whose_volume_is_not_bound_follows_a_corrected_size() {
        for (size, is_expected) in [("100Ti", true), ("1Gi", false)] {
            let mut current = restoring("Recovery", "5", &waiting("PodInitializing"));
            let claim = json!({"spec": {"resources": {"requests": {"storage": size}}}, "status": {"phase": "Pending"}});
            current.claims.insert(3, Arc::new(serde_json::from_value(claim).unwrap()));
            assert_eq!(is_recreated(&current, HeldEncryption::No), is_expected, "{size}");
        }
    }
}
