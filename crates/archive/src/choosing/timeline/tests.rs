use jiff::Timestamp;
use proptest::prelude::*;

use super::*;
use crate::formats::{
    cluster::EtcdId,
    layout::BackupId,
    log::{Mark, Position, Run, RunId, UsersChanged},
};

mod clock;
mod log;

/// Begun in this minute, of a cluster with this ID.
fn snapshot(cluster: u64, minute: i64, compacted: u64, revision: u64) -> Snapshot {
    let start = Timestamp::from_second(minute * 60).unwrap();
    Snapshot {
        id: BackupId::new(revision, start),
        uid: "0e1f-77".into(),
        etcd_cluster: Some(EtcdId(cluster)),
        compact_revision: compacted,
        run: None,
        position: None,
        users_changed: None,
        auth_enabled: false,
        is_sound: true,
    }
}

fn chosen(snapshots: &[Snapshot], text: &str) -> Result<(u64, u64), String> {
    let timeline = Timeline { snapshots: snapshots.to_vec(), logs: Vec::new() };
    let choice = timeline.choose(text.parse().unwrap()).map_err(|refusal| refusal.to_string())?;
    Ok((choice.snapshot.id.revision(), choice.revision))
}

/// The newest first.
fn half_hours() -> Vec<Snapshot> {
    vec![snapshot(1, 90, 600, 900), snapshot(1, 60, 300, 700), snapshot(1, 30, 100, 400)]
}

#[test]
fn a_revision_comes_from_the_next_backup_that_has_it() {
    let all = half_hours();
    for (wanted, backup) in [(100, 400), (399, 400), (400, 400), (401, 700), (700, 700), (899, 900)]
    {
        assert_eq!(chosen(&all, &wanted.to_string()), Ok((backup, wanted)));
    }
    let mut one_damaged = half_hours();
    one_damaged[1].is_sound = false;
    assert_eq!(chosen(&one_damaged, "650"), Ok((900, 650)));
    let refused = chosen(&one_damaged, "500").unwrap_err();
    assert_eq!(refused, "revision 500 cannot be restored; the nearest are 400 and 600");
}

#[test]
fn what_cannot_be_had_is_answered_by_what_can() {
    let all = half_hours();
    let refused = |text| chosen(&all, text).unwrap_err();
    assert_eq!(refused("99"), "revision 99 cannot be restored; the nearest is 100");
    assert_eq!(refused("901"), "revision 901 cannot be restored; the nearest is 900");
    let first = "there is no backup from 1970-01-01T00:29:59Z or earlier; the first is from 1970-01-01T00:30:00Z";
    assert_eq!(refused("1970-01-01T00:29:59Z"), first);
    assert_eq!(chosen(&[], "7"), Err("there is no undamaged backup".to_owned()));
}

#[test]
fn a_time_means_the_last_backup_before_it() {
    let mut all = half_hours();
    assert_eq!(chosen(&all, "1970-01-01T01:29:59Z"), Ok((700, 700)));
    assert_eq!(chosen(&all, "1970-01-01T01:30:00Z"), Ok((900, 900)));
    all[0].is_sound = false;
    assert_eq!(chosen(&all, "2026-11-24T03:00:00Z"), Ok((700, 700)));
}

#[test]
fn a_revision_of_two_histories_is_refused_until_one_is_named() {
    let restored = snapshot(2, 120, 300, 800);
    let all = [&[restored.clone()][..], &half_hours()].concat();
    assert_eq!(chosen(&all, "200"), Ok((400, 200)));
    let refused = chosen(&all, "650").unwrap_err();
    assert!(refused.contains(&format!("{} or --backup {}", all[2].id, restored.id)), "{refused}");
    assert_eq!(chosen(&[restored], "650"), Ok((800, 650)));
}

#[test]
fn other_texts_are_no_moments() {
    assert_eq!("latest".parse::<Moment>().unwrap(), Moment::Latest);
    for text in ["", "newest", "-7", "2026-11-24"] {
        let error = text.parse::<Moment>().unwrap_err().to_string();
        assert!(error.contains("such as 812345"), "{text}: {error}");
    }
}

proptest! {
    #[test]
    fn what_is_chosen_has_the_revision_and_what_is_offered_can_be_had(
        raw in proptest::collection::vec((0..40_u64, 0..20_u64, any::<bool>()), 0..8), wanted in 1..70_u64,
    ) {
        let one = |(minute, &(from, more, is_sound)): (i64, &(u64, u64, bool))| Snapshot {
            is_sound, ..snapshot(1, minute, from, (from + more).max(1))
        };
        let all: Vec<_> = (0..).zip(&raw).map(one).collect();
        let has = |revision: u64| all.iter().any(|one| {
            one.is_sound && (one.first_revision()..=one.id.revision()).contains(&revision)
        });
        let timeline = Timeline { snapshots: all.clone(), logs: Vec::new() };
        match timeline.choose(Moment::Revision(wanted)) {
            Ok(choice) => prop_assert!(choice.snapshot.is_sound && has(wanted)),
            Err(Refusal::Revision { before, after, .. }) => {
                prop_assert!(!has(wanted));
                prop_assert!(before.into_iter().chain(after).all(has));
                let between = before.unwrap_or(0) + 1..after.unwrap_or(wanted);
                prop_assert!(!between.into_iter().any(has));
            }
            Err(refusal) => prop_assert!(refusal == Refusal::Nothing && !(1..70).any(has)),
        }
    }
}
