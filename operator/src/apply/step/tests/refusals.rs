//! Steps under webhooks and quotas that refuse pods or PVCs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::StatusCode;
use planner::{Image, Member, Members, Membership, PodData, Rollout, Step};
use serde_json::json;

use super::{current, durable};
use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::observe::members::maintenance_tasks::MaintenanceTasks;
use crate::observe::members::raft_snapshots::RaftSnapshots;
use crate::observe::state::ClusterState;
use crate::spec::validate;
use crate::status::outcome::StepOutcome;

const CLUSTER: &str = "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/orders";
const PODS: &str = "/api/v1/namespaces/shop/pods";
const CLAIMS: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";
const DENIED: (StatusCode, &str) =
    (StatusCode::BAD_REQUEST, r#"admission webhook "policy" denied the request: no"#);
const DOWN: (StatusCode, &str) =
    (StatusCode::INTERNAL_SERVER_ERROR, r#"failed calling webhook "policy""#);
const NO_DRY_RUN: (StatusCode, &str) =
    (StatusCode::BAD_REQUEST, r#"admission webhook "policy" does not support dry run"#);

fn on_volumes() -> ClusterState {
    let mut current = current();
    durable(&mut current);
    current
}

fn server(current: &ClusterState) -> FakeApiServer {
    FakeApiServer::with(&[(CLUSTER, json!(current.cluster.as_ref()))])
}

async fn act(
    server: &FakeApiServer,
    current: &ClusterState,
    step: &Step,
) -> Result<StepOutcome, Error> {
    let (client, _server) = server.serve();
    let runner = StepRunner {
        answers: &crate::observe::answers::Answers::default(),
        client: &client,
        init_image: "guard:1",
        cluster: &validate(&current.cluster),
        maintenance: &mut MaintenanceTasks::default(),
        raft_snapshots: &mut RaftSnapshots::default(),
        sidecar: None,
        current,
        object: Arc::clone(&current.cluster),
    };
    Box::pin(runner.act(step)).await.0
}

fn joins() -> Step {
    let data = PodData::Members { initial: [2, 4].into(), instead_of: None };
    Step::CreatePod { number: 4, data }
}

fn image() -> Image {
    Image { reference: "etcd:v3.6.99".into(), version: "3.6.99".parse().unwrap() }
}

fn has_deleted(server: &FakeApiServer) -> bool {
    server.changes().iter().any(|call| call.starts_with("DELETE"))
}

#[tokio::test]
async fn a_refused_member_uses_up_no_number_and_leaves_no_claim() {
    let current = on_volumes();
    for path in [PODS, CLAIMS] {
        for answer in [DENIED, DOWN, (StatusCode::FORBIDDEN, "exceeded quota: all")] {
            let server = server(&current);
            server.judge(path, move |_| Some(answer));
            assert!(act(&server, &current, &joins()).await.is_err(), "{path} {answer:?}");
            assert_eq!(server.get(CLUSTER).unwrap()["status"]["nextMember"], 4);
            assert!(server.list(CLAIMS).is_empty(), "{path} {answer:?}");
        }
    }
}

#[tokio::test]
async fn the_number_is_given_back_if_only_the_real_call_is_refused() {
    let current = on_volumes();
    let server = server(&current);
    let is_real = AtomicBool::new(false);
    server.judge(CLAIMS, move |_| {
        Some(if is_real.swap(true, Ordering::Relaxed) { DENIED } else { NO_DRY_RUN })
    });
    let error = act(&server, &current, &joins()).await.unwrap_err();
    assert!(error.message().contains("denied"), "{}", error.message());
    assert_eq!(server.get(CLUSTER).unwrap()["status"]["nextMember"], 4);
}

#[tokio::test]
async fn a_refused_claim_is_not_blamed_on_the_template() {
    let mut current = on_volumes();
    current.observed.record.last_good_template = Some("earlier".into());
    for (path, is_blamed) in [(PODS, true), (CLAIMS, false)] {
        let server = server(&current);
        server.judge(path, |_| Some(DENIED));
        let outcome = act(&server, &current, &joins()).await;
        assert_eq!(matches!(outcome, Ok(StepOutcome::Refused(_))), is_blamed, "{outcome:?}");
    }
}

#[tokio::test]
async fn a_member_keeps_its_pod_while_a_webhook_denies_the_next_one_or_is_down() {
    let current = on_volumes();
    for (answer, is_deleted) in [(DENIED, false), (DOWN, false), (NO_DRY_RUN, true)] {
        let server = server(&current);
        server.judge(PODS, move |_| Some(answer));
        let outcome = act(&server, &current, &Step::RecreatePod { number: 2, image: None }).await;
        assert_eq!(has_deleted(&server), is_deleted, "{answer:?}: {outcome:?}");
        assert_eq!(matches!(outcome, Ok(StepOutcome::Refused(_))), answer == DENIED);
    }
}

#[tokio::test]
async fn the_next_pod_is_tried_with_the_image_that_it_will_have() {
    let current = on_volumes();
    let server = server(&current);
    server.judge(PODS, |pod| {
        (pod["spec"]["containers"][0]["image"] == "etcd:v3.6.99").then_some(DENIED)
    });
    let step = Step::RecreatePod { number: 2, image: Some(image()) };
    assert!(matches!(act(&server, &current, &step).await, Ok(StepOutcome::Refused(_))));
    assert!(!has_deleted(&server));
}

#[tokio::test]
async fn an_upgrade_removes_no_healthy_member_whose_successor_is_refused() {
    let mut current = on_volumes();
    let member = Member { id: 2, number: Some(2), started: true, learner: false, healthy: true };
    let members =
        Members { cluster_id: 0xc1, leader: None, learner_limit: 1, members: vec![member] };
    current.observed.membership = Membership::Known(members);
    current.observed.record.cluster_id = Some(0xc1);
    current.observed.record.rollout = Some(Rollout {
        from: image(),
        to: image(),
        template: None,
        began: jiff::Timestamp::UNIX_EPOCH,
        attempt: 0,
        backup: None,
        rolling: true,
        again: [].into(),
        replaced: [2].into(),
        recreating: None,
        size: None,
        stopped: None,
    });
    for path in [PODS, CLAIMS] {
        let server = server(&current);
        server.judge(path, |_| Some(DENIED));
        let error =
            act(&server, &current, &Step::RemoveMember { id: 2, number: 2 }).await.unwrap_err();
        assert!(error.message().contains("denied"), "{}", error.message());
    }
}
