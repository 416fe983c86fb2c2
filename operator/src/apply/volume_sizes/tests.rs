//! What is requested from the API server for a `PersistentVolumeClaim` that exists, and which
//! problem is reported.

use std::sync::Arc;

use api::names::condition::STORAGE_READY;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::Problem;
use http::{Request, Response, StatusCode};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::client::Body;
use planner::{NodeState, Observed, PodState};
use tower_test::mock;

use super::*;
use crate::effective::volumes::{as_claimed, problems, unbound, with_possible_size};
use crate::observe::etcd::EtcdState;
use crate::observe::pods;
use crate::observe::pods::volumes::{asks_for_another_size, needs_remount};
use crate::observe::state::ClusterState;
use crate::spec::validate;

fn cluster(size: &str) -> Effective {
    let cluster: Cluster = serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1",
        "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"},
        "spec": {"size": 3, "storage": {"volumeClaimTemplate": {
            "metadata": {"labels": {"team": "till"}, "annotations": {"example.com/cost": "7"}},
            "spec": {"storageClassName": "fast", "resources": {"requests": {"storage": size}}}
        }}},
    }))
    .unwrap();
    validate(&cluster)
}

/// A `PersistentVolumeClaim` that was created for 2Gi and has its volume.
fn claim() -> PersistentVolumeClaim {
    let cluster = cluster("2Gi");
    let mut claim = member_claim(&cluster, cluster.storage.as_ref().unwrap(), 3);
    claim.metadata.uid = Some("c-3".into());
    claim.metadata.resource_version = Some("77".into());
    claim.status =
        serde_json::from_value(json!({"phase": "Bound", "capacity": {"storage": "2Gi"}})).unwrap();
    claim
}

fn current(claim: PersistentVolumeClaim) -> ClusterState {
    let object = json!({"metadata": {"name": "orders", "namespace": "shop"}, "spec": {"size": 3}});
    let cluster: Cluster = serde_json::from_value(object).unwrap();
    ClusterState {
        name: validate(&cluster).followed.name,
        cluster: Arc::new(cluster),
        pods: BTreeMap::new(),
        claims: BTreeMap::from([(3, Arc::new(claim))]),
        etcd: EtcdState { answers: BTreeMap::new(), ..EtcdState::default() },
        observed: Observed::default(),
        image_pulls: BTreeMap::new(),
        copied: None,
        restore_request: None,
        certificates: Arc::default(),
    }
}

/// The patches that the API server gets for this cluster, and the problem that is reported then.
/// With a `refusal`, the API server refuses each patch.
async fn followed(
    cluster: &Effective,
    claim: PersistentVolumeClaim,
    refusal: Option<&str>,
) -> (Vec<Value>, Option<Problem>) {
    let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
    let client = Client::new(service, "shop");
    let (current, mut refusals) = (current(claim), RefusedSizes::default());
    let mut sent = Vec::new();
    let answers = async {
        while let Some((request, respond)) = server.next_request().await {
            assert_eq!(
                request.uri().path(),
                "/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-0003"
            );
            let body = request.into_body().collect_bytes().await.unwrap();
            sent.push(serde_json::from_slice::<Value>(&body).unwrap());
            let (code, answer) = match refusal {
                Some(message) => (
                    StatusCode::UNPROCESSABLE_ENTITY,
                    json!({"kind": "Status", "status": "Failure", "code": 422, "message": message}),
                ),
                None => (StatusCode::OK, json!({"metadata": {"name": "data-orders-0003"}})),
            };
            let body = Body::from(answer.to_string().into_bytes());
            respond.send_response(Response::builder().status(code).body(body).unwrap());
        }
    };
    let following = async {
        // Called twice, since a refused size is not requested again at once.
        follow_spec(&client, cluster, &current, &mut refusals).await.unwrap();
        if refusal.is_some() {
            follow_spec(&client, cluster, &current, &mut refusals).await.unwrap();
        }
    };
    tokio::select! { () = following => {}, () = answers => panic!("no end") }
    (sent, problems(cluster, &current, &refusals))
}

