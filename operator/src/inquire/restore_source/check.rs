//! Selects and verifies the data that an `EtcdRestore` asks for, before the running cluster is touched.
//!
//! The cluster's backup sidecar reads all of the data: a backup, and the change log up to the target. External data is
//! read by the restore server.

use std::sync::Arc;

use api::resources::{Cluster, EtcdRestore, EtcdRestoreSpec, SelectedData};
use api::sidecar_protocol::{Purpose, StoredBackup};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::apply::sidecar::BackupContext;
use crate::error::SidecarError;
use crate::inquire::restore_source::differences::Intent;
use crate::inquire::restore_source::in_place::query;
use crate::inquire::restore_source::selection::{self, SelectionError};
use crate::inquire::restore_source::{differences, revisions, server, volume};
use crate::observe::backups::archive::reference;
use crate::record::restore::pinned;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins;
use crate::spec::in_place;
use crate::spec::restore::{BackupQuery, BackupTarget, CLOCK_SKEW};

/// How long the check waits for something that may be on its way: a `Backup` object that is created together with the
/// request, or the part of the change log that covers a very recent target time.
const GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(30);

/// Ends a message that refuses data in which etcd's authentication is off.
const NO_PASSWORDS_ADVICE: &str = "so anybody could read the restored data; choose a later moment, or set withoutPasswords: \
                           true in another EtcdRestore";

/// Why the check has not passed. Each variant has the message for the request's status.
#[derive(Debug, PartialEq, Eq)]
pub enum CheckError {
    /// The check may pass later, and is retried.
    Waiting(String),
    /// The data cannot be restored, so the request fails.
    Refused(String),
}

impl From<SidecarError> for CheckError {
    fn from(error: SidecarError) -> Self {
        match error {
            // The store has no data for exactly the target. The message says what it has instead.
            SidecarError::Refused { reason, message, .. } if reason == "Inexact" => {
                Self::Refused(format!(
                    "{message}; to restore that, set allowInexact: true in another EtcdRestore"
                ))
            }
            SidecarError::Refused { reason, message, .. } if reason == "WithoutPasswords" => {
                Self::Refused(format!("{message}, {NO_PASSWORDS_ADVICE}"))
            }
            SidecarError::Refused { reason, message, .. } if reason == "MovedLocks" => {
                Self::Refused(format!(
                    "{message}; retry with skipLeased: true (--skip-leased) to leave out all keys with leases, or false \
                     (--skip-leased=false) to restore them"
                ))
            }
            SidecarError::Refused { status, reason, message }
                if reason == "Damaged" && status != hyper::StatusCode::SERVICE_UNAVAILABLE =>
            {
                Self::Refused(format!(
                    "{message}; create another EtcdRestore for another backup or an earlier time"
                ))
            }
            // Other HTTP errors are final, but 503 is temporary.
            SidecarError::Refused { status, message, .. }
                if status != hyper::StatusCode::SERVICE_UNAVAILABLE =>
            {
                Self::Refused(message)
            }
            error => Self::Waiting(format!("waiting for the backup sidecar: {error}")),
        }
    }
}

impl From<SelectionError> for CheckError {
    fn from(error: SelectionError) -> Self {
        match error {
            SelectionError::Failed(error) => error.into(),
            SelectionError::Refused(why) => Self::Refused(in_place::own_fields(&why)),
        }
    }
}

