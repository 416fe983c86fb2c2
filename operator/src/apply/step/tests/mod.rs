//! Which calls a step makes, in which order, and what it does when one is refused.

pub mod foreign_data;
pub mod images;
pub mod maintenance;
pub mod raft_snapshot;
pub mod refusals;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::resources::Cluster;
use futures::future::LocalBoxFuture;
use http::{Method, Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use planner::{
    BackupRef, Membership, Observed, PodData, RecordChange, Restore, RestoreCause, RestoreStage,
    Step,
};
use serde_json::{Value, json};
use tower_test::mock;

use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::observe::etcd::EtcdState;
use crate::observe::members::maintenance_tasks::MaintenanceTasks;
use crate::observe::members::raft_snapshots::RaftSnapshots;
use crate::observe::state::ClusterState;
use crate::spec::validate;
use crate::status::outcome::StepOutcome;

/// A request to the API server: method, path and body.
#[derive(Debug)]
struct Call {
    method: Method,
    path: String,
    body: Value,
}

impl Call {
    fn is_pod(&self) -> bool {
        self.method == Method::POST && self.path.ends_with("/pods")
    }
}

/// One expected call's answer.
type Answer = fn(&Call) -> (StatusCode, Value);

fn cluster() -> Cluster {
    serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1",
        "kind": "Cluster",
        "metadata":
            {"name": "orders", "namespace": "shop", "uid": "u-1", "resourceVersion": "41"},
        "spec": {"size": 3},
        "status": {"nextMember": 4},
    }))
    .unwrap()
}

pub(crate) fn current() -> ClusterState {
    let cluster = Arc::new(cluster());
    let name = validate(&cluster).followed.name;
    ClusterState {
        cluster,
        name,
        pods: BTreeMap::from([(2, Arc::new(pod("u-1", "p-2")))]),
        etcd: EtcdState { answers: BTreeMap::new(), ..EtcdState::default() },
        observed: Observed::default(),
        image_pulls: BTreeMap::new(),
        copied: None,
        restore_request: None,
        claims: BTreeMap::new(),
        certificates: Arc::default(),
    }
}

fn pod(owner: &str, uid: &str) -> k8s_openapi::api::core::v1::Pod {
    serde_json::from_value(json!({
        "metadata": {"name": "orders-0002", "namespace": "shop", "uid": uid, "resourceVersion": "77",
                     "annotations": {"etcd.version": "3.6.15"},
                     "ownerReferences": [
            {"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "name": "orders",
             "uid": owner}
        ]}
    }))
    .unwrap()
}

/// Does the step against an API server that gives these answers, one to each call in order, and
/// expects no further call.
fn act(
    step: Step,
    answers: &[Answer],
) -> LocalBoxFuture<'_, (Result<StepOutcome, Error>, Vec<Call>)> {
    Box::pin(act_against(step, answers))
}

async fn act_against(step: Step, answers: &[Answer]) -> (Result<StepOutcome, Error>, Vec<Call>) {
    Box::pin(act_with(current(), step, answers)).await
}

async fn act_with(
    current: ClusterState,
    step: Step,
    answers: &[Answer],
) -> (Result<StepOutcome, Error>, Vec<Call>) {
    let (service, mut handle) = mock::pair::<Request<Body>, Response<Body>>();
    let client = Client::new(service, "shop");
    let validated = validate(&current.cluster);
    let server = async {
        let mut calls = Vec::new();
        for answer in answers {
            let (mut request, mut respond) =
                handle.next_request().await.expect("a call was expected");
            // A dry run succeeds, unless the test is about its refusal.
            while is_trial(&request)
                && !REFUSALS.iter().any(|it| std::ptr::fn_addr_eq(*answer, *it))
            {
                let (status, body) = echo(&read(request).await);
                respond.send_response(response(status, &body));
                (request, respond) = handle.next_request().await.expect("a call was expected");
            }
            let call = read(request).await;
            let (status, body) = answer(&call);
            respond.send_response(response(status, &body));
            if call.is_pod() && matches!(status.as_u16(), 403 | 422) {
                // It is refused without the operator's amounts as well.
                let (_, respond) = handle.next_request().await.expect("a pod without amounts");
                respond.send_response(response(status, &body));
            }
            calls.push(call);
        }
        // Any further call finds the server gone and fails the step.
        drop(handle);
        calls
    };
    let cluster = &validated;
    let (client, maintenance) = (&client, &mut MaintenanceTasks::default());
    let (current, object) = (&current, Arc::clone(&current.cluster));
    let runner = StepRunner {
        answers: &crate::observe::answers::Answers::default(),
        client,
        init_image: "guard:1",
        cluster,
        maintenance,
        raft_snapshots: &mut RaftSnapshots::default(),
        sidecar: None,
        current,
        object,
    };
    let ((outcome, _), calls) = tokio::join!(runner.act(&step), server);
    (outcome, calls)
}