#[tokio::test]
async fn a_claim_that_is_as_the_spec_says_costs_nothing() {
    let (sent, problem) = followed(&cluster("2Gi"), claim(), None).await;
    assert_eq!(sent, [Value::Null; 0]);
    assert_eq!(problem, None);
    let (smaller, _) = followed(&cluster("1Gi"), claim(), None).await;
    assert_eq!(smaller, [Value::Null; 0], "a volume does not shrink");
}

#[tokio::test]
async fn a_larger_size_is_requested_for_the_claim_that_was_read() {
    let (sent, problem) = followed(&cluster("3Gi"), claim(), None).await;
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0]["spec"]["resources"]["requests"]["storage"], "3Gi");
    assert_eq!(sent[0]["metadata"], json!({"uid": "c-3", "resourceVersion": "77"}));
    let problem = problem.unwrap();
    assert_eq!((problem.condition(), problem.reason), (STORAGE_READY, Reason::VolumeGrowing));
}

/// A `PersistentVolumeClaim` that requests more than its volume has.
fn unfulfilled(asks: &str) -> PersistentVolumeClaim {
    let mut claim = claim();
    let requests = json!({"requests": {"storage": asks}});
    claim.spec.as_mut().unwrap().resources = serde_json::from_value(requests).unwrap();
    claim
}

#[tokio::test]
async fn a_size_that_the_storage_cannot_give_is_reported_and_lowered() {
    let mut claim = unfulfilled("800Gi");
    let why = "the pool has 300Gi left";
    claim.status.as_mut().unwrap().conditions = serde_json::from_value(json!([
        {"type": "ControllerResizeError", "status": "True", "message": why},
    ]))
    .unwrap();
    let (sent, problem) = followed(&cluster("800Gi"), claim.clone(), None).await;
    assert_eq!(sent, [Value::Null; 0]);
    let problem = problem.unwrap();
    assert_eq!(problem.reason, Reason::VolumeNotGrown);
    assert!(
        problem.message.contains(why) && problem.message.contains("stays at 2Gi"),
        "{problem:?}"
    );
    // The request is lowered to the size of the volume, and no further.
    for (wanted, asked) in [("80Gi", "80Gi"), ("1Gi", "2Gi")] {
        let (sent, _) = followed(&cluster(wanted), claim.clone(), None).await;
        assert_eq!(sent[0]["spec"]["resources"]["requests"]["storage"], asked);
    }
}

#[test]
fn new_volumes_are_as_large_as_the_smallest_that_is_there() {
    let size_of = |wanted: &str, there: PersistentVolumeClaim| {
        let cluster = with_possible_size(cluster(wanted), &current(there).claims);
        size(cluster.storage.as_ref().unwrap()).unwrap().to_owned()
    };
    assert_eq!(size_of("1Gi", claim()), "2Gi");
    assert_eq!(size_of("3Gi", claim()), "3Gi");
    assert_eq!(size_of("80Gi", unfulfilled("800Gi")), "80Gi");
    // This one has no volume yet.
    assert_eq!(size_of("1Gi", PersistentVolumeClaim::default()), "1Gi");
}

#[tokio::test]
async fn a_refused_size_is_reported_with_the_message_of_kubernetes_and_not_requested_again_at_once()
{
    let why = "only dynamically provisioned pvc can be resized";
    let (sent, problem) = followed(&cluster("3Gi"), claim(), Some(why)).await;
    assert_eq!(sent.len(), 1, "asked twice");
    let problem = problem.unwrap();
    assert_eq!(problem.reason, Reason::VolumeNotGrown);
    for words in [why, "data-orders-0003", "stays at 2Gi", "3Gi"] {
        assert!(problem.message.contains(words), "{words}: {}", problem.message);
    }
    assert!(!problem.blocks);
}

#[test]
fn a_volume_that_may_be_lost_is_reported_while_the_user_can_save_it() {
    let mut current = current(claim());
    current.pods.insert(3, Arc::default());
    let mut going = claim();
    going.metadata.deletion_timestamp = serde_json::from_value(json!("2026-11-24T03:00:09Z")).ok();
    current.claims.insert(3, Arc::new(going));
    let problem =
        crate::effective::volumes::problems(&cluster("2Gi"), &current, &RefusedSizes::default())
            .unwrap();
    assert_eq!(problem.reason, Reason::VolumeGoing);
    assert!(
        problem.message.contains("keep that pod until all other members are healthy"),
        "{}",
        problem.message
    );
}

