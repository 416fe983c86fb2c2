//! The stored backups: list, read, delete.

use std::time::Duration;

use api::sidecar_protocol::BackupList;
use archive::formats::layout::{BackupId, LATEST};
use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::Response;
use jiff::fmt::rfc2822::DateTimePrinter;

use super::legacy::newest_of;
use super::range::Range;
use super::{
    answers::answer, answers::json, failure::Failure, parameters::Parameters, state::Api, stream,
};
use crate::cluster_archive::both::Stores;
use crate::scheduler::Command;

/// The deletion of thousands of backups takes minutes.
const DELETE_ALL_TIMEOUT: Duration = Duration::from_mins(11);

/// Lists the backups, newest first, all at once or in pages.
pub(super) async fn list(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let all = parameters.flag("all")?;
    let limit = parameters.number("limit")?.map_or(Ok(usize::MAX), usize::try_from);
    let limit = limit.ok().filter(|limit| *limit > 0);
    let limit =
        limit.ok_or_else(|| Failure::bad("invalid limit; use a positive number, such as 1000"))?;
    let stores = api.stores(&parameters)?;
    let archive = stores.first;
    let (page, next) = match parameters.text("page") {
        Some(token) => archive.next_page(token, limit).ok_or_else(|| {
            let sentence = "this page has expired; start again from the first page";
            Failure::new(StatusCode::GONE, "NoPage", sentence)
        })?,
        None if all => archive.page(stores.catalog().await?.backups, limit),
        None => archive.page(stores.catalog_of(None).await?.backups, limit),
    };
    let backups = page.iter().map(|known| known.stored.clone()).collect();
    json(StatusCode::OK, &BackupList { store: archive.identity().to_owned(), backups, next })
}

/// The ID in the path, or that of the newest backup for `latest`.
async fn resolve_id(stores: Stores<'_>, id: &str, uid: Option<&str>) -> Result<BackupId, Failure> {
    Ok(if id == LATEST { newest_of(stores, uid).await?.id } else { id.parse()? })
}

pub(super) async fn one(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let uid = parameters.text("uid");
    let stores = api.stores(&parameters)?;
    let id = resolve_id(stores, &id, uid).await?;
    let missing = || Failure::not_found(format!("there is no backup {id}"));
    let catalog = match stores.catalog_of(uid).await {
        // No cluster can have had an invalid UID.
        Err(archive::Error::BadInput(_)) => return Err(missing()),
        catalog => catalog?,
    };
    let found = catalog.by_id(id).map_err(|_| missing())?;
    json(StatusCode::OK, &found.stored)
}

/// The compressed data, or a range of its bytes.
pub(super) async fn data(
    State(api): State<Api>,
    method: Method,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let uid = parameters.text("uid");
    let stores = api.stores(&parameters)?;
    let id = resolve_id(stores, &id, uid).await?;
    let archive = stores.holder(id, uid).await?;
    let manifest = archive.committed(id, uid).await?.manifest;
    let is_plain = !manifest.is_encrypted();
    let (size, tag) = (manifest.stored.size, format!("\"{}\"", manifest.stored.sha256));
    let wanted = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let is_same = wanted(header::IF_RANGE).is_none_or(|condition| condition == tag);
    let range = Range::of(wanted(header::RANGE).filter(|_| is_same), size);
    let (status, length, content_range) = match range {
        Range::Whole => (StatusCode::OK, size, None),
        Range::Part(first, end) => {
            let content_range = format!("bytes {first}-{}/{size}", end.saturating_sub(1));
            (StatusCode::PARTIAL_CONTENT, end - first, Some(content_range))
        }
        Range::NotSatisfiable => return not_satisfiable(size),
    };
    let written = DateTimePrinter::new();
    let written = written.timestamp_to_rfc9110_string(&archive.written(&manifest, uid).await?);
    let body = if method == Method::HEAD {
        Body::empty()
    } else {
        let permit = api.permit()?;
        stream::stored(
            archive.data(&manifest, uid, range.span(), parameters.pins()?).await?,
            permit,
        )
    };
    let headers = [
        (header::ACCEPT_RANGES, "bytes".to_owned()),
        (header::CONTENT_LENGTH, length.to_string()),
        (
            header::CONTENT_TYPE,
            if is_plain { "application/gzip" } else { "application/octet-stream" }.to_owned(),
        ),
        (header::ETAG, tag),
        (header::LAST_MODIFIED, written.map_err(Failure::internal)?),
    ];
    let mut response = answer(status, headers, body)?;
    if let Some(value) = content_range {
        let value = value.try_into().map_err(Failure::internal)?;
        response.headers_mut().insert(header::CONTENT_RANGE, value);
    }
    Ok(response)
}

