//! The user's settings for pods, with the operator's defaults.
//!
//! Only this file and `placement` read these settings, so the operator can compare a pod with the desired one.

use api::decisions::rebuild::quota;
use api::resources::spec::{AutoCompaction, EtcdSettings, PodPolicy};
use k8s_openapi::api::core::v1::{
    EnvVar, Pod, PodSecurityContext, PodSpec, SeccompProfile, Toleration,
};

use crate::resources::placement::Placement;
use crate::spec::Effective;

/// The user of distroless images. Any user except root works.
const USER: i64 = 65532;

const NOT_READY: &str = "node.kubernetes.io/not-ready";
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
/// The taints of a node that is unreachable or not ready.
const AWAY: [&str; 2] = [NOT_READY, UNREACHABLE];
/// The seconds for which a sidecar stays on such a node. An unreachable kubelet cannot hear of the eviction, so a
/// sidecar that still works goes on. One that is not ready does stop the pod, so it gets more time to recover.
const EVICTED_AFTER: [(&str, i64); 2] = [(UNREACHABLE, 5), (NOT_READY, 30)];

/// The settings that all pods of a cluster share: members, sidecar and others.
pub fn common_spec(policy: &PodPolicy) -> PodSpec {
    PodSpec {
        security_context: Some(security(policy)),
        service_account_name: policy.service_account_name.clone(),
        // These pods do not call the Kubernetes API. If a cloud needs tokens of the service account, its own webhook
        // mounts them, or the nodes have a metadata server.
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        image_pull_secrets: some(&policy.image_pull_secrets),
        ..PodSpec::default()
    }
}

pub fn pod_spec(cluster: &Effective, placement: &Placement) -> PodSpec {
    let policy = &cluster.pod;
    let selector = &policy.node_selector;
    PodSpec {
        node_selector: (!selector.is_empty()).then(|| selector.clone()),
        affinity: Some(placement.affinity(cluster)),
        tolerations: some(&tolerations(cluster)),
        topology_spread_constraints: some(&placement.spread_constraints(cluster)),
        priority_class_name: policy.priority_class_name.clone(),
        ..common_spec(policy)
    }
}

/// The security settings: each of the user's replaces the operator's. While the group of the volumes stays the same,
/// a pod with another user can still read the data. With `assignedUser` the operator sets no user, since Kubernetes
/// would refuse it.
fn security(policy: &PodPolicy) -> PodSecurityContext {
    let users = policy.security_context.clone().unwrap_or_default();
    let default_user = (!policy.assigned_user).then_some(USER);
    let seccomp = SeccompProfile { type_: "RuntimeDefault".into(), localhost_profile: None };
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: users.run_as_user.or(default_user),
        run_as_group: users.run_as_group.or(default_user),
        fs_group: users.fs_group.or(default_user),
        seccomp_profile: users.seccomp_profile.or(Some(seccomp)),
        ..users
    }
}

/// The user's tolerations, and those for an unreachable node without a time limit. Otherwise Kubernetes would delete
/// the pods of such a node after five minutes. Once the node is back, members without a volume would lose their
/// data, and two such nodes can be a majority. The operator decides when a member is replaced
/// (`recovery.replaceAfter`). An operator that may not read nodes needs these deletions, since it does not learn of
/// an unreachable node in any other way.
fn tolerations(cluster: &Effective) -> Vec<Toleration> {
    let away = AWAY.into_iter().filter(|_| cluster.sees_nodes).map(|key| toleration(key, None));
    cluster.pod.tolerations.iter().cloned().chain(away).collect()
}

/// The user's tolerations, and those with which a pod leaves a dead node in seconds instead of five minutes. These
/// come first, because Kubernetes uses the first one that matches. Only a user's toleration that names the key wins.
pub fn with_quick_eviction(users: &[Toleration]) -> Vec<Toleration> {
    let is_named = |key: &str| users.iter().any(|it| it.key.as_deref() == Some(key));
    let defaults = EVICTED_AFTER.into_iter().filter(|(key, _)| !is_named(key));
    let defaults = defaults.map(|(key, seconds)| toleration(key, Some(seconds)));
    defaults.chain(users.iter().cloned()).collect()
}

fn toleration(key: &str, seconds: Option<i64>) -> Toleration {
    Toleration {
        key: Some(key.into()),
        operator: Some("Exists".into()),
        effect: Some("NoExecute".into()),
        toleration_seconds: seconds,
        value: None,
    }
}

