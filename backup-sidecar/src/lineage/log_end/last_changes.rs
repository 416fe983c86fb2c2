//! Reads the last changes of the stored change log, as the positions from which etcd can be asked to resend them.
//!
//! The *tip* is the last piece with changes.

use std::collections::VecDeque;

use archive::formats::layout::ArchivePath;
use archive::formats::log::{self, PieceReader, Position, Run, RunId, Step};
use archive::stores::Store;
use etcd::MAX_BEHIND;
use futures::future::join_all;

/// How many of the last revisions are compared with etcd. A few would not be enough: an application that fills an
/// emptied etcd again may end with the same writes.
pub(crate) const COMPARED_REVISIONS: u64 = 1000;
/// Fewer revisions are enough once they have this many bytes, so that the comparison stays quick.
pub(crate) const COMPARED_BYTES: u64 = 1 << 20;
/// This many are enough if etcd is far ahead, or has compacted the earlier ones.
pub(crate) const ENOUGH_REVISIONS: u64 = 100;
/// The number of pieces right before the tip that are always read. See [`thin_out`].
const NEAR_PIECES: usize = 8;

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
        let reads = earlier_steps.iter().map(|step| read_positions(store, archive, *step));
        let (of_tip, of_earlier) =
            tokio::join!(read_positions(store, archive, tip), join_all(reads));
        let (cluster, mut positions) = of_tip?;
        // Prepend the earlier pieces, last first. They only improve the comparison, so one that has failed is skipped.
        for (_, mut of_piece) in of_earlier.into_iter().flatten() {
            // A piece ends at the position where the next one starts, unless a piece in between was not read.
            let next = positions.front().copied();
            let shared = of_piece.pop_back_if(|at| Some(at.revision) == next.map(|it| it.revision));
            // Another hash at the same revision means that this piece is from another etcd.
            if shared.is_some() && shared != next {
                break;
            }
            of_piece.append(&mut positions);
            positions = of_piece;
        }
        positions.retain(|at| at.revision.saturating_add(COMPARED_REVISIONS) >= tip.piece.last);
        let (Some(&before), Some(&end)) = (positions.front(), positions.back()) else {
            return Ok(None);
        };
        Ok(Some(Self { run: tip.run, cluster, before, end, positions: positions.into() }))
    }
}

/// All pieces that lead up to `tip` without a gap, last first, each with its stored size.
pub(crate) fn pieces_before(tip: Step, runs: &[Run]) -> Vec<(Step, u64)> {
    let (mut found, mut first_revision) = (Vec::new(), tip.piece.first);
    let origin = log::origins(runs);
    let linked = runs.iter().rev().filter(|run| origin(run.id) == origin(tip.run));
    let pieces = linked.flat_map(|run| run.pieces.iter().rev().map(|piece| (run.id, piece)));
    for (run, piece) in pieces.filter(|(_, piece)| !piece.name.is_empty()) {
        // Pieces can overlap, as after a merge, so take only one that ends right before those found so far.
        if piece.name.last.saturating_add(1) == first_revision {
            found.push((Step { piece: piece.name, run }, piece.size));
            first_revision = piece.name.first;
        }
    }
    found
}

/// The newest pieces before `tip`, until they cover [`COMPARED_REVISIONS`] or [`COMPARED_BYTES`]. The piece that crosses
/// a limit is included, or a large one would leave only the tip to compare.
pub(super) fn steps_before(tip: Step, runs: &[Run]) -> Vec<Step> {
    let (mut steps, mut bytes) = (Vec::new(), 0);
    for (step, size) in pieces_before(tip, runs) {
        let later_revisions = tip.piece.last.saturating_sub(step.piece.last);
        if later_revisions > COMPARED_REVISIONS || bytes >= COMPARED_BYTES {
            break;
        }
        steps.push(step);
        bytes = size.saturating_add(bytes);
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
    // Always compare at least `ENOUGH_REVISIONS`. If that start is too far back, the caller gives up.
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

/// The runs since etcd was last restored or replaced. A new run cannot continue the earlier ones, even if the etcd that
/// wrote them comes back.
pub(super) fn present_history(runs: &[Run]) -> &[Run] {
    let begins_history = |run: &Run| run.info.as_ref().is_some_and(|info| info.is_other_history);
    runs.iter().rposition(begins_history).and_then(|first| runs.get(first..)).unwrap_or(runs)
}

#[cfg(test)]
mod tests {
    use archive::base::digest::Digest;
    use archive::formats::log::{Listed, PieceName, Place};
    use archive::formats::manifest::EtcdId;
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
        let mut info = archive::formats::log::RunInfo::new(second.id, &archive, EtcdId(7));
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
        assert_eq!(read_before_tip(&large), [8, 7, 6]);
        let very_large = [run(1, (2..=9).map(single), 2 * COMPARED_BYTES)];
        assert_eq!(read_before_tip(&very_large), [8]);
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
