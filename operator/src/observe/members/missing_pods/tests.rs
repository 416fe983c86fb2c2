use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use api::resources::Cluster;
use etcd::MemberId;
use planner::names::ClusterName;
use planner::{MemberVolume, Observed, Record, RecordedMember};
use serde_json::json;
use testbed::cluster::{TIMEOUTS, connect};
use testbed::member::{Place, Process};
use testbed::programs::Version;
use testbed::until;

use super::*;
use crate::certificates::cache::Certificates;
use crate::certificates::connections::EtcdConnections;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::observe::etcd::EtcdState;
use crate::{clock, status};

fn observed(record: Record) -> Observed {
    Observed { record, ..Observed::default() }
}

fn heartbeat(second: i64) -> MicroTime {
    MicroTime(jiff::Timestamp::from_second(second).unwrap())
}

#[test]
fn a_member_is_gone_once_its_node_has_sent_a_heartbeat_after_it_was_missed() {
    let mut missing = MissingPods::default();
    assert!(!missing.has_reported_since(2, Some(&heartbeat(100))), "missed just now");
    assert!(!missing.has_reported_since(2, Some(&heartbeat(100))), "no heartbeat since");
    assert!(!missing.has_reported_since(3, Some(&heartbeat(110))), "another member is missed");
    assert!(missing.has_reported_since(2, Some(&heartbeat(110))));
    assert!(missing.has_reported_since(2, Some(&heartbeat(120))), "it stays gone");
}

#[test]
fn a_node_without_heartbeats_proves_nothing() {
    let mut missing = MissingPods::default();
    assert!(!missing.has_reported_since(2, None));
    assert!(!missing.has_reported_since(2, None));
    assert!(missing.has_reported_since(2, Some(&heartbeat(100))), "the node has a Lease now");
    assert!(!missing.has_reported_since(2, None), "the node has no Lease any more");
}

#[test]
fn a_member_that_was_back_for_a_moment_is_missed_again_and_others_are_not() {
    let mut missing = MissingPods::default();
    for number in [2, 3] {
        missing.has_reported_since(number, Some(&heartbeat(100)));
    }
    missing.forget_returned(&[3].into());
    assert!(
        !missing.has_reported_since(2, Some(&heartbeat(110))),
        "its node has sent no heartbeat since"
    );
    assert!(missing.has_reported_since(3, Some(&heartbeat(110))));
}

#[test]
fn a_member_is_gone_at_once_if_its_kubelet_said_that_it_has_ended() {
    let pod = |deleted: Option<&str>, phase: &str, state: &str| {
        let state = json!({state: {"exitCode": 0}});
        let status = json!({"name": "etcd", "image": "", "imageID": "", "ready": false,
                            "restartCount": 0, "state": state});
        let pod = json!({"metadata": {"deletionTimestamp": deleted},
                         "status": {"phase": phase, "containerStatuses": [status]}});
        Arc::new(serde_json::from_value::<Pod>(pod).unwrap())
    };
    let deleted = Some("2026-11-24T03:00:09Z");
    let mut missing = MissingPods::default();
    for (pod, is_so) in [
        (pod(deleted, "Failed", "running"), false),
        (pod(None, "Failed", "terminated"), false),
        // The container crashed, and the node was cut off before it saw the deletion.
        (pod(deleted, "Running", "terminated"), false),
        (pod(deleted, "Succeeded", "terminated"), true),
    ] {
        missing.note_ended(&[(2, pod)].into());
        assert_eq!(missing.ended.contains(&2), is_so);
    }
    missing.note_ended(&BTreeMap::new());
    assert!(missing.ended.contains(&2));
    missing.note_ended(&[(2, pod(None, "Running", "running"))].into());
    assert!(!missing.ended.contains(&2), "it was recreated");
}

#[test]
fn the_last_state_of_a_deleted_pod_counts_only_for_the_pod_that_was_seen_last() {
    let pod = |uid: &str, phase: &str, state: &str| {
        let status = json!({"name": "etcd", "image": "", "imageID": "", "ready": false,
                            "restartCount": 0, "state": {state: {"exitCode": 0}}});
        let pod = json!({"metadata": {"uid": uid, "deletionTimestamp": "2026-11-24T03:00:09Z"},
                         "status": {"phase": phase, "containerStatuses": [status]}});
        serde_json::from_value::<Pod>(pod).unwrap()
    };
    for (deleted, is_ended) in [
        (pod("last", "Succeeded", "terminated"), true),
        (pod("earlier", "Succeeded", "terminated"), false),
        // Deleted by force.
        (pod("last", "Running", "running"), false),
    ] {
        let (mut missing, cache) = (MissingPods::default(), Cache::default());
        missing.note_ended(&[(2, Arc::new(pod("last", "Running", "running")))].into());
        cache.apply(kube::runtime::watcher::Event::Delete(deleted));
        missing.note_deleted(&cache);
        assert_eq!(missing.ended.contains(&2), is_ended);
    }
}

