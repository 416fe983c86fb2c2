//! Scans of pieces that are written here.

use archive::formats::log::{Change, Mark, Position, Row, RunId, Writer};
use archive::listing::log::Source;
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream, stream::BoxStream};

use super::*;

struct Stored(BTreeMap<Step, Bytes>);

#[async_trait]
impl Source for Stored {
    async fn runs(&self) -> archive::Result<Vec<Run>> {
        Ok(Vec::new())
    }

    async fn piece(
        &self,
        step: &Step,
    ) -> archive::Result<BoxStream<'static, archive::Result<Bytes>>> {
        Ok(stream::iter([Ok(self.0[step].clone())]).boxed())
    }
}

/// Each piece is one revision, starting at 1: its number of deletions, and the second of its mark if it has one.
/// Returns the revision and the second of each change.
async fn scanned(pieces: &[(usize, Option<i64>)]) -> Vec<(u64, i64)> {
    let (run, mut stored) = (RunId::new(Timestamp::UNIX_EPOCH, 1), Stored(BTreeMap::new()));
    let mut position = Position::begin(run, 0);
    for (revision, &(deletions, mark)) in (1..).zip(pieces) {
        let mut writer = Writer::new(run, 1, position, Timestamp::UNIX_EPOCH);
        let row = Row { deletes: true, value: Bytes::from_static(b"\x0a\x01k") };
        for change in Change::cut(revision, vec![row; deletions]) {
            writer.add(&Entry::Change(change)).unwrap();
        }
        if let Some(time) = mark.map(|second| Timestamp::from_second(second).unwrap()) {
            writer.add(&Entry::Mark(Mark { asked: time, answered: time, revision })).unwrap();
        }
        let piece = writer.finish().unwrap();
        position = piece.end;
        stored.0.insert(Step { piece: piece.name, run }, log::compress(piece.raw).await.unwrap());
    }
    let (steps, folder) =
        (stored.0.keys().copied().collect::<Vec<_>>(), tempfile::tempdir().unwrap());
    let pieces = Pieces::download(&stored, steps.clone(), folder.path(), EtcdId(1)).await.unwrap();
    let mut found = Vec::new();
    let add = |record: Record, time: Timestamp| {
        found.push((record.mod_revision, time.as_second()));
        Ok(())
    };
    let damaged = Scan { pieces, steps, wanted: 1..=u64::MAX }.run(&Wanted::key(b"k", false), add);
    assert!(damaged.unwrap().is_empty());
    found
}

#[tokio::test]
async fn changes_wait_in_order_for_a_mark_that_comes_many_pieces_later() {
    let pieces = [(1, Some(10)), (1, None), (1, None), (1, None), (1, None), (1, Some(20))];
    assert_eq!(scanned(&pieces).await, [(1, 10), (2, 20), (3, 20), (4, 20), (5, 20), (6, 20)]);
}

#[tokio::test]
async fn a_piece_with_more_changes_than_fit_into_memory_loses_none() {
    let many = 2 * BUDGET / size_of::<Record>();
    let found = scanned(&[(1, Some(10)), (many, None), (1, Some(20))]).await;
    assert!(found == [vec![(1, 10)], vec![(2, 20); many], vec![(3, 20)]].concat());
}
