//! Nothing goes that leads to a time which is kept.

use proptest::prelude::*;
use serde_json::Map;

use super::*;
use crate::base::digest::Digest;
use crate::fixture;
use crate::formats::log::{Listed, Place, RunInfo, UsersChanged, path};
use crate::formats::manifest::EtcdId;

fn at(minute: u64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + i64::try_from(minute).unwrap() * 60).unwrap()
}

/// A run whose pieces have ten revisions each, one a minute.
fn run(number: u32, minutes: std::ops::Range<u64>, continues: Option<(RunId, u64)>) -> Run {
    let id = RunId::new(at(minutes.start), number);
    let pieces = minutes.map(|minute| {
        let name =
            PieceName { first: minute * 10 + 1, last: minute * 10 + 10, time: at(minute + 1) };
        Listed { name, size: 1, modified: at(minute + 1) }
    });
    let continues = continues.map(|(run, revision)| Place {
        run,
        revision,
        chain: Digest::of(b""),
        unknown: Map::new(),
    });
    let info = RunInfo { continues, ..RunInfo::new(id, &fixture::archive(), EtcdId(7)) };
    Run { id, info: Some(info), pieces: pieces.collect() }
}

/// A backup of this minute, which etcd had compacted that many minutes before.
fn base(minute: u64, history: u64) -> Base {
    let (revision, compacted) = (minute * 10 + 3, minute.saturating_sub(history) * 10);
    let start = at(minute);
    Base {
        revision,
        compacted,
        start,
        committed: start,
        is_sound: true,
        auth_enabled: false,
        users_changed: None,
        is_read: false,
    }
}

fn left(runs: &[Run], expired: &Expired) -> Vec<Run> {
    let is_left = |run: RunId, piece| !expired.pieces.contains(&Step { piece, run });
    let mut runs = runs.to_vec();
    for run in &mut runs {
        run.pieces.retain(|listed| is_left(run.id, listed.name));
    }
    runs.retain(|run| !expired.runs.contains(&run.id));
    runs
}

const HOUR: SignedDuration = SignedDuration::from_hours(1);

#[test]
fn the_log_begins_with_the_newest_backup_from_before_the_time_that_is_kept() {
    let runs = [run(1, 0..200, None)];
    let expired = expired(&runs, &[base(30, 0), base(100, 0), base(150, 0)], at(200), HOUR);
    let firsts: Vec<_> = expired.pieces.iter().map(|step| step.piece.first).collect();
    assert_eq!((firsts[0], firsts.len()), (1, 99), "{firsts:?}");
    assert!(expired.runs.is_empty());
}

#[test]
fn the_clock_of_the_pod_that_took_a_backup_does_not_count() {
    let (runs, exact) = ([run(1, 0..200, None)], base(100, 0));
    for start in [at(130), at(70)] {
        let found = expired(&runs, &[Base { start, ..exact }], at(200), HOUR);
        assert_eq!(found, expired(&runs, &[exact], at(200), HOUR));
    }
}

#[test]
fn a_piece_that_a_wrong_clock_has_aged_stays_while_it_continues_a_young_backup() {
    let mut runs = [run(1, 150..200, None)];
    runs[0].pieces[20].modified = at(0);
    assert_eq!(expired(&runs, &[base(150, 0)], at(200), HOUR), Expired::default());
    assert_eq!(expired(&runs, &[base(190, 0)], at(200), HOUR).pieces.len(), 1);
}

#[test]
fn an_earlier_history_goes_although_its_revisions_are_higher() {
    let mut earlier = run(1, 0..50, None);
    for Listed { name, .. } in &mut earlier.pieces {
        (name.first, name.last) = (name.first + 9000, name.last + 9000);
    }
    let runs = [earlier, run(2, 60..200, None)];
    assert_eq!(expired(&runs, &[base(100, 0)], at(200), HOUR).runs, [runs[0].id]);
}

#[test]
fn a_discontinued_log_goes_after_a_day_unless_it_is_read_or_the_only_copy() {
    let (runs, later) = ([run(1, 0..10, None)], base(20, 0));
    assert_eq!(left(&runs, &discontinued(&runs, &[later], at(1451))), []);
    let read = |base| [Base { is_read: true, ..base }, later];
    assert_eq!(left(&runs, &discontinued(&runs, &read(later), at(1451))), []);
    assert_eq!(discontinued(&runs, &read(base(5, 0)), at(1451)), Expired::default());
    for (base, minute) in
        [(later, 1450), (base(5, 0), 1451), (Base { is_sound: false, ..later }, 1451)]
    {
        assert_eq!(discontinued(&runs, &[base], at(minute)), Expired::default(), "{base:?}");
    }
}

