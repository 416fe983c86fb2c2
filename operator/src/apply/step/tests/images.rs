//! Changing an image.

use api::names::{annotations, image};
use k8s_openapi::api::core::v1::Pod;
use planner::{Image, PodData, RecordChange};

use super::*;

/// The state, with a pod that runs this and has a first member's restore in it.
fn running(reference: &str) -> ClusterState {
    let mut current = current();
    let mut pod = pod("u-1", "p-2");
    pod.spec = serde_json::from_value(json!({
        "nodeName": "n1",
        "initContainers": [{"name": "guard", "image": "g"}, {"name": "restore", "image": reference}],
        "containers": [{"name": "etcd", "image": reference}],
    }))
    .unwrap();
    current.pods = BTreeMap::from([(2, Arc::new(pod))]);
    current
}

fn image(version: &str) -> Image {
    Image { reference: format!("r.test/etcd:v{version}"), version: version.parse().unwrap() }
}

fn set(version: &str) -> Step {
    Step::SetImage { number: 2, image: image(version), again: false }
}

#[tokio::test]
async fn an_image_is_changed_only_of_the_pod_that_was_decided_on_and_its_restore_follows() {
    let answers: &[Answer] = &[|_| (StatusCode::OK, json!({"metadata": {"name": "orders-0002"}}))];
    let (outcome, calls) =
        Box::pin(act_with(running("r.test/etcd:v3.6.15"), set("3.7.3"), answers)).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls[0].method, Method::PATCH);
    let body = &calls[0].body;
    let meta = &body["metadata"];
    assert_eq!((&meta["uid"], &meta["resourceVersion"]), (&json!("p-2"), &json!("77")));
    let of = |name: &str| json!([{"name": name, "image": "r.test/etcd:v3.7.3"}]);
    assert_eq!(body["spec"], json!({"containers": of("etcd"), "initContainers": of("restore")}));
    let noted = &meta["annotations"];
    assert_eq!(noted[annotations::ETCD_VERSION], "3.7.3");
    assert_eq!(noted[annotations::IMAGE], "r.test/etcd:v3.7.3");
    let change = noted[annotations::IMAGE_CHANGE].as_str().unwrap();
    let change: image::Change = serde_json::from_str(change).unwrap();
    assert_eq!(
        (change.from.as_str(), change.from_version.as_str()),
        ("r.test/etcd:v3.6.15", "3.6.15")
    );
}

/// A kubelet that never saw an image change does not restart the container when the change is reverted. A kubelet that
/// failed to pull the image does restart it. The very first start does not count as a restart.
#[tokio::test]
async fn what_is_put_back_before_it_started_again_may_run_already() {
    let answers: &[Answer] = &[|_| (StatusCode::OK, json!({"metadata": {"name": "orders-0002"}}))];
    let (runs, ended) = (json!({"running": {}}), json!({"terminated": {"exitCode": 0}}));
    let no_image = json!({"waiting": {"reason": "ErrImagePull"}});
    let none = json!({});
    for (restarts, state, last, noted) in [
        (4, &runs, &none, (4, true)),
        (5, &runs, &ended, (5, false)),
        (4, &no_image, &ended, (4, false)),
        (0, &no_image, &ended, (0, false)),
        (0, &no_image, &none, (-1, false)),
    ] {
        let mut current = running("r.test/etcd:v3.7.3");
        let mut pod = Pod::clone(&current.pods[&2]);
        let before = if restarts == 0 { restarts } else { 4 };
        let change = json!({"from": "r.test/etcd:v3.6.15", "fromVersion": "3.6.15",
            "restarts": before, "since": "2026-11-24T03:00:09Z"});
        let existing = [
            (annotations::ETCD_VERSION, "3.7.3"),
            (annotations::IMAGE_CHANGE, &change.to_string()),
        ];
        let existing = existing.map(|(key, value)| (key.to_owned(), value.to_owned()));
        pod.metadata.annotations.get_or_insert_default().extend(existing);
        pod.status = serde_json::from_value(json!({"containerStatuses": [{"name": "etcd",
            "image": "i", "imageID": "", "ready": true, "restartCount": restarts, "state": state,
            "lastState": last}]}))
        .unwrap();
        current.pods.insert(2, Arc::new(pod));
        let (_, calls) = Box::pin(act_with(current, set("3.6.15"), answers)).await;
        let change = calls[0].body["metadata"]["annotations"][annotations::IMAGE_CHANGE].as_str();
        let change: image::Change = serde_json::from_str(change.unwrap()).unwrap();
        assert_eq!((change.restarts, change.unheard), noted, "{restarts} {state} {last}");
        assert!(change.back);
    }
}

#[tokio::test]
async fn a_pod_that_has_the_image_is_not_patched_again() {
    let (outcome, calls) =
        Box::pin(act_with(running("r.test/etcd:v3.6.15"), set("3.6.15"), &[])).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert!(calls.is_empty());
}

#[tokio::test]
async fn the_end_of_an_upgrade_is_one_write_in_which_no_version_is_left_to_go_to() {
    let mut current = running("r.test/etcd:v3.7.3");
    let mut cluster = cluster();
    let status = cluster.status.get_or_insert_default();
    status.current_version = Some("3.6.16".into());
    status.target_version = Some("3.7.3".into());
    current.cluster = Arc::new(cluster);
    let step = Step::SaveRecord(RecordChange::RolloutFinished("3.7.3".parse().unwrap()));
    let (outcome, calls) = Box::pin(act_with(current, step, &[echo])).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    let status = &calls[0].body["status"];
    assert_eq!(status["currentVersion"], "3.7.3");
    assert_eq!(status["targetVersion"], Value::Null);
}