fn not_satisfiable(size: u64) -> Result<Response, Failure> {
    use axum::response::IntoResponse;

    let sentence = format!("the range is outside the object, which has {size} bytes");
    let failure = Failure::new(StatusCode::RANGE_NOT_SATISFIABLE, "Range", sentence);
    let mut response = failure.into_response();
    let value = format!("bytes */{size}").try_into().map_err(Failure::internal)?;
    response.headers_mut().insert(header::CONTENT_RANGE, value);
    Ok(response)
}

/// The manifest, byte by byte as it was written: a restore may name its digest.
pub(super) async fn manifest(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let (stores, uid) = (api.stores(&parameters)?, parameters.text("uid"));
    let id = resolve_id(stores, &id, uid).await?;
    let bytes = stores.holder(id, uid).await?.manifest(id, uid, parameters.pins()?).await?;
    let headers = [(header::CONTENT_TYPE, "application/json".to_owned())];
    answer(StatusCode::OK, headers, Body::from(bytes))
}

/// Like a pin, this also works on a restore server.
pub(super) async fn reserve_revisions(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let (id, parameters) = (id.parse()?, Parameters::of(query.as_deref()));
    let by = parameters
        .text("by")
        .ok_or_else(|| Failure::bad("pass a unique name for the restore in `by`"))?;
    let (stores, uid) = (api.stores(&parameters)?, parameters.text("uid"));
    json(StatusCode::OK, &stores.reserve_revisions(id, uid, by).await?)
}

pub(super) async fn record_own_restore(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<StatusCode, Failure> {
    api.check_may_write()?;
    let parameters = Parameters::of(query.as_deref());
    let missing = || Failure::bad("pass the restored etcd's first revision in `revision`");
    let revision = parameters.number("revision")?.ok_or_else(missing)?;
    api.stores(&parameters)?.record_own_restore(revision).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Keeps a backup permanently (PUT), or leaves it to retention again (DELETE).
pub(super) async fn keep(
    State(api): State<Api>,
    method: Method,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<StatusCode, Failure> {
    api.check_may_write()?;
    let id: BackupId = id.parse()?;
    let parameters = Parameters::of(query.as_deref());
    let (stores, uid) = (api.stores(&parameters)?, parameters.text("uid"));
    if method == Method::PUT {
        stores.holder(id, uid).await?.set_kept(id, uid, true).await?;
        api.shared.note_change_for_copy();
        return Ok(StatusCode::NO_CONTENT);
    }
    // The copy gets this mark from the first store, but never loses anything that way.
    stores.first.set_kept(id, uid, false).await?;
    if let Some(copy) = stores.copy {
        copy.open()?.set_kept(id, uid, false).await?;
        api.shared.note_change_for_copy();
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a backup. The deletion is durable when the client gets the answer.
pub(super) async fn delete(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<StatusCode, Failure> {
    api.check_may_write()?;
    let id: BackupId = id.parse()?;
    let parameters = Parameters::of(query.as_deref());
    let uid = parameters.text("uid");
    let archive = api.archive()?;
    archive.delete(id, uid).await?;
    if archive.is_own(uid) {
        // Only the numbers in the status depend on this message, and the scheduler lists the backups each hour.
        drop(api.commands.try_send(Command::BackupDeleted { id }));
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes all backups of this cluster. No backup is taken after that.
pub(super) async fn delete_all(State(api): State<Api>) -> Result<StatusCode, Failure> {
    api.check_may_write()?;
    api.send(DELETE_ALL_TIMEOUT, |reply| Command::DeleteArchive { reply }).await?;
    Ok(StatusCode::NO_CONTENT)
}
