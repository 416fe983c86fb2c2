//! `/healthz`, `/readyz`, `/metrics`: plain HTTP, no secrets, read only.

pub mod connections;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use api::names::ports::OPERATOR;
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use telemetry::Metrics;
use tokio::net::TcpListener;

use crate::process::http::connections::ConnectionLimits;

/// Whether this replica is ready: the API server answers, the CRDs are up to date, and the caches of the leader
/// are filled.
#[derive(Clone, Debug, Default)]
pub struct Readiness(Arc<HealthState>);

#[derive(Debug, Default)]
struct HealthState {
    is_prepared: AtomicBool,
    is_api_server_unreachable: AtomicBool,
}

impl Readiness {
    /// Records whether definitions and caches are ready.
    pub fn set(&self, ready: bool) {
        self.0.is_prepared.store(ready, Ordering::Relaxed);
    }

    /// Records whether the API server answered the last request.
    pub fn set_api_server_answers(&self, answers: bool) {
        self.0.is_api_server_unreachable.store(!answers, Ordering::Relaxed);
    }

    /// Whether this replica is ready.
    pub fn get(&self) -> bool {
        self.0.is_prepared.load(Ordering::Relaxed)
            && !self.0.is_api_server_unreachable.load(Ordering::Relaxed)
    }
}

#[derive(Clone)]
struct HttpState {
    ready: Readiness,
    registry: Arc<Metrics>,
}

/// Serves until the process ends.
pub async fn serve(
    listen: Option<SocketAddr>,
    ready: Readiness,
    registry: Arc<Metrics>,
) -> anyhow::Result<()> {
    let listener = telemetry::listen(listen, OPERATOR).and_then(TcpListener::from_std);
    let listener = listener.with_context(|| {
        let address =
            listen.map_or_else(|| format!("port {OPERATOR}"), |listen| listen.to_string());
        format!("cannot listen on {address}; choose another --listen")
    })?;
    let routes = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(HttpState { ready, registry });
    match connections::serve(listener, routes, ConnectionLimits::default()).await {}
}

async fn readyz(State(shared): State<HttpState>) -> impl IntoResponse {
    if shared.ready.get() {
        (StatusCode::OK, "ok\n")
    } else {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "waiting for the Kubernetes API, or for the CRDs of this release; see the log\n",
        )
    }
}

async fn metrics(State(shared): State<HttpState>) -> impl IntoResponse {
    match shared.registry.encode() {
        Ok(text) => Ok(([(header::CONTENT_TYPE, telemetry::CONTENT_TYPE)], text)),
        Err(error) => Err((StatusCode::INTERNAL_SERVER_ERROR, error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn readyz_needs_filled_caches_and_an_answer_of_the_api_server() {
        let ready = Readiness::default();
        let registry = Arc::new(Metrics::new("etcd_operator", "0.0.0"));
        let shared = HttpState { ready: ready.clone(), registry };
        let code = async || readyz(State(shared.clone())).await.into_response().status().as_u16();
        assert_eq!(code().await, 503, "nothing is prepared yet");
        ready.set(true);
        assert_eq!(code().await, 200);
        ready.set_api_server_answers(false);
        assert_eq!(code().await, 503, "the API server is unreachable");
        ready.set_api_server_answers(true);
        ready.set(false);
        assert_eq!(code().await, 503, "the caches are being filled again");
    }
}
