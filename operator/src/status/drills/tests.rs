use std::collections::BTreeSet;

use schedule::Cron;

use super::*;

fn at(hours: i64) -> Timestamp {
    Timestamp::from_second(1_800_057_600 + hours * 3600).unwrap()
}

/// Daily at midnight. Hour 0 is a midnight.
fn daily(stores: &[&'static str]) -> Drills {
    let (schedule, rto) =
        (Cron::new("0 0 * * *", "UTC").unwrap(), Some(SignedDuration::from_mins(1)));
    Drills { schedule, rto, stores: stores.to_vec(), request: None }
}

fn ended(hours: i64, backup: &str, result: DrillResult, blame: Option<Blame>) -> Ended {
    let report = DrillReport {
        result,
        blame,
        backup: Some(backup.into()),
        seconds: Some(13.2),
        ..DrillReport::default()
    };
    Ended { store: FIRST.into(), time: at(hours), request: None, report }
}

fn condition(drills: &Drills, rows: &[&DrillStatus], hours: i64) -> (String, String) {
    let state = DrillState {
        wanted: Some(Ok(drills.clone())),
        rows: rows.iter().copied().cloned().collect(),
        addresses: Vec::new(),
    };
    let before = with_drills(ClusterStatus::default(), &ClusterStatus::default(), &state, at(0));
    let found =
        with_drills(ClusterStatus::default(), &before, &state, at(hours)).conditions.remove(0);
    (found.status, found.reason)
}

/// All sequences of five results, with a newer backup each time or with the same one.
#[test]
fn a_backup_is_marked_only_together_with_the_proof_of_a_newer_one() {
    let results = [
        (DrillResult::Proven, None),
        (DrillResult::TooSlow, None),
        (DrillResult::Undecided, None),
        (DrillResult::Disproven, Some(Blame::Bytes)),
        (DrillResult::Disproven, Some(Blame::Backup)),
        (DrillResult::Disproven, Some(Blame::Log)),
    ];
    let mut marks = 0;
    for sequence in 0..12_usize.pow(5) {
        let (mut row, mut newest, mut blamed) = (None, 0, BTreeSet::new());
        for choice in (0..5).map(|place| sequence / 12_usize.pow(place) % 12) {
            let (result, blame) = results[choice / 2];
            newest += choice % 2;
            let backup = newest.to_string();
            let (next, verdicts) = record(row.as_ref(), ended(0, &backup, result, blame));
            blamed.extend((blame == Some(Blame::Backup)).then(|| backup.clone()));
            for (id, verdict) in &verdicts {
                match verdict {
                    Verdict::Disproven { .. } => {
                        assert!(blamed.contains(id) && *id < backup, "{sequence}");
                        assert!(
                            verdicts.contains(&(backup.clone(), Verdict::Proven)),
                            "{sequence}"
                        );
                        marks += 1;
                    }
                    Verdict::Damaged => assert_eq!(blame, Some(Blame::Bytes)),
                    Verdict::Proven => {
                        assert!(matches!(result, DrillResult::Proven | DrillResult::TooSlow));
                    }
                }
            }
            row = Some(next);
        }
    }
    assert!(marks > 0);
}

#[test]
fn a_failed_drill_is_repeated_once_with_a_newer_backup_and_an_undecided_one_after_an_hour() {
    let drills = daily(&[FIRST]);
    assert_eq!(due(&drills, None, "1"), Some(Timestamp::MIN));
    let (failed, _) = record(None, ended(3, "1", DrillResult::Disproven, Some(Blame::Backup)));
    assert_eq!(
        [due(&drills, Some(&failed), "1"), due(&drills, Some(&failed), "2")],
        [Some(at(24)), Some(at(3))]
    );
    let (again, _) =
        record(Some(&failed), ended(4, "2", DrillResult::Disproven, Some(Blame::Backup)));
    assert_eq!(due(&drills, Some(&again), "3"), Some(at(24)));
    let (undecided, _) = record(None, ended(3, "1", DrillResult::Undecided, None));
    assert_eq!(due(&drills, Some(&undecided), "1"), Some(at(4)));
    let requested = Drills { request: Some("now".into()), ..drills };
    assert_eq!(due(&requested, Some(&again), "2"), Some(Timestamp::MIN));
}

#[test]
fn the_condition_shows_the_worst_finding() {
    let is = |status: &str, reason: &str| (status.to_owned(), reason.to_owned());
    let (drills, (proven, _)) =
        (daily(&[FIRST]), record(None, ended(0, "1", DrillResult::Proven, None)));
    assert_eq!(proven.restore_time.as_deref(), Some("14s"));
    assert_eq!(condition(&drills, &[], 47), is("Unknown", "NoDrillYet"));
    assert_eq!(condition(&drills, &[], 50), is("False", "DrillOverdue"));
    assert_eq!(condition(&drills, &[&proven], 47), is("True", "Proven"));
    assert_eq!(condition(&drills, &[&proven], 50), is("False", "DrillOverdue"));
    assert_eq!(condition(&daily(&[FIRST, COPY]), &[&proven], 1), is("Unknown", "NoDrillYet"));
    let strict = Drills { rto: Some(SignedDuration::from_secs(13)), ..daily(&[FIRST]) };
    assert_eq!(condition(&strict, &[&proven], 1), is("False", "TooSlow"));

    let (undecided, _) = record(Some(&proven), ended(24, "2", DrillResult::Undecided, None));
    assert_eq!(condition(&drills, &[&undecided], 25), is("True", "Proven"));
    let (failed, _) =
        record(Some(&proven), ended(24, "2", DrillResult::Disproven, Some(Blame::Log)));
    let (then, _) = record(Some(&failed), ended(25, "3", DrillResult::Undecided, None));
    assert_eq!(condition(&drills, &[&then], 26), is("False", "DrillFailed"));
}

#[test]
fn members_that_differ_end_the_proof_without_blaming_the_backup() {
    let (proven, _) = record(None, ended(0, "1", DrillResult::Proven, None));
    let mut differing = ended(24, "2", DrillResult::Undecided, None);
    differing.report.members_differ = true;
    let (row, verdicts) = record(Some(&proven), differing);
    assert!(verdicts.is_empty());
    assert_eq!(condition(&daily(&[FIRST]), &[&row], 25), ("False".into(), "DrillFailed".into()));
    let (healed, _) = record(Some(&row), ended(25, "3", DrillResult::Proven, None));
    assert_eq!(condition(&daily(&[FIRST]), &[&healed], 26).1, "Proven");
}

#[test]
fn a_drill_of_the_previous_store_proves_nothing() {
    let (row, _) = record(None, ended(0, "1", DrillResult::Proven, None));
    let state = |address: &str| DrillState {
        wanted: Some(Ok(daily(&[FIRST]))),
        rows: vec![row.clone()],
        addresses: vec![address.into()],
    };
    let proven =
        with_drills(ClusterStatus::default(), &ClusterStatus::default(), &state("s3://old"), at(0));
    assert_eq!(proven.conditions[0].reason, "Proven");
    for phase in [Phase::Running, Phase::Hibernated] {
        let after = ClusterStatus { phase: Some(phase), ..ClusterStatus::default() };
        let after = with_drills(after, &proven, &state("s3://new"), at(100));
        assert_eq!((after.conditions[0].reason.as_str(), after.drills.len()), ("NoDrillYet", 0));
    }
}

fn with_drills(
    after: ClusterStatus,
    before: &ClusterStatus,
    state: &DrillState,
    now: Timestamp,
) -> ClusterStatus {
    crate::status::tests::reconciled::rendered(after, before, now, |draft| {
        find(draft, before, state, now);
    })
}
