//! A member's pod in the form that the planner reads.

pub mod containers;
pub mod dns;
pub mod etcd_container;
pub mod etcd_log;
#[cfg(test)]
pub(crate) mod fixture;
pub mod foreign_data;
pub mod kubelet_message;
pub mod pod_image;
pub mod restore;
pub mod state;
pub mod volumes;

use api::names::{annotations, labels};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::names::ClusterName;
use planner::{ImageChange, NodeState, PodRole, PodState};

#[cfg(test)]
use crate::k8s::containers::ETCD_CONTAINER;
use crate::k8s::containers::never_ran;
use crate::k8s::owner::is_owned;
use crate::observe::pods::pod_image::desired_image;
use crate::observe::pods::pod_image::image_change;
use crate::observe::pods::volumes::is_unscheduled;

pub fn read(pod: &Pod, name: &ClusterName, node: NodeState, published: bool) -> planner::MemberPod {
    planner::MemberPod {
        role: role(pod, name),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        shutting_down: false,
        marked: is_marked(pod),
        published,
        node,
        state: labelled_state(pod, name),
    }
}

/// The pod's state, and whether the pod has the labels that Services and lists select by.
fn labelled_state(pod: &Pod, name: &ClusterName) -> PodState {
    let state = state::pod_state(pod);
    let is = |label, value: &str| pod.labels().get(label).is_some_and(|it| it == value);
    let uid = pod.labels().get(labels::CLUSTER_UID);
    let is_labelled = is(labels::APP, labels::APP_ETCD)
        && is(labels::CLUSTER, &name.name)
        && uid.is_some_and(|uid| is_owned(&pod.metadata, uid));
    match state {
        PodState::Running { .. } if !is_labelled => PodState::Unlabelled,
        state => state,
    }
}

pub fn is_marked(pod: &Pod) -> bool {
    pod.annotations().get(annotations::SERVED).is_some_and(|value| value == "true")
}

/// Whether the pod's etcd never ran and the pod was created from another template than this one. A pod
/// on foreign data stays, since it reports that.
pub fn is_outdated(pod: &Pod, template: &str) -> bool {
    let made_from = pod.annotations().get(annotations::TEMPLATE);
    let waits =
        never_ran(pod) && !is_marked(pod) && matches!(state::pod_state(pod), PodState::Pending(_));
    let is_refused = foreign_data::refusal(pod).is_some();
    waits && !is_refused && made_from.is_some_and(|made_from| made_from != template)
}

/// Whether the pod's etcd does not run and the pod was created from another policy than this one. A
/// new pod can continue with the data on its volume. A pod that has just got another image is first
/// rolled back: a new pod would get an image that does not run.
pub fn is_down_since(pod: &Pod, policy: &str) -> bool {
    let made_from = pod.annotations().get(annotations::POLICY);
    let is_new = |change: ImageChange| {
        !change.back && desired_image(pod).is_some_and(|image| image != change.from)
    };
    // No image is tried in a pod that no node accepts.
    let is_tried = !is_unscheduled(pod);
    is_down(pod)
        && made_from.is_some_and(|made_from| made_from != policy)
        && !(is_tried && image_change(pod).is_some_and(is_new))
}

/// Whether the pod's etcd does not run although the pod was created from this policy.
pub fn is_down_by(pod: &Pod, policy: &str) -> bool {
    let made_from = pod.annotations().get(annotations::POLICY);
    is_down(pod) && made_from.is_some_and(|made_from| made_from == policy)
}

/// Whether the pod is pending or crash-looping, for a reason that may be in the spec.
pub fn is_down(pod: &Pod) -> bool {
    matches!(state::pod_state(pod), PodState::Pending(_) | PodState::CrashLooping(_))
        && foreign_data::refusal(pod).is_none()
}

