//! The revision that each member runs, and the progress of its change.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::{annotations, labels};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodAffinityTerm};
use kube::ResourceExt;
use planner::{ImageChange, ImagePull, MemberRevision, PullState, Refusal, Unschedulable};

#[cfg(test)]
use crate::k8s::containers::ETCD_CONTAINER;
use crate::k8s::containers::{CRASH_LOOP, PULL_CONTAINER, app_container, condition};
use crate::observe::etcd::EtcdState;
use crate::observe::nodes::Nodes;
use crate::observe::pods::containers::{exit_message, not_started, start_failure};
use crate::observe::pods::etcd_container;
#[cfg(test)]
use crate::observe::pods::pod_image::image_failure;
use crate::observe::pods::pod_image::{desired_image, image_change};
use crate::observe::pods::volumes::{MemberVolumes, needs_remount};
use crate::observe::scheduler_message::without_preemption;
use crate::resources::certificates::ANY_PEER_BEFORE_3_7;
use crate::resources::placement::required_rules;

/// The scheduler's words for nodes on which only another pod is in the way. The scheduler checks
/// that last (`pkg/scheduler/framework/plugins/interpodaffinity/filtering.go` of Kubernetes).
const CROWDED: &str = "anti-affinity rules";

/// The revisions of the members, by number, without members whose image has no known version. Pods
/// whose UID is in `outdated_pods` are to be recreated for their certificates, or to end their watches.
pub fn rollout(
    pods: &BTreeMap<u32, Arc<Pod>>,
    claims: &MemberVolumes,
    pull_pods: &BTreeMap<u32, Arc<Pod>>,
    nodes: &Nodes,
    etcd: &EtcdState,
    outdated_pods: &[String],
) -> BTreeMap<u32, MemberRevision> {
    let index = leader_index(etcd);
    let have_left_3_5 = have_left_3_5(pods);
    let one = |(&number, pod): (&u32, &Arc<Pod>)| {
        let status = etcd.answers.get(&number).and_then(|answer| answer.status.as_ref().ok());
        let lag =
            |status: &etcd::MemberStatus| Some(index?.saturating_sub(status.raft_applied_index));
        let is_outdated = pod.metadata.uid.as_ref().is_some_and(|uid| outdated_pods.contains(uid))
            || needs_remount(claims.get(&number).map(Arc::as_ref), pod) == Some(true);
        let runs = MemberRevision {
            image: desired_image(pod)?,
            reports: status.and_then(|status| status.version.parse().ok()),
            storage_version: status.and_then(|status| status.storage_version.parse().ok()),
            lag: status.and_then(lag),
            change: image_change(pod).map(|change| since_its_node_is_back(change, pod, nodes)),
            pull: pull_pods.get(&number).and_then(|pull_pod| read_pull(pull_pod, pod)),
            template: pod.annotations().get(annotations::POLICY).cloned(),
            must_recreate: have_left_3_5 && is_of_3_5(pod) || is_outdated,
            unschedulable: unschedulable(pod),
            failure: start_failure(pod),
        };
        Some((number, runs))
    };
    pods.iter().filter_map(one).collect()
}

/// Whether all members have left 3.5, so that pods of 3.5 can be recreated: 3.7 does not know one
/// of their variables. A pod that is recreated earlier gets the same variable again.
fn have_left_3_5(pods: &BTreeMap<u32, Arc<Pod>>) -> bool {
    let versions = pods.values().filter_map(|pod| desired_image(pod));
    let lowest = versions.map(|image| (image.version.major, image.version.minor)).min();
    lowest.is_some_and(|lowest| lowest >= (3, 6))
}

fn is_of_3_5(pod: &Pod) -> bool {
    etcd_container::find(pod)
        .is_some_and(|etcd| etcd_container::variable(etcd, ANY_PEER_BEFORE_3_7).is_some())
}

fn leader_index(etcd: &EtcdState) -> Option<u64> {
    let leaders = etcd.statuses().filter(|status| status.leader == Some(status.member_id));
    leaders.map(|leader| leader.raft_index).max()
}

