//! Reads the last changes of the stored change log, and checks whether etcd has made them.
//!
//! The *change log* stores etcd's writes between backups, in *runs* that consist of *pieces*. A [`Position`] is a
//! revision with a hash of all changes up to it. An etcd that was emptied or restored may pass the log's last revision
//! before anything sees it. It then has other changes under the same revision numbers.

use std::collections::VecDeque;

use archive::{
    catalogue,
    inventory::Usability,
    layout::{ArchivePath, BackupId},
    log::{self, PieceReader, Position, Run, RunId, RunInfo, Step},
    store::Store,
};
use etcd::{MAX_BEHIND, WatchEnd};
use futures::future::join_all;

use super::compare::readable;
use crate::error::BackupError;
use crate::members::source::ReachableMember;
use resend::{DeliveryLimit, LoggedChanges, resends_compacted_deletions};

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
/// The start of the warnings about a comparison that is not possible.
const UNCHECKED: &str = "cannot check whether etcd still has the writes that only the change log";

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
/// compared for a reason that a retry would not change. It then warns, unless a backup has these changes too.
pub(crate) async fn has_other_changes(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
    member: &ReachableMember,
) -> Result<bool, BackupError> {
    match compare(store, archive, runs, member).await? {
        Compared::NoDifference => Ok(false),
        Compared::Different => Ok(true),
        Compared::Impossible(obstacle) => {
            if let Some(revision) = end_without_backup(store, archive, runs).await? {
                let (store, uid) = (store.name(), archive.uid());
                tracing::warn!(
                    "{UNCHECKED} in {store} holds, because {obstacle}; if etcd was emptied or restored, they can be \
                     read with --uid {uid} --at {revision}"
                );
            }
            Ok(false)
        }
        Compared::Unreadable(error) => {
            if end_without_backup(store, archive, runs).await?.is_some() {
                tracing::warn!("{UNCHECKED} in {} holds: {error}", store.name());
            }
            Ok(false)
        }
    }
}

/// The revision of the log's last change, if the last undamaged backup does not reach it. That backup is chosen by its
/// start, because a higher revision may be from an earlier history.
async fn end_without_backup(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
) -> Result<Option<u64>, BackupError> {
    let backups = readable(catalogue::list(store, archive).await)?.unwrap_or_default();
    let undamaged = backups.iter().filter(|backup| backup.flaw(None).is_none());
    let last = undamaged.map(|backup| backup.id).max_by_key(BackupId::start);
    Ok(last_revision(runs).filter(|logged| last.is_none_or(|id| id.revision() < *logged)))
}

/// The revision of the log's last change.
pub(crate) fn last_revision(runs: &[Run]) -> Option<u64> {
    log::tip(runs).map(|tip| tip.piece.last)
}

/// How etcd relates to the log's last changes.
enum Compared {
    /// etcd has made them, or no restore would apply them to its backups.
    NoDifference,
    Different,
    /// Why etcd cannot resend them, as the end of a sentence.
    Impossible(&'static str),
    /// Why they cannot be read from the store.
    Unreadable(log::Error),
}

async fn compare(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[Run],
    member: &ReachableMember,
) -> Result<Compared, BackupError> {
    let last = match LastChanges::read(store, archive, runs).await {
        Ok(Some(last)) => last,
        Ok(None) => return Ok(Compared::NoDifference),
        // `Usability::of` classifies only the errors that a retry would not fix.
        Err(log::Error::Store(error)) if Usability::of(&error).is_none() => {
            return Err(error.into());
        }
        Err(error) => return Ok(Compared::Unreadable(error)),
    };
    let status = &member.status;
    if status.cluster_id.0 != last.cluster {
        return Ok(Compared::NoDifference);
    }
    if status.leader.is_none() {
        return Ok(Compared::Impossible("etcd has no leader"));
    }
    let too_far = Compared::Impossible("etcd is too many revisions ahead of the log");
    // A watch that starts far back would slow etcd's writes down.
    if status.revision.unsigned_abs().saturating_sub(last.before.revision) > MAX_BEHIND {
        return Ok(too_far);
    }
    let logged = LoggedChanges {
        before: last.before,
        end: last.end,
        positions: &last.positions,
        compares_compacted_end: resends_compacted_deletions(&status.version),
    };
    Ok(match Box::pin(logged.compare(&member.client, &mut DeliveryLimit::default())).await {
        Ok(Some(_)) => Compared::NoDifference,
        Ok(None) => Compared::Different,
        Err(WatchEnd::Compacted { .. }) => Compared::Impossible("etcd has compacted them"),
        Err(WatchEnd::Behind { .. }) => too_far,
        Err(WatchEnd::TooLarge) => Compared::Impossible("a revision is too large to compare"),
        Err(WatchEnd::Missing { .. }) => Compared::Impossible("etcd has skipped revisions"),
        Err(WatchEnd::Failed(error)) => return Err(BackupError::new(error.reason(), error)),
    })
}

/// The runs since etcd was last restored or replaced. A new run belongs to that history, so it cannot continue an
/// earlier one, even if that etcd has returned.
fn present_history(runs: &[Run]) -> &[Run] {
    let begins_history = |run: &Run| run.info.as_ref().is_some_and(RunInfo::is_other_history);
    runs.iter().rposition(begins_history).and_then(|first| runs.get(first..)).unwrap_or(runs)
}

#[cfg(test)]
mod tests {
    use archive::log::{Listed, PieceName};
    use jiff::Timestamp;

    use super::*;

    /// A run whose pieces have these first and last revisions, and `size` bytes each.
    fn run(number: u32, pieces: impl IntoIterator<Item = (u64, u64)>, size: u64) -> Run {
        let time = Timestamp::UNIX_EPOCH;
        let listed =
            |(first, last)| Listed { name: PieceName { first, last, time }, size, modified: time };
        let pieces = pieces.into_iter().map(listed).collect();
        Run { id: RunId::new(time, number), info: None, pieces }
    }

    /// The first revision of each piece that is read besides the last one.
    fn read_before_tip(runs: &[Run]) -> Vec<u64> {
        steps_before(log::tip(runs).unwrap(), runs).iter().map(|step| step.piece.first).collect()
    }

    #[test]
    fn earlier_pieces_are_read_across_runs_up_to_a_limit_or_a_gap() {
        let single = |revision| (revision, revision);
        let quiet = [run(1, (2..=17).map(single), 10), run(2, (18..=20).map(single), 10)];
        assert_eq!(read_before_tip(&quiet), [19, 18, 17, 16, 15, 14, 13]);
        let busy = [run(1, [(2, 80), (81, 160), (161, 240)], 10)];
        assert_eq!(read_before_tip(&busy), [81]);
        let large = [run(1, (2..=9).map(single), 400_000)];
        assert_eq!(read_before_tip(&large), [8, 7]);
        let with_gap = [run(1, (2..=5).map(single), 10), run(2, (8..=9).map(single), 10)];
        assert_eq!(read_before_tip(&with_gap), [8]);
    }
}