fn role(pod: &Pod, name: &ClusterName) -> PodRole {
    let annotation = |key| pod.annotations().get(key).map(String::as_str);
    if annotation(annotations::ROLE) == Some(annotations::ROLE_SEED) {
        let backup = annotation(annotations::RESTORED_FROM);
        return backup.map_or(PodRole::Seed, |id| PodRole::Restored(id.to_owned()));
    }
    let initial = annotation(annotations::INITIAL_CLUSTER).unwrap_or_default();
    let numbers = initial.split(',').filter_map(|pair| name.number(pair.split_once('=')?.0));
    PodRole::Joiner(numbers.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::k8s::containers::GUARD_CONTAINER;
    use crate::observe::pods::fixture::{
        container, exited, guarded, pod, refused_data, running, waiting,
    };
    use serde_json::{Value, json};

    #[test]
    fn a_pod_is_outdated_only_if_its_etcd_never_ran_and_its_template_is_another() {
        let etcd = |state: Value, restarts: i32| {
            let mut etcd = container(ETCD_CONTAINER, &state, &json!({}));
            etcd["restartCount"] = json!(restarts);
            etcd
        };
        let passed = container(GUARD_CONTAINER, &exited(0), &json!({}));
        let gate = container(GUARD_CONTAINER, &waiting("ErrImagePull"), &json!({}));
        let pulls = || waiting("ErrImagePull");
        for (guard, etcd, template, marked, is_so) in [
            (&passed, etcd(pulls(), 0), Some("old"), false, true),
            (&gate, etcd(waiting("PodInitializing"), 0), Some("old"), false, true),
            (&passed, etcd(pulls(), 0), Some("new"), false, false),
            (&passed, etcd(pulls(), 0), None, false, false),
            (&passed, etcd(pulls(), 0), Some("old"), true, false),
            (&passed, etcd(pulls(), 1), Some("old"), false, false),
            (&passed, etcd(running(), 0), Some("old"), false, false),
        ] {
            let mut pod = pod("Pending", guard, &etcd);
            let annotations = pod.metadata.annotations.get_or_insert_default();
            annotations.insert(annotations::SERVED.into(), marked.to_string());
            annotations.extend(template.map(|old| (annotations::TEMPLATE.into(), old.into())));
            assert_eq!(is_outdated(&pod, "new"), is_so, "{template:?} {marked} {etcd}");
        }
        // A pod without a node has no containers yet.
        let unscheduled: Pod = serde_json::from_value(json!({
            "metadata": {"name": "p", "annotations": {annotations::TEMPLATE: "old"}},
            "status": {"phase": "Pending"}
        }))
        .unwrap();
        assert!(is_outdated(&unscheduled, "new"));
    }

    #[test]
    fn a_pod_on_foreign_data_is_pending_and_neither_outdated_nor_a_fault_of_its_template() {
        let mut pod = guarded(&waiting("CrashLoopBackOff"), &refused_data());
        let made_from = [annotations::TEMPLATE, annotations::POLICY];
        pod.metadata.annotations =
            Some(made_from.map(|key| (key.to_owned(), "old".to_owned())).into());
        pod.status.as_mut().unwrap().container_statuses.as_mut().unwrap()[0].restart_count = 0;
        assert_eq!(state::pod_state(&pod), PodState::Pending("it holds data of u-0".into()));
        assert!(never_ran(&pod) && !is_outdated(&pod, "new"));
        assert!(!is_down_since(&pod, "new") && !is_down_by(&pod, "old"));
    }

    #[test]
    fn role_and_mark_are_read_from_the_annotations() {
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let idle = container(ETCD_CONTAINER, &waiting("PodInitializing"), &json!({}));
        let guard = container(GUARD_CONTAINER, &running(), &json!({}));
        let mut pod = pod("Pending", &guard, &idle);
        let joiner = read(&pod, &name, NodeState::Ready, true);
        assert_eq!(joiner.role, PodRole::Joiner([0, 3].into()));
        assert!(joiner.marked && joiner.published && !joiner.terminating);
        let annotations = pod.metadata.annotations.get_or_insert_default();
        annotations.insert(annotations::ROLE.into(), annotations::ROLE_SEED.into());
        annotations.insert(annotations::RESTORED_FROM.into(), "b-7".into());
        let seed = read(&pod, &name, NodeState::Ready, true);
        assert_eq!(seed.role, PodRole::Restored("b-7".into()));
    }

    #[test]
    fn a_pod_that_is_down_and_was_created_from_another_policy_is_found() {
        let passed = container(GUARD_CONTAINER, &exited(0), &json!({}));
        let of = |etcd: &Value, made_from: Option<&str>| {
            let mut pod = pod("Running", &passed, &container(ETCD_CONTAINER, etcd, &json!({})));
            let noted = made_from.map(|it| (annotations::POLICY.to_owned(), it.to_owned()));
            pod.metadata.annotations = Some(noted.into_iter().collect());
            is_down_since(&pod, "wanted")
        };
        let waits = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        assert!(of(&waits, Some("earlier")));
        assert!(!of(&waits, Some("wanted")) && !of(&waits, None));
        assert!(!of(&running(), Some("earlier")));

        let changed = |back: bool| {
            let mut pod = pod("Running", &passed, &container(ETCD_CONTAINER, &waits, &json!({})));
            let change = json!({
                "from": "r.test/etcd:v3.6.16", "fromVersion": "3.6.16",
                "since": "2026-11-24T10:00:00Z", "restarts": 0, "again": false, "back": back,
            });
            pod.metadata.annotations = Some(
                [
                    (annotations::POLICY, "earlier".to_owned()),
                    (annotations::IMAGE, "r.test/etcd:v3.7.3".to_owned()),
                    (annotations::ETCD_VERSION, "3.7.3".to_owned()),
                    (annotations::IMAGE_CHANGE, change.to_string()),
                ]
                .map(|(key, value)| (key.to_owned(), value))
                .into(),
            );
            assert!(image_change(&pod).is_some() && desired_image(&pod).is_some());
            is_down_since(&pod, "wanted")
        };
        assert!(!changed(false) && changed(true));
    }

    #[test]
    fn a_pod_that_runs_without_its_labels_is_unlabelled() {
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let etcd = container(ETCD_CONTAINER, &running(), &json!({}));
        let mut pod = pod("Running", &container(GUARD_CONTAINER, &exited(0), &json!({})), &etcd);
        let owner = json!({"apiVersion": "v1", "kind": "Cluster", "name": "orders", "uid": "u-1"});
        pod.metadata.owner_references = Some(vec![serde_json::from_value(owner).unwrap()]);
        let is_found = |pod: &Pod| {
            let state = read(pod, &name, NodeState::Ready, true).state;
            assert_eq!(state == PodState::Unlabelled, !matches!(state, PodState::Running { .. }));
            state != PodState::Unlabelled
        };
        pod.metadata.labels = Some(labels::of_restoring_member("orders", "u-1", "orders-0003"));
        assert!(is_found(&pod));
        for label in [labels::APP, labels::CLUSTER, labels::CLUSTER_UID] {
            for value in [None, Some("other")] {
                let mut changed = pod.clone();
                let labels = changed.metadata.labels.as_mut().unwrap();
                labels.remove(label);
                labels.extend(value.map(|value| (label.to_owned(), value.to_owned())));
                assert!(!is_found(&changed), "{label} {value:?}");
            }
        }
    }
}
