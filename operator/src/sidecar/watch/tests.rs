//! A watch of a real server with mutual TLS on this machine.

use std::sync::atomic::{AtomicU64, Ordering};

use api::resources::status::ClusterStatus;
use axum::Router;
use axum::extract::RawQuery;
use axum::http::StatusCode;
use axum::routing::get;
use serde_json::json;
use tokio::time::timeout;

use super::*;
use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
use crate::clock;
use crate::sidecar::client::tests::{client, sidecar};
use crate::status::backups::tests::{reconciled, reported};

const TIMEOUT: Duration = Duration::from_secs(20);

fn key() -> ClusterKey {
    ObjectRef::new("orders").within("shop")
}

/// Reports one status, which never changes.
fn unchanged() -> Router {
    let status = |RawQuery(query): RawQuery| async move {
        if query.is_some() {
            std::future::pending::<()>().await;
        }
        json!({"backups": 1, "backupSize": 1.5, "sequence": 7}).to_string()
    };
    let backups = || async { json!({"backups": []}).to_string() };
    Router::new().route("/v1/status", get(status)).route("/v1/backups", get(backups))
}

fn sidecar_ca() -> CertificateAuthority {
    CertificateAuthority::first(&OF_SIDECARS, clock::now()).unwrap()
}

async fn trigger(triggers: &mut mpsc::Receiver<ClusterKey>) -> ClusterKey {
    timeout(TIMEOUT, triggers.recv()).await.expect("no trigger in time").unwrap()
}

#[tokio::test]
async fn a_new_status_triggers_a_reconcile_and_can_be_read() {
    let ca = sidecar_ca();
    let (address, _server) = sidecar(&ca, unchanged()).await;
    let client = Arc::new(client(address, &ca));
    let (watches, mut triggers) = SidecarWatches::new();
    assert!(watches.watch(&key(), "u-1", &client, SidecarPods::default()).status.is_none());
    assert_eq!(trigger(&mut triggers).await, key());
    let report = watches.watch(&key(), "u-1", &client, SidecarPods::default());
    assert_eq!(report.status.unwrap().sequence, 7);
    assert!(report.backups.is_some());
    assert!(watches.client("u-1").is_some());
    watches.end("u-1");
    assert!(watches.client("u-1").is_none());
}

#[tokio::test]
async fn a_sidecar_that_cannot_be_reached_triggers_one_reconcile_and_its_next_answer_another() {
    let ca = sidecar_ca();
    let (address, server) = sidecar(&ca, unchanged()).await;
    drop(server);
    let down = Arc::new(client(address, &ca));
    let (watches, mut triggers) = SidecarWatches::new();
    watches.watch(&key(), "u-1", &down, SidecarPods::default());
    trigger(&mut triggers).await;
    let unreachable =
        watches.watch(&key(), "u-1", &down, SidecarPods::default()).unreachable.unwrap();
    assert!(unreachable.why.contains("cannot be reached"), "{}", unreachable.why);

    let (address, _server) = sidecar(&ca, unchanged()).await;
    let up = Arc::new(client(address, &ca));
    watches.watch(&key(), "u-1", &up, SidecarPods::default());
    trigger(&mut triggers).await;
    assert_eq!(watches.watch(&key(), "u-1", &up, SidecarPods::default()).unreachable, None);
}

