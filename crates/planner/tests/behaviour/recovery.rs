//! The quorum is lost for good: what is saved, what needs an approval, and what is deleted when.

use jiff::SignedDuration;
use planner::{
    Archive, BackupRef, Membership, NodeState, OrderState, Phase, PodData, PodRole, PodState,
    RecordChange, RestoreCause, RestoreSource, RestoreStage, Step, approval, is_all_lost,
};

use crate::archive::{NEW, backup, restoring, saved, saving, three_without};
use crate::builder::{Cluster, FIRST, ago, cluster, long_ago, recently, running};

fn survivor(cluster: &Cluster) -> Option<u32> {
    match cluster.recorded_restore().stage {
        RestoreStage::Saving { survivor, order: 0 } => Some(survivor),
        _ => None,
    }
}

fn failed(seconds: i64) -> OrderState {
    OrderState::Failed { why: "no space".into(), at: ago(SignedDuration::from_secs(seconds)) }
}

#[test]
fn unreachable_members_begin_no_recovery() {
    let away = || NodeState::Away(long_ago());
    for unreachable in [
        three_without(&[]).holds(4, 950),
        three_without(&[6]).holds(4, 950),
        three_without(&[6]).pod_state(5, PodState::CrashLooping(long_ago())),
        three_without(&[]).answering_on(5, away()).answering_on(6, away()),
        three_without(&[])
            .answering_on(5, away())
            .answering_on(6, away())
            .without_pod(5)
            .without_pod(6),
        three_without(&[6]).terminating(5),
    ] {
        let plan = unreachable.plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
    }
}

#[test]
fn the_data_of_a_survivor_is_saved_first() {
    let recovery = three_without(&[5, 6]).holds(4, 950);
    assert_eq!(recovery.phase(), Phase::Recovering);
    let record = recovery.edit_record(|record| record.recoveries = 2).recorded_restore();
    assert_eq!((record.cause, record.first), (RestoreCause::Recovery(3), NEW));
    assert_eq!(record.stage, RestoreStage::Saving { survivor: 4, order: 0 });
}

#[test]
fn the_survivor_with_the_highest_revision_is_saved() {
    let five =
        || cluster(5).no_quorum().archive(vec![]).without_pod(6).without_pod(7).without_pod(8);
    assert_eq!(survivor(&five().holds(4, 940).holds(5, 950)), Some(5));
    assert_eq!(survivor(&five().holds(4, 960).holds(5, 950)), Some(4));
}

/// Users, leases and alarms change without a new revision.
#[test]
fn of_two_at_the_same_revision_the_one_that_applied_more_is_saved() {
    let five =
        || cluster(5).no_quorum().archive(vec![]).without_pod(6).without_pod(7).without_pod(8);
    assert_eq!(survivor(&five().applied(4, 900, 5_000).applied(5, 900, 5_040)), Some(5));
    assert_eq!(survivor(&five().applied(4, 901, 5_000).applied(5, 900, 5_040)), Some(4));
}

/// The status of an earlier release does not record the last log entry.
#[test]
fn the_listed_backup_of_a_survivor_may_differ_from_the_record_only_in_its_last_log_entry() {
    let own = || backup("b-3", 950, 1);
    let same = saved().archive(vec![BackupRef { applied: Some(5_040), ..own() }]);
    assert_eq!(same.step(), Some(Step::DeletePod { number: 4 }));
    let other =
        saved().archive(vec![BackupRef { manifest_digest: "sha256:other".into(), ..own() }]);
    assert_eq!(survivor(&other), Some(4), "it is saved again");
}

