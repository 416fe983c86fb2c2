//! The health port: plain HTTP, no secrets, read only.

use std::net::SocketAddr;

use api::sidecar_protocol::standalone::STATUS_PATH;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use serde_json::Value;

use super::reporter::Reporter;
use crate::server::listener::Peer;

pub(super) fn all(reporter: Reporter) -> Router {
    Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .route(STATUS_PATH, get(status))
        .with_state(reporter)
}

/// Answers the readiness probe. Anybody may ask, so a failure shows only the first problem's reason, not its message.
async fn readyz(State(reporter): State<Reporter>) -> (StatusCode, String) {
    let (status, _log_status) = reporter.status();
    if status.ready {
        return (StatusCode::OK, "ok\n".to_owned());
    }
    // The process becomes ready once it has a backup and its keys work, and then stays ready despite later problems.
    // So if it has no problem to report here, it is still starting.
    let reason = status.problems.first().map_or("Starting", |problem| problem.reason.as_str());
    (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"))
}

async fn metrics(State(reporter): State<Reporter>) -> Response {
    reporter.metrics()
}

/// Serves the status, but only to loopback clients, because it names buckets and the addresses of members.
async fn status(
    State(reporter): State<Reporter>,
    Extension(Peer(peer)): Extension<Peer>,
) -> Response {
    if !is_loopback(peer) {
        let refusal = "only clients on this machine get the status\n";
        return (StatusCode::FORBIDDEN, refusal).into_response();
    }
    match json(&reporter) {
        Ok(text) => ([(header::CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// Serializes the status. If a change log is written, its status replaces `sidecar.log` in the JSON, because it has
/// more fields than the public type of that field.
fn json(reporter: &Reporter) -> serde_json::Result<String> {
    let (status, log) = reporter.status();
    let mut status = serde_json::to_value(status)?;
    if let (Some(Value::Object(sidecar)), Some(log)) = (status.get_mut("sidecar"), log) {
        sidecar.insert("log".to_owned(), serde_json::to_value(log)?);
    }
    Ok(format!("{status}\n"))
}

/// Whether the client is on this machine. On a dual-stack socket, IPv4 clients appear as `::ffff:127.0.0.1`.
fn is_loopback(peer: SocketAddr) -> bool {
    peer.ip().to_canonical().is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_addresses_of_both_families_count() {
        for (peer, expected) in [
            ("127.0.0.1:1", true),
            ("[::1]:1", true),
            ("[::ffff:127.0.0.1]:1", true),
            ("192.0.2.7:1", false),
            ("[::ffff:192.0.2.7]:1", false),
            ("[2001:db8::1]:1", false),
        ] {
            assert_eq!(is_loopback(peer.parse().unwrap()), expected, "{peer}");
        }
    }
}
