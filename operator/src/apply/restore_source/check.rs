//! Finds the data that an `EtcdRestore` asks for, and lets the sidecar read all of it.

use std::sync::Arc;

use api::cluster::Cluster;
use api::selection::Purpose;
use api::v1beta1::{EtcdRestore, SelectedData};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::apply::restore_source::selection::{self, Unselected};
use crate::apply::restore_source::{differences, in_place::query, server, volume};
use crate::apply::sidecar::BackupContext;
use crate::error::SidecarError;
use crate::observe::backups::reference;
use crate::record::restore::pinned;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins;
use crate::spec::in_place;
use crate::spec::restore::{BackupQuery, BackupTarget, CLOCK_SKEW};

/// A `Backup` object, or the mark of a time in the change log, may come this much later than the request.
const LATE: SignedDuration = SignedDuration::from_secs(30);

const UNPROTECTED: &str = "so anybody could read the restored data; choose a later moment, or set withoutPasswords: \
                           true in another EtcdRestore";

/// Why there is no data to restore.
#[derive(Debug, PartialEq, Eq)]
pub enum Unchecked {
    /// It may be found later.
    Waiting(String),
    /// It cannot be restored.
    Refused(String),
}

impl From<SidecarError> for Unchecked {
    fn from(error: SidecarError) -> Self {
        match error {
            SidecarError::Refused { reason, message, .. } if reason == "Inexact" => {
                Self::Refused(format!(
                    "{message}; to restore that, set allowInexact: true in another EtcdRestore"
                ))
            }
            SidecarError::Refused { reason, message, .. } if reason == "WithoutPasswords" => {
                Self::Refused(format!("{message}, {UNPROTECTED}"))
            }
            // The sidecar of an earlier release is being replaced.
            SidecarError::Refused { status, reason, message }
                if status != hyper::StatusCode::SERVICE_UNAVAILABLE && reason != "NoRoute" =>
            {
                Self::Refused(message)
            }
            error => Self::Waiting(format!("waiting for the backup sidecar: {error}")),
        }
    }
}

impl From<Unselected> for Unchecked {
    fn from(unselected: Unselected) -> Self {
        match unselected {
            Unselected::Failed(error) => error.into(),
            Unselected::Refused(why) => Self::Refused(in_place::own_fields(&why)),
        }
    }
}

/// The requested data, if it is intact and fits the cluster. It is not pruned for a day.
pub async fn check(
    cluster: &Cluster,
    request: &EtcdRestore,
    at: &BackupContext<'_>,
    now: Timestamp,
) -> Result<SelectedData, Unchecked> {
    let is_new = in_place::age(request, now) < LATE;
    let query = query(cluster, request, at)
        .map_err(|why| if is_new { Unchecked::Waiting(why) } else { Unchecked::Refused(why) })?;
    refuse_future(request, query.target)?;
    let own = at.sidecar().await.map_err(|error| Unchecked::Waiting(error.message()))?;
    let own = own.ok_or_else(|| Unchecked::Waiting("waiting for the backup sidecar".into()))?;
    let own_backups = own.backups().await?;
    let newest = own_backups.iter().find(|it| !it.is_unread);
    let has_passwords = newest.is_some_and(|newest| newest.auth_enabled)
        || cluster.spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true));
    let external = in_place::is_external(cluster, request, &query);
    let server = if external {
        Box::pin(restore_server(&query, at)).await?
    } else {
        // A store that fails shows in the check.
        drop(own.flush_log().await);
        own
    };
    let selected = selection::select(&server, &query, Purpose::InPlace).await?;
    let stored = &selected.backup;
    let (moment, uid) = (selection::moment(&query), &stored.cluster_uid);
    let version = cluster.status.as_ref().and_then(|status| status.current_version.as_deref());
    let version = version.unwrap_or(&at.cluster.version);
    let is_open = request.spec.without_passwords
        || cluster.spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(false));
    let checked =
        match server.check(&moment, uid, version, request.spec.allow_inexact, is_open).await {
            Err(SidecarError::Refused { reason, message, .. })
                if reason == "Inexact" && !external && may_be_logged_soon(cluster, &query, now) =>
            {
                return Err(Unchecked::Waiting(format!("waiting for the change log: {message}")));
            }
            checked => checked?,
        };
    if checked.point.backup != stored.id {
        return Err(Unchecked::Waiting("checking a backup that was stored meanwhile".into()));
    }
    if has_passwords && !stored.auth_enabled && !request.spec.without_passwords {
        return Err(Unchecked::Refused(format!(
            "the cluster has authentication and backup {} has none, {UNPROTECTED}",
            stored.id
        )));
    }
    let backup = reference(stored);
    pins::pin(&server, &backup).await.map_err(Unchecked::Waiting)?;
    let warnings = differences::warnings(cluster, &selected, false);
    let message = differences::with_warnings(checked.message, &warnings);
    let mut data = SelectedData::new(pinned(&backup), checked.point.revision, message);
    data.highest_revision = if external {
        data.revision.max(selected.highest_revision)
    } else {
        own_backups.iter().map(|it| it.revision).fold(data.revision, i64::max)
    };
    data.external = external;
    Ok(data)
}

/// The restore server, which the cluster's reconcile starts.
async fn restore_server(
    query: &BackupQuery,
    at: &BackupContext<'_>,
) -> Result<Arc<SidecarClient>, Unchecked> {
    if let Some(problem) = volume::missing_volume(query, at).await {
        return Err(Unchecked::Refused(in_place::own_fields(&problem)));
    }
    let access = at.with_restore_access(&query.place).await;
    access.map_err(|error| Unchecked::Waiting(error.message()))?;
    server::server_for(query, at).await.map_err(Unchecked::Waiting)
}

/// A time in the future is usually a local time written as UTC.
fn refuse_future(request: &EtcdRestore, target: BackupTarget) -> Result<(), Unchecked> {
    match (target, request.creation_timestamp()) {
        (BackupTarget::Time(time), Some(created))
            if time.duration_since(created.0) > CLOCK_SKEW =>
        {
            Err(Unchecked::Refused(format!(
                "spec.target.time {time} was in the future when it was set: check its time zone (Z means UTC)"
            )))
        }
        _ => Ok(()),
    }
}

fn may_be_logged_soon(cluster: &Cluster, query: &BackupQuery, now: Timestamp) -> bool {
    let has_log = cluster.spec.backup.as_ref().is_some_and(|policy| policy.change_log.is_some());
    has_log && matches!(query.target, BackupTarget::Time(time) if now.duration_since(time) < LATE)
}