/// A quota that follows the spec would let the database fill the disk.
#[test]
fn a_pod_on_a_claim_that_did_not_grow_is_created_for_its_size() {
    let cluster = as_claimed(&cluster("8Gi"), &claim());
    assert_eq!(cluster.storage.as_ref().and_then(size), Some("2Gi"));
}

#[tokio::test]
async fn a_claim_without_a_volume_is_not_asked_for_more() {
    let mut unbound = claim();
    unbound.status = serde_json::from_value(json!({"phase": "Pending"})).unwrap();
    let (sent, _) = followed(&cluster("3Gi"), unbound, None).await;
    assert_eq!(sent, [Value::Null; 0]);
}

#[tokio::test]
async fn removed_labels_are_added_again_and_what_others_wrote_stays() {
    let mut changed = claim();
    changed.labels_mut().remove(api::names::labels::CLUSTER_UID);
    changed.labels_mut().insert("theirs".into(), "x".into());
    changed.annotations_mut().insert(api::names::annotations::HOLDS.into(), "c1".into());
    let (sent, _) = followed(&cluster("2Gi"), changed, None).await;
    let meta = &sent[0]["metadata"];
    assert_eq!(meta["labels"][api::names::labels::CLUSTER_UID], "u-1");
    // A merge patch leaves alone what it does not name.
    assert!(meta["labels"]["theirs"].is_null() && meta["annotations"].is_null());
}

#[tokio::test]
async fn a_claim_that_is_being_deleted_is_left_alone() {
    let mut leaving = claim();
    leaving.metadata.deletion_timestamp =
        serde_json::from_value(json!("2026-11-24T03:00:00Z")).unwrap();
    let (sent, _) = followed(&cluster("3Gi"), leaving, None).await;
    assert_eq!(sent, [Value::Null; 0]);
}

#[test]
fn a_claim_that_gets_no_volume_is_named_with_its_class_and_what_can_be_done() {
    let made: Timestamp = "2026-11-24T10:00:00Z".parse().unwrap();
    let pending = |class: Option<&str>, seconds| {
        let mut claim = claim();
        claim.metadata.namespace = Some("shop".into());
        claim.metadata.creation_timestamp = Some(Time(made));
        claim.spec.as_mut().unwrap().storage_class_name = class.map(str::to_owned);
        claim.status.as_mut().unwrap().phase = Some("Pending".into());
        unbound(&claim, made + SignedDuration::from_secs(seconds))
    };
    let sentence = pending(Some("fsat"), 16).unwrap();
    for words in [
        "PersistentVolumeClaim data-orders-0003",
        "StorageClass fsat",
        "`kubectl -n shop describe pvc data-orders-0003`",
    ] {
        assert!(sentence.contains(words), "{sentence}");
    }
    assert!(pending(None, 16).unwrap().contains("a default StorageClass"));
    assert_eq!(pending(Some("fast"), 5), None, "volumes take a while");
}

#[test]
fn a_member_that_waits_for_its_volume_is_reported_and_one_that_waits_for_a_node_is_not() {
    let cluster = cluster("2Gi");
    let problem = |why: &str| {
        let mut claim = claim();
        claim.metadata.creation_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        claim.status.as_mut().unwrap().phase = Some("Pending".into());
        let mut current = current(claim);
        let pod = planner::MemberPod {
            role: planner::PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: false,
            published: false,
            node: planner::NodeState::Ready,
            state: PodState::Pending(why.into()),
        };
        current.observed.pods.insert(3, pod);
        problems(&cluster, &current, &RefusedSizes::default())
    };
    let found = problem("pod has unbound immediate PersistentVolumeClaims").unwrap();
    assert_eq!((found.reason, found.blocks), (Reason::VolumePending, false));
    for way in ["storage.volumeClaimTemplate.spec.storageClassName", "{enabled: false}"] {
        assert!(found.message.contains(way), "{found:?}");
    }
    assert_eq!(problem("0/3 nodes are available: 3 Insufficient cpu"), None);
}

