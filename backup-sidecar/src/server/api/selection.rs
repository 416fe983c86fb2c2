//! Selects the data for a restore by the operator.

use api::sidecar_protocol::Purpose;
use archive_reader::{Judge, Winner, input};
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};
use crate::cluster_archive::{branches, stored_spec};

pub(super) async fn get(
    State(api): State<Api>,
    Path(moment): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let mut target = input::moment(&moment)?;
    target.or_earlier = true;
    let parameters = Parameters::of(query.as_deref());
    let purpose = parameters.text("for").and_then(Purpose::named);
    let purpose = purpose.ok_or_else(|| Failure::bad("pass for=new-cluster or for=in-place"))?;
    let stores = api.stores(&parameters)?;
    let uid = parameters.text("uid");
    let catalog = stores.catalog().await?;
    // The change logs cost another listing, and matter only for a choice between clusters.
    let judge = if uid.is_none() && catalog.archives().len() > 1 {
        Box::pin(branches::judge(stores, &catalog)).await?
    } else {
        Judge::of(&catalog.backups, &[])
    };
    let plan = |uid: String| async move { stores.plan(target, Some(&uid)).await };
    let mut selection =
        Box::pin(judge.select(&catalog, Winner::Last, target, uid, purpose, plan)).await?;
    // These restores only warn of a difference, so they go ahead without the spec.
    if let Err(error) = stored_spec::add_client_settings(stores, &mut selection).await {
        tracing::warn!("cannot read the spec in the selected backup: {error}");
    }
    json(StatusCode::OK, &selection)
}
