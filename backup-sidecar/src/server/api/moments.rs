//! Finds the restore point for a revision or a time.

use archive::timeline::Moment;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};

/// The backup from which the restore begins, and the last revision of the restored data.
pub(super) async fn get(
    State(api): State<Api>,
    Path(moment): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let moment: Moment = moment.parse()?;
    let uid = Parameters::of(query.as_deref()).text("uid").map(str::to_owned);
    let archive = api.archive()?.clone();
    // The retried calls hold borrows that the compiler cannot prove to be `Send`, so they run on a blocking thread.
    let reading = spawn_blocking(move || {
        Handle::current().block_on(archive.restore_point(moment, uid.as_deref()))
    });
    json(StatusCode::OK, &reading.await.map_err(Failure::internal)??)
}