/// The tolerations for an existing pod, with the default ones of Kubernetes changed to have no time limit. Pods of
/// earlier releases need this, and pods that were created while the operator could not read nodes. `None` if nothing
/// needs to change. Kubernetes allows no other change of a running pod's tolerations (`validateOnlyAddedTolerations`
/// in `pkg/apis/core/validation`).
pub fn without_time_limits(cluster: &Effective, pod: &Pod) -> Option<Vec<Toleration>> {
    let mut all = pod.spec.as_ref()?.tolerations.clone()?;
    let is_default = |one: &Toleration| {
        let is_away = one.key.as_deref().is_some_and(|key| AWAY.contains(&key));
        is_away && one.toleration_seconds.is_some() && !cluster.pod.tolerations.contains(one)
    };
    let defaults: Vec<_> = all.iter_mut().filter(|one| is_default(one)).collect();
    if defaults.is_empty() || !cluster.sees_nodes {
        return None;
    }
    for one in defaults {
        one.toleration_seconds = None;
    }
    Some(all)
}

pub fn etcd_env(policy: &PodPolicy) -> impl Iterator<Item = EnvVar> {
    policy.etcd_env.iter().cloned().map(EnvVar::from)
}

/// The settings in `spec.etcd`, with the defaults. The default quota is at most half of the volume, which also has
/// to hold etcd's log and a second copy of the database during a defragmentation.
pub fn etcd_settings(cluster: &Effective) -> EtcdSettings {
    let volume = cluster.storage.as_ref().and_then(crate::spec::size);
    EtcdSettings { quota_backend_bytes: quota(&cluster.etcd, volume), ..cluster.etcd.settings() }
}

/// The flags for `spec.etcd`. They include the defaults, since etcd's own defaults differ between versions and a
/// member keeps its flags when its image changes.
pub fn etcd_args(settings: &EtcdSettings) -> Vec<String> {
    let (mode, retention) = match settings.auto_compaction {
        AutoCompaction::Off => ("periodic", "0".to_owned()),
        AutoCompaction::Periodic(time) => ("periodic", time.to_string()),
        AutoCompaction::Revision(number) => ("revision", number.to_string()),
    };
    vec![
        format!("--quota-backend-bytes={}", settings.quota_backend_bytes),
        format!("--auto-compaction-mode={mode}"),
        format!("--auto-compaction-retention={retention}"),
        format!("--snapshot-count={}", settings.snapshot_count),
    ]
}

