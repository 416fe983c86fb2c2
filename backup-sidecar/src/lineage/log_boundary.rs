//! Separates a new backup from the change log of an earlier history.
//!
//! The *change log* stores etcd's writes between backups, in *runs*. After a restore or a loss of data, etcd uses the
//! log's revision numbers again for other changes. A log that is running notices that, and begins a run that is marked
//! as another history. If none has done so, the backup stores such a run itself, without any changes: a *boundary*.
//! Otherwise a restore would apply the earlier etcd's changes to this backup, or this backup would hide that they are
//! lost.

use archive::{
    Error,
    layout::ArchivePath,
    log::{self, RunId, RunInfo},
    manifest::EtcdId,
    store::Store,
};
use jiff::SignedDuration;

use super::{compare, log_end};
use crate::clock::{now, run_id::new_id};
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// Stores a boundary if etcd is behind the end of the archive's change log, or has other changes there.
///
/// A failed check only gets a warning, because it needs a quorum, which a backup before a recovery lacks.
pub(crate) async fn store_if_etcd_has_left_log(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    lock: Option<SignedDuration>,
) -> Result<(), Error> {
    let checked = compare::retried(|| last_run_if_left(store, archive, member)).await;
    // The outer `None` means that the check failed twice, and the inner one that no boundary is needed.
    let Some(Some(last_run)) = checked else { return Ok(()) };
    store_after(last_run, store, archive, member, lock).await
}

/// Stores a boundary after the log's `last_run`. The manifest of the next backup then names the boundary. `lock` is the
/// time for which the store locks each backup. The boundary is locked as long, because a restore of that backup needs
/// it.
pub(crate) async fn store_after(
    last_run: RunId,
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    lock: Option<SignedDuration>,
) -> Result<(), Error> {
    // The ID sorts after `last_run` even if a clock is wrong, because the order of runs tells the histories apart.
    let (id, status) = (new_id(now(), Some(last_run)), &member.status);
    let mut boundary = RunInfo {
        // Where etcd is as the run starts. `after` is the revision before the run's first change.
        raft_index: status.raft_index,
        after: Some(status.revision.unsigned_abs()),
        ..RunInfo::new(id, archive, EtcdId(status.cluster_id.0))
    };
    boundary.set_other_history();
    let lock_until = lock.and_then(|lock| now().checked_add(lock).ok());
    boundary.write_locked(store, archive, lock_until).await
}

/// The last run of the whole change log, if etcd has not written the log's end. A log that these credentials may not
/// list is an error, so that the caller warns: a restore may still apply that log.
async fn last_run_if_left(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
) -> Result<Option<RunId>, BackupError> {
    let runs = log::list(store, archive).await?;
    let is_behind = compare::why_behind_runs(&runs, member).await?.is_some();
    let has_left = is_behind || log_end::has_other_changes(store, archive, &runs, member).await?;
    Ok(runs.last().filter(|_| has_left).map(|run| run.id))
}
