//! Selects the backup that a Cluster's spec names, and pins it.
//!
//! The restore server is asked in one of three ways:
//!
//! - Normally it selects what `spec.restore` names, or the backup that it took of a running etcd for `spec.adopt`.
//! - In a rebuild (`spec.restore.ifNoBackup` is set), it reports all that the stores hold under the cluster's name, and
//!   [`start`] decides whether to restore, to wait or to start empty.
//! - In a repeat, it selects the same data as in the restore that created the cluster.

use api::resources::status::LastRestoreStatus;
use api::resources::{Cluster, PinnedBackup};
use api::sidecar_protocol::Purpose;
use planner::{BackupRef, RestoreSource};

use crate::apply::restore_server::RestoreServer;
use crate::apply::restore_source::differences::Intent;
use crate::apply::restore_source::no_data::NoData;
use crate::apply::restore_source::selection::{DataToRestore, SelectionError};
use crate::apply::restore_source::server::client_for;
use crate::apply::restore_source::spec_query::{query, without_missing_parts};
use crate::apply::restore_source::volume::missing_volume_problem;
use crate::apply::restore_source::{copy, differences, repeat, selection, start};
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::SidecarError;
use crate::observe::backups::reference;
use crate::observe::history::History;
use crate::observe::start::StartCheck;
use crate::observe::state::{ClusterState, SelectedBackup};
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins;
use crate::spec::restore::BackupQuery;
use crate::spec::{if_no_backup, restore};

/// Returns the backup for the planner and its details for the status, or why there is no backup. `origin` is set only
/// in a repeat.
pub(super) async fn from_spec(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    ctx: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    match (Box::pin(select_and_pin(current, origin, ctx, history)).await, origin) {
        (Ok((backup, selected)), _) => (RestoreSource::Found { backup }, Some(selected)),
        (Err(NoData::Waiting(why)), _) => (RestoreSource::Unresolved(why), None),
        (Err(NoData::NeedsUser(why)), None) => (RestoreSource::Missing(why), None),
        (Err(NoData::NeedsUser(why)), Some(origin)) => {
            (RestoreSource::Missing(origin_problem(origin, &why)), None)
        }
    }
}

/// Selects the backup and pins it. `history` remembers the pin for later reconciles.
async fn select_and_pin(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    ctx: &BackupContext<'_>,
    history: &mut History,
) -> Result<(BackupRef, SelectedBackup), NoData> {
    let query = query(current, ctx).map_err(NoData::NeedsUser)?;
    // A rebuild must list the stores even if the encryption key or the backup volume is lost, or never existed. Without
    // the volume it reads the copy of the backups. If there is no copy, the missing volume is reported below.
    let query = Box::pin(without_missing_parts(query, current, ctx)).await;
    let query = query.map_err(|error| NoData::Waiting(error.message()))?;
    let is_rebuild = if_no_backup::policy(&current.cluster).is_some();
    if let Some(mut problem) = missing_volume_problem(&query, ctx).await {
        if is_rebuild {
            problem.push_str(
                "; bring it back, or remove spec.restore until the cluster has started empty",
            );
        }
        return Err(NoData::NeedsUser(problem));
    }
    let server = client_for(&query, ctx).await.map_err(NoData::Waiting)?;
    let DataToRestore { selected, last_revision, message } = match origin {
        Some(origin) => {
            let repeated = Box::pin(repeat::select(&server, &query, origin)).await;
            repeated.map_err(|error| no_data(error, ctx))?
        }
        None => {
            select_first_data(&current.cluster, &server, &query, ctx, &mut history.start).await?
        }
    };
    let backup = reference(&selected.backup);
    pins::pin(&server, &backup).await.map_err(NoData::Waiting)?;
    // The ID of the last usable backup before the selected one. The status suggests it if the selected one cannot be
    // restored. It is not pinned.
    let older_backup_id = selected.previous;
    history.pinned_backup.pinned(&backup.id, older_backup_id, clock::now());
    let details = SelectedBackup {
        // If the backup was taken of a running etcd for `spec.adopt`, the message names that etcd instead.
        message: copy::message(current, &backup).unwrap_or(message),
        // The highest revision in any backup under the source cluster's name, not only in the selected one. The
        // restored cluster continues `REVISION_JUMP` above it, unless the spec keeps the revisions. That margin covers
        // later revisions that clients have seen, including those in change logs.
        highest: selected.highest_revision,
        // A hash of the request, by which later reconciles notice a changed spec.
        asked: restore::asked(&current.cluster, &ctx.memory.defaults),
        revision: last_revision,
    };
    Ok((backup, details))
}

/// Selects the data of a new cluster. `check` receives the warnings, and what a rebuild must write to the status.
async fn select_first_data(
    cluster: &Cluster,
    server: &SidecarClient,
    query: &BackupQuery,
    ctx: &BackupContext<'_>,
    check: &mut StartCheck,
) -> Result<DataToRestore, NoData> {
    let (selected, message, mut warnings);
    if if_no_backup::policy(cluster).is_some() {
        let survey = start::survey(server, query).await.map_err(|error| no_data(error, ctx))?;
        selected = Box::pin(start::select(cluster, query, &survey, ctx, check)).await?;
        message = selection::message_with_source(query, &selected);
        warnings = differences::warnings(cluster, &selected, Intent::Rebuild);
        warnings.extend(selected.warning.clone());
    } else {
        // For `Purpose::NewCluster`, the server selects earlier data if the change log lacks the requested revision.
        let answer = selection::select(server, query, Purpose::NewCluster).await;
        selected = answer.map_err(|error| no_data(error, ctx))?;
        message = selection::message(query, &selected);
        warnings = differences::warnings(cluster, &selected, Intent::Restore);
        warnings.extend(selection::warning(&selected));
    }
    // The revision at which the restore stops. With `None` it applies the whole change log.
    let last_revision = selection::last_revision(query, &selected);
    // A restore that stops at a revision leaves out later writes anyway, so it needs no warning about the old volumes.
    if last_revision.is_none() {
        warnings.extend(differences::kept_volumes_warning(cluster, &selected, ctx.caches));
    }
    let message = differences::with_warnings(message, &warnings);
    check.warnings = warnings;
    Ok(DataToRestore { selected, last_revision, message })
}

/// Decides whether a failed selection needs the user, or may succeed later.
fn no_data(error: SelectionError, ctx: &BackupContext<'_>) -> NoData {
    match error {
        // The store does not have the requested data in a usable form.
        SelectionError::Refused(why) => NoData::NeedsUser(why),
        // The server has answered with an HTTP error, for example because the store is unreachable.
        SelectionError::Failed(SidecarError::Refused { message, .. }) => NoData::Waiting(message),
        // There was no usable answer. `problem` looks for the cause in the server's pod.
        SelectionError::Failed(error) => {
            NoData::Waiting(RestoreServer { backups: ctx }.problem(&error.to_string()))
        }
    }
}

/// Returns the message for a repeat whose data is no longer available.
fn origin_problem(origin: &LastRestoreStatus, why: &str) -> String {
    let PinnedBackup { id, location, .. } = &origin.backup;
    format!(
        "the cluster started from backup {id} at {location}, which is not restored again: {why}"
    )
}