#[test]
fn a_survivor_that_applied_more_than_was_saved_stays_and_is_saved_again() {
    let own = || BackupRef { applied: Some(5_040), ..backup("b-3", 950, 1) };
    let stage = || RestoreStage::Restoring { backup: own(), saved: Some(own()) };
    let saved = three_without(&[5, 6]).recovering(stage()).stored(own());
    assert_eq!(saved.clone().applied(4, 950, 5_040).step(), Some(Step::DeletePod { number: 4 }));
    let again = saved.applied(4, 950, 5_041).recorded_restore();
    assert_eq!(again.stage, RestoreStage::Saving { survivor: 4, order: 0 });
    let saving = three_without(&[5, 6]).recovering(RestoreStage::Saving { survivor: 4, order: 0 });
    let saving = saving.order(OrderState::Stored(own()));
    assert_eq!(saving.clone().applied(4, 950, 5_040).recorded_restore().stage, stage());
    let more = saving.applied(4, 950, 5_041).recorded_restore().stage;
    assert_eq!(more, RestoreStage::Saving { survivor: 4, order: 1 });
}

#[test]
fn a_backup_that_applied_more_than_the_survivor_is_restored_instead() {
    let at = |id, applied| BackupRef { applied: Some(applied), ..backup(id, 950, 1) };
    let saving = |other: BackupRef| {
        let saving = three_without(&[5, 6]).applied(4, 950, 5_000).archive(vec![other]);
        let saving = saving.recovering(RestoreStage::Saving { survivor: 4, order: 0 });
        match saving.order(OrderState::Stored(at("b-3", 5_000))).recorded_restore().stage {
            RestoreStage::Restoring { backup, .. } => backup.id,
            other @ RestoreStage::Saving { .. } => panic!("{other:?}"),
        }
    };
    assert_eq!(saving(at("b-2", 5_040)), "b-2");
    assert_eq!(saving(at("b-2", 4_960)), "b-3");
}

/// A status of an earlier version has no index of the log.
#[test]
fn a_status_of_an_earlier_version_is_judged_by_revisions() {
    let listed = BackupRef { applied: Some(5_040), ..backup("b-3", 950, 1) };
    let stage = RestoreStage::Restoring {
        backup: backup("b-3", 950, 1),
        saved: Some(backup("b-3", 950, 1)),
    };
    let old = three_without(&[5, 6]).recovering(stage).stored(listed).applied(4, 950, 5_041);
    assert_eq!(old.step(), Some(Step::DeletePod { number: 4 }));
}

#[test]
fn at_the_same_revision_a_voter_comes_before_a_learner_and_then_the_lower_number() {
    let tied =
        || cluster(5).no_quorum().archive(vec![]).without_pod(6).without_pod(7).without_pod(8);
    assert_eq!(survivor(&tied().holds(4, 950).holds(5, 950)), Some(4));
    let learner = cluster(3).learner(3).no_quorum().archive(vec![]).edit_record(|record| {
        record.members.get_mut(&3).unwrap().voter = false;
    });
    let learner = learner.without_pod(5).without_pod(6);
    assert_eq!(survivor(&learner.clone().holds(3, 950).holds(4, 950)), Some(4));
    assert_eq!(survivor(&learner.holds(3, 951).holds(4, 950)), Some(3));
}

#[test]
fn a_learner_alone_is_a_survivor() {
    let learner = cluster(1).learner(5).no_quorum().archive(vec![]).edit_record(|record| {
        record.members.get_mut(&5).unwrap().voter = false;
    });
    assert_eq!(survivor(&learner.without_pod(4).holds(5, 12)), Some(5));
}

/// The member may have been promoted since the record was written.
#[test]
fn a_pod_that_ran_is_a_survivor_although_the_record_does_not_know_it() {
    let unknown = three_without(&[4, 5, 6]).seed(3, running());
    assert!(unknown.waits().contains("orders-0003"), "{}", unknown.waits());
    assert_eq!(survivor(&unknown.holds(3, 950)), Some(3));
}

/// Members 4 and 5 of five are left, and neither reports its revision.
fn two_unreachable() -> Cluster {
    let five = cluster(5).no_quorum().archive(vec![backup("b-1", 700, 90)]);
    five.without_pod(6).without_pod(7).without_pod(8)
}

