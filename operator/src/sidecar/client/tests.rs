//! The client against a real server with mutual TLS on this machine.

use std::net::SocketAddr;
use std::time::Duration;

use api::sidecar_protocol::{BackupOrder, RequestState};
use axum::Router;
use axum::extract::{Path, RawQuery};
use axum::http::StatusCode;
use axum::routing::{delete, get, put};
use jiff::Timestamp;
use serde_json::json;
use testbed::sidecar::{FakeSidecar, mutual_tls};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::certificates::x509::ca::{CertificateAuthority, OF_SIDECARS};
use crate::certificates::x509::leaf::{CertificateRequest, Purpose};
use crate::clock;

const HOST: &str = "orders-backup-sidecar.shop.svc";

fn now() -> Timestamp {
    clock::now()
}

pub(crate) fn pair(ca: &CertificateAuthority, name: &str, purpose: Purpose) -> CertifiedKey {
    let leaf = CertificateRequest { common_name: name.into(), names: vec![name.into()], purpose };
    leaf.sign(&ca.current, now()).unwrap()
}

/// The TLS of a sidecar, for clients that this CA has signed.
pub(crate) fn server_tls(ca: &CertificateAuthority) -> TlsAcceptor {
    let own = pair(ca, HOST, Purpose::Server);
    mutual_tls(&ca.trusted, &own.certificate, own.key.expose())
}

/// A sidecar with these routes, for clients that this CA has signed.
pub async fn sidecar(ca: &CertificateAuthority, routes: Router) -> (SocketAddr, FakeSidecar) {
    let server = FakeSidecar::start(server_tls(ca), routes).await;
    (server.address, server)
}

pub(crate) fn client(address: SocketAddr, ca: &CertificateAuthority) -> SidecarClient {
    let own = pair(ca, "orders-backup-client.shop.svc", Purpose::Client);
    connect(address, HOST, &ca.trusted, &own).unwrap()
}

#[tokio::test]
async fn a_call_waits_for_a_status_with_another_number() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let status = |RawQuery(query): RawQuery| async move {
        let sequence = if query.as_deref() == Some("after=7&wait=30s") { 8 } else { 7 };
        json!({"backups": 3, "backupSize": 1.5, "sequence": sequence}).to_string()
    };
    let routes = Router::new().route("/v1/status", get(status));
    let (address, _server) = sidecar(&ca, routes).await;
    let client = client(address, &ca);
    let first = client.status(None).await.unwrap();
    assert_eq!((first.sequence, first.backups), (7, 3));
    assert_eq!(client.status(Some(7)).await.unwrap().sequence, 8);
}

#[tokio::test]
async fn a_poll_keeps_its_connection_as_long_as_it_may_and_reports_refusals() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let status = |RawQuery(query): RawQuery| async move {
        if matches!(query.as_deref(), Some("after=6&wait=30s" | "after=7&wait=60s")) {
            (StatusCode::OK, json!({"backups": 3, "backupSize": 1.5, "sequence": 8}).to_string())
        } else {
            (StatusCode::CONFLICT, json!({"reason": "Busy", "message": "later"}).to_string())
        }
    };
    let routes = Router::new().route("/v1/status", get(status));
    let (address, _server) = sidecar(&ca, routes).await;
    let (mut poll, keep) = (sidecar_client::StatusPoll::default(), Duration::from_hours(1));
    let refused = poll.next(&client(address, &ca), 1, keep).await;
    assert!(matches!(refused, Err(SidecarError::Refused { reason, .. }) if reason == "Busy"));

    let only_once = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client(only_once.local_addr().unwrap(), &ca);
    tokio::spawn(async move {
        let (mut from, _) = only_once.accept().await.unwrap();
        drop(only_once);
        let mut to = TcpStream::connect(address).await.unwrap();
        tokio::io::copy_bidirectional(&mut from, &mut to).await
    });
    for _ in 0..3 {
        // With few clusters, a connection is kept for one wait.
        assert_eq!(poll.next(&client, 6, Duration::from_secs(30)).await.unwrap().sequence, 8);
        assert_eq!(poll.next(&client, 7, keep).await.unwrap().sequence, 8);
    }
    let renewed = poll.next(&client, 7, Duration::ZERO).await;
    assert!(matches!(renewed, Err(SidecarError::Unreachable(_))), "{renewed:?}");
}