fn some<T: Clone>(items: &[T]) -> Option<Vec<T>> {
    (!items.is_empty()).then(|| items.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::pod_template::template_hash;
    use crate::spec::{VolumeSettings, validate};
    use serde_json::json;

    fn cluster(pod: &serde_json::Value, etcd: &serde_json::Value) -> Effective {
        let cluster = json!({
            "apiVersion": "etcd.coreos.com/v1beta1",
            "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
            "spec": {"size": 3, "pod": pod, "etcd": etcd},
        });
        validate(&serde_json::from_value(cluster).unwrap())
    }

    fn of(pod: &serde_json::Value) -> Effective {
        cluster(pod, &json!({}))
    }

    #[test]
    fn members_tolerate_an_unreachable_node_if_the_operator_may_read_nodes() {
        let keys = |sees_nodes| {
            let users = json!({"tolerations": [{"key": "etcd", "operator": "Exists"}]});
            let cluster = Effective { sees_nodes, ..of(&users) };
            let all = pod_spec(&cluster, &Placement::default()).tolerations.unwrap().into_iter();
            assert!(all.clone().all(|one| one.toleration_seconds.is_none()));
            all.filter_map(|one| one.key).collect::<Vec<_>>()
        };
        assert_eq!(keys(true), ["etcd", AWAY[0], AWAY[1]]);
        assert_eq!(keys(false), ["etcd"]);
    }

    #[test]
    fn only_the_default_time_limit_of_kubernetes_is_removed_from_tolerations() {
        let users = json!({"key": AWAY[0], "effect": "NoExecute", "tolerationSeconds": 30});
        let default = json!({"key": AWAY[1], "operator": "Exists", "effect": "NoExecute",
            "tolerationSeconds": 300});
        let cluster = of(&json!({"tolerations": [users]}));
        let pod = |all: &serde_json::Value| -> Pod {
            let spec = json!({"containers": [], "tolerations": all});
            serde_json::from_value(json!({"spec": spec})).unwrap()
        };
        let after = without_time_limits(&cluster, &pod(&json!([users, default]))).unwrap();
        let seconds: Vec<_> = after.iter().map(|one| one.toleration_seconds).collect();
        assert_eq!(seconds, [Some(30), None]);
        assert_eq!(without_time_limits(&cluster, &pod(&json!(after))), None);
        let without_nodes = Effective { sees_nodes: false, ..cluster };
        assert_eq!(without_time_limits(&without_nodes, &pod(&json!([default]))), None);
    }

    #[test]
    fn security_settings_of_the_user_replace_the_defaults() {
        let defaults = security(&of(&json!({})).pod);
        assert_eq!((defaults.run_as_non_root, defaults.run_as_user), (Some(true), Some(USER)));
        let users = of(&json!({"securityContext": {"runAsUser": 9000, "fsGroup": 9000}}));
        let expected =
            PodSecurityContext { run_as_user: Some(9000), fs_group: Some(9000), ..defaults };
        assert_eq!(security(&users.pod), expected);
    }

    /// `OpenShift` refuses a user that is not in the namespace's range, and sets one if there is none.
    #[test]
    fn no_user_is_set_where_kubernetes_assigns_one() {
        let numbers = |context: serde_json::Value| {
            let pod = of(&json!({"assignedUser": true, "securityContext": context})).followed.pod;
            let its = security(&pod);
            assert_eq!(its.run_as_non_root, Some(true));
            [its.run_as_user, its.run_as_group, its.fs_group]
        };
        assert_eq!(numbers(json!({})), [None; 3]);
        assert_eq!(numbers(json!({"fsGroup": 7})), [None, None, Some(7)]);
    }

    #[test]
    fn the_default_quota_is_half_of_a_small_volume() {
        let quota = |volume: Option<&str>, etcd: serde_json::Value| {
            let mut cluster = cluster(&json!({}), &etcd);
            cluster.storage = volume.map(|size| {
                let spec = json!({"resources": {"requests": {"storage": size}}});
                VolumeSettings {
                    spec: serde_json::from_value(spec).unwrap(),
                    ..VolumeSettings::default()
                }
            });
            etcd_settings(&cluster).quota_backend_bytes
        };
        assert_eq!(quota(Some("512Mi"), json!({})), 256 << 20);
        assert_eq!(quota(Some("100Gi"), json!({})), 2 << 30);
        assert_eq!(quota(None, json!({})), 2 << 30);
        assert_eq!(quota(Some("512Mi"), json!({"quotaBackendBytes": "400Mi"})), 400 << 20);
    }

    #[test]
    fn only_settings_that_a_running_pod_cannot_take_on_need_a_new_pod() {
        let bare = json!({});
        let template_hash = |it: &Effective| template_hash(&it.pod, &it.etcd);
        let before = template_hash(&of(&bare));
        assert_eq!(
            template_hash(&of(&json!({"labels": {"a": "b"}, "annotations": {"c": "d"}}))),
            before
        );
        for pod in [
            json!({"etcdEnv": [{"name": "ETCD_LOG_LEVEL", "value": "warn"}]}),
            json!({"securityContext": {"runAsUser": 9000}}),
            json!({"resources": {"requests": {"memory": "1Gi"}}}),
            json!({"antiAffinity": true}),
            json!({"serviceAccountName": "etcd"}),
            json!({"assignedUser": true}),
            json!({"annotations": {"kubectl.kubernetes.io/restartedAt": "2026-12-21T05:00:00Z"}}),
        ] {
            assert_ne!(template_hash(&of(&pod)), before, "{pod}");
        }
        assert_ne!(template_hash(&cluster(&bare, &json!({"snapshotCount": 500}))), before);
    }

    #[test]
    fn only_a_toleration_that_names_the_taint_keeps_a_sidecar_on_a_dead_node() {
        let any = Toleration { operator: Some("Exists".into()), ..Toleration::default() };
        let named = toleration(UNREACHABLE, Some(600));
        let not_ready = toleration(NOT_READY, Some(30));
        let with = |users: &Toleration| with_quick_eviction(std::slice::from_ref(users));
        assert_eq!(with(&any), [toleration(UNREACHABLE, Some(5)), not_ready.clone(), any]);
        assert_eq!(with(&named), [not_ready, named]);
    }
}