#[test]
fn a_survivor_is_saved_while_another_is_unreachable_and_none_is_deleted_before_that_answers() {
    assert_eq!(survivor(&two_unreachable().holds(4, 950)), Some(4));
    let own = backup("b-3", 950, 1);
    let stage = RestoreStage::Restoring { backup: own.clone(), saved: Some(own.clone()) };
    let stored = two_unreachable().holds(4, 950).recovering(stage).stored(own);
    let stored = stored.edit_record(|record| record.restore.as_mut().unwrap().first = 9);
    assert!(stored.waits().contains("orders-0005 (does not answer)"), "{}", stored.waits());
    assert_eq!(survivor(&stored.clone().holds(5, 960)), Some(5));
    assert_eq!(stored.holds(5, 940).step(), Some(Step::DeletePod { number: 4 }));
}

/// Without a quorum no user can log in, so the member never reports its revision. It may be the only copy.
#[test]
fn the_message_does_not_advise_to_delete_a_member_that_requires_authentication() {
    let locked = || PodState::AuthRequired { ready: false };
    let alone = three_without(&[5, 6]).pod_state(4, locked());
    let saved = {
        let mut saved = saved().pod_state(4, locked());
        saved.observed.leaderless.clear();
        saved
    };
    for waiting in [alone, saved] {
        let message = waiting.waits();
        for part in
            ["requires a user", "do not delete orders-0004", "#a-surviving-member-does-not-answer"]
        {
            assert!(message.contains(part), "{message}");
        }
        assert!(!message.contains("to declare one lost"), "{message}");
    }
}

#[test]
fn the_message_says_how_to_declare_a_member_with_a_failed_pod_lost() {
    let failed = three_without(&[]).pod_state(5, PodState::Failed(long_ago()));
    let failed = failed.pod_state(6, PodState::Failed(long_ago()));
    for part in ["will not restart", "#declare-data-lost"] {
        assert!(failed.waits().contains(part), "{}", failed.waits());
    }
}

#[test]
fn no_recovery_begins_while_no_survivor_reports_its_revision() {
    let plan = two_unreachable().plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
    assert!(plan.message.contains("and orders-0005 (do not answer)"), "{}", plan.message);
    // An etcd that starts without a quorum answers no request, and this may be the last copy.
    for part in ["do not delete orders-0004", "#a-surviving-member-does-not-answer"] {
        assert!(plan.message.contains(part), "{}", plan.message);
    }
}

#[test]
fn without_survivors_the_newest_backup_is_restored() {
    // The clock was ahead when this backup was written. It is older than the others.
    let ahead = backup("b-0", 600, -300);
    let record = three_without(&[4, 5, 6]).stored(ahead).recorded_restore();
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None }
    );
}

#[test]
fn a_newer_damaged_backup_is_skipped_and_named() {
    let damaged = three_without(&[4, 5, 6]).unusable("b-3", 901, false).unusable("b-0", 899, false);
    let (plan, record) = (damaged.plan(), damaged.recorded_restore());
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None }
    );
    assert_eq!(record.refused, ["b-3".to_owned()].into());
    let expected = "not usable: b-3 (its data is not in the store)";
    assert!(plan.message.contains(expected) && !plan.message.contains("b-0"), "{}", plan.message);
    let alone = three_without(&[4, 5, 6]).archive(vec![]).unusable("b-3", 901, false).plan();
    assert_eq!((alone.step, alone.phase), (None, Phase::Unrecoverable));
    assert!(alone.message.contains(expected), "{}", alone.message);
}

#[test]
fn no_backup_older_than_an_unreadable_one_is_restored() {
    let unread = three_without(&[4, 5, 6]).unusable("b-3", 901, true);
    for plan in [unread.plan(), unread.archive(vec![]).unusable("b-3", 901, true).plan()] {
        assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
        assert!(plan.message.contains("backup b-3 may be intact"), "{}", plan.message);
    }
    let older = three_without(&[4, 5, 6]).unusable("b-0", 899, true).recorded_restore();
    assert_eq!(
        older.stage,
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None }
    );
}

#[test]
fn with_neither_survivors_nor_backups_nothing_starts_empty() {
    let plan = three_without(&[4, 5, 6]).archive(vec![]).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Unrecoverable));
    assert!(plan.message.contains("no member starts"), "{}", plan.message);
}

