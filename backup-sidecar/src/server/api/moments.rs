//! Finds the restore point for a revision or a time.

use api::sidecar_protocol::{CheckedPoint, RestorePoint};
use archive::choosing::{compatibility, moment::Moment};
use archive_reader::{Destination, Error, Leased, input};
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
    json(StatusCode::OK, &Answer { point: plan.point(), inexact: plan.inexact })
}

/// Reads all that a restore of the moment would read. Refuses an inexact moment unless `allowInexact` is set.
pub(super) async fn check(
    State(api): State<Api>,
    Path(moment): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let refused = |reason, why: String| Failure::new(StatusCode::CONFLICT, reason, why);
    let mut target = input::moment(&moment)?;
    target.or_earlier = true;
    let parameters = Parameters::of(query.as_deref());
    let stores = api.stores(&parameters)?;
    let (mut plan, archive) = stores.plan_with_store(target, parameters.text("uid")).await?;
    let is_exact_only = !parameters.flag("allowInexact")?;
    if let Some(why) = plan.inexact.as_ref().filter(|_| is_exact_only) {
        return Err(refused("Inexact", format!("{why}; the nearest is {plan}")));
    }
    if let Some(version) = parameters.text("etcdVersion") {
        compatibility::check(version, &plan.manifest.source)
            .map_err(|why| refused("Incompatible", why.to_string()))?;
    }
    let _permit = api.permit()?;
    let folder = archive_reader::ScratchFolder::in_tmpdir().map_err(Failure::internal)?;
    let reader = archive.reader_of(plan.archive.uid());
    let failure = |error| match error {
        Error::Store(error) => error.into(),
        Error::Stopped(why) => Failure::later("Interrupted", why),
        error => refused("Unrestorable", error.to_string()),
    };
    let may_have_leases = plan.revision != plan.manifest.revision
        || plan.manifest.counts.buckets.get("lease") != Some(&0);
    if parameters.flag("checkLocks")? && may_have_leases {
        // Only the database shows who holds the locks. It must not end before any damage.
        let mut to = Destination::new(folder.path(), false, &|_, _| {});
        (to.leased, to.pins, plan.target.or_earlier) = (Leased::Check, false, false);
        let moved = match Box::pin(reader.write_database(&mut plan, &to)).await {
            Err(error @ Error::Disk { .. }) => Some(format!("cannot check the locks: {error}")),
            file => file.map_err(failure)?.moved_locks.filter(|it| it.is_certain).map(|it| it.text),
        };
        moved.map_or(Ok(()), |why| Err(refused("MovedLocks", why)))?;
    } else {
        Box::pin(reader.verify_plan(&plan, folder.path())).await.map_err(failure)?;
    }
    if !parameters.flag("withoutPasswords")?
        && reader.lacks_later_passwords(&plan).await.map_err(failure)?
    {
        let why = format!("{plan} has no passwords, although authentication was enabled later");
        return Err(refused("WithoutPasswords", why));
    }
    // With `uid`, the caller has chosen against the other archives.
    let is_chosen = parameters.text("uid").is_some();
    let warnings = plan.warnings.iter().filter(|it| {
        !is_chosen || it.later.as_ref().is_none_or(|later| later.archive == plan.archive)
    });
    let notes = plan.inexact.iter().chain(warnings.map(|it| &it.text)).cloned();
    let message = std::iter::once(plan.to_string()).chain(notes).collect::<Vec<_>>().join("; ");
    let auth_revision = plan.manifest.auth_revision.valid().copied();
    json(StatusCode::OK, &CheckedPoint { point: plan.point(), message, auth_revision })
}
