//! The first member is restored from a backup, in a new cluster and in a recovery.

use planner::{
    Archive, Member, Members, Membership, NodeState, Phase, PodData, PodState, Restore,
    RestoreCause, RestoreSource, RestoreStage, Step,
};

use crate::archive::{NEW, backup, restoring, saved, three_without};
use crate::builder::{CLUSTER_ID, Cluster, cluster, id, long_ago, recently, running, unserved};

const RESTORED_ID: u64 = 0x4e77;

fn found() -> RestoreSource {
    RestoreSource::Found { backup: backup("b-2", 900, 30) }
}

/// A new cluster whose backup is recorded.
fn manual() -> Cluster {
    let stage = RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None };
    let restore = Restore { cause: RestoreCause::Manual, first: 0, stage, refused: [].into() };
    unserved().from(RestoreSource::None).edit_record(|record| record.restore = Some(restore))
}

/// This member answers and is the only one in its etcd cluster.
fn answers(mut cluster: Cluster, number: u32, cluster_id: u64) -> Cluster {
    let alone = Member {
        id: id(number),
        number: Some(number),
        started: true,
        learner: false,
        healthy: true,
    };
    cluster.observed.membership = Membership::Known(Members {
        cluster_id,
        leader: Some(alone.id),
        learner_limit: 1,
        members: vec![alone],
    });
    cluster
}

fn refused() -> PodState {
    PodState::RestoreRefused("page 7 is damaged".into())
}

#[test]
fn a_new_cluster_waits_until_it_is_known_what_to_restore() {
    let plan =
        unserved().from(RestoreSource::Unresolved("the sidecar of shop starts".into())).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Creating));
    assert!(plan.message.contains("the sidecar of shop starts"));
    let plan = unserved().from(RestoreSource::Missing("shop has no backup".into())).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Failed));
    assert!(plan.message.contains("no member starts"), "{}", plan.message);
}

#[test]
fn a_running_etcd_is_frozen_before_it_is_copied_and_released_when_it_is_not_copied() {
    let copied = |cluster: Cluster, is_frozen| cluster.from(RestoreSource::ToFreeze(is_frozen));
    for is_frozen in [true, false] {
        let step = copied(unserved(), is_frozen).step();
        assert_eq!(step, Some(Step::SetSourceFrozen(is_frozen)));
        let serving = copied(cluster(3), is_frozen).step();
        assert_eq!(serving, None, "nothing is copied into a cluster that has data");
    }
    let mut refused = unserved().from(found());
    refused.running = Some(Err("it is frozen".into()));
    let plan = refused.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Failed));
}

#[test]
fn a_restored_first_member_with_authentication_stays_until_that_is_disabled() {
    let locked = manual().restored(0, "b-2", PodState::AuthRequired { ready: true });
    let plan = locked.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Failed), "{}", plan.message);
    assert!(plan.message.contains("orders-0000 is restored, but clients"), "{}", plan.message);
    assert!(plan.message.contains("auth disable"), "{}", plan.message);
    let step = answers(locked, 0, RESTORED_ID).edit_pod(0, |pod| pod.state = running()).step();
    assert_eq!(step, Some(Step::MarkHasData { number: 0 }), "the restore continues");
}

#[test]
fn the_backup_is_recorded_before_the_first_member_is_created() {
    let record = unserved().from(found()).recorded_restore();
    assert_eq!(record.cause, RestoreCause::Manual);
    let data = PodData::Backup(backup("b-2", 900, 30));
    assert_eq!(manual().step(), Some(Step::CreatePod { number: 0, data }));
    assert_eq!(manual().phase(), Phase::Creating);
}

/// No client has reached the first member that was restored before.
#[test]
fn another_backup_in_the_spec_replaces_the_restore_under_way() {
    let other = || RestoreSource::Found { backup: backup("b-8", 999, 1) };
    for state in [PodState::Gated, refused(), running()] {
        let begun = manual().restored(0, "b-2", state).from(other());
        let begun = begun.edit_record(|record| record.next_number = 1);
        let begun = answers(begun, 0, RESTORED_ID);
        assert_eq!(begun.step(), Some(Step::DeletePod { number: 0 }));
        let record = begun.without_pod(0).no_quorum().recorded_restore();
        let stage = RestoreStage::Restoring { backup: backup("b-8", 999, 1), saved: None };
        assert_eq!((record.cause, record.first, record.stage), (RestoreCause::Manual, 1, stage));
        assert_eq!(record.refused, [].into());
    }
}

