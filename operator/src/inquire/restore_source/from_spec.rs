//! Selects the backup that a Cluster's spec names, and pins it.
//!
//! The restore server is asked in one of three ways:
//!
//! - Normally it selects what `spec.restore` names, or the backup that it took of a running etcd for `spec.adopt`.
//! - In a search, it reports all that the stores hold under the cluster's name, and [`start`] decides whether to restore
//!   that, to wait or to start without it.
//! - In a repeat, it selects the same data as in the restore that created the cluster.

use std::sync::Arc;

use api::resources::{PinnedBackup, status::LastRestoreStatus};
use api::sidecar_protocol::Purpose;
use kube::ResourceExt;
use planner::{BackupRef, RestoreSource};

use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::inquire::restore_source::differences::Intent;
use crate::inquire::restore_source::no_data::NoData;
use crate::inquire::restore_source::selection::DataToRestore;
use crate::inquire::restore_source::server::client_for;
use crate::inquire::restore_source::spec_query::{query, without_missing_parts};
use crate::inquire::restore_source::volume::missing_volume_problem;
use crate::inquire::restore_source::{
    consent, copy, differences, repeat, revisions, selection, start,
};
use crate::observe::answers::SelectedBackup;
use crate::observe::backups::archive::reference;
use crate::observe::backups::start::StartCheck;
use crate::observe::state::ClusterState;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::pins;
use crate::sidecar::pins::BackupPin;
use crate::spec::restore::BackupQuery;
use crate::spec::{restore, source};

/// Returns the backup for the planner and its details for the status, or why there is no backup. `origin` is set only
/// in a repeat.
pub(super) async fn from_spec(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    ctx: &BackupContext<'_>,
    pin: &mut BackupPin,
    check: &mut StartCheck,
) -> (RestoreSource, Option<SelectedBackup>) {
    match (Box::pin(select_and_pin(current, origin, ctx, pin, check)).await, origin) {
        (Ok((backup, selected)), _) => (RestoreSource::Found { backup }, Some(selected)),
        (Err(NoData::Waiting(why)), _) => (RestoreSource::Unresolved(why), None),
        (Err(NoData::NeedsUser(why)), None) => (RestoreSource::Missing(why), None),
        (Err(NoData::NeedsUser(why)), Some(origin)) => {
            (RestoreSource::Missing(origin_problem(origin, &why)), None)
        }
    }
}

/// Selects the backup and pins it. `pin` remembers that for later reconciles.
async fn select_and_pin(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    ctx: &BackupContext<'_>,
    pin: &mut BackupPin,
    check: &mut StartCheck,
) -> Result<(BackupRef, SelectedBackup), NoData> {
    let (query, data) = match origin {
        Some(origin) => {
            let (query, server) = Box::pin(connect(current, ctx)).await?;
            let repeated = Box::pin(repeat::select(&server, &query, origin)).await;
            (query, repeated.map_err(|error| error.into_no_data(ctx))?)
        }
        None => Box::pin(select_first_data(current, ctx, check)).await?,
    };
    let DataToRestore { selected, last_revision, message } = data;
    let server = client_for(&query, ctx).await.map_err(NoData::Waiting)?;
    let backup = reference(&selected.backup);
    pins::pin(&server, &backup).await.map_err(NoData::Waiting)?;
    // The ID of the last usable backup before the selected one. The status suggests it if the selected one cannot be
    // restored. It is not pinned.
    let older_backup_id = selected.previous;
    pin.pinned(&backup.id, older_backup_id, clock::now());
    let uid = current.cluster.uid().unwrap_or_default();
    // A repeat needs other revisions than the restore before it.
    let by = origin.map_or_else(|| uid.clone(), |last| format!("{uid}-after-{}", last.revision));
    let used = revisions::reserve(&current.cluster, &server, &selected.backup, &by);
    let used = Box::pin(used).await.map_err(NoData::Waiting)?;
    let details = SelectedBackup {
        message: copy::message(current, &backup).unwrap_or(message),
        // The highest revision under the source cluster's name, not only in the selected backup. The restored cluster
        // continues `REVISION_JUMP` above it, unless the spec keeps the revisions. That margin covers later revisions
        // that clients have seen, including those in change logs.
        highest: selected.highest_revision.max(used),
        asked: restore::asked(&current.cluster, &ctx.memory.defaults),
        revision: last_revision,
    };
    Ok((backup, details))
}

async fn connect(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
) -> Result<(BackupQuery, Arc<SidecarClient>), NoData> {
    let query = query(current, ctx).map_err(NoData::NeedsUser)?;
    let query = Box::pin(without_missing_parts(query, current, ctx)).await;
    let query = query.map_err(|error| NoData::Waiting(error.message()))?;
    if let Some(problem) = missing_volume_problem(&query, ctx).await {
        return Err(NoData::NeedsUser(problem));
    }
    let server = client_for(&query, ctx).await.map_err(NoData::Waiting)?;
    Ok((query, server))
}

/// Selects the data of a new cluster. `check` receives the warnings, and what must be written to the status or asked.
async fn select_first_data(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
    check: &mut StartCheck,
) -> Result<(BackupQuery, DataToRestore), NoData> {
    let cluster = &*current.cluster;
    let (query, selected, message, mut warnings);
    if source::search(cluster).is_some() {
        (query, selected) = Box::pin(start::select(current, ctx, check)).await?;
        message = selection::message_with_source(&query, &selected);
        warnings = differences::warnings(cluster, &selected, Intent::Rebuild);
        warnings.extend(selected.warning.clone());
    } else {
        let server;
        (query, server) = Box::pin(connect(current, ctx)).await?;
        // For `Purpose::NewCluster`, the server selects earlier data if the change log lacks the requested revision.
        let answer = selection::select(&server, &query, Purpose::NewCluster).await;
        selected = answer.map_err(|error| error.into_no_data(ctx))?;
        consent::require(cluster, &query, &selected, check)?;
        message = selection::message(&query, &selected);
        warnings = differences::warnings(cluster, &selected, Intent::Restore);
        warnings.extend(selection::warning(&selected));
    }
    let last_revision = selection::last_revision(&query, &selected);
    let message = differences::with_warnings(message, &warnings);
    check.warnings = warnings;
    Ok((query, DataToRestore { selected, last_revision, message }))
}

fn origin_problem(origin: &LastRestoreStatus, why: &str) -> String {
    let PinnedBackup { id, location, .. } = &origin.backup;
    format!(
        "the cluster started from backup {id} at {location}, which is not restored again: {why}"
    )
}
