//! Reads the last changes of the stored change log, and checks whether etcd has made them.
//!
//! The *change log* stores etcd's writes between backups, in *runs* that consist of *pieces*. A [`Position`] is a
//! revision with a hash of all changes up to it. An etcd that was emptied or restored may pass the log's last revision
//! before anything sees it. It then has other changes under the same revision numbers.

use std::collections::VecDeque;

use archive::{
    layout::ArchivePath,
    log::{self, PieceReader, Position, Run, RunId, RunInfo, Step},
    store::Store,
};
use etcd::{MAX_BEHIND, WatchEnd};
use futures::future::join_all;

use super::compare::readable;
use crate::error::BackupError;
use crate::members::source::ReachableMember;
use resend::{DeliveryLimit, Logged};

pub(crate) mod resend;

/// How many of the last revisions should be compared with etcd. One would not be enough: an application that fills an
/// emptied etcd again may end with the same write.
pub(crate) const WANTED_REVISIONS: usize = 100;
/// Fewer are compared if they are larger than this, so that the comparison stays quick.
pub(crate) const WANTED_BYTES: usize = 1 << 20;
/// A quiet etcd has a piece for each revision, and each piece costs a request.
const MOST_PIECES: usize = 8;
/// The most revisions that are compared, however many the pieces have.
const MOST_REVISIONS: usize = 1000;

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
    let logged = Logged { before: last.before, end: last.end, positions: &last.positions };
    match Box::pin(logged.compare(&member.client, &mut DeliveryLimit::default())).await {
        Ok(matched) => Ok(matched.is_none()),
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