#[test]
fn an_unavailable_backup_in_the_spec_ends_the_restore_under_way() {
    for (source, phase, words) in [
        (
            RestoreSource::Unresolved("its reader starts".into()),
            Phase::Creating,
            "its reader starts",
        ),
        (RestoreSource::Missing("no cluster shop".into()), Phase::Failed, "no member starts"),
    ] {
        let begun = manual().restored(0, "b-2", PodState::Gated).from(source);
        assert_eq!(begun.step(), Some(Step::DeletePod { number: 0 }));
        let plan = begun.terminating(0).plan();
        assert_eq!((plan.step, plan.phase), (None, phase));
        assert!(plan.message.contains(words), "{}", plan.message);
    }
}

/// The member may hold data. The next step records its cluster as served.
#[test]
fn it_is_too_late_to_ask_for_another_backup_once_the_first_member_is_marked() {
    let other = RestoreSource::Found { backup: backup("b-8", 999, 1) };
    let served = answers(manual().restored(0, "b-2", running()).from(other), 0, RESTORED_ID);
    let served = served.edit_pod(0, |pod| pod.marked = true);
    let finish = Step::FinishRestore { cluster_id: RESTORED_ID, number: 0 };
    assert_eq!(served.step(), Some(finish));
}

#[test]
fn a_restore_that_the_spec_no_longer_asks_for_is_finished_and_the_message_says_so() {
    let taken_back = |mut cluster: Cluster| {
        cluster.desired.from_backup = false;
        cluster
    };
    let data = PodData::Backup(backup("b-2", 900, 30));
    let begun = taken_back(manual());
    assert_eq!(begun.step(), Some(Step::CreatePod { number: 0, data }));
    let waits = begun.restored(0, "b-2", PodState::Pending("connection refused".into()));
    for part in ["connection refused", "spec.restore was removed", "set spec.restore again"] {
        assert!(waits.waits().contains(part), "{}", waits.waits());
    }
    let serves = answers(waits.edit_pod(0, |pod| pod.state = running()), 0, RESTORED_ID);
    assert_eq!(serves.step(), Some(Step::MarkHasData { number: 0 }));
}

#[test]
fn an_empty_first_member_is_deleted_before_one_with_data_is_created() {
    let empty = manual().seed(0, running()).edit_record(|record| {
        record.restore.as_mut().unwrap().first = 1;
    });
    assert_eq!(answers(empty, 0, 5).step(), Some(Step::DeletePod { number: 0 }));
    let unrecorded = unserved().from(found()).seed(0, running());
    assert_eq!(answers(unrecorded, 0, 5).recorded_restore().first, 1);
}

#[test]
fn a_refused_backup_from_the_spec_is_not_replaced_by_another() {
    let plan =
        manual().restored(0, "b-2", refused()).from(RestoreSource::Before("b-1".into())).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Failed));
    for part in ["page 7 is damaged", "the one before it is b-1", "no member starts"] {
        assert!(plan.message.contains(part), "{}", plan.message);
    }
}

#[test]
fn a_restored_first_member_is_marked_before_the_restore_is_finished() {
    for (cluster, number) in [(manual(), 0), (restoring(), NEW)] {
        let serves = answers(cluster.restored(number, "b-2", running()), number, RESTORED_ID);
        assert_eq!(serves.step(), Some(Step::MarkHasData { number }));
        let marked = serves.edit_pod(number, |pod| pod.marked = true);
        let finish = Step::FinishRestore { cluster_id: RESTORED_ID, number };
        assert_eq!(marked.step(), Some(finish));
    }
}

#[test]
fn a_recovery_ends_only_with_another_etcd_cluster() {
    let same = answers(restoring().restored(NEW, "b-2", running()), NEW, CLUSTER_ID);
    assert_eq!(same.step(), None);
}

#[test]
fn a_first_member_from_a_backup_is_given_time() {
    for state in [
        PodState::Pending("pulling".into()),
        PodState::Gated,
        PodState::Running { ready: false, restarts: 1, since: recently() },
        PodState::CrashLooping(recently()),
    ] {
        let plan = restoring().restored(NEW, "b-2", state.clone()).plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::Recovering), "{state:?}");
    }
}

/// The data is in the archive, and no client has reached the member.
#[test]
fn a_restored_first_member_that_does_not_start_is_recreated() {
    for state in [
        PodState::Running { ready: false, restarts: 1, since: long_ago() },
        PodState::CrashLooping(long_ago()),
        PodState::DataLost,
    ] {
        for marked in [false, true] {
            let wedged = restoring().restored(NEW, "b-2", state.clone());
            let wedged = wedged.edit_pod(NEW, |pod| pod.marked = marked);
            assert_eq!(wedged.step(), Some(Step::DeletePod { number: NEW }), "{state:?}");
            let data = PodData::Backup(backup("b-2", 900, 30));
            let again = Step::CreatePod { number: NEW + 1, data };
            assert_eq!(wedged.terminating(NEW).step(), Some(again));
        }
    }
}

