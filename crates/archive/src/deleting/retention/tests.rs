//! Examples of policies, and properties of all policies.

use proptest::prelude::*;

use super::*;

/// Judges the backups of one archive, which may be in any order.
fn judge_alone(
    backups: &[Candidate],
    policy: &Policy,
    pinned: &BTreeSet<BackupId>,
    now: Timestamp,
) -> Vec<Verdict> {
    let backups: Vec<_> = backups.iter().map(|one| ((), *one)).collect();
    judge(&backups, Some(()), policy, pinned, now).into_iter().map(|((), one)| one).collect()
}

fn one(start: &str) -> Candidate {
    let start: Timestamp = start.parse().unwrap();
    // Revisions that grow with time.
    let revision = u64::try_from(start.as_second()).unwrap();
    Candidate {
        id: BackupId::new(revision, start),
        is_damaged: false,
        is_for_users: false,
        has_successor: false,
        locked_until: None,
    }
}

fn now() -> Timestamp {
    "2026-11-24T12:00:00Z".parse().unwrap()
}

/// The start times of the backups that are kept.
fn kept(backups: &[Candidate], policy: &Policy) -> Vec<String> {
    let verdicts = judge_alone(backups, policy, &BTreeSet::new(), now());
    assert_eq!(verdicts.len(), backups.len());
    let kept = verdicts.iter().filter(|verdict| verdict.fate == Fate::Keep);
    kept.map(|verdict| verdict.id.start().to_string()).collect()
}

/// Hourly from 2026-10-31T00:00 to 2026-11-02T23:00; the Sunday between is the month's first.
fn hourly() -> Vec<Candidate> {
    let hours =
        |day: &'static str| (0..24).map(move |hour| one(&format!("{day}T{hour:02}:05:00Z")));
    ["2026-10-31", "2026-11-01", "2026-11-02"].into_iter().flat_map(hours).collect()
}

#[test]
fn a_policy_that_says_nothing_keeps_five_and_zero_keeps_all() {
    let max = |max_backups| Policy { max_backups, ..Policy::default() };
    assert_eq!(kept(&hourly(), &max(None)).len(), 5);
    assert_eq!(kept(&hourly(), &max(Some(0))).len(), 72);
    assert_eq!(kept(&hourly(), &max(Some(2))), ["2026-11-02T23:05:00Z", "2026-11-02T22:05:00Z"]);
}

#[test]
fn a_rule_of_retention_stands_in_for_the_five() {
    let policy = Policy { keep_last: Some(1), ..Policy::default() };
    assert_eq!(kept(&hourly(), &policy), ["2026-11-02T23:05:00Z"]);
    let policy = Policy { max_backups: Some(2), ..policy };
    assert_eq!(kept(&hourly(), &policy).len(), 2);
}

#[test]
fn the_newest_of_each_period_stays() {
    let [last_day, last_hour] = ["2026-11-02T23:05:00Z", "2026-11-02T22:05:00Z"];
    let [sunday, saturday] = ["2026-11-01T23:05:00Z", "2026-10-31T23:05:00Z"];
    let none = Policy::default();
    for (policy, expected) in [
        (Policy { keep_hourly: Some(2), ..none }, vec![last_day, last_hour]),
        (Policy { keep_daily: Some(2), ..none }, vec![last_day, sunday]),
        (Policy { keep_daily: Some(9), ..none }, vec![last_day, sunday, saturday]),
        // Weeks begin on Monday, 2026-11-02.
        (Policy { keep_weekly: Some(5), ..none }, vec![last_day, sunday]),
        (Policy { keep_monthly: Some(5), ..none }, vec![last_day, saturday]),
        (
            Policy { keep_hourly: Some(2), keep_monthly: Some(2), ..none },
            vec![last_day, last_hour, saturday],
        ),
        (Policy { keep_hourly: Some(0), ..none }, vec![last_day]),
    ] {
        assert_eq!(kept(&hourly(), &policy), expected, "{policy:?}");
    }
}

#[test]
fn the_week_of_a_new_year_is_one_week() {
    let backups = ["2026-12-31T10:00:00Z", "2027-01-01T10:00:00Z", "2027-01-04T10:00:00Z"].map(one);
    let policy = Policy { keep_weekly: Some(5), ..Policy::default() };
    assert_eq!(kept(&backups, &policy), ["2027-01-04T10:00:00Z", "2027-01-01T10:00:00Z"]);
}

#[test]
fn a_damaged_backup_takes_no_place_and_the_newest_good_one_stays() {
    let mut backups = hourly();
    for damaged in backups.iter_mut().rev().take(3) {
        damaged.is_damaged = true;
    }
    let policy = Policy { max_backups: Some(1), ..Policy::default() };
    assert_eq!(kept(&backups, &policy), ["2026-11-02T23:05:00Z", "2026-11-02T20:05:00Z"]);
}

