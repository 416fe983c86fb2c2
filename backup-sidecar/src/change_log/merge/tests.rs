//! Merging loses nothing, and reads each piece once.

use std::sync::atomic::Ordering;

use archive::formats::log::{Change, Entry, Mark, Row, path};
use archive::stores::objects::Objects;

use super::*;
pub(in crate::change_log) use mortal::Mortal;

mod mortal;

fn at(second: u64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + i64::try_from(second).unwrap()).unwrap()
}

fn archive() -> ArchivePath {
    ArchivePath::new("shop", "kv", "u1").unwrap()
}

/// Writes a piece with `revisions` revisions after the position `from`.
async fn piece(
    store: &dyn Store,
    run: RunId,
    from: Position,
    revisions: u64,
    second: u64,
) -> Position {
    let mut writer = Writer::new(run, 7, from, at(second));
    let last = from.revision + revisions;
    for revision in from.revision + 1..=last {
        let value = revision.to_be_bytes().to_vec().into();
        let rows = vec![Row { deletes: false, value }];
        writer.add(&Entry::Change(Change { revision, rows, more: false })).unwrap();
    }
    let mark = Mark { asked: at(second), answered: at(second), revision: last };
    writer.add(&Entry::Mark(mark)).unwrap();
    let piece = writer.finish().unwrap();
    let key = run.piece(&archive(), &piece.name).unwrap();
    assert_eq!(
        store.put_if_absent(&key, piece.raw_in_gzip().await, None).await.unwrap(),
        Put::Created
    );
    piece.end
}

trait InGzip {
    async fn raw_in_gzip(&self) -> bytes::Bytes;
}

impl InGzip for log::Piece {
    async fn raw_in_gzip(&self) -> bytes::Bytes {
        compress(self.raw.clone()).await.unwrap()
    }
}

async fn the_run(store: &Objects) -> Run {
    let [run] = archive::listing::log::list(store, &archive()).await.unwrap().try_into().unwrap();
    run
}

async fn merge_all(store: &Objects) -> usize {
    let (run, mut gone) = (the_run(store).await, 0);
    for group in plan(&run) {
        gone += merge_and_delete(store, run.id, &group).await.unwrap();
    }
    gone
}

async fn merge_and_delete(store: &dyn Store, run: RunId, group: &[Listed]) -> log::Result<usize> {
    let gone = merge(store, &archive(), run, group, None).await?;
    let keys: Vec<_> = gone.iter().map(|name| run.piece(&archive(), name).unwrap()).collect();
    archive::deleting::log::delete(store, &keys).await?;
    Ok(keys.len())
}

async fn changes(store: &Objects) -> Vec<u64> {
    let run = the_run(store).await;
    let last = run.pieces.iter().map(|piece| piece.name.last).max().unwrap();
    let mut revisions = Vec::new();
    let mut place = None;
    for step in path(&[run], 0, last).unwrap() {
        let key = step.run.piece(&archive(), &step.piece).unwrap();
        let bytes = store
            .get(&key, archive::stores::Span::ALL)
            .await
            .unwrap()
            .bytes(1 << 20)
            .await
            .unwrap();
        let mut reader = PieceReader::open(step.run, step.piece, &bytes[..]).unwrap();
        assert!(place.is_none_or(|place| place == reader.position()));
        while let Some(entry) = reader.next().unwrap() {
            if let Entry::Change(change) = entry {
                revisions.push(change.revision);
            }
        }
        place = Some(reader.position());
    }
    revisions
}

#[tokio::test]
async fn small_pieces_become_one_and_no_change_is_lost() {
    let (store, run) = (Objects::memory(), RunId::new(at(0), 1));
    let mut end = Position::begin(run, 0);
    for second in 1..=20 {
        // Every third has no changes.
        end = piece(&store, run, end, u64::from(second % 3 > 0) * 2, second).await;
    }
    let before = changes(&store).await;
    assert_eq!(before, (1..=28).collect::<Vec<_>>());
    assert_eq!(merge_all(&store).await, 20);
    assert_eq!(changes(&store).await, before);
    let name = the_run(&store).await.pieces[0].name;
    assert_eq!(name, PieceName { first: 1, last: 28, time: at(20) });
    assert_eq!(merge_all(&store).await, 0);
}