#[test]
fn a_claim_of_another_size_is_outdated_while_it_has_no_volume() {
    let mut claim = claim();
    assert!(!asks_for_another_size(&cluster("1Gi"), &claim), "it has one");
    claim.status.as_mut().unwrap().phase = Some("Pending".into());
    assert!(asks_for_another_size(&cluster("1Gi"), &claim));
    assert!(!asks_for_another_size(&cluster("2048Mi"), &claim));
}

/// A volume that has had this condition for some minutes, and a pod of some minutes' age with this etcd container.
fn resizing(condition: &str, waited: i64, pod_age: i64, etcd: &Value) -> ClusterState {
    let ago = |minutes| clock::now() - SignedDuration::from_mins(minutes);
    let mut claim = unfulfilled("3Gi");
    let conditions =
        json!([{"type": condition, "status": "True", "lastTransitionTime": ago(waited)}]);
    claim.status.as_mut().unwrap().conditions = serde_json::from_value(conditions).unwrap();
    let status = json!({"name": "etcd", "image": "", "imageID": "", "ready": false, "restartCount": 4, "state": etcd});
    let mut guard = status.clone();
    guard["name"] = json!(crate::k8s::containers::GUARD_CONTAINER);
    guard["state"] = json!({"terminated": {"exitCode": 0}});
    let pod = json!({
        "metadata": {"name": "orders-0003", "creationTimestamp": ago(pod_age)},
        "spec": {"nodeName": "n1", "containers": []},
        "status": {"phase": "Running", "initContainerStatuses": [guard], "containerStatuses": [status]},
    });
    let mut current = current(claim);
    current.pods.insert(3, Arc::new(serde_json::from_value(pod).unwrap()));
    let seen = pods::read(&current.pods[&3], &current.name, NodeState::Ready, true);
    current.observed.pods.insert(3, seen);
    current
}

const FILE_SYSTEM_PENDING: &str = "FileSystemResizePending";

#[test]
fn a_member_restarts_once_for_its_file_system_and_then_the_status_has_the_remedy() {
    let (growing, not_grown) = (Reason::VolumeGrowing, Reason::VolumeNotGrown);
    for (condition, waited, pod_age, restarts, reason, words) in [
        (FILE_SYSTEM_PENDING, 1, 60, false, growing, "is being resized to 3Gi"),
        (FILE_SYSTEM_PENDING, 3, 60, true, growing, "is being resized to 3Gi"),
        (FILE_SYSTEM_PENDING, 9, 3, false, not_grown, "repair its driver"),
        ("Resizing", 9, 60, false, growing, "spec.hibernated"),
        ("ControllerResizeError", 9, 60, false, not_grown, "spec.hibernated"),
    ] {
        let case = format!("{condition} {waited} {pod_age}");
        let current = resizing(condition, waited, pod_age, &json!({"running": {}}));
        let is_due = needs_remount(Some(&current.claims[&3]), &current.pods[&3]) == Some(true);
        assert_eq!(is_due, restarts, "{case}");
        let problem = problems(&cluster("3Gi"), &current, &RefusedSizes::default()).unwrap();
        assert_eq!(problem.reason, reason, "{case}");
        assert!(problem.message.contains(words), "{case}: {}", problem.message);
    }
}

#[test]
fn a_member_whose_disk_is_full_does_not_wait_for_its_turn() {
    let (runs, crashes) =
        (json!({"running": {}}), json!({"waiting": {"reason": "CrashLoopBackOff"}}));
    for (etcd, pod_age, is_outdated) in
        [(&crashes, 60, true), (&crashes, 1, false), (&runs, 60, false)]
    {
        let current = resizing(FILE_SYSTEM_PENDING, 3, pod_age, etcd);
        let state = &current.marked_pods(&cluster("3Gi"), "guard:1")[&3].state;
        assert_eq!(*state == PodState::Outdated, is_outdated, "{etcd} {pod_age}: {state:?}");
    }
}