/// The cluster was restored from another one and lost all members before its own first backup.
#[test]
fn before_its_first_backup_a_cluster_is_restored_from_its_source_again() {
    let found = || RestoreSource::Found { backup: backup("b-7", 700, 90) };
    let lost = |source| three_without(&[4, 5, 6]).archive(vec![]).from(source);
    let record = lost(found()).recorded_restore();
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-7", 700, 90), saved: None }
    );
    assert_eq!(record.cause, RestoreCause::Recovery(1));
    assert_eq!(lost(found()).phase(), Phase::Recovering);

    let own = lost(found()).stored(backup("b-0", 2, 9)).recorded_restore();
    assert_eq!(own.stage, RestoreStage::Restoring { backup: backup("b-0", 2, 9), saved: None });

    let sought = lost(RestoreSource::Unresolved("its reader starts".into())).plan();
    assert_eq!((sought.step, sought.phase), (None, Phase::QuorumLost));
    assert!(sought.message.contains("its reader starts"), "{}", sought.message);
    let missing = lost(RestoreSource::Missing("b-7 is not in the bucket any more".into())).plan();
    assert_eq!((missing.step, missing.phase), (None, Phase::Unrecoverable));
    assert!(missing.message.contains("b-7 is not in the bucket"), "{}", missing.message);
}

#[test]
fn a_survivor_is_saved_although_the_source_of_the_cluster_exists() {
    let found = RestoreSource::Found { backup: backup("b-7", 700, 90) };
    let one_is_left = three_without(&[5, 6]).holds(4, 950).archive(vec![]);
    assert!(!is_all_lost(&one_is_left.observed));
    assert_eq!(survivor(&one_is_left.from(found)), Some(4));
    assert!(is_all_lost(&three_without(&[4, 5, 6]).observed));
    assert!(!is_all_lost(&three_without(&[4]).observed), "the others may come back");
}

#[test]
fn a_sidecar_that_does_not_answer_is_waited_for() {
    for unreachable in [
        three_without(&[4, 5, 6]).sidecar_is_unreachable(),
        three_without(&[5, 6]).holds(4, 950).sidecar_is_unreachable(),
    ] {
        let plan = unreachable.plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
        assert!(plan.message.contains("connection refused"), "{}", plan.message);
    }
}

#[test]
fn without_a_policy_the_message_says_how_to_save_a_survivor() {
    let plan = three_without(&[5, 6]).holds(4, 950).no_policy().plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
    let command =
        "`kubectl etcd ctl orders -n prod --member orders-0004 -- snapshot save orders-0004.db`";
    assert!(plan.message.contains(command), "{}", plan.message);
}

#[test]
fn without_survivors_and_policy_the_message_advises_to_set_one() {
    let plan = three_without(&[4, 5, 6]).no_policy().plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::Unrecoverable));
    assert!(plan.message.contains("set spec.backup to their location"), "{}", plan.message);
}

#[test]
fn a_manual_recovery_waits_for_the_approval_of_exactly_this_loss() {
    let manual = three_without(&[5, 6]).holds(4, 950).manual();
    let plan = manual.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
    let wanted = "orders-0005,orders-0006";
    assert_eq!(approval(&manual.desired, &manual.observed).as_deref(), Some(wanted));
    let asked = manual.question();
    assert_eq!(asked.approval, wanted);
    assert!(asked.effect.contains("the data of orders-0004 (up to revision 950)"), "{asked:?}");
    assert!(asked.gives_up.contains("writes after revision 950"), "{asked:?}");
    assert_eq!(survivor(&manual.clone().approved(wanted)), Some(4));
    // One approval is for another loss. The other was given before another member was lost.
    assert_eq!(manual.clone().approved("orders-0002,orders-0003").step(), None);
    assert_eq!(manual.approved(wanted).without_pod(4).step(), None);
}

#[test]
fn pods_that_vanished_from_unreadable_nodes_are_lost_only_with_an_approval() {
    let unreadable = three_without(&[4, 5, 6]).edit_record(|record| {
        for seen in record.members.values_mut() {
            seen.node = NodeState::Unknown;
        }
    });
    let plan = unreadable.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost));
    assert!(plan.message.contains("may still be running"), "{}", plan.message);
    let approved = unreadable.approved("orders-0004,orders-0005,orders-0006");
    assert!(matches!(approved.recorded_restore().stage, RestoreStage::Restoring { .. }));
}

