//! Whether the stores hold later data than the cluster has started with.

use api::sidecar_protocol::later_data::Origin;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;

use super::{answers::json, failure::Failure, parameters::Parameters, requests, state::Api};
use crate::cluster_archive::{branches, later::compare};

pub(super) async fn post(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, Failure> {
    let origin: Origin = requests::read(&api, body, r#"{"revision": 0}"#).await?;
    let stores = api.stores(&Parameters::of(query.as_deref()))?;
    json(StatusCode::OK, &Box::pin(compare(stores, &origin)).await?)
}

pub(super) async fn other_data(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let includes_export = parameters.flag("export")?;
    let stores = api.stores(&parameters)?;
    let mut rivals = Box::pin(branches::other_data(stores)).await?;
    // These entries stop `export`, but not `ifNoBackup`.
    rivals.retain(|rival| includes_export || !rival.only_for_export);
    json(StatusCode::OK, &rivals)
}
