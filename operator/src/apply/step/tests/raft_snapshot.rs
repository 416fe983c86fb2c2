//! The Raft snapshot before a member gets 3.7, with a real etcd.

use etcd::MemberClient;
use planner::Image;
use tempfile::TempDir;
use testbed::cluster::{TIMEOUTS, connect};
use testbed::member::{Place, Process};
use testbed::programs::Version;

use super::*;
use crate::observe::etcd::member_answer::MemberAnswer;

const COUNT: &str = "--snapshot-count=300";

/// Runs this version on the data in `folder`, until the cluster has that version too.
async fn start(version: Version, place: &Place, folder: &TempDir) -> (Process, MemberClient) {
    let initial = format!("--initial-cluster={}={}", place.name, place.peer_url);
    let process = Process::start(version, place, folder.path(), &[&initial, COUNT]);
    let etcd = connect(&place.client_url, TIMEOUTS).await;
    testbed::until("etcd serves", async || {
        etcd.member_list().await.ok()?;
        let stored = etcd.status().await.ok()?.storage_version;
        (version == Version::V3_5 || stored.starts_with(version.minor())).then_some(())
    })
    .await;
    (process, etcd)
}

/// Whether the step waits for a snapshot. Otherwise it calls an API server that is gone.
async fn waits(step: &Step, etcd: &MemberClient, raft_snapshots: &mut RaftSnapshots) -> bool {
    let mut current = current();
    let mut pod = pod("u-1", "p-2");
    let containers = json!([{"name": "etcd", "image": "r.test/etcd:v3.6.15", "args": [COUNT]}]);
    pod.spec = serde_json::from_value(json!({"containers": containers})).unwrap();
    current.pods.insert(2, Arc::new(pod));
    let status = Ok(etcd.status().await.unwrap());
    current.etcd.answers.insert(2, MemberAnswer { client: Some(etcd.clone()), status });
    let (service, _) = mock::pair::<Request<Body>, Response<Body>>();
    let runner = StepRunner {
        answers: &crate::observe::answers::Answers::default(),
        client: &Client::new(service, "shop"),
        init_image: "guard:1",
        cluster: &validate(&current.cluster),
        maintenance: &mut MaintenanceTasks::default(),
        raft_snapshots,
        sidecar: None,
        current: &current,
        object: Arc::clone(&current.cluster),
    };
    let (outcome, _) = Box::pin(runner.act(step)).await;
    matches!(outcome, Ok(StepOutcome::NotYet(_)) | Err(Error::Etcd { .. }))
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_with_a_log_of_3_5_starts_with_3_7_at_the_first_try() {
    let (place, folder) = (Place::new("quince"), TempDir::new().unwrap());
    let (process, etcd) = Box::pin(start(Version::V3_5, &place, &folder)).await;
    etcd.put(b"fruit", b"plum").await.unwrap();
    let before = etcd.status().await.unwrap().revision;
    drop(process);
    let (process, etcd) = Box::pin(start(Version::V3_6, &place, &folder)).await;

    let image = |version: &str| Image {
        reference: format!("r.test/etcd:v{version}"),
        version: version.parse().unwrap(),
    };
    let set = |version| Step::SetImage { number: 2, image: image(version), again: false };
    let recreate = Step::RecreatePod { number: 2, image: Some(image("3.7.3")) };
    let mut snapshots = RaftSnapshots::default();
    assert!(!Box::pin(waits(&set("3.6.99"), &etcd, &mut snapshots)).await);
    assert!(Box::pin(waits(&recreate, &etcd, &mut RaftSnapshots::default())).await);
    assert!(Box::pin(waits(&set("3.7.3"), &etcd, &mut snapshots)).await);
    testbed::until("the step goes on", async || {
        (!Box::pin(waits(&set("3.7.3"), &etcd, &mut snapshots)).await).then_some(())
    })
    .await;
    // etcd applies this entry only after it has written the snapshot.
    etcd.alarms().await.unwrap();
    drop(process);

    let (_process, etcd) = Box::pin(start(Version::V3_7, &place, &folder)).await;
    assert_eq!(etcd.status().await.unwrap().revision, before);
}
