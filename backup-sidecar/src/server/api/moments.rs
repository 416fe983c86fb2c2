//! Finds the restore point for a revision or a time.

use api::sidecar::RestorePoint;
use archive::timeline::Moment;
use archive_reader::input;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};

#[derive(Serialize)]
struct Answer {
    #[serde(flatten)]
    point: RestorePoint,
    /// Why this is not exactly the moment that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    inexact: Option<String>,
}

/// The backup from which the restore begins, and the last revision of the restored data. Falls back to the last
/// restorable moment before the one that is asked for.
pub(super) async fn get(
    State(api): State<Api>,
    Path(moment): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let mut target = input::moment(&moment)?;
    target.or_earlier = true;
    let parameters = Parameters::of(query.as_deref());
    let plan = api.stores(&parameters)?.plan(target, parameters.text("uid")).await?;
    // The operator then chooses a backup by its time, and reports that.
    if matches!(target.moment, Some(Moment::Time(_))) && !plan.is_marked {
        return Err(archive::Error::NotFound("a change log of that time".into()).into());
    }
    let point = RestorePoint {
        backup: plan.manifest.id.to_string(),
        cluster_uid: plan.archive.uid().to_owned(),
        revision: i64::try_from(plan.revision).unwrap_or(i64::MAX),
        time: plan.time,
    };
    json(StatusCode::OK, &Answer { point, inexact: plan.inexact })
}
