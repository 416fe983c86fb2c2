//! Selects the data that the spec names.

use api::selection::Purpose;
use api::v1beta1::{LastRestoreStatus, PinnedBackup};
use planner::{BackupRef, RestoreSource};

use crate::apply::restore_server::RestoreServer;
use crate::apply::restore_source::no_data::NoData;
use crate::apply::restore_source::selection::Unselected;
use crate::apply::restore_source::server::server_for;
use crate::apply::restore_source::spec_query::{query, with_what_is_left};
use crate::apply::restore_source::volume::missing_volume;
use crate::apply::restore_source::{copy, differences, repeat, selection, start};
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::SidecarError;
use crate::observe::backups::reference;
use crate::observe::history::History;
use crate::observe::state::{ClusterState, SelectedBackup};
use crate::sidecar::pins;
use crate::spec::{if_no_backup, restore};

/// What the spec names, or else the data of `origin` in the same place.
pub(super) async fn from_spec(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    at: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    match (Box::pin(select(current, origin, at, history)).await, origin) {
        (Ok((backup, selected)), _) => (RestoreSource::Found { backup }, Some(selected)),
        (Err(NoData::Yet(why)), _) => (RestoreSource::Unresolved(why), None),
        (Err(NoData::Missing(why)), None) => (RestoreSource::Missing(why), None),
        (Err(NoData::Missing(why)), Some(origin)) => {
            (RestoreSource::Missing(origin_problem(origin, &why)), None)
        }
    }
}

/// Selects a backup, which from now on is not pruned.
async fn select(
    current: &ClusterState,
    origin: Option<&LastRestoreStatus>,
    at: &BackupContext<'_>,
    history: &mut History,
) -> Result<(BackupRef, SelectedBackup), NoData> {
    let query = query(current, at).map_err(NoData::Missing)?;
    let query = Box::pin(with_what_is_left(query, current, at)).await;
    let query = query.map_err(|error| NoData::Yet(error.message()))?;
    let is_from_git = if_no_backup::policy(&current.cluster).is_some();
    if let Some(mut problem) = missing_volume(&query, at).await {
        if is_from_git {
            problem.push_str(
                "; bring it back, or remove spec.restore until the cluster has started empty",
            );
        }
        return Err(NoData::Missing(problem));
    }
    let server = server_for(&query, at).await.map_err(NoData::Yet)?;
    let no_data = |unselected| match unselected {
        Unselected::Refused(why) => NoData::Missing(why),
        Unselected::Failed(SidecarError::Refused { message, .. }) => NoData::Yet(message),
        Unselected::Failed(error) => {
            NoData::Yet(RestoreServer { backups: at }.problem(&error.to_string()))
        }
    };
    let (selected, revision, message) = if let Some(origin) = origin {
        let repeated = Box::pin(repeat::select(&server, &query, origin)).await;
        let (selected, revision, message) = repeated.map_err(no_data)?;
        (selected, Some(revision), message)
    } else {
        let selected = if is_from_git {
            let survey = start::survey(&server, &query).await.map_err(no_data)?;
            Box::pin(start::select(&current.cluster, &query, &survey, at, &mut history.start))
                .await?
        } else {
            selection::select(&server, &query, Purpose::NewCluster).await.map_err(no_data)?
        };
        let revision = selection::last_revision(&query, &selected);
        let message = if is_from_git {
            selection::message_with_source(&query, &selected)
        } else {
            selection::message(&query, &selected)
        };
        let mut warnings = differences::warnings(&current.cluster, &selected, is_from_git);
        if revision.is_none() {
            warnings.extend(differences::unused_volumes(&current.cluster, &selected, at.caches));
        }
        let message = differences::with_warnings(message, &warnings);
        history.start.warnings = warnings;
        (selected, revision, message)
    };
    let backup = reference(&selected.backup);
    pins::pin(&server, &backup).await.map_err(NoData::Yet)?;
    history.pinned_backup.pinned(&backup.id, selected.previous, clock::now());
    let message = copy::message(current, &backup).unwrap_or(message);
    let asked = restore::asked(&current.cluster, &at.memory.defaults);
    Ok((backup, SelectedBackup { message, highest: selected.highest_revision, asked, revision }))
}

fn origin_problem(origin: &LastRestoreStatus, why: &str) -> String {
    let PinnedBackup { id, location, .. } = &origin.backup;
    format!(
        "the cluster started from backup {id} at {location}, which is not restored again: {why}"
    )
}
