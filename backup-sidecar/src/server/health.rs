//! `/healthz`, `/readyz`, `/metrics`: plain HTTP, no secrets, read only.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::clock::Clock;
use crate::clock::latch::Latch;
use crate::metrics::Metrics;

#[derive(Clone)]
pub(crate) struct Health {
    /// Cancelled once the backups are listed, or once that has failed and the status says why. If the store fails
    /// later, the sidecar stays ready: the API reports the failure and takes orders.
    pub(crate) ready: Latch,
    pub(crate) metrics: Metrics,
    pub(crate) registry: Arc<telemetry::Metrics>,
    pub(crate) clock: Clock,
}

impl Health {
    pub(crate) fn routes(self) -> Router {
        Router::new()
            .route("/healthz", get(async || "ok\n"))
            .route("/readyz", get(readyz))
            .route("/metrics", get(metrics))
            .with_state(self)
    }

    /// The answer to `/metrics`.
    pub(super) fn encode(&self) -> Response {
        self.metrics.update_ages(self.clock.now());
        match self.registry.encode() {
            Ok(text) => ([(header::CONTENT_TYPE, telemetry::CONTENT_TYPE)], text).into_response(),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        }
    }
}

async fn readyz(State(health): State<Health>) -> impl IntoResponse {
    if health.ready.is_done() {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "starting: waiting for the store to respond\n")
    }
}

async fn metrics(State(health): State<Health>) -> Response {
    health.encode()
}