#[test]
fn after_a_second_loss_the_same_backup_is_restored() {
    let lost = restoring().restored(NEW, "b-2", running()).without_pod(NEW);
    let lost = lost.edit_record(|record| record.next_number = NEW + 1);
    let data = PodData::Backup(backup("b-2", 900, 30));
    assert_eq!(lost.step(), Some(Step::CreatePod { number: NEW + 1, data }));
}

/// Only the restore finds out how far the change log goes.
#[test]
fn a_recovery_does_not_announce_the_revision_of_its_backup() {
    let begun = three_without(&[4, 5, 6]);
    for cluster in [begun, restoring(), restoring().restored(NEW, "b-2", refused())] {
        let message = cluster.plan().message;
        assert!(message.contains("b-2") && !message.contains("revision"), "{message}");
    }
}

#[test]
fn after_a_refused_backup_the_one_before_it_is_restored() {
    let first = restoring().restored(NEW, "b-2", refused());
    let plan = first.plan();
    for part in ["orders-0007 refused backup b-2: page 7 is damaged", "restoring b-1 instead"] {
        assert!(plan.message.contains(part), "{}", plan.message);
    }
    let record = first.recorded_restore();
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-1", 700, 90), saved: None }
    );
    assert_eq!(record.refused, ["b-2".to_owned()].into());
    let second = first.edit_record(|before| before.restore = Some(record));
    assert_eq!(second.step(), Some(Step::DeletePod { number: NEW }));
    let plan = second.without_pod(NEW).restored(8, "b-1", refused()).plan();
    assert_eq!(plan.phase, Phase::Unrecoverable);
    assert!(plan.message.contains("all other backups were refused too"), "{}", plan.message);
}

/// A person may replace damaged backups by intact copies. Then the newest one is wanted, not the one that was tried
/// last.
#[test]
fn after_all_backups_were_refused_the_newest_is_tried_again() {
    let stage = RestoreStage::Restoring { backup: backup("b-1", 700, 90), saved: None };
    let last = restoring().recovering(stage).edit_record(|record| {
        let restore = record.restore.as_mut().unwrap();
        restore.refused = ["b-2".to_owned()].into();
    });
    let last = last.restored(8, "b-1", refused());
    let plan = last.plan();
    assert_eq!(plan.phase, Phase::Unrecoverable);
    assert!(plan.message.contains("retrying the newest, b-2"), "{}", plan.message);
    let record = last.recorded_restore();
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None }
    );
    let newest = last.edit_record(|before| before.restore = Some(record));
    assert_eq!(newest.step(), Some(Step::DeletePod { number: 8 }));
    let newest = newest.without_pod(8);
    assert!(
        matches!(newest.step(), Some(Step::CreatePod { data: PodData::Backup(it), .. }) if it.id == "b-2")
    );
    let newest = newest.restored(9, "b-2", refused());
    let plan = newest.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Unrecoverable));
    assert!(plan.message.contains("#no-usable-backup"), "{}", plan.message);
    // The person could replace only the older backup, and deleted the newest.
    let record = newest.archive(vec![backup("b-1", 700, 90)]).recorded_restore();
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-1", 700, 90), saved: None }
    );
}

#[test]
fn no_other_backup_is_chosen_while_the_sidecar_is_unreachable() {
    let unreachable = restoring().restored(NEW, "b-2", refused()).sidecar_is_unreachable();
    assert_eq!((unreachable.step(), unreachable.phase()), (None, Phase::Recovering));
}

#[test]
fn a_backup_that_is_added_later_is_tried() {
    let stuck = restoring().archive(vec![backup("b-2", 900, 30)]).restored(NEW, "b-2", refused());
    assert_eq!(stuck.phase(), Phase::Unrecoverable);
    let helped = stuck.stored(backup("b-1", 700, 90)).recorded_restore();
    assert!(matches!(helped.stage, RestoreStage::Restoring { backup, .. } if backup.id == "b-1"));
}

