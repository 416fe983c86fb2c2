//! Times in logs whose writer did not record the jumps of its clock.

use std::sync::Arc;

use super::*;
use crate::fixture;
use crate::formats::log::{Change, Entry, Place, Row, RunInfo, Writer, compress, write_piece};
use crate::listing::log::StoredLog;
use crate::stores::Store;
use crate::stores::objects::Objects;

/// Two hours.
const OFF: i64 = 7200;

/// A piece, as the second and the revision of each mark.
type Marks<'a> = &'a [(i64, u64)];

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_700_000_000 + second).unwrap()
}

/// Stores runs that continue each other from revision 1. The time in a name never decreases within a run.
async fn stored(runs: &[&[Marks<'_>]]) -> StoredLog {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let archive = fixture::archive();
    let mut end: Option<Place> = None;
    for pieces in runs {
        let mut time = at(pieces[0][0].0);
        let run = RunId::new(time, 7);
        let mut position = end.as_ref().map_or(Position::begin(run, 1), Place::position);
        let info = RunInfo { continues: end, ..RunInfo::new(run, &archive, EtcdId(1)) };
        info.write(&*store, &archive, None).await.unwrap();
        for marks in *pieces {
            let mut writer = Writer::new(run, 1, position, time);
            for &(second, revision) in *marks {
                if revision > writer.last().revision {
                    let rows = vec![Row { deletes: false, value: "plum".into() }];
                    writer.add(&Entry::Change(Change { revision, rows, more: false })).unwrap();
                }
                let mark = Mark { asked: at(second), answered: at(second), revision };
                writer.add(&Entry::Mark(mark)).unwrap();
            }
            let piece = writer.finish().unwrap();
            (position, time) = (piece.end, piece.name.time);
            let (step, bytes) = (Step { piece: piece.name, run }, compress(piece.raw).await);
            write_piece(&*store, &archive, &step, bytes.unwrap(), None).await.unwrap();
        }
        end = Some(Place::new(run, &position));
    }
    StoredLog { store, archive }
}

/// The revision for this second, and whether the log vouches for it.
async fn found(source: &StoredLog, second: i64) -> (u64, bool) {
    let log = Log::read(source, "0e1f".to_owned(), Moment::Time(at(second))).await.unwrap();
    let (_, mark) = log.mark.unwrap();
    (mark.revision, log.clock_jump.is_none() && mark.answered >= at(second - 2))
}

#[tokio::test]
async fn a_clock_that_was_briefly_ahead_proves_no_idle_time() {
    let pieces: [Marks<'_>; 4] = [
        &[(0, 2), (10, 2)],
        &[(OFF + 11, 2), (OFF + 13, 3)],
        &[(OFF + 17, 3), (18, 3), (20, 4)],
        &[(21, 4), (23, 5)],
    ];
    let log = stored(&[&pieces]).await;
    assert_eq!(found(&log, 5).await, (2, true));
    assert_eq!(found(&log, 15).await, (2, false));
    assert_eq!(found(&log, 21).await, (4, false));
    assert_eq!(found(&log, OFF + 13).await, (3, false));
}

#[tokio::test]
async fn a_jump_back_is_found_many_pieces_later() {
    let ahead: Vec<_> = (2..300_u32).map(|it| [(OFF + i64::from(it), u64::from(it))]).collect();
    let mut pieces: Vec<Marks<'_>> = ahead.iter().map(|marks| &marks[..]).collect();
    assert_eq!(found(&stored(&[&pieces]).await, OFF + 9).await, (9, true));
    pieces.push(&[(300, 300)]);
    assert_eq!(found(&stored(&[&pieces]).await, OFF + 9).await, (9, false));
}

#[tokio::test]
async fn a_jump_back_is_reported_with_its_size_and_leaves_the_mark_as_it_is() {
    let source = stored(&[&[&[(100, 2)]], &[&[(40, 3)]]]).await;
    let log = Log::read(&source, "0e1f".to_owned(), Moment::Time(at(100))).await.unwrap();
    assert_eq!(log.mark.unwrap().1, Mark { asked: at(100), answered: at(100), revision: 2 });
    assert_eq!(log.clock_jump, Some(jiff::SignedDuration::from_secs(60)));
}

#[tokio::test]
async fn a_clock_that_is_behind_dates_nothing_before_the_log() {
    let same_run: [Marks<'_>; 2] = [&[(0, 2), (10, 2)], &[(11 - OFF, 2), (13 - OFF, 3)]];
    assert_eq!(found(&stored(&[&same_run]).await, 14 - OFF).await, (3, false));
    let next_run = stored(&[&same_run[..1], &same_run[1..]]).await;
    assert_eq!(found(&next_run, 14 - OFF).await, (3, false));
}

#[tokio::test]
async fn a_mark_from_after_its_piece_was_stored_proves_no_idle_time() {
    let years = 100 * 365 * 86_400;
    for (next, is_idle) in [(OFF, true), (years, false)] {
        let log = stored(&[&[&[(0, 2)]], &[&[(next, 2), (next + 1, 3)]]]).await;
        assert_eq!(found(&log, 60).await, (2, is_idle), "{next}");
    }
}