#[test]
fn the_snapshot_is_ordered_once_the_recovery_is_recorded() {
    let id = "recovery-c1a5-3-0004-0".to_owned();
    assert_eq!(saving().step(), Some(Step::OrderBackup { id, member: Some(4) }));
    let failing = OrderState::Pending { why: Some("the store is full".into()) };
    for (state, expected) in [
        (OrderState::Pending { why: None }, "is queued"),
        (failing, "failed and will be retried: the store is full"),
        (OrderState::Uploading, "storing a backup"),
    ] {
        let waits = saving().order(state).waits();
        assert!(waits.contains("no member is deleted until orders-0004 is backed up"), "{waits}");
        assert!(waits.contains(expected), "{waits}");
    }
}

#[test]
fn a_snapshot_that_failed_is_ordered_again_and_nothing_else_is_restored() {
    assert!(saving().order(failed(14)).waits().contains("no space"));
    let record = saving().order(failed(15)).recorded_restore();
    assert_eq!(record.stage, RestoreStage::Saving { survivor: 4, order: 1 });
    // The sidecar's clock may be ahead by seconds or by hours.
    assert!(saving().order(failed(-14)).waits().contains("no space"));
    let ahead = saving().order(failed(-7_200)).recorded_restore();
    assert_eq!(ahead.stage, RestoreStage::Saving { survivor: 4, order: 1 });
}

#[test]
fn the_backup_of_the_survivor_is_restored() {
    let own = backup("b-3", 950, 1);
    let record = saving().order(OrderState::Stored(own.clone())).recorded_restore();
    assert_eq!(record.stage, RestoreStage::Restoring { backup: own.clone(), saved: Some(own) });
}

/// The survivor lagged behind when the others were lost.
#[test]
fn a_backup_that_holds_more_than_the_survivor_is_restored_instead() {
    let own = backup("b-3", 850, 1);
    let lagging = three_without(&[5, 6])
        .holds(4, 850)
        .recovering(RestoreStage::Saving { survivor: 4, order: 0 });
    let lagging = lagging.order(OrderState::Stored(own.clone()));
    let stage =
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: Some(own.clone()) };
    assert_eq!(lagging.recorded_restore().stage, stage);
    // The revisions of another etcd cluster cannot be compared.
    let other = BackupRef { cluster_id: Some(1), ..backup("b-9", 9_000, 2) };
    let lagging = lagging.archive(vec![other]).order(OrderState::Stored(own.clone()));
    assert_eq!(
        lagging.recorded_restore().stage,
        RestoreStage::Restoring { backup: own.clone(), saved: Some(own) }
    );
}

#[test]
fn a_survivor_that_holds_more_than_was_stored_is_saved_again() {
    let record = saving().order(OrderState::Stored(backup("b-3", 949, 1))).recorded_restore();
    assert_eq!(record.stage, RestoreStage::Saving { survivor: 4, order: 1 });
}

#[test]
fn a_survivor_lost_before_it_was_saved_leaves_the_newest_backup() {
    let lost = saving().without_pod(4);
    let record = lost.recorded_restore();
    assert_eq!(record.cause, RestoreCause::Recovery(4));
    assert_eq!(
        record.stage,
        RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None }
    );
    assert_eq!(lost.manual().approved("orders-0005,orders-0006").step(), None);
}

/// The data that was read from the survivor may be the only copy, and is about to be stored.
#[test]
fn no_older_backup_is_restored_while_the_data_of_a_lost_survivor_is_being_stored() {
    let lost = saving().without_pod(4);
    let waits = lost.clone().order(OrderState::Uploading).waits();
    assert!(waits.contains("nothing is restored until it is known whether"), "{waits}");
    assert!(matches!(
        lost.order(failed(1)).recorded_restore().stage,
        RestoreStage::Restoring { .. }
    ));
}