#[test]
fn a_damaged_backup_is_no_beginning() {
    let runs = [run(1, 0..200, None)];
    let damaged = Base { is_sound: false, ..base(100, 0) };
    let expired = expired(&runs, &[base(30, 0), damaged, base(150, 0)], at(200), HOUR);
    assert_eq!(expired.pieces.last().unwrap().piece.first, 281);
}

#[test]
fn what_leads_from_a_backup_that_is_being_read_to_the_next_stays() {
    let runs = [run(1, 0..200, None)];
    let read = Base { is_read: true, ..base(30, 0) };
    let expired = expired(&runs, &[read, base(50, 0), base(130, 0)], at(200), HOUR);
    let is_over = |first| expired.pieces.iter().any(|step| step.piece.first == first);
    assert!(is_over(291) && !is_over(301) && !is_over(501) && is_over(511));
}

#[test]
fn a_run_goes_with_its_last_piece_and_the_newest_changes_never_do() {
    let first = run(1, 0..10, None);
    let runs = [first.clone(), run(2, 10..20, Some((first.id, 100)))];
    let expired = expired(&runs, &[base(500, 0)], at(1000), HOUR);
    assert_eq!(expired.runs, [first.id]);
    assert_eq!(expired.pieces.len(), 19);
    assert_eq!(left(&runs, &expired)[0].pieces[0].name.last, 200);
}

#[test]
fn a_backup_stays_for_each_stretch_that_a_restore_can_read() {
    let at_revision = |minute, revision| Base { revision, ..base(minute, 0) };
    let million = 1_000_000;
    let bases: Vec<_> =
        (1..12).map(|number| at_revision(number * 10, number * 2 * million)).collect();
    let kept = needed(&bases, at(120), SignedDuration::from_mins(95));
    let kept: Vec<_> = kept.iter().map(|base| base.revision / million).collect();
    assert_eq!(kept, [4, 8, 12, 16, 20]);
    // A young log begins with the oldest.
    assert_eq!(needed(&bases, at(120), HOUR * 9)[0], bases[0]);
    assert_eq!(needed(&[], at(120), HOUR), []);
}

#[test]
fn the_first_backup_with_passwords_stays() {
    let bases =
        [10, 20, 30, 40].map(|minute| Base { auth_enabled: minute >= 30, ..base(minute, 0) });
    assert_eq!(needed(&bases, at(50), HOUR * 24), [bases[0], bases[2]]);
}

#[test]
fn the_backup_for_passwords_stays_although_a_scheduled_one_came_first() {
    let bases = [10, 20, 30, 40, 50].map(|minute| Base {
        auth_enabled: minute >= 20,
        users_changed: (minute >= 40).then_some(UsersChanged { revision: 150 }),
        ..base(minute, 0)
    });
    assert_eq!(needed(&bases, at(60), HOUR * 24), [bases[0], bases[1], bases[3]]);
}

/// Otherwise the oldest backup would be followed by nothing but the newest ones for ever, and the log could not be cut.
#[test]
fn a_log_is_no_longer_than_it_is_kept_and_a_quarter() {
    let (keep, mut there) = (HOUR * 4, Vec::new());
    for minute in (0..3000).step_by(10) {
        there.push(base(minute, 0));
        let (now, newest) = (at(minute), *there.last().unwrap());
        let stay = needed(&there, now, keep);
        there.retain(|base| stay.contains(base) || *base == newest);
        let first = first(&there, now - keep).unwrap_or(there[0]);
        assert!(now.duration_since(first.start) <= keep + HOUR + HOUR / 6, "{minute}: {there:?}");
        assert!(there.len() < 9, "{there:?}");
    }
}

fn begins(runs: &[Run], bases: &[Base]) -> Vec<Vec<u64>> {
    let minutes = |it: Stretch| it.begins.iter().map(|base| base.revision / 10).collect();
    holes(runs, bases).stretches.into_iter().map(minutes).collect()
}

