//! What the dry runs before a restore in place or a hibernation conclude.

use api::resources::quantity::bytes;
use http::StatusCode;
use planner::{
    Member, MemberPod, Members, Membership, NodeState, PodRole, PodState, Restore, RestoreCause,
    RestoreStage,
};
use serde_json::{Value, json};

use super::*;
use crate::apply::step::tests::current;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::spec::validate;

const PODS: &str = "/api/v1/namespaces/shop/pods";
const CLAIMS: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";
const NOW: Timestamp = Timestamp::constant(1_795_000_000, 0);

fn claim(metadata: &Value) -> Arc<PersistentVolumeClaim> {
    let spec = json!({"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}});
    let claim = json!({"metadata": metadata, "spec": spec, "status": {"phase": "Pending"}});
    Arc::new(serde_json::from_value(claim).unwrap())
}

/// Three members on volumes of 1Gi, with these fields in the spec and the status.
fn on_volumes(hibernated: bool, status: &Value) -> ClusterState {
    let mut current = current();
    let template = json!({"spec": claim(&json!({})).spec});
    let spec =
        json!({"size": 3, "hibernated": hibernated, "storage": {"volumeClaimTemplate": template}});
    let cluster = json!({"metadata": current.cluster.metadata, "spec": spec, "status": status});
    current.cluster = Arc::new(serde_json::from_value(cluster).unwrap());
    let mut members = Vec::new();
    for number in 0..3 {
        let pod = MemberPod {
            role: PodRole::Seed,
            terminating: false,
            shutting_down: false,
            marked: true,
            published: true,
            node: NodeState::Ready,
            state: PodState::Running { ready: true, restarts: 0, since: NOW },
        };
        current.observed.pods.insert(number, pod);
        current.pods.insert(number, Arc::default());
        current.claims.insert(number, claim(&json!({})));
        let id = u64::from(number);
        members.push(Member {
            id,
            number: Some(number),
            started: true,
            learner: false,
            healthy: true,
        });
    }
    current.observed.membership =
        Membership::Known(Members { cluster_id: 0xc1, leader: None, learner_limit: 1, members });
    current
}

fn restoring_in_place() -> ClusterState {
    let backup = json!({"id": "b", "manifestDigest": "ab", "location": "s3://b", "revision": 1, "finishTime": NOW});
    let selected = json!({"backup": backup, "revision": 1, "message": ""});
    let row = json!({"name": "back", "uid": "u", "began": NOW, "selected": selected});
    on_volumes(false, &json!({"inPlaceRestores": [row]}))
}

async fn preflight(server: &FakeApiServer, current: &ClusterState) -> Preflight {
    let (client, _server) = server.serve();
    let cluster = &validate(&current.cluster);
    assert_eq!(cluster.storage.as_ref().and_then(crate::spec::size).and_then(bytes), bytes("1Gi"));
    let check = PreflightCheck { client: &client, cluster, current, init_image: "guard:1" };
    Box::pin(check.run(&SidecarReport::default(), &mut NoRoom::default(), NOW)).await
}

fn refusing(path: &str, code: u16, words: &'static str) -> FakeApiServer {
    let server = FakeApiServer::default();
    server.judge(path, move |_| Some((StatusCode::from_u16(code).unwrap(), words)));
    server
}

#[tokio::test]
async fn a_denial_counts_whatever_its_code_and_a_webhook_that_is_down_is_waited_for() {
    let current = restoring_in_place();
    for path in [PODS, CLAIMS] {
        for code in [400, 401, 403, 404, 409, 422, 500] {
            let server = refusing(path, code, r#"admission webhook "p" denied the request: no"#);
            let refusal = preflight(&server, &current).await.refusal;
            assert!(refusal.is_some_and(|why| why.ends_with("request: no")), "{path} {code}");
        }
        let down = preflight(&refusing(path, 500, r#"failed calling webhook "p""#), &current).await;
        assert!(down.refusal.is_none() && down.failure.is_some(), "{down:?}");
        let server = refusing(path, 400, r#"admission webhook "p" does not support dry run"#);
        assert_eq!(preflight(&server, &current).await, Preflight::default());
    }
}

#[tokio::test]
async fn the_quota_of_the_present_members_counts_as_free() {
    let current = restoring_in_place();
    for (path, words, is_open) in [
        (PODS, "exceeded quota: q, requested: pods=1, used: pods=4, limited: pods=4", true),
        (PODS, "exceeded quota: q, requested: pods=1, used: pods=4, limited: pods=3", false),
        (
            CLAIMS,
            "exceeded quota: q, used: requests.storage=3Gi, limited: requests.storage=3Gi",
            true,
        ),
        (
            CLAIMS,
            "exceeded quota: q, used: requests.storage=3Gi, limited: requests.storage=2Gi",
            false,
        ),
        (
            CLAIMS,
            "exceeded quota: q, used: persistentvolumeclaims=4, limited: persistentvolumeclaims=4",
            true,
        ),
        (
            CLAIMS,
            "exceeded quota: q, used: fast.storageclass.storage.k8s.io/requests.storage=3Gi, \
             limited: fast.storageclass.storage.k8s.io/requests.storage=3Gi",
            true,
        ),
        (
            CLAIMS,
            "exceeded quota: q, used: new.storageclass.storage.k8s.io/requests.storage=3Gi, \
             limited: new.storageclass.storage.k8s.io/requests.storage=3Gi",
            false,
        ),
    ] {
        let preflight = preflight(&refusing(path, 403, words), &current).await;
        assert_eq!(preflight.refusal.is_none(), is_open, "{words}");
        assert_eq!(preflight.no_room_since.is_some(), is_open && path == CLAIMS, "{words}");
    }
}

#[tokio::test]
async fn a_hibernation_on_volumes_needs_only_pods_and_a_cluster_at_rest_asks_nothing() {
    let hibernating = on_volumes(true, &json!({}));
    assert_eq!(preflight(&refusing(CLAIMS, 403, "no"), &hibernating).await, Preflight::default());
    let server = refusing(PODS, 403, "no");
    assert_eq!(preflight(&server, &on_volumes(false, &json!({}))).await, Preflight::default());
    assert_eq!(server.changes(), [""; 0]);
    assert!(preflight(&server, &hibernating).await.refusal.is_some());
}

#[tokio::test]
async fn a_new_claim_is_overdue_later_if_a_provisioner_works_on_it() {
    for (minutes, is_provisioned, is_overdue) in
        [(1, false, false), (2, false, true), (2, true, false), (60, true, true)]
    {
        let mut current = restoring_in_place();
        current.observed.record.restore = Some(Restore {
            cause: RestoreCause::Recovery(1),
            first: 3,
            stage: RestoreStage::Saving { survivor: 0, order: 0 },
            refused: [].into(),
        });
        let created = NOW - SignedDuration::from_mins(minutes);
        let annotations = is_provisioned.then(|| json!({PROVISIONER: "disks"}));
        let metadata = json!({"creationTimestamp": created, "annotations": annotations});
        current.claims.insert(3, claim(&metadata));
        let unbound = preflight(&FakeApiServer::default(), &current).await.unbound;
        assert_eq!(unbound.is_some(), is_overdue, "{minutes}: {unbound:?}");
    }
}

#[test]
fn the_time_without_room_starts_again_when_a_claim_is_gone() {
    let later = NOW + SignedDuration::from_secs(5);
    let mut no_room = NoRoom::default();
    assert_eq!(no_room.note(true, 3, NOW), Some(NOW));
    assert_eq!(no_room.note(true, 3, later), Some(NOW));
    assert_eq!(no_room.note(true, 2, later), Some(later));
    assert_eq!(no_room.note(false, 2, later), None);
}