#[tokio::test]
async fn an_order_has_its_reason_and_a_refusal_its_message() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let order = |Path(id): Path<String>, body: String| async move {
        assert_eq!(body, r#"{"reason":"final"}"#);
        json!({"id": id, "state": "Uploading", "received": 5}).to_string()
    };
    let locked = || async {
        let error = json!({"reason": "Locked", "message": "it is locked until 2030"});
        (StatusCode::LOCKED, error.to_string())
    };
    let gone = || async { StatusCode::NOT_FOUND };
    let routes = Router::new()
        .route("/v1/requests/{id}", put(order))
        .route("/v1/archive", delete(gone))
        .route("/v1/backups/{id}", delete(locked));
    let (address, _server) = sidecar(&ca, routes).await;
    let client = client(address, &ca);
    let wanted = BackupOrder { reason: "final".into(), ..BackupOrder::default() };
    let request = client.order("final-u-1", &wanted, Duration::from_secs(3)).await.unwrap();
    assert_eq!((request.state, request.received), (RequestState::Uploading, 5));
    let refused = client.remove("0a-20261122T164906Z").await.unwrap_err();
    assert_eq!(refused.to_string(), "it is locked until 2030");
    client.remove_archive().await.unwrap();
}

#[tokio::test]
async fn a_long_list_is_read_in_pages() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let page = |RawQuery(query): RawQuery| async move {
        let row = |id: &str| {
            json!({
                "id": id, "clusterUid": "u-1", "reason": "final", "etcdVersion": "3.6.16",
                "revision": 42, "compactRevision": 7, "rawSize": 20480, "storedSize": 9,
                "manifestDigest": "ab", "startTime": "2026-11-24T03:00:00Z",
                "finishTime": "2026-11-24T03:00:09Z", "location": "s3://plums",
            })
        };
        let (rows, next) = match query.as_deref() {
            Some("limit=4000&all=true") => (vec![row("a"), row("b")], Some("1-7f")),
            Some("limit=4000&page=1-7f") => (vec![row("c")], Some("2-00")),
            Some("limit=4000&page=2-00") => (vec![row("d")], None),
            other => panic!("{other:?}"),
        };
        json!({"store": "s3://plums", "backups": rows, "next": next}).to_string()
    };
    let (address, _server) = sidecar(&ca, Router::new().route("/v1/backups", get(page))).await;
    let list = client(address, &ca).all_backups().await.unwrap();
    let ids: Vec<_> = list.backups.iter().map(|backup| backup.id.as_str()).collect();
    assert_eq!((list.store.as_str(), ids), ("s3://plums", vec!["a", "b", "c", "d"]));
}

#[tokio::test]
async fn an_unknown_order_is_none() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let known = |Path(id): Path<String>| async move {
        if id == "lost" {
            return (StatusCode::NOT_FOUND, String::new());
        }
        (StatusCode::OK, json!({"id": id, "state": "Pending"}).to_string())
    };
    let routes = Router::new().route("/v1/requests/{id}", get(known));
    let (address, _server) = sidecar(&ca, routes).await;
    let client = client(address, &ca);
    assert_eq!(client.request("lost").await.unwrap(), None);
    assert_eq!(client.request("given").await.unwrap().unwrap().state, RequestState::Pending);
}

#[tokio::test]
async fn a_server_with_another_name_or_authority_is_refused() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let (address, _server) = sidecar(&ca, Router::new()).await;
    let own = pair(&ca, "orders-backup-client.shop.svc", Purpose::Client);
    let other_name = connect(address, "carts-backup-sidecar.shop.svc", &ca.trusted, &own);
    let error = other_name.unwrap().status(None).await.unwrap_err();
    assert!(matches!(error, SidecarError::Unreachable(_)), "{error:?}");
    let others = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let error = client(address, &others).status(None).await.unwrap_err();
    assert!(matches!(error, SidecarError::Unreachable(_)), "{error:?}");
}

#[tokio::test]
async fn an_address_without_a_server_is_reported_at_once() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let error = client(address, &ca).status(None).await.unwrap_err();
    assert!(error.to_string().contains("cannot be reached"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_accepts_and_never_answers_ends_at_the_timeout() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let error = client(address, &ca).status(None).await.unwrap_err();
    assert!(error.to_string().contains("no connection within 5s"), "{error}");
    drop(listener);
}

/// As when the node of the sidecar restarts while a call waits for a new status.
#[tokio::test]
async fn a_lost_connection_ends_the_call_at_once() {
    let ca = CertificateAuthority::first(&OF_SIDECARS, now()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let tls = server_tls(&ca);
    let server = async {
        let (stream, _) = listener.accept().await.unwrap();
        let mut stream = tls.accept(stream).await.unwrap();
        stream.read_u8().await.unwrap();
    };
    let client = client(address, &ca);
    let (answer, ()) =
        tokio::join!(tokio::time::timeout(Duration::from_secs(15), client.status(Some(7))), server);
    assert!(matches!(answer, Ok(Err(SidecarError::Unreachable(_)))), "{answer:?}");
}