/// The backup was added again, or its upload ended late, while an older one was restored.
#[test]
fn a_newer_backup_replaces_the_restored_one_before_that_serves() {
    let stage = RestoreStage::Restoring { backup: backup("b-1", 700, 90), saved: None };
    let older = restoring().recovering(stage).edit_record(|record| {
        record.restore.as_mut().unwrap().refused = ["b-2".to_owned()].into();
    });
    let older = answers(older.restored(NEW, "b-1", running()), NEW, RESTORED_ID);
    assert_eq!(older.step(), Some(Step::MarkHasData { number: NEW }), "b-2 was refused");
    let newer = backup("b-4", 800, 20);
    let record = older.clone().stored(newer.clone()).recorded_restore();
    assert_eq!(record.stage, RestoreStage::Restoring { backup: newer, saved: None });
    let lower = backup("b-4", 600, 20);
    assert_eq!(older.stored(lower).step(), Some(Step::MarkHasData { number: NEW }));
}

#[test]
fn the_message_names_skipped_backups_that_are_damaged() {
    let refused = restoring().unusable("b-3", 800, false).restored(NEW, "b-2", refused());
    assert!(refused.plan().message.contains("not usable: b-3"), "{}", refused.plan().message);
    let unread = refused.unusable("b-4", 801, true);
    assert!(unread.waits().contains("backup b-4 may be intact"), "{}", unread.waits());
}

#[test]
fn no_older_backup_replaces_the_data_of_a_survivor() {
    let refused = saved().without_pod(4).restored(NEW, "b-3", refused());
    let plan = refused.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Unrecoverable));
    assert!(plan.message.contains("no older backup is restored in its place"), "{}", plan.message);
}

/// The survivor lagged behind, so a scheduled backup with more data was tried before the survivor's.
#[test]
fn the_backup_of_the_survivor_follows_a_refused_one_with_more_data() {
    let own = backup("b-3", 850, 1);
    let stage =
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: Some(own.clone()) };
    let fuller = restoring().recovering(stage).stored(own.clone()).restored(NEW, "b-2", refused());
    let next = fuller.sidecar_is_unreachable().recorded_restore().stage;
    assert_eq!(next, RestoreStage::Restoring { backup: own.clone(), saved: Some(own) });
}

/// A scheduled backup of the last revision holds the same data.
#[test]
fn another_backup_with_all_data_of_the_survivor_is_restored() {
    let stage = |id| RestoreStage::Restoring {
        backup: backup(id, 950, 1),
        saved: Some(backup("b-3", 950, 1)),
    };
    let refusing = restoring().recovering(stage("b-3")).restored(NEW, "b-3", refused());
    let next = refusing.stored(backup("b-4", 950, 1)).recorded_restore().stage;
    assert_eq!(next, stage("b-4"));
}

#[test]
fn a_first_member_from_another_backup_is_deleted() {
    let late = restoring().restored(NEW, "b-1", running());
    assert_eq!(answers(late, NEW, RESTORED_ID).step(), Some(Step::DeletePod { number: NEW }));
}

#[test]
fn of_two_first_members_the_marked_one_stays() {
    let two = restoring().restored(NEW, "b-2", running()).restored(8, "b-2", running());
    assert_eq!(two.step(), Some(Step::DeletePod { number: 8 }));
    let two = two.edit_pod(8, |pod| pod.marked = true);
    assert_eq!(answers(two, NEW, RESTORED_ID).step(), Some(Step::DeletePod { number: NEW }));
}

#[test]
fn a_first_member_on_a_node_that_is_gone_is_recreated() {
    let gone = restoring().restored(NEW, "b-2", running());
    let gone = gone.edit_pod(NEW, |pod| pod.node = NodeState::Gone);
    assert_eq!(gone.step(), Some(Step::DeletePod { number: NEW }));
}

#[test]
fn a_restored_cluster_grows_as_any_other() {
    let mut finished = answers(restoring().restored(NEW, "b-2", running()), NEW, RESTORED_ID)
        .edit_pod(NEW, |pod| pod.marked = true)
        .edit_record(|record| {
            record.restore = None;
            record.cluster_id = Some(RESTORED_ID);
            record.members =
                [(NEW, planner::RecordedMember { voter: true, node: NodeState::Ready })].into();
            record.next_number = NEW + 1;
        });
    assert!(matches!(
        finished.step(),
        Some(Step::CreatePod { number: 8, data: PodData::Members { .. } })
    ));
    // The cluster is also recovered like any other.
    finished.observed.membership = Membership::Unknown;
    let record = finished.without_pod(NEW).recorded_restore();
    assert_eq!((record.cause, record.first), (RestoreCause::Recovery(4), 8));
}

#[test]
fn without_an_archive_a_restore_that_is_recorded_goes_on() {
    let mut unknown = restoring();
    unknown.observed.archive = Archive::NoPolicy;
    let data = PodData::Backup(backup("b-2", 900, 30));
    assert_eq!(unknown.step(), Some(Step::CreatePod { number: NEW, data }));
}
