//! Reads the last changes of the stored change log, and checks whether etcd has made them.
//!
//! The *change log* stores etcd's writes between backups, in *runs* that consist of *pieces*. A [`Position`] is a
//! revision with a hash of all changes up to it. An etcd that was emptied or restored may pass the log's last revision
//! before anything sees it. It then has other changes under the same revision numbers.

use std::collections::VecDeque;
use std::time::Duration;

use archive::{
    layout::ArchivePath,
    log::{self, Change, PieceReader, Position, Row, Run, RunId, RunInfo, Step},
    store::Store,
};
use etcd::{Error, MAX_BEHIND, MemberClient, Revision, WatchEnd};
use tokio::time::timeout;

use super::compare::readable;
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// The most revisions of the last piece that are compared with etcd.
const COMPARED: usize = 1000;
const RESEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The end of the log's last piece with changes.
pub(crate) struct LastChanges {
    pub(crate) run: RunId,
    /// The cluster ID of the etcd that made them.
    pub(crate) cluster: u64,
    /// The position before the first of them.
    pub(crate) before: Position,
    pub(crate) end: Position,
    /// The positions from `before` to `end`.
    pub(crate) positions: Vec<Position>,
}

impl LastChanges {
    /// `None` if the log has no changes since etcd was last restored or replaced.
    pub(crate) async fn read(
        store: &dyn Store,
        archive: &ArchivePath,
        runs: &[Run],
    ) -> log::Result<Option<Self>> {
        let Some(Step { run, piece }) = log::tip(present_history(runs)) else { return Ok(None) };
        let bytes = log::read_piece(store, archive, &Step { piece, run }).await?;
        let mut reader = PieceReader::open(run, piece, &bytes[..])?;
        let mut last: VecDeque<Position> = [reader.position()].into();
        while reader.next()?.is_some() {
            let at = reader.position();
            if last.back() != Some(&at) {
                last.push_back(at);
            }
            if last.len() > COMPARED {
                last.pop_front();
            }
        }
        let (Some(&before), Some(&end)) = (last.front(), last.back()) else { return Ok(None) };
        Ok(Some(Self { run, cluster: reader.etcd_cluster(), before, end, positions: last.into() }))
    }

    /// Whether etcd has other changes at these revisions. Those that it has compacted are left out.
    async fn differ_in(&self, client: &MemberClient) -> Result<bool, WatchEnd> {
        let oldest = match self.differ_after(self.before, client).await {
            Err(WatchEnd::Compacted { oldest }) => oldest,
            compared => return compared,
        };
        match self.positions.iter().find(|at| at.revision == oldest) {
            Some(&start) => self.differ_after(start, client).await,
            None => Ok(false),
        }
    }

    /// Has etcd resend its changes from `at` to the end, and compares their hash with the log's.
    async fn differ_after(
        &self,
        mut at: Position,
        client: &MemberClient,
    ) -> Result<bool, WatchEnd> {
        let mut watch = client.watch(at.revision.saturating_add(1)).await?;
        while at.revision < self.end.revision {
            let resent = watch.next().await?;
            for revision in resent.iter().filter(|it| it.revision <= self.end.revision) {
                // The watch has already checked that the revisions are consecutive.
                at = at.after(&change(revision)).unwrap_or(at);
            }
        }
        Ok(at != self.end)
    }
}

/// Whether the member has passed the end of the log with other changes than the log has. False if they cannot be
/// compared, in the cases in which the log's writer could not compare them either.
pub(super) async fn has_other_changes(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
    member: &ReachableMember,
) -> Result<bool, BackupError> {
    let last = match LastChanges::read(store, archive, runs).await {
        Ok(last) => last,
        // No restore applies a piece that is damaged or unreadable.
        Err(log::Error::Store(error)) => readable(Err(error))?,
        Err(_) => None,
    };
    let Some(last) = last else { return Ok(false) };
    let status = &member.status;
    let revision = status.revision.unsigned_abs();
    // A watch needs a leader, and one that starts far back would slow etcd's writes down.
    let can_resend = status.leader.is_some()
        && revision >= last.end.revision
        && revision - last.before.revision <= MAX_BEHIND;
    if status.cluster_id.0 != last.cluster || !can_resend {
        return Ok(false);
    }
    let timed_out = || Error::Timeout("etcd did not resend the end of the log".to_owned()).into();
    let compared = timeout(RESEND_TIMEOUT, Box::pin(last.differ_in(&member.client))).await;
    match compared.unwrap_or_else(|_| Err(timed_out())) {
        Ok(differ) => Ok(differ),
        Err(WatchEnd::Failed(error)) => Err(BackupError::new(error.reason(), error)),
        // etcd no longer has these revisions, or they are too many or too large.
        Err(_) => Ok(false),
    }
}

/// The runs since etcd was last restored or replaced. A new run belongs to that history, so it cannot continue an
/// earlier one, even if that etcd has returned.
fn present_history(runs: &[Run]) -> &[Run] {
    let begins_history = |run: &Run| run.info.as_ref().is_some_and(RunInfo::is_other_history);
    runs.iter().rposition(begins_history).and_then(|first| runs.get(first..)).unwrap_or(runs)
}

/// Converts a revision to the log's form, without copying its values.
pub(crate) fn change(revision: &Revision) -> Change {
    let rows = revision.changes.iter();
    let rows = rows.map(|change| Row { deletes: change.deletes, value: change.stored.clone() });
    Change { revision: revision.revision, rows: rows.collect(), more: false }
}