/// Returns the requested data if it is intact, if the cluster's etcd version can start on it, and if it does not
/// switch authentication off by accident. The backup is then pinned, which keeps retention from deleting it for a
/// day.
pub async fn check(
    cluster: &Cluster,
    request: &EtcdRestore,
    ctx: &BackupContext<'_>,
    now: Timestamp,
) -> Result<SelectedData, CheckError> {
    let is_new = in_place::age(request, now) < GRACE_PERIOD;
    let query = query(cluster, request, ctx)
        .map_err(|why| if is_new { CheckError::Waiting(why) } else { CheckError::Refused(why) })?;
    refuse_future(request, query.target)?;
    let sidecar = ctx.sidecar().await.map_err(|error| CheckError::Waiting(error.message()))?;
    let sidecar =
        sidecar.ok_or_else(|| CheckError::Waiting("waiting for the backup sidecar".into()))?;
    let cluster_backups = sidecar.backups().await?;
    // Data is external if the request sets `spec.location`, or names data of another cluster UID.
    let external = in_place::is_external(cluster, request, &query);
    let server = if external {
        Box::pin(restore_server(&query, ctx)).await?
    } else {
        // Store the latest changes, which the target may need. An error is ignored, because a failing store also
        // fails the calls below.
        drop(sidecar.flush_log().await);
        sidecar
    };
    // `InPlace` leaves it to the check below to accept or refuse data that ends before the target.
    let selected = selection::select(&server, &query, Purpose::InPlace).await?;
    let stored = &selected.backup;
    let moment = selection::moment(&query);
    let uid = &stored.cluster_uid;
    // During an upgrade, `current_version` is still the old version. `ctx.cluster.version`, the version of new members,
    // can differ from it only before the cluster has served.
    let version = cluster.status.as_ref().and_then(|status| status.current_version.as_deref());
    let version = version.unwrap_or(&ctx.cluster.version);
    // The sidecar refuses a backup without authentication if the source's change log shows that it was enabled later.
    // `spec.auth.enabled: false` waives that too, as it does for `spec.restore` and recoveries.
    let accepts_no_passwords = request.spec.without_passwords
        || cluster.spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(false));
    let EtcdRestoreSpec { allow_inexact, skip_leased, .. } = request.spec;
    let checked = match server
        .check(&moment, uid, version, allow_inexact, accepts_no_passwords, skip_leased.is_none())
        .await
    {
        Err(SidecarError::Refused { reason, message, .. })
            if reason == "Inexact" && !external && may_be_logged_soon(cluster, &query, now) =>
        {
            return Err(CheckError::Waiting(format!("waiting for the change log: {message}")));
        }
        checked => checked?,
    };
    // The sidecar resolves the target again for its check. If that led to another backup, start over.
    if checked.point.backup != stored.id {
        return Err(CheckError::Waiting("checking a backup that was stored meanwhile".into()));
    }
    let has_passwords = newest_has_passwords(&cluster_backups)
        || cluster.spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true));
    // etcd's users are part of the data, so a backup without authentication would switch it off in this cluster, which
    // the sidecar's check does not look at. Here only the request can consent: `spec.auth.enabled: false` is not enough
    // while the cluster's newest backup still has authentication.
    if has_passwords && !stored.auth_enabled && !request.spec.without_passwords {
        return Err(CheckError::Refused(format!(
            "the cluster has authentication and backup {} has none, {NO_PASSWORDS_ADVICE}",
            stored.id
        )));
    }
    let backup = reference(stored);
    pins::pin(&server, &backup).await.map_err(CheckError::Waiting)?;
    let mut warnings = differences::warnings(cluster, &selected, Intent::Restore);
    warnings.extend(selected.warning.clone());
    let message = differences::with_warnings(checked.message, &warnings);
    let revision = checked.point.revision;
    // The restored cluster continues above its source's revisions and its own, so that clients never see one revision
    // for two changes. This is the source's part: `record_restore` takes the cluster's own into account later.
    // `selected.highest_revision` covers all UIDs that have had the source's name. Later revisions in a change log are
    // covered by `REVISION_JUMP`, one billion, which the restore adds on top.
    let highest_revision = if external {
        let by = request.uid().unwrap_or_default();
        let used = revisions::reserve(cluster, &server, stored, &by).await;
        revision.max(selected.highest_revision).max(used.map_err(CheckError::Waiting)?)
    } else {
        cluster_backups.iter().map(|backup| backup.revision).fold(revision, i64::max)
    };
    let (backup, skip_leased) = (pinned(&backup), skip_leased == Some(true));
    Ok(SelectedData { backup, revision, message, highest_revision, external, skip_leased })
}

/// Whether authentication is on in the newest backup whose manifest can be read. `backups` has only one cluster's,
/// highest revision first.
fn newest_has_passwords(backups: &[StoredBackup]) -> bool {
    // A manifest that is damaged, or needs another key or release, has no digest.
    let newest_readable = backups.iter().find(|backup| !backup.manifest_digest.is_empty());
    newest_readable.is_some_and(|backup| backup.auth_enabled)
}

/// Returns a client of the restore server. The Cluster's controller starts that server, so this only waits for it.
async fn restore_server(
    query: &BackupQuery,
    ctx: &BackupContext<'_>,
) -> Result<Arc<SidecarClient>, CheckError> {
    if let Some(problem) = volume::missing_volume_problem(query, ctx).await {
        return Err(CheckError::Refused(in_place::own_fields(&problem)));
    }
    // Load the store's credentials into the cache. `client_for` reads them only from there, to tell whether the
    // server's pod was created with them.
    let access = ctx.with_restore_access(&query.place).await;
    access.map_err(|error| CheckError::Waiting(error.message()))?;
    server::client_for(query, ctx).await.map_err(CheckError::Waiting)
}

/// Refuses a target time that is later than the creation of the request. That is usually a local time written as UTC.
/// The user's clock may be ahead by [`CLOCK_SKEW`]. Comparing with the creation gives the same answer at each retry.
fn refuse_future(request: &EtcdRestore, target: BackupTarget) -> Result<(), CheckError> {
    match (target, request.creation_timestamp()) {
        (BackupTarget::Time(time), Some(created))
            if time.duration_since(created.0) > CLOCK_SKEW =>
        {
            Err(CheckError::Refused(format!(
                "spec.target.time {time} was in the future when it was set: check its time zone (Z means UTC)"
            )))
        }
        _ => Ok(()),
    }
}

/// Whether the target is so recent a time that the change log may not have stored it yet. This goes by the spec of
/// `cluster`, so it says nothing about external data.
fn may_be_logged_soon(cluster: &Cluster, query: &BackupQuery, now: Timestamp) -> bool {
    let has_log = cluster.spec.backup.as_ref().is_some_and(|policy| policy.change_log().is_some());
    has_log
        && matches!(query.target, BackupTarget::Time(time) if now.duration_since(time) < GRACE_PERIOD)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::newest_has_passwords;
    use crate::inquire::restore_source::selection::tests::stored;

    #[test]
    fn a_backup_without_a_readable_manifest_does_not_hide_the_passwords() {
        let protected = stored(&json!({"authEnabled": true}));
        for is_unread in [true, false] {
            let unreadable =
                stored(&json!({"manifestDigest": "", "damaged": "why", "isUnread": is_unread}));
            assert!(newest_has_passwords(&[unreadable, protected.clone()]));
        }
        assert!(!newest_has_passwords(&[stored(&json!({})), protected]));
    }
}
