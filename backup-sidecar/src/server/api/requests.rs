//! Orders: backups that the operator requests under an ID of its own.

use std::time::Duration;

use api::sidecar_protocol::{BackupOrder, BackupRequest, RequestState};
use axum::body::{Body, to_bytes};
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use tokio::time::timeout;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};
use crate::scheduler::{Command, lacks_read_back};

/// The scheduler answers an order at once, without waiting for the backup.
const ORDER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

/// Orders a backup, or gives the status of the order with this ID.
pub(super) async fn put(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, Failure> {
    check_id(&id)?;
    let wait = Parameters::of(query.as_deref()).wait()?;
    let order: BackupOrder = read(&api, body, r#"{"reason": "on-demand"}"#).await?;
    let name = id.clone();
    let command = |reply| Command::Order { id: name, order, needed_for: None, reply };
    let request = api.send(ORDER_TIMEOUT, command).await?;
    json(StatusCode::OK, &wait_for(&api, request, wait).await)
}

/// The status of an order.
pub(super) async fn get(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    check_id(&id)?;
    let wait = Parameters::of(query.as_deref()).wait()?;
    let request = match api.status().order(&id) {
        Some(request) => wait_for(&api, request, wait).await,
        None => find_stored(&api, &id).await?,
    };
    json(StatusCode::OK, &request)
}

/// The order as soon as it has finished, or as it is after the wait.
async fn wait_for(api: &Api, request: BackupRequest, wait: Option<Duration>) -> BackupRequest {
    let Some(wait) = wait else { return request };
    api.status().wait_for_order(&request.id, wait).await.unwrap_or(request)
}

/// Finds the backup of an order that an earlier process has completed.
async fn find_stored(api: &Api, id: &str) -> Result<BackupRequest, Failure> {
    let own = api.archive()?.list().await?.own;
    let mut complete = own.iter().filter(|known| !lacks_read_back(&known.stored));
    let found = complete.find(|known| known.stored.request.as_deref() == Some(id));
    let known = found.ok_or_else(|| Failure::not_found(format!("there is no request {id}")))?;
    Ok(BackupRequest {
        id: id.to_owned(),
        state: RequestState::Stored,
        received: known.stored.raw_size,
        backup: Some(known.stored.clone()),
        message: None,
        failed: None,
        is_behind: false,
    })
}

/// Reads a JSON body like the `example`.
pub(super) async fn read<T: serde::de::DeserializeOwned>(
    api: &Api,
    body: Body,
    example: &str,
) -> Result<T, Failure> {
    let limits = &api.limits;
    let bytes = match timeout(limits.body, to_bytes(body, limits.body_size)).await {
        Ok(Ok(bytes)) => bytes,
        Ok(Err(_)) => {
            let sentence =
                format!("the body is incomplete or larger than {} bytes", limits.body_size);
            return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, "Body", sentence));
        }
        Err(_) => {
            let sentence = "timed out reading the body; send it together with the request";
            return Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "Body", sentence));
        }
    };
    serde_json::from_slice(&bytes)
        .map_err(|error| Failure::bad(format!("invalid request body ({error}); send {example}")))
}

/// IDs appear in manifests and logs.
fn check_id(id: &str) -> Result<(), Failure> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if !id.is_empty() && id.len() <= 128 && id.chars().all(is_plain) {
        return Ok(());
    }
    Err(Failure::bad("a request ID must have 1 to 128 characters: letters, digits and - _ ."))
}
