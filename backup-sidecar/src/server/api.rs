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
mod survey;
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
    /// `cargo xtask manifests` copies the comment above each route into the manual.
    pub(crate) fn routes(self) -> Router {
        Router::new()
            // Takes a backup, and answers 200 when it is stored. Simultaneous calls share one. 500: it failed, and is
            // not retried.
            .route("/v1/backupnow", any(legacy::backup_now))
            // The newest backup as a plain database, with `X-etcd-Version` and `X-Revision`. With `?etcdVersion=X`, 400
            // means that etcd X cannot start on it.
            .route("/v1/backup", get(legacy::newest).head(legacy::newest))
            // The status. `?after=N&wait=30s` waits up to 60 s until its `sequence` is no longer N. A change of `log`
            // ends the wait only if `since` appears or disappears, `holes` changes, the store becomes too slow, or `problem`
            // disappears. A plan in `protection.evidence` that only reaches further does not end it.
            .route("/v1/status", get(status))
            // The backups, newest first, in pages with `?limit=N&page=NEXT`. `all=true` includes earlier clusters of
            // the name. 410: the page has expired.
            .route("/v1/backups", get(backups::list))
            // Describes one backup, or deletes it (204). 423: the store has locked it.
            .route("/v1/backups/{id}", get(backups::one).delete(backups::delete))
            // The stored file, which is not decrypted. Supports one range and `If-Range`. The `ETag` is its SHA-256.
            .route("/v1/backups/{id}/data", get(backups::data).head(backups::data))
            // The backup's manifest.
            .route("/v1/backups/{id}/manifest", get(backups::manifest))
            // Protects the backup from retention, or lifts that protection (204).
            .route("/v1/backups/{id}/keep", put(backups::keep).delete(backups::keep))
            // Reserves revisions for the restore with the unique name `?by=NAME`, above those of all backups and earlier restores of the name.
            // Returns the first, and the same when it is repeated.
            .route("/v1/backups/{id}/raised", put(backups::reserve_revisions))
            // Records in each store that this cluster continues at `?revision=N` after a restore (204).
            .route("/v1/raised", put(backups::record_own_restore))
            // Records the verdict of a drill (`api::init_protocol::drill`).
            .route("/v1/backups/{id}/drill", put(drills::record))
            // Takes the `etcdClusterId` and `endpoints` of a restored cluster (204). For three minutes, that ID
            // replaces the configured one, and those endpoints are also tried.
            .route("/v1/etcd", put(announcements::put))
            // Takes the data that the cluster started with (`api::sidecar_protocol::later_data`). Names the earlier clusters that have later
            // data in either store, and protects that data from pruning for a day.
            .route("/v1/later", post(later::post))
            // The other clusters of the name that a rebuild would restore in place of this one, or for which it would wait.
            .route("/v1/other-data", get(later::other_data))
            // A hash of each key of the running etcd at `?revision=N`, for about 4 MiB of data. Optional: `from=HEX`
            // (inclusive), `until=HEX` (exclusive), `leader=true` and `member=ID`.
            .route("/v1/live", get(drills::live))
            // The IDs and names of the voters that answer.
            .route("/v1/live/members", get(drills::members))
            // The backups of `?members=ID,…`, and which of them a recovery skips (`api::sidecar_protocol::corruption`). Optional:
            // `refused=BACKUP,…`.
            .route("/v1/suspects", get(suspects::list))
            // The runs of the change log with their pieces, oldest first.
            .route("/v1/log", get(log::list))
            // Stores what has come from etcd, and returns the last stored revision. 409: no log is written. 503: the
            // store took over 30 s.
            .route("/v1/log/flush", post(log::flush))
            // A piece as a gzipped protobuf message, decrypted.
            .route("/v1/log/{run}/{piece}", get(log::piece))
            // The backup, revision and time of that moment, or of the last one before it; then `inexact` says why. 404:
            // there is none, or no log of that time.
            .route("/v1/moments/{moment}", get(moments::get))
            // The same, after reading the backup and the pieces. Optional: `etcdVersion=X`, `allowInexact=true`,
            // `withoutPasswords=true` and `checkLocks=true`. 409: it is inexact, it lacks later passwords, a lock has
            // changed hands since, the log is damaged, or etcd X cannot start on it.
            .route("/v1/moments/{moment}/check", get(moments::check))
            // The cluster and backup that `spec.restore` (`?for=new-cluster`) or an `EtcdRestore` (`?for=in-place`)
            // means, or why there is none (`api::selection`).
            .route("/v1/selection/{moment}", get(selection::get))
            // For a new Cluster: that selection, whether each store has any object under the cluster's name,
            // and when each cluster of the name last wrote. 503: a store fails or does not exist.
            .route("/v1/survey/{moment}", get(survey::get))
            // Deletes all backups of this cluster (204). No more are taken afterwards (410). 423: some are locked.
            .route("/v1/archive", axum::routing::delete(backups::delete_all))
            // PUT requests a backup, and retries a failed one for ten minutes. You choose the ID: 1 to 128 letters,
            // digits, `- _ .`. GET returns `Pending`, `Uploading`, `Stored` or `Failed`, and in `received` the bytes
            // from etcd plus those read back. Both take `?wait=30s`. A restart forgets unfinished requests. The reason
            // `final` and those that begin with `before-` read the backup back first. `before-recovery`
            // ignores the configured `etcdClusterId`, and uses the copy if the first store is full or does not exist.
            // Any good backup of the etcd cluster with the hexadecimal ID X fulfills the request `first-of-X`, which
            // waits up to 30 s if the change log is about to take one.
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
    let mut status = match (parameters.number("after")?, parameters.wait()?) {
        (Some(after), Some(wait)) => api.status().wait_for_change(after, wait).await,
        _ => api.status().current(),
    };
    status.release = Some(api::names::release::CURRENT.to_owned());
    json(StatusCode::OK, &api.with_log(status))
}

async fn count(State(metrics): State<Metrics>, response: Response) -> Response {
    metrics.answered(response.status().as_u16());
    response
}
