//! What the stores hold under the cluster's name.

use archive_reader::input;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};
use crate::cluster_archive::ClusterArchive;
use crate::cluster_archive::survey::{StoreListing, survey};

pub(super) async fn get(
    State(api): State<Api>,
    Path(moment): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let target = input::moment(&moment)?;
    let parameters = Parameters::of(query.as_deref());
    let stores = api.stores(&parameters)?;
    let mut listed = vec![list("the store", stores.first).await?];
    if let Some(copy) = stores.copy {
        listed.push(list("the second store (spec.backup.copy)", copy.open()?).await?);
    }
    let found = Box::pin(survey(stores, &listed, target, parameters.text("uid"))).await?;
    json(StatusCode::OK, &found)
}

async fn list(which: &str, archive: &ClusterArchive) -> Result<StoreListing, Failure> {
    let listed = StoreListing::read(archive).await;
    listed.map_err(|why| Failure::later(why.reason(), format!("{which} cannot be listed: {why}")))
}