#[test]
fn a_clock_that_went_back_deletes_neither_end() {
    let old_clock = one("2026-11-02T10:00:00Z");
    let mut newest = one("2026-11-02T09:00:00Z");
    newest.id = BackupId::new(old_clock.id.revision() + 9, newest.id.start());
    let policy = Policy { max_backups: Some(1), ..Policy::default() };
    assert_eq!(kept(&[old_clock, newest], &policy).len(), 2);
}

#[test]
fn those_of_a_clock_that_was_ahead_push_nothing_out() {
    let ahead = ["2036-01-01", "2036-01-02", "2036-01-03", "2036-01-04", "2036-01-05"]
        .map(|day| one(&format!("{day}T10:00:00Z")));
    let mut today =
        ["09:00", "10:00", "11:00", "12:04"].map(|time| one(&format!("2026-11-24T{time}:00Z")));
    for (candidate, more) in today.iter_mut().zip(1..) {
        let revision = ahead[4].id.revision() + more;
        candidate.id = BackupId::new(revision, candidate.id.start());
    }
    let all: Vec<_> = ahead.into_iter().chain(today).collect();
    let policy = Policy { max_backups: Some(4), ..Policy::default() };
    let expected = [
        "2026-11-24T12:04:00Z",
        "2026-11-24T11:00:00Z",
        "2026-11-24T10:00:00Z",
        "2026-11-24T09:00:00Z",
        "2036-01-05T10:00:00Z",
    ];
    assert_eq!(kept(&all, &policy), expected);
}

/// Five backups before a restore and three after it, in two archives, newest first.
fn restored() -> Vec<(&'static str, Candidate)> {
    let of = |archive, hours: std::ops::Range<u8>| {
        hours.map(move |hour| (archive, one(&format!("2026-11-24T{hour:02}:00:00Z"))))
    };
    of("before", 1..6).chain(of("after", 6..9)).rev().collect()
}

#[test]
fn after_a_restore_the_rules_count_over_both_archives() {
    let kept = |number| {
        let policy = Policy { keep_last: Some(number), ..Policy::default() };
        let verdicts = judge(&restored(), Some("after"), &policy, &BTreeSet::new(), now());
        assert_eq!(verdicts.len(), 8);
        let kept = verdicts.into_iter().filter(|(_, one)| one.fate == Fate::Keep);
        kept.map(|(archive, one)| (archive, one.id.start().strftime("%H").to_string(), one.why))
            .collect::<Vec<_>>()
    };
    let hours = |number| kept(number).into_iter().map(|(_, hour, _)| hour).collect::<Vec<_>>();
    assert_eq!(hours(5), ["08", "07", "06", "05", "04"]);
    assert_eq!(hours(3), ["08", "07", "06", "05"], "it may be of another cluster");
    let last = kept(3).pop().unwrap();
    assert_eq!((last.0, last.2.as_str()), ("before", "the newest of its UID"));
}

#[test]
fn the_newest_good_one_of_each_archive_stays_though_both_have_one_of_the_same_name() {
    let mut backups = restored();
    let same = backups[3].1;
    backups.insert(3, ("after", same));
    for (_, damaged) in backups.iter_mut().filter(|(of, one)| *of == "before" && one.id == same.id)
    {
        damaged.is_damaged = true;
    }
    let policy = Policy { keep_last: Some(1), ..Policy::default() };
    let verdicts = judge(&backups, Some("after"), &policy, &BTreeSet::new(), now());
    let stays = |archive, hour: &str| {
        let is_it = |(of, one): &&(&str, Verdict)| {
            *of == archive && one.id.start().strftime("%H").to_string() == hour
        };
        verdicts.iter().find(is_it).unwrap().1.fate == Fate::Keep
    };
    assert!(stays("before", "05") && stays("before", "04") && stays("after", "08"));
    assert!(!stays("after", "05") && !stays("before", "03") && !stays("after", "07"));
}

#[test]
fn what_is_pinned_stays_and_what_is_locked_goes_later() {
    let backups = ["2026-11-01T10:00:00Z", "2026-11-01T11:00:00Z", "2026-11-01T12:00:00Z"].map(one);
    let [mut oldest, middle, newest] = backups;
    oldest.locked_until = Some("2026-11-25T00:00:00Z".parse().unwrap());
    let policy = Policy { max_backups: Some(1), ..Policy::default() };
    let pinned = BTreeSet::from([middle.id]);
    let verdicts = judge_alone(&[oldest, middle, newest], &policy, &pinned, now());
    let said: Vec<_> = verdicts.iter().map(|one| (one.fate, one.why.as_str())).collect();
    assert_eq!(
        said,
        [
            (Fate::Keep, "the newest, one of the last 1"),
            (Fate::Keep, "kept by a user or for a restore"),
            (Fate::Later, "locked by the store until 2026-11-25T00:00:00Z"),
        ]
    );
    let after = judge_alone(
        &[oldest, middle, newest],
        &policy,
        &pinned,
        "2026-11-25T00:00:00Z".parse().unwrap(),
    );
    assert_eq!((after[2].fate, after[2].why.as_str()), (Fate::Delete, "no rule keeps it"));
}