/// Why and since when the scheduler finds no node for the pod.
pub fn unschedulable(pod: &Pod) -> Option<Unschedulable> {
    let placed = condition(pod, "PodScheduled")?;
    let is_refused = placed.status == "False" && placed.reason.as_deref() == Some("Unschedulable");
    let since = placed.last_transition_time.as_ref().filter(|_| is_refused)?.0;
    let why = without_preemption(placed.message.as_deref().unwrap_or_default());
    // The message does not say which of several rules keeps the pod off, so all must be about its own cluster.
    let is_about_members = required_rules(pod).is_some_and(|rules| {
        rules.len() == 1 || rules.iter().all(|rule| selects_own_cluster(rule, pod))
    });
    let crowded = if is_about_members { crowded(&why) } else { 0 };
    Some(Unschedulable { kept_apart_from: crowded, why, since })
}

fn selects_own_cluster(rule: &PodAffinityTerm, pod: &Pod) -> bool {
    let selector = rule.label_selector.as_ref();
    let cluster = selector.and_then(|it| it.match_labels.as_ref()?.get(labels::CLUSTER));
    cluster.is_some() && cluster == pod.labels().get(labels::CLUSTER)
}

/// The number of nodes on which only other pods are in the way, from a message such as
/// `0/3 nodes are available: 1 Insufficient memory, 2 node(s) didn't match pod anti-affinity rules.`
fn crowded(why: &str) -> usize {
    let counts = why.split([',', ':']).filter(|reason| reason.contains(CROWDED));
    counts.filter_map(|reason| reason.split_whitespace().next()?.parse::<usize>().ok()).sum()
}

/// The time of a change starts once the pod's node is ready. A kubelet that was off reports that
/// before it starts any container.
fn since_its_node_is_back(change: ImageChange, pod: &Pod, nodes: &Nodes) -> ImageChange {
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
    let back = node.and_then(|node| nodes.ready_since(node));
    ImageChange { since: back.map_or(change.since, |back| change.since.max(back)), ..change }
}

/// The result of the pod that pulls an image, if it runs on the node of this member and is not being deleted.
fn read_pull(pull: &Pod, member: &Pod) -> Option<ImagePull> {
    let node = |pod: &Pod| pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    if pull.metadata.deletion_timestamp.is_some() || node(pull) != node(member) {
        return None;
    }
    let reference = pulled_image(pull).cloned().unwrap_or_default();
    let since = pull.metadata.creation_timestamp.as_ref().map_or(Timestamp::UNIX_EPOCH, |it| it.0);
    let state = match pull.status.as_ref().and_then(|status| status.phase.as_deref()) {
        _ if has_run(pull) => PullState::Done,
        Some("Failed") => PullState::Refused(Refusal { why: refusal(pull), since }),
        _ => failure(pull).map_or(PullState::Waiting, PullState::Fails),
    };
    Some(ImagePull { reference, state })
}

pub fn pulled_image(pull: &Pod) -> Option<&String> {
    let annotations = pull.annotations();
    annotations.get(annotations::PULLED_IMAGE).or_else(|| annotations.get(annotations::IMAGE))
}

/// Whether etcd has printed its version. Another container, which a webhook may have added, can run on.
fn has_run(pull: &Pod) -> bool {
    let status = pull.status.as_ref();
    let ended = app_container(pull, PULL_CONTAINER)
        .and_then(|container| container.state.as_ref()?.terminated.as_ref());
    ended.is_some_and(|ended| ended.exit_code == 0)
        || status.and_then(|status| status.phase.as_deref()) == Some("Succeeded")
}

/// Why the kubelet refused or ended the pod, for example because the node has no room.
fn refusal(pod: &Pod) -> String {
    let status = pod.status.as_ref();
    let all = [
        status.and_then(|status| status.reason.as_deref()),
        status.and_then(|status| status.message.as_deref()),
    ];
    let why = all.into_iter().flatten().collect::<Vec<_>>().join(": ");
    if why.is_empty() { "its pod failed".to_owned() } else { why }
}

/// Why a container of the pod does not run.
fn failure(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let all = [&status.init_container_statuses, &status.container_statuses];
    let mut all = all.into_iter().flatten().flatten();
    all.find_map(|container| not_started(container).or_else(|| loops(container)))
}

fn loops(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    (waiting.reason.as_deref() == Some(CRASH_LOOP)).then(|| exit_message(container))
}

#[cfg(test)]
mod tests {
    use crate::observe::members::revisions;
    use k8s_openapi::api::core::v1::Node;
    use serde_json::{Value, json};

    use super::*;

    fn etcd(restarts: i32, state: &Value, last: &Value) -> ContainerStatus {
        serde_json::from_value(json!({"name": "etcd", "image": "i", "imageID": "", "ready": false,
            "restartCount": restarts, "state": state, "lastState": last}))
        .unwrap()
    }

