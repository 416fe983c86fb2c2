//! Separates a new backup from the change log of an earlier history.
//!
//! After a restore or a loss of data, etcd uses the log's revision numbers again for other changes. A log that is
//! running notices that, and begins a run that is marked as another history. If none has done so, the backup stores such
//! a run itself, without any changes: a *boundary*. Otherwise a restore would apply the earlier etcd's changes to this
//! backup, or this backup would hide that they are lost.

use archive::Error;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{RunId, RunInfo};
use archive::formats::manifest::EtcdId;
use archive::listing::log;
use archive::stores::Store;
use jiff::SignedDuration;

use super::{compare, log_end};
use crate::clock::{now, run_id::new_id};
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// Whether a backup needs a boundary.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Boundary {
    None,
    After(RunId),
    /// A failed check only gets a warning, because it needs a quorum, which a backup before a recovery lacks.
    IfEtcdHasLeftLog,
}

/// Stores the boundary, which the manifest of the next backup then names. `lock` is the time for which the store locks
/// each backup. The boundary is locked as long, because a restore of that backup needs it.
pub(crate) async fn store(
    boundary: Boundary,
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
    lock: Option<SignedDuration>,
) -> Result<(), Error> {
    let last_run = match boundary {
        Boundary::None => None,
        Boundary::After(run) => Some(run),
        Boundary::IfEtcdHasLeftLog => {
            compare::retried(|| last_run_if_left(store, archive, member)).await.flatten()
        }
    };
    let Some(last_run) = last_run else { return Ok(()) };
    // The ID sorts after `last_run` even if a clock is wrong, because the order of runs tells the histories apart.
    let (id, status) = (new_id(now(), Some(last_run)), &member.status);
    let boundary = RunInfo {
        // Where etcd is as the run starts. `after` is the revision before the run's first change.
        raft_index: status.raft_index,
        after: Some(status.revision.unsigned_abs()),
        is_other_history: true,
        ..RunInfo::new(id, archive, EtcdId(status.cluster_id.0))
    };
    let lock_until = lock.and_then(|lock| now().checked_add(lock).ok());
    boundary.write(store, archive, lock_until).await
}

/// The last run of the whole change log, if etcd has not written the log's end. A log that these credentials may not
/// list is an error, so that the caller warns: a restore may still apply that log.
async fn last_run_if_left(
    store: &dyn Store,
    archive: &ArchivePath,
    member: &ReachableMember,
) -> Result<Option<RunId>, BackupError> {
    let runs = log::list(store, archive).await?;
    let checked_until = None;
    let departure = log_end::departure(store, archive, &runs, member, checked_until).await?;
    Ok(departure.and(runs.last()).map(|run| run.id))
}