#[test]
fn a_survivor_is_deleted_once_all_its_data_is_stored() {
    assert_eq!(saved().step(), Some(Step::DeletePod { number: 4 }));
    assert_eq!(saved().terminating(4).step(), None);
    assert_eq!(saved().sidecar_is_unreachable().step(), None);
}

#[test]
fn a_survivor_whose_backup_is_gone_again_is_saved_once_more() {
    let gone = || saved().archive(vec![backup("b-2", 900, 30)]);
    let record = gone().recorded_restore();
    assert_eq!(record.cause, RestoreCause::Recovery(4));
    assert_eq!(record.stage, RestoreStage::Saving { survivor: 4, order: 0 });
    // The member that held more was deleted by then.
    assert!(gone().holds(4, 940).waits().contains("are older: bring it back"));
    assert!(saved().no_policy().waits().contains("set spec.backup again"));
    assert!(saved().sidecar_is_unreachable().waits().contains("connection refused"));
}

#[test]
fn a_survivor_that_does_not_report_its_revision_is_not_deleted() {
    let mut unreachable = saved();
    unreachable.observed.leaderless.clear();
    assert!(unreachable.waits().contains("may have newer data than backup b-3"));
}

/// There was a quorum for a moment.
#[test]
fn a_survivor_that_was_written_to_since_is_saved_again() {
    let record = saved().holds(4, 951).recorded_restore();
    assert_eq!(
        (record.cause, record.stage),
        (RestoreCause::Recovery(4), RestoreStage::Saving { survivor: 4, order: 0 })
    );
}

#[test]
fn members_are_deleted_one_at_a_time_before_the_first_member_is_created() {
    let own = backup("b-3", 950, 1);
    let stage = RestoreStage::Restoring { backup: own.clone(), saved: Some(own.clone()) };
    let five = cluster(5).no_quorum().archive(vec![own.clone()]).without_pod(6).without_pod(7);
    let five = five.pod_state(8, PodState::DataLost).holds(4, 940).holds(5, 950);
    let five = five.recovering(stage).edit_record(|record| {
        record.next_number = 9;
        record.restore.as_mut().unwrap().first = 9;
    });
    assert_eq!(five.step(), Some(Step::DeletePod { number: 8 }));
    let five = five.without_pod(8);
    assert_eq!(five.step(), Some(Step::DeletePod { number: 4 }));
    let five = five.terminating(4);
    assert_eq!(five.step(), Some(Step::DeletePod { number: 5 }));
    let five = five.without_pod(4).terminating(5);
    assert!(five.waits().contains("waiting for orders-0005"), "{}", five.waits());
    let data = PodData::Backup(own);
    assert_eq!(five.without_pod(5).step(), Some(Step::CreatePod { number: 9, data }));
}

#[test]
fn a_recovery_waits_for_a_member_whose_node_became_unreachable() {
    let away = saved().answering_on(4, NodeState::Away(recently()));
    let mut away = away.terminating(4);
    away.observed.leaderless.clear();
    assert!(away.waits().contains("its node is not ready"), "{}", away.waits());
}

#[test]
fn a_recovery_waits_when_its_evidence_is_gone() {
    for waiting in [saving(), saved()] {
        let waiting = waiting.edit_record(|record| {
            record.members.get_mut(&5).unwrap().node = NodeState::Away(recently());
        });
        let plan = waiting.plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
    }
}

#[test]
fn a_recovery_is_cancelled_when_the_quorum_is_back() {
    let whole = cluster(3).0.observed.membership;
    let answering = |mut cluster: Cluster| {
        cluster.observed.membership = whole.clone();
        cluster
    };
    for back in [answering(saving()), answering(saved()), answering(saved()).terminating(4)] {
        assert_eq!(back.step(), Some(Step::SaveRecord(RecordChange::RecoveryCancelled)));
        assert_eq!(back.paused().step(), None);
    }
    // The first member that the recovery created is deleted.
    let made = answering(saved()).restored(NEW, "b-3", running());
    assert_eq!(made.step(), Some(Step::SaveRecord(RecordChange::RecoveryCancelled)));
    let cancelled = made.edit_record(|record| record.restore = None);
    let cancelled = cancelled.edit_pod(NEW, |pod| pod.marked = false);
    assert_eq!(cancelled.step(), Some(Step::DeletePod { number: NEW }));
}

