//! What overrides the rules, and what ends the freeze of a restore in place that cannot go on.

use jiff::SignedDuration;
use planner::{
    Alarm, AlarmKind, InPlaceRestore, Input, Phase, Plan, PodState, RecordChange, Step,
    UnusableCertificates,
};

use crate::archive::backup;
use crate::builder::{Cluster, FIRST, cluster, now, unserved};
use crate::hibernation::{ALL, ending, in_pods};

/// `others` has the inputs that the builder leaves empty.
fn plan_after(minutes: i64, cluster: &Cluster, others: &Input) -> Plan {
    let Input { desired, observed, .. } = *cluster.clone().hibernated(false).0;
    let now = now() + SignedDuration::from_mins(minutes);
    planner::plan(&Input { desired, observed, now, ..others.clone() })
}

fn plan(cluster: &Cluster, others: &Input) -> Plan {
    plan_after(0, cluster, others)
}

fn restoring() -> Input {
    let it = InPlaceRestore::new("r".into(), backup("b-target", 100, 60), now());
    let mut others = Input::default();
    others.in_place.requested = Some(it.clone());
    others.in_place.recorded = Some(it);
    others
}

fn failure(plan: Plan) -> Option<String> {
    match plan.step {
        Some(Step::SaveRecord(RecordChange::InPlace(it))) => it?.failure,
        _ => None,
    }
}

#[test]
fn a_problem_with_the_spec_blocks_only_a_new_cluster_and_a_failed_copy_any() {
    let healing = cluster(3).without_pod(FIRST + 1);
    let mut others = Input { blocked: Some("fix the spec".into()), ..Input::default() };
    let new = plan(&unserved(), &others);
    assert_eq!((new.phase, new.step, &*new.message), (Phase::Failed, None, "fix the spec"));
    assert_eq!(plan(&unserved().paused(), &others).phase, Phase::Paused);
    assert_eq!(plan(&healing, &others), healing.plan());

    others.failed_copy = Some("too late".into());
    let copy = plan(&healing, &others);
    assert_eq!((copy.phase, copy.step, &*copy.message), (Phase::Failed, None, "too late"));
}

#[test]
fn a_refused_password_is_named_instead_of_asking_for_one() {
    let locked = cluster(1).pod_is(FIRST, PodState::AuthRequired { ready: true }).no_quorum();
    let others = Input { refused_login: Some("wrong password".into()), ..Input::default() };
    assert_eq!(plan(&locked, &others).message, "wrong password");
    assert_eq!(plan(&cluster(1), &others), cluster(1).plan());
}

#[test]
fn without_certificates_a_restore_in_place_does_not_begin_and_its_freeze_ends() {
    for unusable in [UnusableCertificates::OfMembers, UnusableCertificates::OfOperator] {
        let mut others = restoring();
        others.certificates = Some(unusable("it has expired".into()));
        let frozen = in_pods().recorded(false, None).frozen(&ALL);
        for cluster in [frozen.clone(), ending(), ending().ended(&ALL[..1])] {
            assert!(failure(plan(&cluster, &others)).unwrap().contains("it has expired"));
        }
        let stopped = ending().ended(&ALL).no_quorum();
        assert_eq!(plan(&stopped, &others).step, None);

        others.in_place.recorded.as_mut().unwrap().failure = Some("expired".into());
        assert_eq!(plan(&frozen, &others).step, Some(Step::SetFrozen(false)));

        others.in_place.recorded = None;
        let waiting = plan(&in_pods(), &others);
        assert_eq!((waiting.step, &*waiting.message), (None, "it has expired"));
    }
}

#[test]
fn a_restore_in_place_is_given_up_if_its_frozen_members_cannot_be_stopped() {
    let after = |minutes, cluster: &Cluster| failure(plan_after(minutes, cluster, &restoring()));
    let unconfirmed = ending().sidecar_is_unreachable();
    assert_eq!(after(1, &unconfirmed), None);
    assert!(after(2, &unconfirmed).unwrap().contains("the backup sidecar does not answer"));
    assert!(after(0, &ending().no_policy()).is_some());
    assert_eq!(after(59, &ending()), None);
    assert!(after(60, &ending()).unwrap().contains("have not stopped"));
    assert_eq!(after(60, &ending().terminating(4).terminating(5)), None, "it is too late to stay");
}

#[test]
fn no_nospace_alarm_is_cleared_during_a_freeze() {
    let alarm = Alarm { member: 0xdead, kind: AlarmKind::NoSpace };
    let mut healing = in_pods().recorded(false, None).down(FIRST + 1);
    healing.observed.space.alarms.insert(alarm);
    let sidecar_away = healing.sidecar_is_unreachable();
    assert_eq!(sidecar_away.step(), Some(Step::ClearAlarm(alarm)));
    assert_eq!(sidecar_away.frozen(&ALL).step(), None);
}