fn is_trial(request: &Request<Body>) -> bool {
    request.uri().query().is_some_and(|query| query.contains("dryRun=All"))
}

fn response(status: StatusCode, body: &Value) -> Response<Body> {
    let body = Body::from(serde_json::to_vec(body).unwrap());
    Response::builder().status(status).body(body).unwrap()
}

async fn read(request: Request<Body>) -> Call {
    let (parts, body) = request.into_parts();
    let bytes = body.collect_bytes().await.unwrap();
    Call {
        method: parts.method,
        path: parts.uri.path().to_owned(),
        body: serde_json::from_slice(&bytes).unwrap_or(Value::Null),
    }
}

fn echo(call: &Call) -> (StatusCode, Value) {
    (StatusCode::OK, call.body.clone())
}

fn status(code: u16, reason: &str) -> (StatusCode, Value) {
    let body = json!({"kind": "Status", "status": "Failure", "reason": reason, "code": code,
                      "message": reason});
    (StatusCode::from_u16(code).unwrap(), body)
}

fn conflict(_: &Call) -> (StatusCode, Value) {
    status(409, "Conflict")
}

fn already_exists(_: &Call) -> (StatusCode, Value) {
    status(409, "AlreadyExists")
}

fn not_found(_: &Call) -> (StatusCode, Value) {
    status(404, "NotFound")
}

fn forbidden(_: &Call) -> (StatusCode, Value) {
    status(403, "Forbidden")
}

/// The API server's answer to a pod with an invalid value.
fn invalid(_: &Call) -> (StatusCode, Value) {
    status(422, "Invalid")
}

fn over_quota(_: &Call) -> (StatusCode, Value) {
    status(403, "exceeded quota: all, requested: memory=1Gi, used: memory=3Gi, limited: memory=3Gi")
}

/// A quota refusal for a pod whose memory request was lowered and is now raised again.
fn over_quota_with_little(_: &Call) -> (StatusCode, Value) {
    let numbers = "requested: requests.memory=128Mi, used: requests.memory=320Mi, limited: requests.memory=384Mi";
    let body = json!({"kind": "Status", "status": "Failure", "reason": "Forbidden", "code": 403,
                      "message": format!("exceeded quota: all, {numbers}")});
    (StatusCode::FORBIDDEN, body)
}

fn far_over_quota(_: &Call) -> (StatusCode, Value) {
    status(403, "exceeded quota: all, requested: memory=1Gi, used: memory=3Gi, limited: memory=1Gi")
}

/// The ways in which the API server refuses the dry run of a pod.
const REFUSALS: [Answer; 5] =
    [forbidden, invalid, over_quota, over_quota_with_little, far_over_quota];

fn our_pod(_: &Call) -> (StatusCode, Value) {
    (StatusCode::OK, serde_json::to_value(pod("u-1", "p-9")).unwrap())
}

fn foreign_pod(_: &Call) -> (StatusCode, Value) {
    (StatusCode::OK, serde_json::to_value(pod("u-other", "p-9")).unwrap())
}