/// A cluster in which no member answers. Its member 2 had this address last, and has this ID.
fn current(ip: &str, cluster_id: u64, id: Option<MemberId>) -> ClusterState {
    let cluster: Cluster = serde_json::from_value(json!({
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 1},
        "status": {"served": true, "memberStatuses": [{
            "name": "orders-0002", "role": "Leader", "health": "Healthy", "node": "rack-7",
            "address": ip, "id": id.map(|id| id.to_string()),
        }]},
    }))
    .unwrap();
    let seen = RecordedMember { voter: true, node: NodeState::Ready };
    let record = Record {
        served: true,
        cluster_id: Some(cluster_id),
        members: [(2, seen)].into(),
        ..Record::default()
    };
    ClusterState {
        name: ClusterName { namespace: "shop".into(), name: "orders".into() },
        cluster: Arc::new(cluster),
        pods: BTreeMap::new(),
        claims: BTreeMap::new(),
        etcd: EtcdState { answers: BTreeMap::new(), ..EtcdState::default() },
        observed: observed(record),
        image_pulls: BTreeMap::new(),
        copied: None,
        restore_request: None,
        certificates: Arc::new(Certificates {
            connections: Some(EtcdConnections::default()),
            ..Certificates::default()
        }),
    }
}

/// A member on the client port of members, and its IP.
pub(crate) fn member(folder: &Path) -> (Process, String) {
    let mut place = Place::new("quince-0");
    let (host, _) = place.client_url.rsplit_once(':').unwrap();
    let ip = host.trim_start_matches("http://").to_owned();
    place.client_url = format!("{host}:{}", api::names::ports::CLIENT);
    let initial = format!("{}={}", place.name, place.peer_url);
    (Process::start(Version::V3_6, &place, folder, &["--initial-cluster", &initial]), ip)
}

/// The members that answer when this cluster's member 2 has no pod.
async fn answering(missing: &mut MissingPods, current: &ClusterState) -> Vec<u32> {
    missing.ask(current, [2].into()).await.answering.into_iter().collect()
}

/// The pod was deleted by force, and the container runtime of its node hangs.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_that_answers_at_its_last_address_runs_until_it_has_ended_on_real_etcd() {
    let folder = tempfile::tempdir().unwrap();
    let (mut etcd, ip) = member(folder.path());
    let client = connect(&etcd.place.client_url, TIMEOUTS).await;
    let status = until("it serves", async || client.status().await.ok()).await;
    let (cluster, id) = (status.cluster_id.0, Some(status.member_id));

    let mut missing = MissingPods::default();
    assert_eq!(answering(&mut missing, &current(&ip, cluster, id)).await, [2]);
    assert_eq!(answering(&mut missing, &current(&ip, cluster, None)).await, [2]);
    // Another member has the address now.
    let others = vec![current(&ip, cluster ^ 1, id), current(&ip, cluster, Some(MemberId(7)))];
    for other in others {
        assert!(answering(&mut MissingPods::default(), &other).await.is_empty());
    }

    etcd.kill();
    let lost = current(&ip, cluster, id);
    assert_eq!(missing.ask(&lost, [2].into()).await, MayRun::default());
    etcd.restart();
    connect(&etcd.place.client_url, TIMEOUTS).await;
    assert!(
        answering(&mut missing, &lost).await.is_empty(),
        "one that did not answer is not asked again"
    );
    missing.forget_returned(&BTreeSet::new());
    assert_eq!(answering(&mut missing, &lost).await, [2], "it was back in between");
}

#[test]
fn a_member_that_answers_without_a_pod_is_waited_for_at_once_and_reported_when_that_is_unusual() {
    let mut missing = MissingPods::default();
    let answering = || MayRun { unconfirmed: BTreeSet::new(), answering: [2].into() };
    let stopping = MayRun { unconfirmed: [2].into(), answering: BTreeSet::new() };
    let (first, later) = (Timestamp::UNIX_EPOCH, Timestamp::UNIX_EPOCH + UNUSUAL_WAIT);
    assert_eq!(missing.allow_time_to_stop(answering(), first), stopping);
    assert_eq!(missing.allow_time_to_stop(answering(), later), answering());
    missing.forget_returned(&BTreeSet::new());
    assert_eq!(missing.allow_time_to_stop(answering(), later), stopping, "it was back in between");
}

