//! The API of the change log: its status, runs and pieces.

use std::time::Duration;

use api::sidecar_protocol::SidecarStatus;
use archive::formats::log::{PieceName, RunId, Step};
use archive_reader::LogListing;
use axum::extract::{Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::Response;
use serde::Serialize;

use super::{
    answers::answer, answers::json, failure::Failure, parameters::Parameters, state::Api, stream,
};
use crate::change_log::LogStatus;

/// Timeout for storing the queued changes.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

/// The sidecar's status, extended by the status of the log.
#[derive(Serialize)]
pub(super) struct WithLog {
    #[serde(flatten)]
    status: SidecarStatus,
    /// Absent if no log is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<LogStatus>,
}

#[derive(Serialize)]
struct Flushed {
    revision: u64,
}

impl Api {
    pub(super) fn with_log(&self, mut status: SidecarStatus) -> WithLog {
        let log = self.shared.log.writer().map(|log| log.state.status());
        if let Some(evidence) = status.protection.as_mut().and_then(|it| it.evidence.as_mut()) {
            evidence.log_behind_since = log.as_ref().and_then(|log| log.behind_since);
        }
        WithLog { status, log }
    }
}

/// All runs, oldest first, with their pieces.
pub(super) async fn list(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    json(
        StatusCode::OK,
        &LogListing::from(api.stores(&parameters)?.log(parameters.text("uid")).await?),
    )
}

/// A piece in gzip, decrypted if it is stored encrypted.
pub(super) async fn piece(
    State(api): State<Api>,
    Path((run, piece)): Path<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let (run, piece): (RunId, PieceName) = (run.parse()?, piece.parse()?);
    let parameters = Parameters::of(query.as_deref());
    let (stores, uid, permit) = (api.stores(&parameters)?, parameters.text("uid"), api.permit()?);
    let (size, body) = if let Some(bytes) = stores.piece(Step { piece, run }, uid).await? {
        (bytes.len().to_string(), stream::whole(bytes, permit))
    } else {
        let reading = stores.first.log_piece(run, &piece, uid).await?;
        (reading.size().to_string(), stream::stored(reading, permit))
    };
    let headers =
        [(header::CONTENT_LENGTH, size), (header::CONTENT_TYPE, "application/gzip".to_owned())];
    answer(StatusCode::OK, headers, body)
}

/// Stores the changes received so far, and answers with the last stored revision.
pub(super) async fn flush(State(api): State<Api>) -> Result<Response, Failure> {
    api.check_may_write()?;
    let log = api.shared.log.writer().ok_or_else(|| {
        let sentence = "the change log is off or paused; check changeLog in the backup policy, and the free space";
        Failure::new(StatusCode::CONFLICT, "NoLog", sentence)
    })?;
    let revision = log.flush(FLUSH_TIMEOUT).await.ok_or_else(|| {
        let problem = log.state.status().problem.map_or_else(String::new, |why| format!(": {why}"));
        Failure::later("LogBehind", format!("the change log is not in the store yet{problem}"))
    })?;
    json(StatusCode::OK, &Flushed { revision })
}
