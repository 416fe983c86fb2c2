//! Runs and pieces in a store, and the way through them.

use std::sync::Arc;

use serde_json::Map;

use super::*;
use crate::fixture;
use crate::formats::layout::ArchivePath;
use crate::formats::manifest::EtcdId;
use crate::listing::catalogue;
use crate::listing::log::list;
use crate::stores::Store;
use crate::stores::objects::Objects;

fn archive() -> ArchivePath {
    ArchivePath::new("prod", "orders", "u1").unwrap()
}

fn info(run: RunId, continues: Option<Place>) -> RunInfo {
    let new = RunInfo::new(run, &archive(), EtcdId(CLUSTER));
    RunInfo { raft_index: 9, writer: "quince-0".into(), continues, ..new }
}

async fn put(store: &dyn Store, pieces: &[Stored]) {
    for Stored { run, name, raw } in pieces {
        let key = run.piece(&archive(), name).unwrap();
        store.put_if_absent(&key, compress(raw.clone()).await.unwrap(), None).await.unwrap();
    }
}

#[test]
fn the_flags_of_a_run_are_stored_only_if_set_and_an_invalid_one_is_unset() {
    let plain = info(run(1), None);
    let both = RunInfo { is_clock_checked: true, is_other_history: true, ..plain.clone() };
    let mut stored = serde_json::json!(plain);
    assert!(stored.get("clockChecked").is_none() && stored.get(OTHER_HISTORY).is_none());
    (stored["clockChecked"], stored[OTHER_HISTORY]) = (true.into(), true.into());
    assert_eq!(serde_json::json!(both), stored);
    assert_eq!(serde_json::from_value::<RunInfo>(stored.clone()).unwrap(), both);
    (stored["clockChecked"], stored[OTHER_HISTORY]) = ("plum".into(), 1.into());
    assert_eq!(serde_json::from_value::<RunInfo>(stored).unwrap(), plain);
}

#[tokio::test]
async fn a_log_is_listed_apart_from_the_backups() {
    let store = Arc::new(Objects::memory());
    assert_eq!(list(&*store, &archive()).await.unwrap(), []);
    fixture::store(&*store, 5, "10:00:00").await;
    info(run(1), None).write(&*store, &archive(), None).await.unwrap();
    info(run(1), None).write(&*store, &archive(), None).await.unwrap();
    let other = RunInfo { writer: "quince-1".into(), ..info(run(1), None) };
    assert_eq!(other.write(&*store, &archive(), None).await.unwrap_err().reason(), "AlreadyExists");
    let pieces = write(run(1), 0, &vec![vec![vec![1]]; 4], 2);
    put(&*store, &pieces).await;
    let runs = list(&*store, &archive()).await.unwrap();
    assert_eq!(runs.len(), 1);
    assert_eq!((runs[0].id, &runs[0].info), (run(1), &Some(info(run(1), None))));
    let names: Vec<_> = runs[0].pieces.iter().map(|listed| listed.name).collect();
    assert_eq!(names, pieces.iter().map(|piece| piece.name).collect::<Vec<_>>());
    assert_eq!(catalogue::list(&*store, &archive()).await.unwrap().len(), 0);
    assert_eq!(catalogue::list(&*store, &fixture::archive()).await.unwrap().len(), 1);
}

#[tokio::test]
async fn what_was_compressed_as_backups_are_is_read_back() {
    let all: Revisions = (0..40_u8).map(|n| vec![vec![n; 100_000]]).collect();
    for Stored { run, name, raw } in write(run(1), 0, &all, 40) {
        let packed = compress(raw).await.unwrap();
        assert!(packed.len() < 100_000);
        let opened = [Ok(Opened { run, name, bytes: &packed[..] })];
        assert_eq!(Reader::new(opened.into_iter(), 0, None, 40).map(Result::unwrap).count(), 41);
    }
}

/// A run with pieces of these revisions.
fn listed(id: RunId, pieces: &[(u64, u64)], continues: Option<(RunId, u64)>) -> Run {
    let place =
        |(run, revision)| Place { run, revision, chain: Digest::of(b""), unknown: Map::new() };
    let pieces = pieces.iter().map(|&(first, last)| {
        let name = PieceName { first, last, time: time(0) };
        Listed { name, size: 1, modified: time(0) }
    });
    Run { id, info: Some(info(id, continues.map(place))), pieces: pieces.collect() }
}

fn way(runs: &[Run], after: u64, until: u64) -> Result<Vec<(u64, u64)>> {
    let steps = path(runs, after, until)?;
    Ok(steps.iter().map(|step| (step.piece.first, step.piece.last)).collect())
}

#[test]
fn the_way_through_a_run_takes_what_reaches_furthest() {
    let runs = [listed(run(1), &[(1, 4), (1, 9), (5, 9), (10, 9), (10, 12), (11, 20)], None)];
    assert_eq!(way(&runs, 0, 20).unwrap(), [(1, 9), (10, 12), (11, 20)]);
    assert_eq!(way(&runs, 4, 8).unwrap(), [(1, 9)]);
    assert_eq!(way(&runs, 20, 20).unwrap(), []);
    assert_eq!(way(&runs, 3, 25), Err(Error::Gap { first: 21, last: 25 }));
}

#[test]
fn the_way_leads_from_a_run_to_the_one_that_goes_on_from_it_and_to_no_other() {
    let first = listed(run(1), &[(1, 10), (11, 14), (15, 30)], None);
    let goes_on = listed(run(2), &[(11, 20)], Some((run(1), 10)));
    let strange = listed(run(3), &[(16, 40)], None);
    let runs = [first.clone(), goes_on, strange.clone()];
    assert_eq!(way(&runs, 0, 20).unwrap(), [(1, 10), (11, 20)]);
    assert_eq!(way(&runs, 0, 30).unwrap(), [(1, 10), (11, 14), (15, 30)]);
    assert_eq!(way(&runs, 15, 40).unwrap(), [(16, 40)]);
    assert_eq!(way(&[first, strange], 0, 40), Err(Error::Gap { first: 31, last: 40 }));
}

#[test]
fn a_new_writer_goes_on_from_the_last_piece_before_a_gap_of_the_newest_run_that_has_one() {
    let first = listed(run(1), &[(1, 10), (11, 14), (15, 14), (16, 30)], None);
    let begun = listed(run(2), &[(15, 14)], Some((run(1), 14)));
    let end = |runs: &[Run]| tip(runs).map(|step| (step.run, step.piece.last));
    assert_eq!(end(&[first.clone(), begun]), Some((run(1), 14)));
    assert_eq!(end(&[first, listed(run(3), &[(40, 50)], None)]), Some((run(3), 50)));
    assert_eq!(end(&[]), None);
}

#[test]
fn runs_that_name_each_other_are_followed_once() {
    let one = listed(run(1), &[(1, 10)], Some((run(2), 20)));
    let two = listed(run(2), &[(11, 20)], Some((run(1), 10)));
    assert_eq!(way(&[one, two], 0, 20).unwrap(), [(1, 10), (11, 20)]);
}