    fn waiting(reason: &str) -> Value {
        json!({"waiting": {"reason": reason}})
    }

    #[test]
    fn an_exit_counts_from_the_second_start_on_and_a_missing_image_at_once() {
        let running = json!({"running": {}});
        let panicked = json!({"terminated": {"exitCode": 2}});
        let stopped = json!({"terminated": {"exitCode": 0}});
        let none = json!({});
        for (restarts, state, last, expected) in [
            (3, &running, &none, None),
            (3, &stopped, &none, None),
            (3, &waiting("ContainerCreating"), &stopped, None),
            (4, &running, &stopped, None),
            (4, &panicked, &stopped, Some(true)),
            (4, &waiting("CrashLoopBackOff"), &panicked, Some(true)),
            (5, &running, &panicked, Some(true)),
            (3, &waiting("ImagePullBackOff"), &stopped, Some(false)),
            (3, &waiting("ErrImagePull"), &stopped, Some(false)),
        ] {
            let failure = image_failure(&etcd(restarts, state, last), 3);
            let seen = failure.map(|failure| failure.ended);
            assert_eq!(seen, expected, "{restarts} {state} {last}");
        }
        // An exit because the node went off says nothing about the image.
        let off = json!({"terminated": {"exitCode": 255, "reason": "Unknown"}});
        assert_eq!(image_failure(&etcd(5, &running, &off), 3), None);
        // In a pod that was recreated meanwhile, the first start is with the new image.
        let ended = |state| image_failure(&etcd(0, state, &none), -1).is_some();
        assert!(ended(&panicked) && !ended(&running));
    }

    #[test]
    fn a_change_has_started_once_the_container_was_restarted_or_need_not_be() {
        let (runs, stopped) = (json!({"running": {}}), json!({"terminated": {"exitCode": 0}}));
        for (unheard, restarts, state, started) in [
            (false, 3, &runs, false),
            (false, 4, &runs, true),
            (true, 3, &runs, true),
            (true, 3, &stopped, false),
            (true, 4, &runs, true),
        ] {
            let noted = json!({"from": "r.test/etcd:v3.6.16", "fromVersion": "3.6.16", "restarts": 3,
                "unheard": unheard, "since": "2026-11-24T03:00:09Z"});
            let noted = json!({annotations::IMAGE_CHANGE: noted.to_string()});
            let pod: Pod = serde_json::from_value(json!({
                "metadata": {"name": "orders-0003", "annotations": noted},
                "status": {"containerStatuses": [etcd(restarts, state, &json!({}))]},
            }))
            .unwrap();
            let change = image_change(&pod).unwrap();
            assert_eq!(change.started, started, "{unheard} {restarts}");
            assert_eq!(change.failure, None, "the first start is no failure");
        }
    }

    /// A failed rollback sends the member forward again, to the image that does not run.
    #[test]
    fn the_last_start_of_the_abandoned_image_does_not_fail_a_rollback() {
        let exited = |code: i32| json!({"terminated": {"exitCode": code}});
        let (runs, backs_off) = (json!({"running": {}}), waiting("CrashLoopBackOff"));
        for (restarts, state, last, has_failed) in [
            (4, &exited(1), exited(1), false),
            (4, &backs_off, exited(0), false),
            (5, &runs, exited(0), false),
            (5, &runs, exited(1), false),
            (5, &backs_off, exited(1), true),
            (6, &runs, exited(1), true),
            (3, &waiting("ErrImagePull"), exited(1), true),
        ] {
            let noted = json!({"from": "r.test/etcd:v3.7.3", "fromVersion": "3.7.3", "restarts": 3,
                "back": true, "since": "2026-11-24T03:00:09Z"});
            let pod: Pod = serde_json::from_value(json!({
                "metadata": {"annotations": {annotations::IMAGE_CHANGE: noted.to_string()}},
                "status": {"containerStatuses": [etcd(restarts, state, &last)]},
            }))
            .unwrap();
            let failure = image_change(&pod).unwrap().failure;
            assert_eq!(failure.is_some(), has_failed, "{restarts} {state} {last}");
        }
    }