#[test]
fn another_cluster_s_answer_cancels_no_recovery() {
    let mut other_cluster = saved();
    let Membership::Known(mut members) = cluster(3).0.observed.membership else { panic!() };
    members.cluster_id += 1;
    other_cluster.observed.membership = Membership::Known(members);
    assert_eq!(other_cluster.step(), Some(Step::DeletePod { number: 4 }));
}

#[test]
fn a_recovery_that_is_under_way_is_paused_too() {
    for paused in
        [saving().paused(), saved().paused(), three_without(&[5, 6]).holds(4, 950).paused()]
    {
        let plan = paused.plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::Paused));
    }
}

/// After a loss of the status, only the archive shows that the cluster has served.
#[test]
fn a_cluster_that_has_backups_never_starts_empty() {
    let forgotten =
        three_without(&[4, 5, 6]).edit_record(|record| *record = planner::Record::default());
    let plan = forgotten.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
}

/// The operator has just started, and the sidecar has not answered yet.
#[test]
fn a_cluster_that_left_traces_never_starts_empty() {
    let forgotten =
        three_without(&[4, 5, 6]).edit_record(|record| *record = planner::Record::default());
    for unreachable in [forgotten.clone().sidecar_is_unreachable(), forgotten.archive(vec![])] {
        assert!(
            matches!(
                unreachable.step(),
                Some(Step::CreatePod { data: PodData::Empty | PodData::Backup(_), .. })
            ),
            "the cluster may be new"
        );
        let mut known = unreachable;
        known.observed.has_traces = true;
        let plan = known.plan();
        assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
        assert!(plan.message.contains("so it changes nothing"), "{}", plan.message);
    }
}

#[test]
fn a_joiner_that_never_ran_is_deleted_with_the_members() {
    let waiting = saved().waiting(FIRST - 1);
    assert_eq!(waiting.edit_record(|_| {}).step(), Some(Step::DeletePod { number: FIRST - 1 }));
    assert!(matches!(saved().observed.pods[&4].role, PodRole::Seed));
}

#[test]
fn each_stage_of_a_recovery_that_needs_the_backups_waits_for_the_choice_of_a_history() {
    let diverged = |mut cluster: Cluster| {
        cluster.observed.archive = Archive::Diverged;
        cluster.plan()
    };
    let refused = restoring().restored(NEW, "b-2", PodState::RestoreRefused("damaged".into()));
    for cluster in [three_without(&[4, 5, 6]), saving(), saved(), refused] {
        assert!(!cluster.clone().sidecar_is_unreachable().plan().awaits_history);
        let plan = diverged(cluster);
        assert!(plan.awaits_history && plan.step.is_none(), "{}", plan.message);
        assert_eq!(
            plan.message,
            "etcd's data went back without a restore, so the recovery waits for you to choose a timeline: run \
             `kubectl etcd resolve orders -n prod`"
        );
    }
    for needs_no_choice in [cluster(3), three_without(&[4]), restoring()] {
        assert!(!diverged(needs_no_choice).awaits_history);
    }
}

#[test]
fn a_plan_says_that_an_approval_is_missing_while_it_waits_for_something_else() {
    let lost = three_without(&[4, 5, 6]).sidecar_is_unreachable();
    assert!(!lost.plan().needs_approval);
    assert!(lost.clone().manual().plan().needs_approval);
    assert!(!lost.manual().approved("orders-0004,orders-0005,orders-0006").plan().needs_approval);
    assert!(!cluster(3).manual().plan().needs_approval);
}

#[test]
fn a_message_counts_the_members_that_it_does_not_name() {
    let lost = (4..9).fold(cluster(7).no_quorum(), Cluster::without_pod).no_policy().waits();
    assert!(lost.contains("the data of orders-0004, orders-0005 and 3 more is gone"), "{lost}");
}