/// The state with a volume whose claim has these annotations.
fn on_a_volume(mut current: ClusterState, notes: &Value) -> ClusterState {
    durable(&mut current);
    let mut claim = k8s_openapi::api::core::v1::PersistentVolumeClaim::clone(&current.claims[&2]);
    claim.metadata.annotations = serde_json::from_value(notes.clone()).unwrap();
    current.claims.insert(2, Arc::new(claim));
    current
}

#[tokio::test]
async fn what_runs_on_a_volume_is_noted_at_its_claim_before_the_pod_is_changed() {
    let current = on_a_volume(running("r.test/etcd:v3.6.15"), &json!({}));
    let (outcome, calls) = Box::pin(act_with(current, set("3.7.3"), &[echo, our_pod])).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    let both = [(Method::PATCH, "data-orders-0002"), (Method::PATCH, "orders-0002")];
    assert_eq!(paths(&calls), both);
    let notes = &calls[0].body["metadata"]["annotations"];
    assert_eq!(notes[annotations::IMAGE], "r.test/etcd:v3.7.3");
    assert_eq!(notes, &calls[1].body["metadata"]["annotations"]);
    let current = on_a_volume(running("r.test/etcd:v3.7.3"), &json!({}));
    let confirm = Step::ConfirmImage { number: 2 };
    let claim: Answer = |_| (StatusCode::OK, json!({"metadata": {"name": "data-orders-0002"}}));
    let (_, calls) = Box::pin(act_with(current, confirm, &[claim, our_pod])).await;
    assert_eq!(paths(&calls), both);
    assert_eq!(calls[0].body["metadata"]["annotations"], json!({annotations::IMAGE_CHANGE: null}));
}

/// The upgrade may be abandoned now, and the member may restart on its volume months later.
#[tokio::test]
async fn a_change_that_is_refused_leaves_no_note_at_the_volume() {
    let current = on_a_volume(running("r.test/etcd:v3.6.15"), &json!({}));
    let (outcome, calls) =
        Box::pin(act_with(current, set("3.7.3"), &[echo, already_exists, echo])).await;
    assert!(outcome.is_err(), "{outcome:?}");
    let [first, _, last] = &calls[..] else { panic!("{calls:?}") };
    assert_eq!(first.path, last.path);
    let notes = &last.body["metadata"]["annotations"];
    assert_eq!(notes[annotations::IMAGE], "r.test/etcd:v3.6.15");
    assert_eq!(notes[annotations::ETCD_VERSION], "3.6.15");
    assert!(notes.get(annotations::IMAGE_CHANGE).is_some_and(Value::is_null));
}

/// During an upgrade, or after a stopped one, the image of the other members may not run on this member's data. If this
/// pod was the only one, no other member could roll it back.
#[tokio::test]
async fn a_member_returns_on_its_volume_with_the_image_that_it_had() {
    let had = "r.test/etcd:v3.6.15";
    let change = json!({"from": "r.test/etcd:v3.6.14", "fromVersion": "3.6.14", "restarts": 5,
        "since": "2026-11-24T03:00:09Z"});
    for (is_noted, change) in [(true, None), (true, Some(change.to_string())), (false, None)] {
        let mut notes = json!({});
        if is_noted {
            notes = json!({annotations::IMAGE: had, annotations::ETCD_VERSION: "3.6.15"});
        }
        if let Some(change) = &change {
            notes[annotations::IMAGE_CHANGE] = json!(change);
        }
        let step = Step::CreatePod {
            number: 2,
            data: PodData::Volume { initial: [1, 2].into(), marked: true },
        };
        let (outcome, calls) =
            Box::pin(act_with(on_a_volume(current(), &notes), step, &[echo])).await;
        assert_eq!(outcome.unwrap(), StepOutcome::Done);
        let pod: Pod = serde_json::from_value(calls[0].body.clone()).unwrap();
        let runs = pod.spec.as_ref().unwrap().containers[0].image.as_deref().unwrap();
        assert_eq!(runs == had, is_noted, "{runs}");
        let desired = crate::observe::pods::pod_image::desired_image(&pod).unwrap();
        assert_eq!(desired.reference, runs);
        // Its first start counts as one since the change.
        let text = pod.metadata.annotations.unwrap().remove(annotations::IMAGE_CHANGE);
        let after = text.map(|text| serde_json::from_str::<image::Change>(&text).unwrap());
        assert_eq!(after.map(|it| it.restarts), change.map(|_| -1));
    }
}

#[tokio::test]
async fn what_an_upgrade_gives_a_member_with_its_new_pod_is_noted_at_its_volume() {
    let current = on_a_volume(running("r.test/etcd:v3.6.15"), &json!({}));
    let step = Step::RecreatePod { number: 2, image: Some(image("3.7.3")) };
    let (outcome, calls) = Box::pin(act_with(current, step, &[our_pod, echo])).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(
        paths(&calls),
        [(Method::DELETE, "orders-0002"), (Method::PATCH, "data-orders-0002")]
    );
    let notes = &calls[1].body["metadata"]["annotations"];
    assert_eq!(notes[annotations::IMAGE], "r.test/etcd:v3.7.3");
    let change = notes[annotations::IMAGE_CHANGE].as_str().unwrap();
    let change: image::Change = serde_json::from_str(change).unwrap();
    assert_eq!((change.from.as_str(), change.back), ("r.test/etcd:v3.6.15", false));
}