    #[test]
    fn the_time_of_a_change_starts_when_the_node_is_back() {
        let changed = "2026-11-24T03:00:09Z";
        let since = |ready: &str, back: &str| {
            let noted = json!({"from": "r.test/etcd:v3.6.16", "fromVersion": "3.6.16",
                "restarts": 3, "since": changed});
            let noted = json!({annotations::IMAGE_CHANGE: noted.to_string(),
                annotations::IMAGE: "r.test/etcd:v3.7.3", annotations::ETCD_VERSION: "3.7.3"});
            let pod = json!({"metadata": {"annotations": noted},
                "spec": {"nodeName": "rack-7", "containers": []}});
            let node = json!({"metadata": {"name": "rack-7"}, "status": {"conditions":
                [{"type": "Ready", "status": ready, "lastTransitionTime": back}]}});
            let pods = [(0, Arc::new(serde_json::from_value(pod).unwrap()))].into();
            let nodes = Nodes::of(&[serde_json::from_value::<Node>(node).unwrap()]);
            let all = rollout(
                &pods,
                &BTreeMap::new(),
                &BTreeMap::new(),
                &nodes,
                &EtcdState::default(),
                &[],
            );
            all[&0].change.as_ref().unwrap().since.to_string()
        };
        let (before, after) = ("2026-11-20T00:00:00Z", "2026-11-24T04:00:00Z");
        assert_eq!(since("True", before), changed);
        assert_eq!(since("True", after), after);
        assert_eq!(since("Unknown", after), changed, "the node went away then");
    }

    /// 3.7 does not know the variable of 3.5 for other members' certificates.
    #[test]
    fn pods_of_3_5_are_recreated_once_all_members_have_left_3_5() {
        let pod = |version: &str, variable: &str| {
            let noted = json!({annotations::ETCD_VERSION: version, annotations::POLICY: "as-now"});
            let env = json!([{"name": variable, "value": "true"}]);
            let etcd = json!({"name": ETCD_CONTAINER, "image": "etcd", "env": env});
            let pod = json!({"metadata": {"annotations": noted}, "spec": {"containers": [etcd]}});
            Arc::new(serde_json::from_value::<Pod>(pod).unwrap())
        };
        let policies = |pods: [Arc<Pod>; 2]| {
            let etcd = EtcdState { answers: BTreeMap::new(), ..EtcdState::default() };
            let all = rollout(
                &(0..).zip(pods).collect(),
                &BTreeMap::new(),
                &BTreeMap::new(),
                &Nodes::of(&[] as &[Node]),
                &etcd,
                &[],
            );
            all.into_values().map(|runs| runs.must_recreate).collect::<Vec<_>>()
        };
        let old = |version| pod(version, ANY_PEER_BEFORE_3_7);
        assert_eq!(policies([old("3.5.35"), old("3.6.16")]), [false, false]);
        assert_eq!(policies([old("3.6.16"), pod("3.6.16", "OTHER")]), [true, false]);
    }

    #[test]
    fn a_pod_with_outdated_certificates_is_recreated() {
        let pod = |uid: &str| {
            let noted = json!({annotations::ETCD_VERSION: "3.6.16", annotations::POLICY: "as-now"});
            let pod = json!({"metadata": {"uid": uid, "annotations": noted}, "spec": {"containers": [
                {"name": ETCD_CONTAINER, "image": "etcd"}]}});
            Arc::new(serde_json::from_value::<Pod>(pod).unwrap())
        };
        let pods: BTreeMap<u32, _> = (0..).zip([pod("p-1"), pod("p-2")]).collect();
        let policies = |outdated: &[String]| {
            let nodes = Nodes::of(&[] as &[Node]);
            let all = rollout(
                &pods,
                &BTreeMap::new(),
                &BTreeMap::new(),
                &nodes,
                &EtcdState::default(),
                outdated,
            );
            all.into_values().map(|revision| revision.must_recreate).collect::<Vec<_>>()
        };
        assert_eq!(policies(&[]), [false, false]);
        assert_eq!(policies(&["p-0".into(), "p-1".into()]), [true, false]);
    }

