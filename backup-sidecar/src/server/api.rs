//! The HTTP API for the operator and restore-init; see `docs/backup-api.md`.
//!
//! Handlers read the published status and the archive, and send commands to the scheduler.

mod announcements;
mod answers;
mod backups;
mod drills;
mod failure;
mod later;
mod legacy;
mod log;
mod moments;
mod parameters;
mod range;
mod requests;
mod selection;
mod state;
mod stream;
mod suspects;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::middleware::map_response_with_state;
use axum::response::Response;
use axum::routing::{any, get, post, put};

use crate::metrics::Metrics;

use answers::json;
use failure::Failure;
use parameters::Parameters;

pub(crate) use state::{Api, LiveEtcd};

impl Api {
    pub(crate) fn routes(self) -> Router {
        Router::new()
            .route("/v1/backupnow", any(legacy::backup_now))
            .route("/v1/backup", get(legacy::newest).head(legacy::newest))
            .route("/v1/status", get(status))
            .route("/v1/backups", get(backups::list))
            .route("/v1/backups/{id}", get(backups::one).delete(backups::delete))
            .route("/v1/backups/{id}/data", get(backups::data).head(backups::data))
            .route("/v1/backups/{id}/manifest", get(backups::manifest))
            .route("/v1/backups/{id}/keep", put(backups::keep).delete(backups::keep))
            .route("/v1/backups/{id}/drill", put(drills::record))
            .route("/v1/etcd", put(announcements::put))
            .route("/v1/later", post(later::post))
            .route("/v1/live", get(drills::live))
            .route("/v1/live/members", get(drills::members))
            .route("/v1/suspects", get(suspects::list))
            .route("/v1/log", get(log::list))
            .route("/v1/log/flush", post(log::flush))
            .route("/v1/log/{run}/{piece}", get(log::piece))
            .route("/v1/moments/{moment}", get(moments::get))
            .route("/v1/moments/{moment}/check", get(moments::check))
            .route("/v1/selection/{moment}", get(selection::get))
            .route("/v1/archive", axum::routing::delete(backups::delete_all))
            .route("/v1/requests/{id}", put(requests::put).get(requests::get))
            .fallback(async || {
                Failure::new(StatusCode::NOT_FOUND, "NoRoute", "there is no such path")
            })
            .method_not_allowed_fallback(async || {
                let sentence = "this method is not allowed on this path; see docs/backup-api.md";
                Failure::new(StatusCode::METHOD_NOT_ALLOWED, "Method", sentence)
            })
            .layer(map_response_with_state(self.metrics.clone(), count))
            .with_state(self)
    }

    /// Answers all clients whose certificates are for another name.
    pub(crate) fn refusal(&self) -> Router {
        let refuse = async || {
            let sentence = "this certificate is not valid for this cluster's backups; use the one in the Secret \
                            CLUSTER-backup-client-tls in its namespace";
            Failure::new(StatusCode::FORBIDDEN, "OtherClient", sentence)
        };
        Router::new().fallback(refuse).layer(map_response_with_state(self.metrics.clone(), count))
    }
}

async fn status(State(api): State<Api>, RawQuery(query): RawQuery) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let status = match (parameters.number("after")?, parameters.wait()?) {
        (Some(after), Some(wait)) => api.status().wait_for_change(after, wait).await,
        _ => api.status().current(),
    };
    json(StatusCode::OK, &api.with_log(status))
}

async fn count(State(metrics): State<Metrics>, response: Response) -> Response {
    metrics.answered(response.status().as_u16());
    response
}