#[test]
fn backups_for_users_displace_only_each_other() {
    let at = |minute: u8, is_for_users| Candidate {
        is_for_users,
        ..one(&format!("2026-11-24T11:{minute}:00Z"))
    };
    let policy = Policy { keep_last: Some(2), ..Policy::default() };
    let mut all = vec![at(10, false), at(11, false), at(12, false)];
    all.extend((20..25).map(|minute| at(minute, true)));
    let expected = |minutes: &[u8]| {
        kept(&minutes.iter().map(|it| at(*it, false)).collect::<Vec<_>>(), &Policy::default())
    };
    assert_eq!(kept(&all, &policy), expected(&[11, 12, 23, 24]));
    all.extend([at(30, false), at(31, false)]);
    assert_eq!(kept(&all, &policy), expected(&[30, 31]));
}

fn candidates() -> impl Strategy<Value = Vec<Candidate>> {
    let candidate = (0_u64..60, 0_i64..90 * 24, any::<bool>(), 0_u8..8).prop_map(
        |(revision, hour, half, damage)| {
            let start =
                Timestamp::from_second(1_790_000_000 + hour * 3600 + i64::from(half) * 1800)
                    .unwrap();
            Candidate {
                id: BackupId::new(revision, start),
                is_damaged: damage == 0,
                is_for_users: damage == 1,
                has_successor: false,
                locked_until: None,
            }
        },
    );
    prop::collection::vec(candidate, 0..60).prop_map(|mut all| {
        all.sort_by_key(|one| one.id);
        all.dedup_by_key(|one| one.id);
        all
    })
}

fn number() -> impl Strategy<Value = Option<u32>> {
    prop::option::of(0_u32..8)
}

fn policies() -> impl Strategy<Value = Policy> {
    (number(), number(), number(), number(), number(), number()).prop_map(|all| Policy {
        max_backups: all.0,
        keep_last: all.1,
        keep_hourly: all.2,
        keep_daily: all.3,
        keep_weekly: all.4,
        keep_monthly: all.5,
        ..Policy::default()
    })
}

fn stay(backups: &[Candidate], policy: &Policy) -> BTreeSet<BackupId> {
    let verdicts = judge_alone(backups, policy, &BTreeSet::new(), now());
    verdicts.into_iter().filter(|one| one.fate == Fate::Keep).map(|one| one.id).collect()
}

proptest! {
    #[test]
    fn the_newest_and_the_newest_good_one_always_stay(backups in candidates(), policy in policies()) {
        let stay = stay(&backups, &policy);
        for all in [backups.clone(), backups.iter().filter(|one| !one.is_damaged).copied().collect()] {
            let by_revision = all.iter().map(|one| one.id).max();
            let by_time = all.iter().map(|one| one.id).max_by_key(|id| sort_key(*id));
            prop_assert!(by_revision.into_iter().chain(by_time).all(|id| stay.contains(&id)));
        }
    }

    #[test]
    fn pruning_a_second_time_deletes_nothing_more(backups in candidates(), policy in policies()) {
        let stay_once = stay(&backups, &policy);
        let left: Vec<_> = backups.into_iter().filter(|one| stay_once.contains(&one.id)).collect();
        prop_assert_eq!(stay(&left, &policy), stay_once);
    }

    #[test]
    fn a_larger_number_keeps_no_less(
        backups in candidates(), policy in policies(), rule in 0_usize..5, more in 1_u32..4,
    ) {
        let mut generous = policy;
        let field = [
            &mut generous.keep_last,
            &mut generous.keep_hourly,
            &mut generous.keep_daily,
            &mut generous.keep_weekly,
            &mut generous.keep_monthly,
        ].into_iter().nth(rule).unwrap();
        // Without any rule the default of five backups counts, which may keep more.
        prop_assume!(field.is_some());
        *field = field.map(|number| number + more);
        prop_assert!(stay(&backups, &policy).is_subset(&stay(&backups, &generous)));
    }

    #[test]
    fn nothing_has_two_verdicts_and_none_is_without_a_reason(backups in candidates(), policy in policies()) {
        let verdicts = judge_alone(&backups, &policy, &BTreeSet::new(), now());
        prop_assert_eq!(verdicts.iter().map(|one| one.id).collect::<BTreeSet<_>>().len(), backups.len());
        prop_assert!(verdicts.iter().all(|one| !one.why.is_empty()));
    }
}