/// A sidecar whose store fails after the first list. With each call an attempt begins or fails.
fn with_a_failing_store() -> Router {
    let (asked, listed) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let status = move || {
        let sequence = asked.fetch_add(1, Ordering::SeqCst);
        let mut status = json!({"backups": 1, "backupSize": 1.5, "sequence": sequence,
                                "lastSuccess": clock::now().to_string()});
        if sequence > 0 {
            let why = "the store answers 503";
            status["failing"] = json!({"since": "2026-11-24T09:00:00Z", "attempts": 1 + sequence / 2,
                                       "reason": "Unavailable", "message": why});
        }
        if sequence % 2 == 1 {
            status["running"] = json!("scheduled");
        }
        async move { status.to_string() }
    };
    let backups = move || {
        let fails = listed.fetch_add(1, Ordering::SeqCst) > 0;
        let code = if fails { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
        async move { (code, json!({"backups": [], "reason": "x", "message": "it is down"}).to_string()) }
    };
    Router::new().route("/v1/status", get(status)).route("/v1/backups", get(backups))
}

#[tokio::test]
async fn while_the_store_fails_the_condition_stays_false() {
    let ca = sidecar_ca();
    let (address, _server) = sidecar(&ca, with_a_failing_store()).await;
    let client = Arc::new(client(address, &ca));
    let (watches, mut triggers) = SidecarWatches::new();
    watches.watch(&key(), "u-1", &client, SidecarPods::default());
    let (mut before, mut conditions) = (ClusterStatus::default(), Vec::new());
    for _ in 0..12 {
        trigger(&mut triggers).await;
        let (condition, after) =
            reconciled(&before, &reported(watches.report("u-1")), clock::now());
        before = after;
        conditions.push(format!("{} {}", condition.status, condition.reason));
    }
    let is_false = |condition: &String| condition == "False Unavailable";
    let first = conditions.iter().position(is_false).unwrap();
    assert!(first < 6 && conditions[first..].iter().all(is_false), "{conditions:?}");
}

#[tokio::test]
async fn a_sidecar_whose_store_cannot_be_listed_is_reachable_and_lists_it_later() {
    let listed = Arc::new(AtomicU64::new(0));
    let backups = move || {
        let fails = listed.fetch_add(1, Ordering::SeqCst) == 0;
        let code = if fails { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
        async move { (code, json!({"backups": [], "reason": "x", "message": "it is down"}).to_string()) }
    };
    let status = || async { json!({"backups": 1, "backupSize": 1.5, "sequence": 7}).to_string() };
    let routes = Router::new().route("/v1/status", get(status)).route("/v1/backups", get(backups));
    let ca = sidecar_ca();
    let (address, _server) = sidecar(&ca, routes).await;
    let client = Arc::new(client(address, &ca));
    let (watches, mut triggers) = SidecarWatches::new();
    watches.watch(&key(), "u-1", &client, SidecarPods::default());
    trigger(&mut triggers).await;
    let report = watches.report("u-1");
    assert_eq!((report.unreachable, report.unlisted.as_deref()), (None, Some("it is down")));
    assert!(report.status.is_some() && report.backups.is_none() && watches.is_failing("u-1"));
    trigger(&mut triggers).await;
    let report = watches.report("u-1");
    assert!(report.unlisted.is_none() && report.backups.is_some());
}

#[test]
fn a_change_log_that_only_moves_on_starts_no_reconcile() {
    let status = |until: Option<i64>, problem: Option<&str>| {
        let until = until.map(|second| Timestamp::from_second(second).unwrap());
        let (since, problem) = (until, problem.map(str::to_owned));
        let log =
            api::sidecar_protocol::ChangeLogReport { since, until, problem, ..Default::default() };
        SidecarStatus { log: Some(log), ..SidecarStatus::default() }
    };
    assert!(tells_the_same(&status(Some(1), None), &status(Some(2), None)));
    assert!(!tells_the_same(&status(None, None), &status(Some(2), None)));
    assert!(!tells_the_same(&status(Some(1), None), &status(Some(1), Some("away"))));
    assert!(!tells_the_same(&status(Some(1), Some("away")), &status(Some(2), Some("away"))));
}

#[test]
fn a_longer_log_causes_neither_a_reconcile_nor_a_listing() {
    let status = |sequence: u64, revision: i64| -> SidecarStatus {
        let evidence = json!({"store": {"plan": {"revision": revision}}});
        let status = json!({"sequence": sequence, "protection": {"evidence": evidence}});
        serde_json::from_value(status).unwrap()
    };
    assert!(tells_the_same(&status(1, 40), &status(1, 50)));
    assert!(is_same_list(&status(1, 40), &status(1, 50)));
    assert!(!tells_the_same(&status(1, 40), &status(2, 30)));
}

#[tokio::test]
async fn a_report_counts_for_a_new_configuration_only_once_the_sidecar_was_asked_again() {
    let ca = sidecar_ca();
    let (address, _server) = sidecar(&ca, unchanged()).await;
    let client = Arc::new(client(address, &ca));
    let (watches, mut triggers) = SidecarWatches::new();
    let report = |config: &str| {
        let pods =
            SidecarPods { is_available: true, config: Some(config.into()), is_outdated: false };
        watches.watch(&key(), "u-1", &client, pods)
    };
    report("old");
    trigger(&mut triggers).await;
    let (rolled_out, old) = (Instant::now(), report("new"));
    assert_eq!(old.config.as_deref(), Some("old"));
    while report("new").config.as_deref() != Some("new") {
        trigger(&mut triggers).await;
    }
    assert!(rolled_out.elapsed() >= ROUTING_DELAY, "the old pod may have answered");
    let new = report("new");
    assert!(!Arc::ptr_eq(&old.backups.unwrap(), &new.backups.unwrap()), "the list is read again");
}