#[tokio::test]
async fn of_pieces_without_changes_the_first_and_the_last_stay() {
    let (store, run) = (Objects::memory(), RunId::new(at(0), 1));
    let mut end = Position::begin(run, 7);
    for minute in 1..=9 {
        end = piece(&store, run, end, 0, minute * 60).await;
    }
    assert_eq!(merge_all(&store).await, 7);
    let names: Vec<_> = the_run(&store).await.pieces.iter().map(|piece| piece.name).collect();
    assert_eq!(names, [60, 540].map(|second| PieceName { first: 8, last: 7, time: at(second) }));
}

#[tokio::test]
async fn what_a_kill_has_left_beside_the_merged_piece_does_no_harm() {
    let (store, run) = (Objects::memory(), RunId::new(at(0), 1));
    let mut end = Position::begin(run, 0);
    for second in 1..=9 {
        end = piece(&store, run, end, 2, second).await;
    }
    let all = the_run(&store).await.pieces;
    let [first, second] = [0, 1].map(|place| run.piece(&archive(), &all[place].name).unwrap());
    let mut left = Vec::new();
    for key in [first, second] {
        let bytes = store
            .get(&key, archive::stores::Span::ALL)
            .await
            .unwrap()
            .bytes(1 << 20)
            .await
            .unwrap();
        left.push((key, bytes));
    }
    merge_all(&store).await;
    for (key, bytes) in left {
        store.put_if_absent(&key, bytes, None).await.unwrap();
    }
    assert_eq!(changes(&store).await, (1..=18).collect::<Vec<_>>());
    end = piece(&store, run, end, 2, 10).await;
    merge_all(&store).await;
    assert_eq!(changes(&store).await, (1..=end.revision).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_group_ends_before_a_gap_and_before_a_large_or_merged_piece() {
    let piece = |first, last, second, size| Listed {
        name: PieceName { first, last, time: at(second) },
        size,
        modified: at(second),
    };
    let run = RunId::new(at(0), 1);
    let pieces = vec![
        piece(1, 2, 1, 9),
        piece(3, 4, 2, 9),
        piece(7, 8, 4, 9),
        piece(9, 10, 5, 9),
        piece(11, 12, 6, MERGED_SIZE),
        piece(13, 14, 7, 9),
        piece(15, 16, 400, 9),
        piece(17, 18, 401, 9),
        piece(19, 20, 402, 9),
    ];
    let groups = plan(&Run { id: run, info: None, pieces });
    let firsts = |group: &Vec<Listed>| group.iter().map(|one| one.name.first).collect::<Vec<_>>();
    assert_eq!(groups.iter().map(firsts).collect::<Vec<_>>(), [[1, 3], [7, 9], [17, 19]]);
}

#[tokio::test]
async fn killed_between_any_two_calls_a_merge_loses_nothing_and_the_next_one_ends_it() {
    for calls in 0..14 {
        let store = Mortal::store();
        let run = RunId::new(at(0), 1);
        let mut end = Position::begin(run, 0);
        for second in 1..=12 {
            end = piece(&store, run, end, second % 4, second).await;
        }
        let before = changes(&store.store).await;
        store.left.store(calls, Ordering::SeqCst);
        for group in plan(&the_run(&store.store).await) {
            let merged = merge_and_delete(&store, run, &group).await;
            assert_eq!(merged.is_ok(), calls == 13, "{calls}: {merged:?}");
        }
        assert_eq!(changes(&store.store).await, before, "after {calls} calls");
        piece(&*store.store, run, end, 2, 13).await;
        merge_all(&store.store).await;
        let all = (1..=end.revision + 2).collect::<Vec<_>>();
        assert_eq!(changes(&store.store).await, all, "after {calls} calls");
    }
}
