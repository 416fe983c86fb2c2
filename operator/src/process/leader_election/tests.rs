//! Elections with the fake API server. Its watch has no event after the first list, so these replicas know only what
//! they read.

use clap::Parser;
use http::StatusCode;
use jiff::SignedDuration;
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::clock;
use crate::k8s::fake_api_server::FakeApiServer;
use crate::process::args::Args;

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/ops/leases/etcd-operator";
const LONG: Duration = Duration::from_mins(30);

/// A Lease with this holder and this time of renewal.
fn lease(holder: &str, renewed: &str, version: u32) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": NAME, "namespace": "ops", "resourceVersion": format!("r{version}")},
        "spec": {"holderIdentity": holder, "renewTime": renewed, "leaseDurationSeconds": 15,
                 "leaseTransitions": 4},
    })
}

fn holder(api_server: &FakeApiServer) -> Value {
    api_server.get(LEASE).unwrap()["spec"]["holderIdentity"].clone()
}

async fn enter(
    api_server: &FakeApiServer,
    replica: &str,
) -> (LeaderElection, AbortOnDropHandle<()>) {
    let (client, server) = api_server.serve();
    let args = ["etcd-operator", "--lease-namespace=ops", "--init-image=i", "--sidecar-image=s"];
    let name = format!("--pod-name={replica}");
    let args = args.into_iter().chain([name.as_str()]);
    let config = Config::check(&Args::parse_from(args)).unwrap();
    (LeaderElection::enter(&client, &config).await.unwrap(), server)
}

/// The election of a replica that holds the Lease until the handle is dropped.
pub async fn of_a_leader() -> (LeaderElection, AbortOnDropHandle<()>) {
    let (mut election, server) = enter(&FakeApiServer::default(), "ours").await;
    election.won().await.unwrap();
    (election, server)
}

/// Leads without any cluster, until the Lease is lost.
async fn idle(election: &mut LeaderElection) -> Result<()> {
    let progress = Arc::clone(&election.progress);
    tokio::select! { lost = election.lost() => lost, never = progress.idle(|| false) => never }
}

/// The clock of the other replica is two hours behind, or a day ahead.
#[tokio::test(start_paused = true)]
async fn only_a_lease_that_is_not_renewed_is_taken_whatever_the_clocks_say() {
    for other in [SignedDuration::from_hours(-2), SignedDuration::from_hours(24)] {
        let renewal = |version: u32| {
            let time = clock::now() + other + SignedDuration::from_secs(version.into());
            lease("other", &time.to_string(), version)
        };
        let api_server = FakeApiServer::with(&[(LEASE, renewal(0))]);
        let (mut election, _server) = enter(&api_server, "ours").await;
        let renewing = async {
            for version in 1..100 {
                sleep(Duration::from_secs(10)).await;
                api_server.put(LEASE, renewal(version));
            }
        };
        tokio::select! {
            biased;
            _ = election.won() => panic!("it was taken from a replica that renews it"),
            () = renewing => {}
        }
        let ended = Instant::now();
        election.won().await.unwrap();
        let waited = ended.elapsed().as_secs();
        assert!((15..=30).contains(&waited), "{waited} s");
        assert_eq!(holder(&api_server), "ours");
        assert_eq!(api_server.get(LEASE).unwrap()["spec"]["leaseTransitions"], 5);
    }
}

#[tokio::test(start_paused = true)]
async fn one_of_two_replicas_leads_and_the_other_takes_over_when_it_leaves() {
    let api_server = FakeApiServer::default();
    let ((mut one, _one), (mut two, _two)) =
        (enter(&api_server, "one").await, enter(&api_server, "two").await);
    one.won().await.unwrap();
    tokio::select! {
        lost = idle(&mut one) => panic!("it has lost the Lease: {lost:?}"),
        won = two.won() => panic!("both have it: {won:?}"),
        () = sleep(LONG) => {}
    }
    one.leave().await;
    assert_eq!(holder(&api_server), Value::Null);
    timeout(Duration::from_secs(16), two.won()).await.unwrap().unwrap();
    assert_eq!(holder(&api_server), "two");
}

#[tokio::test(start_paused = true)]
async fn a_leader_stops_when_its_lease_is_taken_or_deleted_and_does_not_change_the_lease() {
    for other in [Some(lease("other", "2026-11-24T03:00:00Z", 1)), None] {
        let api_server = FakeApiServer::default();
        let (mut election, _server) = enter(&api_server, "ours").await;
        election.won().await.unwrap();
        match &other {
            Some(other) => api_server.put(LEASE, other.clone()),
            None => api_server.remove(LEASE),
        }
        timeout(RENEWAL, election.lost()).await.unwrap().unwrap();
        election.leave().await;
        assert_eq!(api_server.get(LEASE), other);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_renew_its_lease_stops_before_another_may_take_it() {
    let api_server = FakeApiServer::default();
    let (mut election, _server) = enter(&api_server, "ours").await;
    election.won().await.unwrap();
    api_server.refuse(&format!("PATCH {LEASE}"), StatusCode::INTERNAL_SERVER_ERROR, "no leader");
    let began = Instant::now();
    election.lost().await.unwrap();
    assert_eq!(began.elapsed(), RENEW_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn a_leader_keeps_a_lease_whose_labels_change() {
    let api_server = FakeApiServer::default();
    let (mut election, _server) = enter(&api_server, "ours").await;
    election.won().await.unwrap();
    let labelling = async {
        for label in 0..100 {
            sleep(Duration::from_secs(7)).await;
            let mut lease = api_server.get(LEASE).unwrap();
            lease["metadata"]["labels"] = json!({"seen": label.to_string()});
            lease["metadata"]["resourceVersion"] = json!(format!("l{label}"));
            api_server.put(LEASE, lease);
        }
    };
    tokio::select! { lost = idle(&mut election) => panic!("{lost:?}"), () = labelling => {} }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_restarts_in_its_pod_leads_again_at_once() {
    let api_server = FakeApiServer::with(&[(LEASE, lease("ours", "2026-11-24T03:00:00Z", 1))]);
    let (mut election, _server) = enter(&api_server, "ours").await;
    timeout(Duration::from_secs(1), election.won()).await.unwrap().unwrap();
    assert_eq!(api_server.get(LEASE).unwrap()["spec"]["leaseTransitions"], 4);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_says_when_the_operator_last_reported() {
    let api_server = FakeApiServer::default();
    let (mut election, _server) = enter(&api_server, "ours").await;
    election.won().await.unwrap();
    let reported =
        || api_server.get(LEASE).unwrap()["metadata"]["annotations"][LAST_REPORT].clone();
    timeout(RENEWAL * 2, election.lost()).await.unwrap_err();
    assert_eq!(reported(), Value::Null, "holding the Lease is no work");
    election.progress.reported();
    timeout(RENEWAL * 2, election.lost()).await.unwrap_err();
    assert_eq!(reported(), json!(election.progress.last_report()));
}