#[test]
fn what_can_be_had_through_a_log_begins_with_a_backup_and_goes_to_its_last_mark() {
    let runs = [run(1, 10..30, None), run(2, 60..90, None)];
    let bases = [base(5, 0), base(12, 0), base(13, 0), base(60, 10), base(95, 0)];
    let found = holes(&runs, &bases).stretches;
    let found: Vec<_> = found.iter().map(|it| (it.first, it.last, it.from, it.to)).collect();
    assert_eq!(found, [(123, 300, at(12), at(30)), (603, 900, at(60), at(90))]);
    assert_eq!(holes(&[], &bases).stretches, []);
}

#[test]
fn a_log_begins_anew_with_the_backup_that_closes_a_hole_and_with_that_of_each_run() {
    let first = run(1, 0..30, None);
    let runs = [first.clone(), run(2, 30..90, None)];
    let bases = [base(5, 0), base(29, 0), base(31, 2), base(32, 0)];
    assert_eq!(begins(&runs, &bases), [[5, 31]]);
    let runs = [first.clone(), run(2, 30..90, Some((first.id, 300)))];
    assert_eq!(begins(&runs, &[base(5, 0), base(6, 0), base(40, 0)]), [[5]]);
    let damaged = Base { is_sound: false, ..base(5, 0) };
    assert_eq!(begins(&runs, &[damaged, base(6, 0)]), [[6]]);
    let hours = [5, 100, 200, 300, 400, 500].map(|minute| base(minute, 0));
    assert_eq!(begins(&[run(1, 0..600, None)], &hours), [[5, 100, 200, 300, 400]]);
}

#[test]
fn a_hole_is_reported_unless_a_backup_closes_it() {
    let runs = [run(1, 0..30, None), run(2, 60..90, None)];
    let whole = holes(&runs, &[base(10, 0), base(60, 40)]);
    assert_eq!((whole.since, whole.holes.len()), (Some(at(10)), 0));
    let broken = holes(&runs, &[base(10, 0), base(60, 10)]);
    let hole = Hole { first: 301, last: 499, from: at(30), to: at(60) };
    assert_eq!((broken.since, broken.first, broken.holes), (Some(at(60)), 603, vec![hole]));
    assert_eq!(holes(&runs, &[]), Reach::default());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(50))]

    #[test]
    fn every_revision_that_could_be_had_since_the_time_that_is_kept_still_can(
        minutes in proptest::collection::btree_set(1..190_u64, 1..8), cut in 20..180_u64, keep in 1..150_i64,
        read in any::<usize>(), damaged in any::<usize>(),
    ) {
        let first = run(1, 0..cut, None);
        let runs = [first.clone(), run(2, cut..200, Some((first.id, cut * 10)))];
        let mut bases: Vec<_> = minutes.into_iter().map(|minute| base(minute, 0)).collect();
        let length = bases.len();
        bases[read % length].is_read = true;
        bases[damaged % length].is_sound = damaged % 3 > 0;
        let keep = SignedDuration::from_mins(keep);
        let border = at(200) - keep;
        let expired = expired(&runs, &bases, at(200), keep);
        let left = left(&runs, &expired);
        for revision in (5..=2000).step_by(10).filter(|revision| at(revision / 10) > border) {
            let had = |runs: &[Run]| {
                let mut before = bases.iter().filter(|base| base.is_sound && base.revision <= revision);
                before.any(|base| path(runs, base.revision, revision).is_ok())
            };
            prop_assert_eq!(had(&left), had(&runs), "revision {}", revision);
        }
    }
}

#[test]
fn the_beginning_of_another_history_stays_as_long_as_an_earlier_run() {
    let mut boundary = run(2, 100..100, None);
    boundary.info.as_mut().unwrap().is_other_history = true;
    let runs = [run(1, 0..100, None), boundary, run(3, 190..200, None)];
    assert_eq!(expired(&runs, &[base(30, 0)], at(200), HOUR).runs, []);
    assert_eq!(expired(&runs, &[base(120, 0)], at(200), HOUR).runs, [runs[0].id, runs[1].id]);
}

#[test]
fn a_last_run_without_changes_does_not_hide_the_end_of_a_discontinued_log() {
    let runs = [run(1, 0..100, None), run(2, 100..100, None)];
    assert_eq!(discontinued(&runs, &[base(50, 0)], at(5000)), Expired::default());
    assert_eq!(discontinued(&runs, &[base(100, 0)], at(5000)).runs.len(), 2);
}