#[tokio::test]
async fn a_member_that_cannot_be_asked_may_still_run() {
    let mut current = current("127.0.0.1", 0xc, None);
    current.certificates = Arc::default();
    let may_run = MissingPods::default().ask(&current, [2].into()).await;
    assert_eq!(may_run, MayRun { unconfirmed: [2].into(), answering: BTreeSet::new() });
}

/// Whether nothing shows that member 2 has ended. Its node sends no heartbeat, and its last address is unknown.
async fn is_unconfirmed(missing: &mut MissingPods, current: &ClusterState) -> bool {
    let (client, _serving) = FakeApiServer::default().serve();
    missing.check(current, &client).await.unwrap().unconfirmed.contains(&2)
}

fn without_address() -> ClusterState {
    let mut current = current("", 0xc, None);
    let status = Arc::make_mut(&mut current.cluster).status.as_mut().unwrap();
    status.member_statuses[0].address = None;
    current
}

fn probe(uid: &str, status: &serde_json::Value) -> [Arc<Pod>; 1] {
    [Arc::new(serde_json::from_value(json!({"metadata": {"uid": uid}, "status": status})).unwrap())]
}

fn refused_by_kubelet() -> serde_json::Value {
    json!({"phase": "Failed", "reason": "NodeAffinity", "startTime": "2026-11-24T03:00:09Z"})
}

#[tokio::test]
async fn a_member_is_gone_once_its_kubelet_has_reported_on_a_probe_that_followed_the_miss() {
    let (mut missing, current) = (MissingPods::default(), without_address());
    assert!(is_unconfirmed(&mut missing, &current).await);
    assert_eq!(missing.probes.wanted(clock::now()), [(2, "rack-7".to_owned())]);
    missing.probes.note_created(2, Some("new".into()), clock::now());
    for (pod, why) in [
        (probe("new", &json!({"phase": "Pending"})), "the node is cut off"),
        (probe("new", &json!({"phase": "Failed"})), "no kubelet has written that"),
        (probe("old", &refused_by_kubelet()), "it may be older than the deletion"),
    ] {
        missing.probes.note_answers(&pod);
        assert!(is_unconfirmed(&mut missing, &current).await, "{why}");
    }
    missing.probes.note_answers(&probe("new", &refused_by_kubelet()));
    assert!(!is_unconfirmed(&mut missing, &current).await);

    missing.forget_returned(&BTreeSet::new());
    missing.probes.note_answers(&probe("new", &refused_by_kubelet()));
    assert!(is_unconfirmed(&mut missing, &current).await, "its pod was back in between");
}

#[tokio::test]
async fn a_heartbeat_counts_while_the_probe_is_pending_and_ends_the_wait_for_it() {
    let (mut missing, current) = (MissingPods::default(), without_address());
    assert!(is_unconfirmed(&mut missing, &current).await);
    missing.probes.note_created(2, Some("new".into()), clock::now());
    let lease = json!({"metadata": {}, "spec": {"renewTime": "2026-11-24T03:00:09.000000Z"}});
    let path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/rack-7";
    let (client, _serving) = FakeApiServer::with(&[(path, lease)]).serve();
    assert_eq!(missing.check(&current, &client).await.unwrap(), MayRun::default());
    assert!(!missing.probes.awaits(&probe("new", &json!({}))[0]));
}

#[tokio::test]
async fn the_node_of_a_member_with_a_volume_is_not_probed() {
    let (mut missing, mut current) = (MissingPods::default(), without_address());
    let volume =
        MemberVolume { terminating: false, holds: Some(0xc), node_away: None, is_closed: false };
    current.observed.volumes.insert(2, volume);
    assert!(is_unconfirmed(&mut missing, &current).await);
    assert_eq!(missing.probes.wanted(clock::now()), []);
}

/// The operator calls the member there once its pod is gone.
#[test]
fn the_last_address_of_a_member_stays_in_the_status() {
    let address = |current: &ClusterState| {
        let rows = &current.cluster.status.as_ref().unwrap().member_statuses;
        status::members::member_statuses(current, rows, clock::now())[0].address.clone()
    };
    let mut seen = current("10.0.0.7", 0xc, None);
    let pod = json!({"metadata": {"name": "orders-0002"}, "status": {"podIP": "10.0.0.8"}});
    seen.pods = [(2, Arc::new(serde_json::from_value(pod).unwrap()))].into();
    assert_eq!(address(&seen).as_deref(), Some("10.0.0.8"));
    seen.pods.clear();
    assert_eq!(address(&seen).as_deref(), Some("10.0.0.7"));
}
