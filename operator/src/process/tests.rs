//! A leader whose API server answers only some requests.

use ::http::{Request, Response, StatusCode};
use clap::Parser;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};
use tower_test::mock;

use super::*;
use crate::process::args::Args;
use crate::process::leader_election::tests;

/// The answer to a request that is no watch. `None` if the server never answers.
type Answer = fn(path: &str) -> Option<(StatusCode, Value)>;

fn list(items: &[Value]) -> (StatusCode, Value) {
    let list = json!({"apiVersion": "v1", "kind": "List", "metadata": {"resourceVersion": "1"},
                      "items": items});
    (StatusCode::OK, list)
}

fn clusters_of_one() -> (StatusCode, Value) {
    list(&[json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1", "resourceVersion": "1"},
        "spec": {"size": 3},
    })])
}

/// Runs a leader until it ends by itself.
async fn led(answer: Answer) -> anyhow::Result<()> {
    let (service, mut server) = mock::pair::<Request<Body>, Response<Body>>();
    let client = Client::new(service, "etcd-operator");
    let answers = async {
        let mut unanswered = Vec::new();
        while let Some((request, send)) = server.next_request().await {
            let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
            let answer = answer(request.uri().path()).filter(|_| !is_watch);
            let Some((status, body)) = answer else {
                unanswered.push(send);
                continue;
            };
            let body = Body::from(body.to_string().into_bytes());
            send.send_response(Response::builder().status(status).body(body).unwrap());
        }
    };
    let args = ["etcd-operator", "--lease-namespace=etcd-operator", "--pod-name=ours"];
    let config = Config::check(&Args::parse_from(
        args.into_iter().chain(["--init-image=i", "--sidecar-image=s"]),
    ));
    let (config, ready) = (config.unwrap(), Readiness::default());
    let metrics = Metrics::register(telemetry::Metrics::new("etcd_operator", "0").registry());
    let (mut election, _lease) = tests::of_a_leader().await;
    let (stop, progress) = (CancellationToken::new(), Arc::clone(&election.progress));
    tokio::select! {
        ended = lead(client, &config, metrics, &ready, &progress, Box::pin(election.lost()), &stop) => ended,
        () = answers => panic!("the client was dropped"),
    }
}

/// Otherwise it would renew the Lease for ever, and no other replica could take over.
#[tokio::test(start_paused = true)]
async fn a_leader_that_finishes_no_reconcile_stops_renewing_its_lease_and_ends() {
    // The API server never lists pods, so the operator cannot decide anything.
    let began = Instant::now();
    let ended = led(|path| match path {
        "/api/v1/pods" => None,
        "/apis/etcd.coreos.com/v1beta1/clusters" => Some(clusters_of_one()),
        _ => Some(list(&[])),
    });
    let why = timeout(Duration::from_hours(1), ended).await.unwrap().unwrap_err().to_string();
    assert!(why.contains("no reconcile has finished"), "{why}");
    assert!(began.elapsed() < Duration::from_mins(5), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_reconciles_fail_goes_on() {
    let ended = led(|path| match path {
        "/apis/etcd.coreos.com/v1beta1/clusters" => Some(clusters_of_one()),
        path if path.contains("/leases/") => {
            let failure = json!({"kind": "Status", "status": "Failure", "reason": "InternalError",
                                 "message": "etcdserver: request timed out", "code": 500});
            Some((StatusCode::INTERNAL_SERVER_ERROR, failure))
        }
        _ => Some(list(&[])),
    });
    timeout(Duration::from_mins(30), ended).await.unwrap_err();
}