    #[test]
    fn the_desired_image_is_in_an_annotation_and_in_pods_of_an_earlier_release_in_the_container() {
        let mut pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "orders-0003", "annotations": {annotations::ETCD_VERSION: "3.6.16"}},
            "spec": {"containers": [{"name": "etcd", "image": "r.test/etcd:v3.6.16"}]},
        }))
        .unwrap();
        assert_eq!(desired_image(&pod).unwrap().reference, "r.test/etcd:v3.6.16");
        let noted = (annotations::IMAGE.to_owned(), "q.test/etcd:v3.6.16".to_owned());
        pod.metadata.annotations.get_or_insert_default().extend([noted]);
        assert_eq!(desired_image(&pod).unwrap().reference, "q.test/etcd:v3.6.16");
    }

    #[test]
    fn a_pod_without_a_node_reports_why_and_since_when() {
        let pod = |status: &str, reason: &str| {
            pull_pod(
                &json!({"conditions": [{"type": "PodScheduled", "status": status, "reason": reason,
                "message": "0/3 nodes", "lastTransitionTime": "2026-11-24T03:00:09Z"}]}),
            )
        };
        let unschedulable = |status, reason| revisions::unschedulable(&pod(status, reason));
        let kept_apart_from = 0;
        let since = "2026-11-24T03:00:09Z".parse().unwrap();
        let why = "0/3 nodes".to_owned();
        assert_eq!(
            unschedulable("False", "Unschedulable"),
            Some(Unschedulable { why, since, kept_apart_from })
        );
        assert_eq!(unschedulable("False", "SchedulingGated"), None);
        assert_eq!(unschedulable("True", ""), None);
    }

    #[test]
    fn a_second_rule_hides_the_cause_only_if_it_is_about_other_pods() {
        for (selected, nodes) in [("orders", 3), ("stock", 0)] {
            let rule = |name| json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {labels::CLUSTER: name}}});
            let rules = json!({"requiredDuringSchedulingIgnoredDuringExecution": [rule(selected), rule("orders")]});
            let pod = json!({
                "metadata": {"labels": {labels::CLUSTER: "orders"}},
                "spec": {"containers": [], "affinity": {"podAntiAffinity": rules}},
                "status": {"conditions": [{
                    "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
                    "message": "3 node(s) didn't match pod anti-affinity rules",
                    "lastTransitionTime": "2026-11-24T03:00:09Z",
                }]},
            });
            let found = unschedulable(&serde_json::from_value(pod).unwrap()).unwrap();
            assert_eq!(found.kept_apart_from, nodes);
        }
    }

    #[test]
    fn nodes_count_as_crowded_on_which_only_other_members_are_in_the_way() {
        for (why, nodes) in [
            (
                "0/3 nodes are available: 3 node(s) didn't match pod anti-affinity rules. preemption: 0/3 \
              nodes are available: 3 No preemption victims found for incoming pod.",
                3,
            ),
            (
                "0/3 nodes are available: 1 Insufficient memory, 2 node(s) didn't satisfy existing pods \
              anti-affinity rules.",
                2,
            ),
            ("0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector.", 0),
        ] {
            assert_eq!(crowded(why), nodes, "{why}");
        }
    }

    fn pull_pod(status: &Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "t", "annotations": {annotations::IMAGE: "i"}},
            "spec": {"containers": [], "nodeName": "n1"}, "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn the_pod_that_pulls_an_image_says_whether_that_runs_on_the_member_s_node() {
        let member = pull_pod(&json!({}));
        let read = |status: &Value| read_pull(&pull_pod(status), &member).map(|it| it.state);
        let runs = |state: &Value| {
            json!({"phase": "Running", "containerStatuses": [{"name": PULL_CONTAINER, "image": "i",
                "imageID": "", "ready": false, "restartCount": 0, "state": state}]})
        };
        assert_eq!(read(&json!({"phase": "Succeeded"})), Some(PullState::Done));
        assert!(matches!(read(&runs(&waiting("ErrImagePull"))), Some(PullState::Fails(_))));
        assert_eq!(read(&runs(&waiting("ContainerCreating"))), Some(PullState::Waiting));
        let why = "OutOfcpu: Node didn't have enough resource: cpu".to_owned();
        let message = "Node didn't have enough resource: cpu";
        let refused = json!({"phase": "Failed", "reason": "OutOfcpu", "message": message});
        let since = Timestamp::UNIX_EPOCH;
        assert_eq!(read(&refused), Some(PullState::Refused(Refusal { why, since })));
        let ended = runs(&json!({"terminated": {"exitCode": 0}}));
        assert_eq!(read(&ended), Some(PullState::Done), "an added container runs on");
        let mut moved = member.clone();
        moved.spec.as_mut().unwrap().node_name = Some("n2".into());
        assert_eq!(read_pull(&pull_pod(&json!({"phase": "Succeeded"})), &moved), None);
    }
}
