//! Selects the data for a restore by the operator.

use api::selection::Purpose;
use archive_reader::input;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};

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
    let plan = |uid: String| async move { stores.plan(target, Some(&uid)).await };
    let selection = Box::pin(catalog.select(target, uid, purpose, plan)).await?;
    json(StatusCode::OK, &selection)
}
