//! Restores in place: what the model does not have, which is volumes, time, and etcd's users.

use jiff::SignedDuration;
use planner::{
    Archive, BackupRef, InPlace, InPlaceRestore, NodeState, OrderState, Plan, PodState,
    RecordChange, Restore, RestoreCause, RestoreStage, Step,
};

use crate::archive::backup;
use crate::builder::{Cluster, FIRST, ago, now};
use crate::hibernation::{ALL, ending, in_pods, last};
use crate::template_rollout::{FOURTH, SECOND, recreating, template_changed};

pub(crate) fn target() -> BackupRef {
    backup("b-target", 100, 60)
}

pub(crate) fn running(minutes: i64) -> InPlace {
    let it = InPlaceRestore::new("r".into(), target(), ago(SignedDuration::from_mins(minutes)));
    InPlace { requested: Some(it.clone()), recorded: Some(it), ..InPlace::default() }
}

fn plan(cluster: &Cluster, in_place: &InPlace) -> Plan {
    let mut cluster = cluster.clone().hibernated(false);
    cluster.in_place.clone_from(in_place);
    cluster.plan()
}

pub(crate) fn failure(plan: Plan) -> Option<String> {
    match plan.step {
        Some(Step::SaveRecord(RecordChange::InPlace(it))) => it?.failure,
        _ => None,
    }
}

pub(crate) fn restoring(backup: BackupRef) -> Restore {
    let stage = RestoreStage::Restoring { backup, saved: Some(last()) };
    Restore { cause: RestoreCause::Recovery(1), first: FIRST + 3, stage, refused: [].into() }
}

#[test]
fn a_request_waits_for_a_quorum_and_for_the_sidecar_and_leaves_a_paused_cluster_alone() {
    let mut requested = running(0);
    let recorded = requested.recorded.take();
    assert_eq!(
        plan(&in_pods(), &requested).step,
        Some(Step::SaveRecord(RecordChange::InPlace(recorded)))
    );
    let mut silent = in_pods();
    silent.observed.archive = Archive::Unknown("it is away".into());
    for cluster in [silent, in_pods().no_quorum()] {
        let plan = plan(&cluster, &requested);
        assert!(
            plan.step.is_none() && plan.message.contains("an EtcdRestore is waiting"),
            "{plan:?}"
        );
    }
    assert_eq!(plan(&ending().paused(), &running(0)).step, None);
}

#[test]
fn no_member_is_stopped_while_another_one_cannot_be() {
    let with_node_away = |mut cluster: Cluster| {
        cluster.observed.pods.get_mut(&FIRST).unwrap().node = NodeState::Away(now());
        cluster
    };
    let mut requested = running(0);
    requested.recorded = None;
    let waiting = plan(&with_node_away(in_pods()), &requested);
    assert!(waiting.step.is_none() && waiting.message.contains("cannot be stopped"), "{waiting:?}");
    let saving = with_node_away(in_pods().recorded(false, None));
    assert!(failure(plan(&saving, &running(0))).unwrap().contains("cannot be stopped"));
}

#[test]
fn members_on_volumes_are_frozen_too_and_their_volumes_stay_while_the_target_is_restored() {
    let step = |cluster: &Cluster| plan(cluster, &running(0)).step;
    assert_eq!(step(&in_pods().with_volumes().recorded(false, None)), Some(Step::SetFrozen(true)));
    let recreate = Step::RecreatePod { number: FIRST, image: None };
    assert_eq!(step(&ending().with_volumes()), Some(recreate));
    let stopped = ending().with_volumes().ended(&ALL).no_quorum();
    assert_eq!(step(&stopped), Some(Step::SaveRecord(RecordChange::Restore(restoring(target())))));
}

#[test]
fn clients_do_not_wait_long_for_a_backup_that_fails() {
    let saving = in_pods().recorded(false, None).frozen(&ALL);
    let failing =
        saving.clone().ordered(OrderState::Pending { why: Some("the store is full".into()) });
    assert_eq!(failure(plan(&failing, &running(1))), None);
    assert!(failure(plan(&failing, &running(2))).unwrap().contains("the store is full"));
    let uploading = saving.ordered(OrderState::Uploading);
    assert_eq!(failure(plan(&uploading, &running(59))), None);
    assert!(failure(plan(&uploading, &running(60))).is_some());

    let mut given_up = running(2);
    given_up.recorded.as_mut().unwrap().failure = Some("full".into());
    assert_eq!(plan(&failing, &given_up).step, Some(Step::SetFrozen(false)));
}

#[test]
fn data_that_never_serves_gives_way_to_the_data_from_before() {
    let first = |state| {
        let stopped = ending().ended(&ALL).no_quorum();
        stopped.edit_record(|record| record.restore = Some(restoring(target()))).restored(
            FIRST + 3,
            "b-target",
            state,
        )
    };
    let starting = first(PodState::Pending("it starts".into()));
    assert_eq!(failure(plan(&starting, &running(600))), None);
    for state in [
        PodState::RestoreRefused("page 7 is damaged".into()),
        PodState::AuthRequired { ready: true },
        PodState::CrashLooping(ago(SignedDuration::from_mins(1))),
    ] {
        assert!(failure(plan(&first(state.clone()), &running(0))).is_some(), "{state:?}");
    }
    let evicted = PodState::Failed(ago(SignedDuration::from_mins(1)));
    assert_eq!(failure(plan(&first(evicted.clone()), &running(0))), None);
    let stopped = ending().ended(&ALL).no_quorum();
    let third = stopped.edit_record(|record| record.restore = Some(restoring(target())));
    let third = third.restored(FIRST + 5, "b-target", evicted);
    assert!(failure(plan(&third, &running(0))).unwrap().contains("3 members did not start"));

    let mut failing = running(0);
    failing.failing = Some("the disk is full".into());
    assert_eq!(failure(plan(&starting, &failing)).unwrap(), "the disk is full");

    failing.recorded.as_mut().unwrap().failure = failing.failing.clone();
    assert_eq!(
        plan(&starting, &failing).step,
        Some(Step::SaveRecord(RecordChange::Restore(restoring(last()))))
    );
}

#[test]
fn a_request_that_waits_for_a_stuck_change_says_to_revert_it() {
    let changing = template_changed(3).rollout(recreating(SECOND));
    let mut stuck = changing.waiting(FOURTH).recreated(FOURTH).unschedulable(FOURTH, 60);
    stuck.observed.archive = in_pods().0.observed.archive;
    let mut requested = running(0);
    requested.recorded = None;
    let message = plan(&stuck, &requested).message;
    let (_, why) = message.split_once("an EtcdRestore is waiting").unwrap();
    assert!(why.ends_with("revert the change"), "{message}");
}
