//! Turns a database file into a data directory, which appears complete or not at all.

pub(crate) mod alarms;
pub(crate) mod child_process;
pub(crate) mod etcdutl;
mod fsync;
pub(crate) mod marker;
pub(crate) mod member;
pub(crate) mod workspace;

use std::path::Path;

use archive_reader::DatabaseFile;

use crate::{problem::RestoreError, stop_signals::StopSignals};
use etcdutl::Etcdutl;
use member::Member;
use workspace::Workspace;

/// Makes [`Workspace::data`] from a database. etcdutl uses only one core, so the database is checked meanwhile.
pub(crate) async fn create(
    etcdutl: &Etcdutl,
    workspace: &Workspace,
    database: &DatabaseFile,
    member: &Member,
    bump: Option<u64>,
    signals: &mut StopSignals,
) -> Result<(), RestoreError> {
    let restoring = etcdutl.restore(member, workspace, bump, database.size, signals);
    let is_urgent = |problem: &RestoreError| {
        matches!(problem, RestoreError::Stalled(_) | RestoreError::Signal(_))
    };
    database.check_during(restoring, is_urgent).await?;
    fault::point("restored");
    Ok(())
}

/// Syncs [`Workspace::data`] and gives it its final name.
pub(crate) fn publish(workspace: &Workspace, data_dir: &Path) -> Result<(), RestoreError> {
    fsync::sync_tree(&workspace.data())?;
    fault::point("marked");
    fsync::rename(&workspace.data(), data_dir)?;
    fault::point("renamed");
    Ok(())
}
