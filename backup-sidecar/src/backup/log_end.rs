//! Reads the last changes of the stored change log, and checks whether etcd has made them.
//!
//! The *change log* stores etcd's writes between backups, in *runs* that consist of *pieces*. A [`Position`] is a
//! revision with a hash of all changes up to it. An etcd that was emptied or restored may pass the log's last revision
//! before anything sees it. It then has other changes under the same revision numbers.

use std::collections::VecDeque;
use std::fmt::Display;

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

/// How many of the last revisions are compared with etcd. A few would not be enough: an application that fills an
/// emptied etcd again may end with the same writes.
pub(crate) const COMPARED_REVISIONS: u64 = 1000;
/// Fewer are compared if they are larger than this, so that the comparison stays quick.
pub(crate) const COMPARED_BYTES: u64 = 1 << 20;
/// This many are enough if etcd is far ahead, or has compacted the earlier ones.
pub(crate) const ENOUGH_REVISIONS: u64 = 100;
/// So many pieces right before the last one are all read. See [`thin_out`].
const NEAR_PIECES: usize = 8;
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
    /// Some positions from `before` to `end`, including both. The more there are, the more changes can still be
    /// compared after a compaction.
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
        let earlier_steps = thin_out(&steps_before(tip, runs));
        let earlier = earlier_steps.iter().map(|step| read_positions(store, archive, *step));
        let (last, earlier) = tokio::join!(read_positions(store, archive, tip), join_all(earlier));
        let (cluster, mut positions) = last?;
        // An earlier piece only improves the comparison, so one that fails or does not fit is no error.
        for (_, mut earlier) in earlier.into_iter().flatten() {
            // Adjacent pieces share one position, which must match. If a piece in between is unread, there is none.
            let next = positions.front().copied();
            let shared = earlier.pop_back_if(|at| Some(at.revision) == next.map(|it| it.revision));
            if shared.is_some() && shared != next {
                break;
            }
            earlier.append(&mut positions);
            positions = earlier;
        }
        positions.retain(|at| at.revision.saturating_add(COMPARED_REVISIONS) >= tip.piece.last);
        let (Some(&before), Some(&end)) = (positions.front(), positions.back()) else {
            return Ok(None);
        };
        Ok(Some(Self { run: tip.run, cluster, before, end, positions: positions.into() }))
    }
}

/// The pieces that lead up to `tip`, last first, until they cover [`COMPARED_REVISIONS`] or [`COMPARED_BYTES`].
fn steps_before(tip: Step, runs: &[Run]) -> Vec<Step> {
    let (mut steps, mut first, mut bytes) = (Vec::new(), tip.piece.first, 0);
    // Only runs with the same origin continue each other's hashes.
    let origin = log::origin(runs, tip.run);
    let linked = runs.iter().rev().filter(|run| log::origin(runs, run.id) == origin);
    let pieces = linked.flat_map(|run| run.pieces.iter().rev().map(|piece| (run.id, piece)));
    for (run, piece) in pieces.filter(|(_, piece)| !piece.name.is_empty()) {
        if piece.name.last.saturating_add(1) != first {
            continue;
        }
        bytes = piece.size.saturating_add(bytes);
        let has_enough = first.saturating_add(COMPARED_REVISIONS) <= tip.piece.last;
        if has_enough || bytes >= COMPARED_BYTES {
            break;
        }
        steps.push(Step { piece: piece.name, run });
        first = piece.name.first;
    }
    steps
}

/// Chooses which of the pieces to read, because a quiet etcd has a piece for each revision and each costs a request.
///
/// The comparison starts at the farthest piece, and the hash at the log's end covers all changes from there. The others
/// are starting points in case etcd has compacted that one. Beyond the near ones, their distances double.
fn thin_out(last_first: &[Step]) -> Vec<Step> {
    let is_read = |distance: usize| {
        distance <= NEAR_PIECES || distance.is_power_of_two() || distance == last_first.len()
    };
    (1..)
        .zip(last_first)
        .filter(|(distance, _)| is_read(*distance))
        .map(|(_, step)| *step)
        .collect()
}

