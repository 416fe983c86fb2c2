//! The two paths of the 2017 operator's API: `/v1/backupnow`, and `/v1/backup` with the newest backup as a plain
//! database.

use std::sync::Arc;
use std::time::Duration;

use archive::choosing::compatibility;
use archive_reader::Backup;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderName, Method, StatusCode, header};
use axum::response::Response;

use super::{answers::answer, failure::Failure, parameters::Parameters, state::Api, stream};
use crate::cluster_archive::both::Stores;
use crate::scheduler::Command;

/// The timeout of the 2017 operator.
const BACKUP_NOW_TIMEOUT: Duration = Duration::from_mins(10);

/// Takes a backup and answers when it is stored. Accepts every HTTP method, like the 2017 operator.
pub(super) async fn backup_now(State(api): State<Api>) -> Result<String, Failure> {
    let id = api.send(BACKUP_NOW_TIMEOUT, |reply| Command::BackupNow { reply }).await?;
    Ok(format!("stored as {id}\n"))
}

/// The newest backup as etcdutl reads it. With `etcdVersion` only if that version can start on the data.
pub(super) async fn newest(
    State(api): State<Api>,
    method: Method,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let uid = parameters.text("uid");
    let stores = api.stores(&parameters)?;
    let known = newest_of(stores, uid).await?;
    let archive = stores.holder(known.id, uid).await?;
    let manifest = archive.committed(known.id, uid).await?.manifest;
    if let Some(wanted) = parameters.text("etcdVersion") {
        compatibility::check(wanted, &manifest.source)
            .map_err(|why| Failure::new(StatusCode::BAD_REQUEST, "Incompatible", why))?;
    }
    let body = if method == Method::HEAD {
        Body::empty()
    } else {
        let permit = api.permit()?;
        stream::decoded(archive.database(&manifest, uid).await?, permit)
    };
    let headers = [
        (HeaderName::from_static("x-etcd-version"), manifest.source.etcd_version),
        (HeaderName::from_static("x-revision"), manifest.revision.to_string()),
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_LENGTH, manifest.raw.size.to_string()),
    ];
    answer(StatusCode::OK, headers, body)
}

/// The newest backup that is not known to be damaged.
pub(super) async fn newest_of(
    stores: Stores<'_>,
    uid: Option<&str>,
) -> Result<Arc<Backup>, Failure> {
    let catalog = stores.catalog_of(uid).await?;
    let none = || Failure::not_found("there is no backup yet; call /v1/backupnow to take one");
    let newest = catalog.latest().ok_or_else(none)?;
    if !newest.is_good() {
        // Fails with the format of its manifest.
        stores.holder(newest.id, uid).await?.committed(newest.id, uid).await?;
    }
    Ok(newest.clone())
}
