//! No healthy member is deleted or frozen while the way forward is known to be closed.

use jiff::SignedDuration;
use planner::{
    Hibernation, InPlace, MemberVolume, OrderState, Plan, PodData, PodState, Preflight,
    RecordChange, Step,
};

use crate::builder::{Cluster, FIRST, ago};
use crate::hibernation::{ALL, ending, in_pods, last};
use crate::in_place::{failure, restoring, running, target};

/// The number of the restored first member.
const NEW: u32 = FIRST + 3;

fn preflight(edit: impl FnOnce(&mut Preflight)) -> Preflight {
    let mut preflight = Preflight::default();
    edit(&mut preflight);
    preflight
}

fn refused() -> Preflight {
    preflight(|preflight| preflight.refusal = Some("exceeded quota".into()))
}

fn webhook_down() -> Preflight {
    preflight(|preflight| preflight.failure = Some("failed calling webhook".into()))
}

fn no_room(seconds: i64) -> Preflight {
    preflight(|preflight| preflight.no_room_since = Some(ago(SignedDuration::from_secs(seconds))))
}

fn plan(cluster: &Cluster, in_place: InPlace, preflight: Preflight) -> Plan {
    let mut cluster = cluster.clone();
    cluster.desired.hibernated &= in_place == InPlace::default();
    (cluster.in_place, cluster.preflight) = (in_place, preflight);
    cluster.plan()
}

fn given_up() -> InPlace {
    let mut in_place = running(0);
    in_place.recorded.as_mut().unwrap().failure = Some("no volume".into());
    in_place
}

/// The old members are stopped, and have left their volumes.
fn stopped() -> Cluster {
    let stopped = ending().with_volumes().ended(&ALL).no_quorum();
    stopped.edit_record(|record| record.restore = Some(restoring(target())))
}

fn without_volumes(mut cluster: Cluster, numbers: &[u32]) -> Cluster {
    cluster.observed.volumes.retain(|number, _| !numbers.contains(number));
    cluster
}

fn with_new_claim(mut cluster: Cluster) -> Cluster {
    let empty = MemberVolume { terminating: false, holds: None, node_away: None, is_closed: false };
    cluster.observed.volumes.insert(NEW, empty);
    cluster
}

fn pending() -> Cluster {
    with_new_claim(stopped()).restored(NEW, "b-target", PodState::Pending("unbound".into()))
}

fn creates(plan: &Plan) -> bool {
    plan.step == Some(Step::CreatePod { number: NEW, data: PodData::Backup(target()) })
}

#[test]
fn a_restore_waits_for_a_webhook_and_fails_on_a_refusal_while_any_member_runs() {
    let mut requested = running(0);
    requested.recorded = None;
    let waiting = plan(&in_pods(), requested, webhook_down());
    assert!(waiting.step.is_none() && waiting.message.contains("calling webhook"), "{waiting:?}");
    for cluster in [in_pods(), in_pods().recorded(false, None), ending(), ending().with_volumes()] {
        assert_eq!(failure(plan(&cluster, running(0), refused())).unwrap(), "exceeded quota");
    }
}

#[test]
fn a_hibernation_waits_unfrozen_and_lost_members_are_still_replaced() {
    let hibernate = |cluster: &Cluster, preflight| plan(cluster, InPlace::default(), preflight);
    for preflight in [refused(), webhook_down()] {
        let saving = in_pods().recorded(false, None);
        for cluster in [in_pods(), in_pods().with_volumes(), saving.clone()] {
            assert_eq!(hibernate(&cluster, preflight.clone()).step, None);
        }
        assert_eq!(
            hibernate(&saving.frozen(&ALL), preflight.clone()).step,
            Some(Step::SetFrozen(false))
        );
        let step = hibernate(&in_pods().without_pod(FIRST + 1), preflight).step;
        assert!(matches!(step, Some(Step::RemoveMember { .. })), "{step:?}");
    }
}