/// Chooses the position after which etcd should resend its changes. `present` is etcd's revision.
///
/// A watch cannot start more than [`MAX_BEHIND`] revisions back. So if etcd is far ahead, fewer changes are compared.
pub(crate) fn first_to_compare(positions: &[Position], present: u64) -> Option<Position> {
    // Leaves room for the writes that arrive before the watch has caught up.
    let within_reach = present.saturating_sub(MAX_BEHIND - COMPARED_REVISIONS);
    // If even this is out of reach, the caller gives up, because too few changes would prove little.
    let latest_start = positions.last()?.revision.saturating_sub(ENOUGH_REVISIONS);
    positions.iter().copied().find(|at| at.revision >= within_reach.min(latest_start))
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
        positions.pop_front_if(|it| it.revision.saturating_add(COMPARED_REVISIONS) < at.revision);
    }
    Ok((reader.etcd_cluster(), positions))
}

/// Whether the member's changes differ from the log's last ones. The member must not be behind the log.
///
/// False if they cannot be compared for a reason that a retry would not change. It then warns, unless a backup has
/// these changes too.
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
                warn_unchecked(store, archive, obstacle, revision);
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

/// Warns that the log's changes up to `revision` were not compared with etcd, and that no backup has them.
pub(crate) fn warn_unchecked(
    store: &dyn Store,
    archive: &ArchivePath,
    obstacle: impl Display,
    revision: u64,
) {
    let (store, uid) = (store.name(), archive.uid());
    tracing::warn!(
        "{UNCHECKED} in {store} holds, because {obstacle}; if etcd was emptied or restored, they can be read with \
         --uid {uid} --at {revision}"
    );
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
    let present = status.revision.unsigned_abs();
    let before = first_to_compare(&last.positions, present).unwrap_or(last.before);
    // A watch that starts far back would slow etcd's writes down.
    if present.saturating_sub(before.revision) > MAX_BEHIND {
        return Ok(too_far);
    }
    let logged = LoggedChanges {
        before,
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
    use archive::{
        digest::Digest,
        log::{Listed, PieceName, Place},
        manifest::EtcdId,
    };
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

    /// The two runs, with the second one continuing the first.
    fn linked(first: Run, mut second: Run) -> [Run; 2] {
        let archive = ArchivePath::new("default", "kv", "u1").unwrap();
        let mut info = RunInfo::new(second.id, &archive, EtcdId(7));
        info.continues = Some(Place::new(first.id, &position(0)));
        second.info = Some(info);
        [first, second]
    }

    fn position(revision: u64) -> Position {
        Position { revision, chain: Digest::of(b"") }
    }

    fn single(revision: u64) -> (u64, u64) {
        (revision, revision)
    }

    /// The first revision of each piece that is read besides the last one.
    fn read_before_tip(runs: &[Run]) -> Vec<u64> {
        let steps = thin_out(&steps_before(log::tip(runs).unwrap(), runs));
        steps.iter().map(|step| step.piece.first).collect()
    }

    #[test]
    fn ever_fewer_pieces_are_read_up_to_the_farthest_one_within_the_limits() {
        let quiet = [run(1, (2..=2000).map(single), 10)];
        let distances: Vec<_> = read_before_tip(&quiet).iter().map(|first| 2000 - first).collect();
        assert_eq!(distances, [1, 2, 3, 4, 5, 6, 7, 8, 16, 32, 64, 128, 256, 512, 1000]);
        let busy = [run(1, [(2, 800), (801, 1600), (1601, 2400)], 10)];
        assert_eq!(read_before_tip(&busy), [801]);
        let large = [run(1, (2..=9).map(single), 400_000)];
        assert_eq!(read_before_tip(&large), [8, 7]);
    }

    #[test]
    fn pieces_of_an_earlier_run_are_read_only_if_the_last_run_continues_it() {
        let earlier = || run(1, (2..=5).map(single), 10);
        let from = |first| run(2, (first..=8).map(single), 10);
        assert_eq!(read_before_tip(&linked(earlier(), from(6))), [7, 6, 5, 4, 3, 2]);
        assert_eq!(read_before_tip(&[earlier(), from(6)]), [7, 6]);
        assert_eq!(read_before_tip(&linked(earlier(), from(7))), [7]);
    }

    #[test]
    fn fewer_changes_are_compared_if_etcd_is_far_ahead() {
        let positions: Vec<_> = (4000..=5000).map(position).collect();
        let first = |present| first_to_compare(&positions, present).unwrap().revision;
        assert_eq!([5000, 13_000, 13_500, 14_900].map(first), [4000, 4000, 4500, 4900]);
    }
}