#[tokio::test]
async fn a_number_is_written_down_before_its_pod_is_made() {
    let (outcome, calls) =
        act(Step::CreatePod { number: 7, data: PodData::Empty }, &[echo, echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(
        (&calls[0].method, calls[0].path.as_str()),
        (&Method::PUT, "/apis/etcd.coreos.com/v1beta1/namespaces/shop/clusters/orders/status")
    );
    assert_eq!(calls[0].body["status"]["nextMember"], 8);
    assert_eq!(calls[0].body["status"]["currentVersion"], "3.6.16");
    assert_eq!(calls[0].body["metadata"]["resourceVersion"], "41");
    assert_eq!(
        (&calls[1].method, calls[1].path.as_str()),
        (&Method::POST, "/api/v1/namespaces/shop/pods")
    );
    assert_eq!(calls[1].body["metadata"]["name"], "orders-0007");
}

/// While a quota is exhausted, the operator retries this step every few seconds.
#[tokio::test]
async fn no_number_is_used_up_for_a_pod_that_the_api_server_does_not_take() {
    for step in [
        Step::CreatePod { number: 7, data: PodData::Empty },
        Step::CreatePod { number: 7, data: PodData::Backup(backup()) },
        Step::CreatePod {
            number: 7,
            data: PodData::Members { initial: [2, 7].into(), instead_of: None },
        },
    ] {
        for refusal in REFUSALS {
            let answers = [refusal];
            let (outcome, calls) = act(step.clone(), &answers).await;
            assert!(matches!(outcome, Err(Error::Kubernetes { .. })), "{outcome:?}");
            assert_eq!((calls.len(), &calls[0].method), (1, &Method::POST));
        }
    }
}

/// The old pod of a member on a volume is deleted first. A refused new pod would leave the member without a pod.
#[tokio::test]
async fn a_member_keeps_its_pod_while_kubernetes_takes_no_other() {
    let step = Step::RecreatePod { number: 2, image: None };
    let asks = |memory: &str| {
        let mut current = current();
        let mut pod = pod("u-1", "p-2");
        let requests = json!({"requests": {"cpu": "0.05", "memory": memory}});
        let etcd = json!({"name": "etcd", "resources": requests});
        pod.spec = serde_json::from_value(json!({"containers": [etcd]})).unwrap();
        current.pods = BTreeMap::from([(2, Arc::new(pod))]);
        current
    };
    for (memory, refusal, is_renewed) in [
        ("128Mi", forbidden as Answer, false),
        ("128Mi", invalid, false),
        // Deleting the old pod frees its share of the quota.
        ("128Mi", over_quota, true),
        ("1Gi", over_quota, true),
        ("64Mi", over_quota, false),
        ("64Mi", over_quota_with_little, true),
        // The quota has been lowered, and deleting one pod does not free enough.
        ("1Gi", far_over_quota, false),
    ] {
        let answers: &[Answer] = if is_renewed { &[refusal, our_pod] } else { &[refusal] };
        let (outcome, calls) = Box::pin(act_with(asks(memory), step.clone(), answers)).await;
        match outcome.unwrap() {
            StepOutcome::Done => {
                assert!(is_renewed && calls[1].method == Method::DELETE, "{memory}");
            }
            StepOutcome::Refused(why) => assert!(!is_renewed, "{memory}: {why:?}"),
            StepOutcome::NotYet(why) => panic!("{memory}: {why}"),
        }
    }
}

/// The step reports a refused pod to the planner only if an earlier template has worked.
#[tokio::test]
async fn a_refusal_is_weighed_if_pods_can_be_made_from_something_else() {
    for step in [
        Step::CreatePod {
            number: 7,
            data: PodData::Members { initial: [2, 7].into(), instead_of: None },
        },
        Step::CreatePod {
            number: 7,
            data: PodData::Volume { initial: [2, 7].into(), marked: false },
        },
    ] {
        for (last_good, refusal, is_weighed) in [
            (Some("earlier"), forbidden as Answer, true),
            // The quota may have room again soon.
            (Some("earlier"), over_quota, false),
            (None, forbidden, false),
        ] {
            let mut current = current();
            current.observed.record.last_good_template = last_good.map(str::to_owned);
            let (outcome, _) = Box::pin(act_with(current, step.clone(), &[refusal])).await;
            assert_eq!(
                matches!(outcome, Ok(StepOutcome::Refused(_))),
                is_weighed,
                "{step:?}: {outcome:?}"
            );
        }
    }
}

fn healthy() -> etcd::MemberStatus {
    etcd::MemberStatus {
        member_id: etcd::MemberId(2),
        cluster_id: etcd::ClusterId(0xc1),
        version: "3.6.16".into(),
        storage_version: "3.6.0".into(),
        db_size: 0,
        db_size_in_use: 0,
        leader: Some(etcd::MemberId(2)),
        revision: 1,
        raft_term: 2,
        raft_index: 4,
        raft_applied_index: 4,
        is_learner: false,
        errors: Vec::new(),
    }
}

#[tokio::test]
async fn a_joiner_asks_members_by_addresses_as_urls_have_them() {
    for (ip, url) in [("10.1.2.3", "http://10.1.2.3:2380"), ("fd00::5", "http://[fd00::5]:2380")] {
        let mut current = current();
        let mut pod = pod("u-1", "p-2");
        pod.status = serde_json::from_value(json!({"podIP": ip})).unwrap();
        current.pods = BTreeMap::from([(2, Arc::new(pod))]);
        current.etcd.answers.insert(
            2,
            crate::observe::etcd::member_answer::MemberAnswer {
                client: None,
                status: Ok(healthy()),
            },
        );
        let step = Step::CreatePod {
            number: 7,
            data: PodData::Members { initial: [2, 7].into(), instead_of: None },
        };
        let (_, calls) = Box::pin(act_with(current, step, &[echo, echo])).await;
        let args = calls[1].body["spec"]["initContainers"][0]["args"].as_array().unwrap();
        assert!(args.contains(&json!(format!("--ask={url}"))), "{args:?}");
    }
}

#[tokio::test]
async fn no_pod_is_made_when_the_status_changed_meanwhile() {
    let (outcome, calls) =
        act(Step::CreatePod { number: 7, data: PodData::Empty }, &[conflict]).await;
    assert!(matches!(outcome, Err(Error::Conflict { .. })), "{outcome:?}");
    assert_eq!(calls.len(), 1);
}

#[tokio::test]
async fn a_lower_number_never_lowers_the_mark() {
    let (_, calls) = act(Step::CreatePod { number: 1, data: PodData::Empty }, &[echo, echo]).await;
    assert_eq!(calls[0].body["status"]["nextMember"], 4);
}

#[tokio::test]
async fn a_pod_of_ours_that_is_there_already_is_done() {
    let answers: [Answer; 3] = [echo, already_exists, our_pod];
    let (outcome, _) = act(Step::CreatePod { number: 2, data: PodData::Empty }, &answers).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
}

#[tokio::test]
async fn a_foreign_pod_of_that_name_is_a_clash() {
    let answers: [Answer; 3] = [echo, already_exists, foreign_pod];
    let (outcome, _) = act(Step::CreatePod { number: 2, data: PodData::Empty }, &answers).await;
    let Err(Error::Clash { name, .. }) = outcome else { panic!("{outcome:?}") };
    assert_eq!(name, "orders-0002");
}

#[tokio::test]
async fn only_the_very_pod_that_was_seen_is_deleted() {
    let (outcome, calls) = act(Step::DeletePod { number: 2 }, &[our_pod]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls[0].method, Method::DELETE);
    let preconditions = json!({"uid": "p-2", "resourceVersion": "77"});
    assert_eq!(calls[0].body["preconditions"], preconditions);
}

#[tokio::test]
async fn a_pod_that_is_gone_already_is_deleted() {
    let (outcome, _) = act(Step::DeletePod { number: 2 }, &[not_found]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
}

#[tokio::test]
async fn only_the_very_pod_that_was_seen_is_marked() {
    let (outcome, calls) = act(Step::MarkHasData { number: 2 }, &[our_pod]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls[0].body["metadata"]["uid"], "p-2");
    // The pod's status changes constantly while the pod starts.
    assert!(calls[0].body["metadata"]["resourceVersion"].is_null());
    assert_eq!(calls[0].body["metadata"]["annotations"][api::names::annotations::SERVED], "true");
}

#[tokio::test]
async fn a_pod_that_bears_the_name_of_the_one_that_was_seen_is_read_again() {
    let another = |_: &Call| status(422, "Invalid");
    let (outcome, _) = act(Step::MarkHasData { number: 2 }, &[another]).await;
    assert!(matches!(outcome, Err(Error::Conflict { .. })), "{outcome:?}");
}

#[tokio::test]
async fn that_the_cluster_served_is_recorded_with_its_id() {
    let (outcome, calls) = act(Step::SaveRecord(RecordChange::Served(0xab)), &[echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls[0].body["status"]["served"], true);
    assert_eq!(calls[0].body["status"]["clusterId"], "ab");
    // The status has the version of the first member, even if the spec has changed since.
    assert_eq!(calls[0].body["status"]["currentVersion"], "3.6.15");
}

#[tokio::test]
async fn without_a_member_list_no_membership_call_is_made() {
    let (outcome, calls) = act(Step::AddLearner { number: 2 }, &[]).await;
    assert!(matches!(outcome, Err(Error::Etcd { .. })), "{outcome:?}");
    assert!(calls.is_empty());
}

fn backup() -> BackupRef {
    BackupRef {
        id: "000000000000002a-20261124T030000Z".into(),
        manifest_digest: "ab".into(),
        location: "file:///var/lib/etcd-backups/v1/shop/orders/u-1".into(),
        revision: 42,
        applied: None,
        cluster_id: Some(0xc1),
        finished: "2026-11-24T03:00:09Z".parse().unwrap(),
    }
}

fn recovery() -> Restore {
    let stage = RestoreStage::Restoring { backup: backup(), saved: None };
    Restore { cause: RestoreCause::Recovery(1), first: 4, stage, refused: [].into() }
}

#[tokio::test]
async fn a_recovery_is_written_down_whole_before_anything_of_it_is_done() {
    let (outcome, calls) = act(Step::SaveRecord(RecordChange::Restore(recovery())), &[echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    let status = &calls[0].body["status"];
    assert_eq!((&status["recoveries"], &status["highestRevision"]), (&json!(1), &json!(42)));
    let restore = &status["restore"];
    assert_eq!((&restore["stage"], &restore["firstMember"]), (&json!("Restoring"), &json!(4)));
    assert_eq!(restore["backup"]["manifestDigest"], "ab");
    assert_eq!(restore["raisedBy"], 1_000_000_000);
}

#[tokio::test]
async fn a_first_member_from_a_backup_is_pinned_to_it_and_no_service_leads_to_it() {
    let step = Step::CreatePod { number: 7, data: PodData::Backup(backup()) };
    let mut current = current();
    current.observed.record.restore = Some(recovery());
    let (outcome, calls) = Box::pin(act_with(current, step, &[echo, echo])).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls[0].body["status"]["nextMember"], 8);
    let pod = &calls[1].body;
    assert_eq!(pod["metadata"]["labels"][api::names::labels::COMPONENT], "restoring-member");
    let args = pod["spec"]["initContainers"][1]["args"].to_string();
    for words in [
        "--backup=000000000000002a-20261124T030000Z",
        "--manifest-digest=ab",
        "--from=https://orders-backup-sidecar.shop.svc:19999",
    ] {
        assert!(args.contains(words), "{words}: {args}");
    }
}

#[tokio::test]
async fn the_end_of_a_restore_is_one_write_and_then_the_services_lead_to_the_member() {
    let step = Step::FinishRestore { cluster_id: 0xc2, number: 2 };
    let (outcome, calls) = act(step, &[echo, our_pod]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls.len(), 2);
    // The same step labels the pod. Otherwise a pause right after the step would keep clients out until it ends.
    let label = &calls[1].body["metadata"]["labels"][api::names::labels::COMPONENT];
    assert_eq!(
        (&calls[1].method, label),
        (&Method::PATCH, &json!(api::names::labels::COMPONENT_MEMBER))
    );
    let status = &calls[0].body["status"];
    assert_eq!((&status["clusterId"], &status["served"]), (&json!("c2"), &json!(true)));
    let rows: Vec<_> = status["memberStatuses"].as_array().unwrap().iter().collect();
    assert_eq!((rows.len(), &rows[0]["name"]), (1, &json!("orders-0002")));
    assert!(status["restore"].is_null());
}

#[tokio::test]
async fn no_service_leads_to_a_member_of_which_the_status_does_not_say_that_it_serves() {
    let step = Step::FinishRestore { cluster_id: 0xc2, number: 2 };
    let (outcome, calls) = act(step, &[conflict]).await;
    assert!(matches!(outcome, Err(Error::Conflict { .. })), "{outcome:?}");
    assert_eq!(calls.len(), 1);
}

#[tokio::test]
async fn without_a_way_to_the_sidecar_an_order_waits() {
    let step = Step::OrderBackup { id: "recovery-c1-1-0002-0".into(), member: Some(2) };
    let (outcome, calls) = act(step, &[]).await;
    assert!(matches!(outcome, Ok(StepOutcome::NotYet(_))), "{outcome:?}");
    assert!(calls.is_empty());
}

fn durable(current: &mut ClusterState) {
    let mut cluster = cluster();
    cluster.spec.storage = serde_json::from_value(json!({"volumeClaimTemplate": {"spec": {
        "resources": {"requests": {"storage": "2Gi"}}
    }}}))
    .unwrap();
    current.cluster = Arc::new(cluster);
    let claim = json!({"metadata": {"name": "data-orders-0002", "namespace": "shop", "uid": "c-2",
        "resourceVersion": "78", "labels": {api::names::labels::CLUSTER_UID: "u-1"}}});
    current.claims.insert(2, Arc::new(serde_json::from_value(claim).unwrap()));
    current.observed.membership = Membership::Known(planner::Members {
        cluster_id: 0xc1,
        leader: None,
        learner_limit: 1,
        members: Vec::new(),
    });
}

async fn act_on_volumes(step: Step, answers: &[Answer]) -> (Result<StepOutcome, Error>, Vec<Call>) {
    let mut current = current();
    durable(&mut current);
    Box::pin(act_with(current, step, answers)).await
}

fn paths(calls: &[Call]) -> Vec<(Method, &str)> {
    calls.iter().map(|call| (call.method.clone(), call.path.rsplit('/').next().unwrap())).collect()
}

#[tokio::test]
async fn a_new_member_s_claim_comes_before_its_pod_which_names_it() {
    let step = Step::CreatePod {
        number: 7,
        data: PodData::Members { initial: [2, 7].into(), instead_of: None },
    };
    let (outcome, calls) = act_on_volumes(step, &[echo, echo, echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    let posts = [(Method::POST, "persistentvolumeclaims"), (Method::POST, "pods")];
    assert_eq!(paths(&calls)[1..], posts);
    let claim = &calls[1].body;
    assert_eq!(claim["metadata"]["name"], "data-orders-0007");
    assert_eq!(claim["metadata"]["labels"][api::names::labels::CLUSTER_UID], "u-1");
    assert_eq!(claim["metadata"]["ownerReferences"], json!(null), "it outlives the Cluster");
    assert_eq!(claim["spec"]["accessModes"], json!(["ReadWriteOnce"]));
    let volumes = calls[2].body["spec"]["volumes"].to_string();
    assert!(volumes.contains(r#""claimName":"data-orders-0007""#), "{volumes}");
}

#[tokio::test]
async fn a_claim_of_another_owner_is_a_clash_and_no_pod_is_made_on_it() {
    let foreign: Answer = |_| {
        let labels = json!({api::names::labels::CLUSTER_UID: "u-0"});
        (StatusCode::OK, json!({"metadata": {"name": "data-orders-0007", "labels": labels}}))
    };
    let step = Step::CreatePod {
        number: 7,
        data: PodData::Members { initial: [2, 7].into(), instead_of: None },
    };
    let (outcome, calls) = act_on_volumes(step, &[echo, already_exists, foreign]).await;
    assert!(matches!(outcome, Err(Error::Clash { kind: "PersistentVolumeClaim", .. })));
    assert_eq!(calls.len(), 3);
}

/// A list with a claim of an earlier cluster, which ends with it or not.
fn left_behind(owners: &Value) -> (StatusCode, Value) {
    let labels = json!({api::names::labels::CLUSTER_UID: "u-0"});
    let metadata = json!({"name": "data-orders-0003", "labels": labels, "ownerReferences": owners});
    let list = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaimList", "metadata": {},
                      "items": [{"metadata": metadata}]});
    (StatusCode::OK, list)
}

#[tokio::test]
async fn a_cluster_does_not_start_empty_beside_volumes_that_were_kept_and_uses_up_no_number() {
    let step = Step::CreatePod { number: 0, data: PodData::Empty };
    let (outcome, calls) = act_on_volumes(step, &[|_| left_behind(&json!([]))]).await;
    let error = outcome.unwrap_err().to_string();
    assert!(error.contains("data-orders-0003") && error.contains("(u-0)"), "{error}");
    assert_eq!(paths(&calls), [(Method::GET, "persistentvolumeclaims")]);
}

#[tokio::test]
async fn volumes_that_go_with_their_cluster_hold_up_nobody() {
    let owned: Answer = |_| {
        let owner = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                           "name": "orders", "uid": "u-0"});
        left_behind(&json!([owner]))
    };
    let step = Step::CreatePod { number: 0, data: PodData::Empty };
    let (outcome, calls) = act_on_volumes(step, &[owned, echo, echo, echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(calls.len(), 4);
}

#[tokio::test]
async fn a_member_that_returns_gets_a_pod_that_bears_the_mark_and_no_new_number() {
    let step = Step::CreatePod {
        number: 2,
        data: PodData::Volume { initial: [1, 2].into(), marked: true },
    };
    let (outcome, calls) = act_on_volumes(step, &[echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(paths(&calls), [(Method::POST, "pods")]);
    let pod = &calls[0].body;
    assert_eq!(pod["metadata"]["name"], "orders-0002");
    assert_eq!(pod["metadata"]["annotations"][api::names::annotations::SERVED], "true");
    assert!(pod["spec"]["volumes"].to_string().contains("data-orders-0002"));
}

#[tokio::test]
async fn the_pod_is_marked_before_its_volume() {
    let (outcome, calls) = act_on_volumes(Step::MarkHasData { number: 2 }, &[our_pod, echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    let patches = [(Method::PATCH, "orders-0002"), (Method::PATCH, "data-orders-0002")];
    assert_eq!(paths(&calls), patches);
    let meta = &calls[1].body["metadata"];
    assert_eq!(
        (&meta["uid"], &meta["annotations"][api::names::annotations::HOLDS]),
        (&json!("c-2"), &json!("c1"))
    );
}

#[tokio::test]
async fn a_pod_that_is_nobody_s_goes_before_its_volume_and_a_member_s_goes_alone() {
    let gone = [(Method::DELETE, "orders-0002"), (Method::DELETE, "data-orders-0002")];
    let (outcome, calls) = act_on_volumes(Step::DeletePod { number: 2 }, &[our_pod, echo]).await;
    assert_eq!(outcome.unwrap(), StepOutcome::Done);
    assert_eq!(paths(&calls), gone);
    let same = json!({"uid": "c-2", "resourceVersion": "78"});
    assert_eq!(calls[1].body["preconditions"], same);
    // The pod is not the one that was observed, so its volume is kept too.
    let (outcome, calls) = act_on_volumes(Step::DeletePod { number: 2 }, &[conflict]).await;
    assert!(matches!(outcome, Err(Error::Conflict { .. })) && calls.len() == 1);
    let (_, calls) = act_on_volumes(Step::RecreatePod { number: 2, image: None }, &[our_pod]).await;
    assert_eq!(paths(&calls), gone[..1]);
    let (_, calls) = act_on_volumes(Step::DeleteVolume { number: 2 }, &[echo]).await;
    assert_eq!(paths(&calls), gone[1..]);
}