#[test]
fn while_backups_fail_etcd_is_frozen_only_after_one_is_stored() {
    for in_place in [InPlace::default(), running(0)] {
        let step = |cluster: &Cluster| {
            plan(cluster, in_place.clone(), preflight(|preflight| preflight.backups_fail = true))
                .step
        };
        let saving = in_pods().recorded(false, None);
        assert!(matches!(step(&saving), Some(Step::OrderBackup { .. })));
        let failing = saving.clone().ordered(OrderState::Pending { why: Some("full".into()) });
        assert_eq!(step(&failing), None);
        assert_eq!(step(&failing.frozen(&ALL)), Some(Step::SetFrozen(false)));
        assert_eq!(step(&saving.ordered(OrderState::Stored(last()))), Some(Step::SetFrozen(true)));
    }
}

#[test]
fn the_first_member_is_created_beside_the_old_volumes() {
    assert!(creates(&plan(&stopped(), running(0), Preflight::default())));
    assert_eq!(plan(&pending(), running(0), Preflight::default()).step, None);
    let step = plan(&with_new_claim(stopped()), running(0), Preflight::default()).step;
    assert_eq!(step, Some(Step::DeleteVolume { number: NEW }), "its pod was never created");
}

#[test]
fn a_full_quota_costs_one_old_volume_at_a_time_and_never_the_last_copy() {
    let step = |cluster: &Cluster, seconds| plan(cluster, running(0), no_room(seconds)).step;
    assert_eq!(step(&stopped(), 0), Some(Step::DeleteVolume { number: FIRST }));
    assert_eq!(step(&stopped().archive(Vec::new()), 0), None);
    let mut deleting = stopped();
    deleting.observed.volumes.get_mut(&FIRST).unwrap().terminating = true;
    assert_eq!(step(&deleting, 60), None);
    let two_left = without_volumes(stopped(), &[FIRST]);
    assert_eq!(step(&two_left, 29), None, "the quota may not have noticed");
    assert_eq!(step(&two_left, 30), Some(Step::DeleteVolume { number: FIRST + 1 }));
    assert!(creates(&plan(&two_left, running(0), Preflight::default())));
}

#[test]
fn a_claim_that_is_refused_or_not_bound_ends_the_restore_if_there_are_volumes_to_return_to() {
    let unbound = preflight(|preflight| preflight.unbound = Some("no volume".into()));
    for (cluster, preflight) in [(pending(), unbound), (stopped(), refused())] {
        let gives_up = |lost: &[u32]| {
            failure(plan(&without_volumes(cluster.clone(), lost), running(0), preflight.clone()))
                .is_some()
        };
        assert!(gives_up(&[]) && gives_up(&[FIRST]));
        assert!(!gives_up(&[FIRST, FIRST + 1]));
    }
}

#[test]
fn a_restore_that_is_given_up_returns_to_the_old_volumes_and_ends_their_freeze() {
    let step = |cluster: &Cluster| plan(cluster, given_up(), Preflight::default()).step.unwrap();
    assert_eq!(step(&pending()), Step::DeletePod { number: NEW });
    assert_eq!(step(&stopped()), Step::SaveRecord(RecordChange::RecoveryCancelled));
    let cancelled = stopped().edit_record(|record| record.restore = None);
    let on_volumes =
        Hibernation { backup: None, ..cancelled.observed.record.hibernation.clone().unwrap() };
    assert_eq!(step(&cancelled), Step::SaveRecord(RecordChange::Hibernation(Some(on_volumes))));
    let data = PodData::Volume { initial: ALL.into(), marked: true };
    assert_eq!(step(&cancelled.recorded(true, None)), Step::CreatePod { number: FIRST, data });
    let back = in_pods().with_volumes().recorded(true, None);
    assert_eq!(step(&back.clone().frozen(&ALL)), Step::SetFrozen(false));
    assert_eq!(step(&back), Step::SaveRecord(RecordChange::Hibernation(None)));

    let too_few = without_volumes(stopped(), &[FIRST, FIRST + 1]);
    assert_eq!(step(&too_few), Step::SaveRecord(RecordChange::Restore(restoring(last()))));
}
