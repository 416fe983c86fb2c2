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
use futures::future::join_all;
use tokio::time::timeout;

use super::compare::readable;
use crate::error::BackupError;
use crate::members::source::ReachableMember;

/// How many of the last revisions should be compared with etcd. One would not be enough: an application that fills an
/// emptied etcd again may end with the same write.
pub(crate) const WANTED_REVISIONS: usize = 100;
/// Fewer are compared if they are larger than this, so that the comparison stays quick.
pub(crate) const WANTED_BYTES: usize = 1 << 20;
/// A quiet etcd has a piece for each revision, and each piece costs a request.
const MOST_PIECES: usize = 8;
/// The most revisions that are compared, however many the pieces have.
const MOST_REVISIONS: usize = 1000;
const RESEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The changes in the log's last pieces.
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
        let runs = present_history(runs);
        let Some(tip) = log::tip(runs) else { return Ok(None) };
        let earlier_steps = steps_before(tip, runs);
        let earlier = earlier_steps.iter().map(|step| read_positions(store, archive, *step));
        let (last, earlier) = tokio::join!(read_positions(store, archive, tip), join_all(earlier));
        let (cluster, mut positions) = last?;
        // An earlier piece only improves the comparison, so one that fails or does not fit is no error.
        for (_, mut earlier) in earlier.into_iter().map_while(Result::ok) {
            if earlier.pop_back().as_ref() != positions.front() {
                break;
            }
            earlier.append(&mut positions);
            positions = earlier;
        }
        positions.drain(..positions.len().saturating_sub(MOST_REVISIONS));
        let (Some(&before), Some(&end)) = (positions.front(), positions.back()) else {
            return Ok(None);
        };
        Ok(Some(Self { run: tip.run, cluster, before, end, positions: positions.into() }))
    }

    /// Whether etcd has other changes at these revisions. Those that it has compacted are left out.
    async fn differ_in(&self, client: &MemberClient) -> Result<bool, WatchEnd> {
        let comparing_all = async {
            ensure_not_compacted(client, self.before).await?;
            self.differ_after(self.before, client).await
        };
        let oldest = match comparing_all.await {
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

/// The pieces that lead up to `tip`, last first, as far as they are worth reading.
fn steps_before(tip: Step, runs: &[Run]) -> Vec<Step> {
    let (mut steps, mut first, mut bytes) = (Vec::new(), tip.piece.first, 0);
    let is_below = |count: u64, limit: usize| usize::try_from(count).is_ok_and(|it| it < limit);
    while steps.len() + 1 < MOST_PIECES
        && is_below(tip.piece.last.saturating_sub(first), WANTED_REVISIONS)
    {
        let pieces = runs.iter().flat_map(|run| run.pieces.iter().map(|piece| (run.id, piece)));
        let mut with_changes = pieces.filter(|(_, piece)| !piece.name.is_empty());
        let previous = with_changes.rfind(|(_, piece)| piece.name.last.saturating_add(1) == first);
        let Some((run, piece)) = previous else { break };
        bytes = piece.size.saturating_add(bytes);
        if !is_below(bytes, WANTED_BYTES) {
            break;
        }
        steps.push(Step { piece: piece.name, run });
        first = piece.name.first;
    }
    steps
}

/// Returns the cluster ID of a piece, and its last positions.
async fn read_positions(
    store: &dyn Store,
    archive: &ArchivePath,
    step: Step,
) -> log::Result<(u64, VecDeque<Position>)> {
    let bytes = log::read_piece(store, archive, &step).await?;
    let mut reader = PieceReader::open(step.run, step.piece, &bytes[..])?;
    let mut positions: VecDeque<Position> = [reader.position()].into();
    while reader.next()?.is_some() {
        let at = reader.position();
        if positions.back() != Some(&at) {
            positions.push_back(at);
        }
        if positions.len() > MOST_REVISIONS {
            positions.pop_front();
        }
    }
    Ok((reader.etcd_cluster(), positions))
}

/// Fails with [`WatchEnd::Compacted`] if etcd has compacted a revision after `before`.
///
/// A watch alone would not show that: it may start at the compacted revision itself, and early releases of etcd 3.5
/// then omit that revision's deletions. Other errors are left to the caller's watch.
pub(crate) async fn ensure_not_compacted(
    client: &MemberClient,
    before: Position,
) -> Result<(), WatchEnd> {
    let any_key = [0];
    if !matches!(
        client.get_at(&any_key, before.revision.cast_signed()).await,
        Err(Error::Compacted)
    ) {
        return Ok(());
    }
    // Only the refusal of a watch names the compacted revision.
    let refusal = async { client.watch(before.revision).await?.next().await.map(drop) };
    timeout(RESEND_TIMEOUT, refusal).await.unwrap_or_else(|_| Err(timed_out()))
}

fn timed_out() -> WatchEnd {
    Error::Timeout("etcd did not resend the end of the log".to_owned()).into()
}

/// Whether a member that is not behind the log has made other changes than its last ones. False if they cannot be
/// compared for a reason that a retry would not change.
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
    let can_resend =
        status.leader.is_some() && revision.saturating_sub(last.before.revision) <= MAX_BEHIND;
    if status.cluster_id.0 != last.cluster || !can_resend {
        return Ok(false);
    }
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
