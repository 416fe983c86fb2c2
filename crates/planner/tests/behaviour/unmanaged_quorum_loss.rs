//! Unmanaged members when the quorum is lost. They vote and may hold data, and the operator cannot ask them.

use planner::{Phase, PodData, PodState, RestoreCause, RestoreStage, Step, approval};

use crate::archive::{NEW, backup, saved};
use crate::builder::{Cluster, cluster, long_ago};

/// A cluster without a quorum, with this many managed members, numbered from 4, and these unmanaged ones.
fn with_unmanaged(managed: u32, unmanaged: &[u64]) -> Cluster {
    let unreachable = cluster(managed).no_quorum().archive(vec![backup("b-2", 900, 30)]);
    unreachable
        .edit_record(|record| record.unmanaged = unmanaged.iter().map(|id| (*id, true)).collect())
}

fn is_restoring(stage: &RestoreStage) -> bool {
    matches!(stage, RestoreStage::Restoring { backup, saved: None } if backup.id == "b-2")
}

/// This happens while a cluster is moved by hand: the unmanaged member has all data.
#[test]
fn an_unmanaged_voter_is_not_lost_with_the_managed_ones() {
    let plan = with_unmanaged(1, &[0xf0]).without_pod(4).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost), "{}", plan.message);
    assert!(plan.message.starts_with("quorum is lost"), "{}", plan.message);
    assert!(plan.message.contains("foreign-f0 (not managed by the operator)"), "{}", plan.message);
    let asked = with_unmanaged(1, &[0xf0]).without_pod(4).question();
    assert_eq!(asked.approval, "orders-0004,foreign-f0");
    assert!(
        asked.gives_up.contains("only on foreign-f0") && asked.gives_up.contains("900"),
        "{asked:?}"
    );
}

/// The unmanaged voters serve clients, and no managed member is left to report it.
#[test]
fn unmanaged_voters_may_have_the_quorum() {
    let plan = with_unmanaged(1, &[0xf0, 0xf1]).without_pod(4).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
    for part in
        ["2 of 3 members are needed", "foreign-f0 and foreign-f1 (not managed by the operator)"]
    {
        assert!(plan.message.contains(part), "{}", plan.message);
    }
    let asked = with_unmanaged(1, &[0xf0, 0xf1]).without_pod(4).question();
    assert_eq!(asked.approval, "orders-0004,foreign-f0,foreign-f1");
}

#[test]
fn each_unmanaged_voter_is_declared_lost_by_name() {
    let two = || with_unmanaged(1, &[0xf0, 0xf1]).without_pod(4);
    assert_eq!(two().approved("orders-0004,foreign-f0").step(), None);
    assert_eq!(two().approved("orders-0004,foreign-f2,f0,f1").step(), None);
    let declared = two().approved("orders-0004, foreign-f0,foreign-f1");
    assert!(is_restoring(&declared.recorded_restore().stage));
    let expected = "the data of orders-0004, foreign-f0 and foreign-f1 is gone";
    assert!(declared.plan().message.contains(expected), "{}", declared.plan().message);
}

/// A person ran `etcdctl member add` in a cluster of one and never started the new member. One of two voters is left.
#[test]
fn an_unmanaged_voter_that_never_started_can_be_declared_lost() {
    let alone = with_unmanaged(1, &[0xf0]).holds(4, 950);
    let plan = alone.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
    assert_eq!(alone.question().approval, "foreign-f0");
    let stage = alone.clone().approved("foreign-f0").recorded_restore().stage;
    assert_eq!(stage, RestoreStage::Saving { survivor: 4, order: 0 });
    assert_eq!(alone.clone().manual().step(), None);
    assert_eq!(alone.manual().approved("foreign-f0").recorded_restore().stage, stage);
}

/// Two of four voters are lost.
#[test]
fn a_survivor_is_saved_at_once_and_deleted_only_when_unmanaged_members_are_declared_lost() {
    let add_unmanaged =
        |cluster: Cluster| cluster.edit_record(|r| r.unmanaged = [(0xf0, true)].into());
    let lost = with_unmanaged(3, &[0xf0]).without_pod(5).without_pod(6).holds(4, 950);
    assert_eq!(lost.recorded_restore().stage, RestoreStage::Saving { survivor: 4, order: 0 });
    let stored = add_unmanaged(saved());
    let message = stored.waits();
    assert!(message.contains("which may have newer data than backup b-3"), "{message}");
    assert_eq!(stored.question().approval, "orders-0005,orders-0006,foreign-f0");
    let declared = stored.approved("orders-0005,orders-0006,foreign-f0");
    assert_eq!(declared.step(), Some(Step::DeletePod { number: 4 }));
    // The approval stays valid when more members are lost.
    let data = PodData::Backup(backup("b-3", 950, 1));
    let step = declared.without_pod(4).step();
    assert_eq!(step, Some(Step::CreatePod { number: NEW, data }));
}

#[test]
fn nothing_is_restored_when_an_unmanaged_member_becomes_known() {
    let restoring = crate::archive::restoring();
    assert!(matches!(
        restoring.step(),
        Some(Step::CreatePod { data: PodData::Empty | PodData::Backup(_), .. })
    ));
    let known = restoring.edit_record(|record| record.unmanaged = [(0xf0, false)].into());
    let plan = known.plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost), "{}", plan.message);
}

#[test]
fn an_unmanaged_learner_has_no_vote_and_may_hold_data() {
    let learner =
        with_unmanaged(1, &[]).edit_record(|record| record.unmanaged = [(0xf0, false)].into());
    let plan = learner.without_pod(4).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost), "{}", plan.message);
    assert!(plan.message.contains("quorum is lost") && plan.message.contains("foreign-f0"));
}

#[test]
fn an_approval_is_valid_with_and_without_unmanaged_members() {
    let manual = || with_unmanaged(3, &[0xf0]).without_pod(5).without_pod(6).holds(4, 950).manual();
    let wanted = approval(&manual().desired, &manual().observed).unwrap();
    assert_eq!(wanted, "orders-0005,orders-0006");
    for value in [&wanted, "orders-0005,orders-0006,foreign-f0"] {
        assert_eq!(
            manual().approved(value).recorded_restore().cause,
            RestoreCause::Recovery(1),
            "{value}"
        );
    }
    assert_eq!(manual().approved("foreign-f0").step(), None);
    let asked = manual().approved("foreign-f0").question();
    assert_eq!(asked.approval, "orders-0005,orders-0006,foreign-f0", "the declaration is kept");
}

#[test]
fn without_a_policy_a_cluster_with_unmanaged_members_is_not_unrecoverable() {
    let plan = with_unmanaged(1, &[0xf0]).no_policy().without_pod(4).plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::QuorumLost), "{}", plan.message);
    assert!(plan.message.contains("foreign-f0"), "{}", plan.message);
}

#[test]
fn a_status_without_managed_members_is_no_evidence() {
    let forgotten = with_unmanaged(1, &[0xf0]).edit_record(|record| record.members.clear());
    let plan = forgotten.without_pod(4).approved("foreign-f0").plan();
    assert_eq!((plan.step, plan.phase), (None, Phase::NoQuorum), "{}", plan.message);
}

#[test]
fn the_message_names_managed_and_unmanaged_members() {
    let crashing = PodState::CrashLooping(long_ago());
    let both = with_unmanaged(2, &[0xf0]).without_pod(5).pod_state(4, crashing);
    let message = both.waits();
    assert!(message.contains("orders-0004 (crash-looping"), "{message}");
    assert!(message.contains(", foreign-f0 (not managed by the operator)"), "{message}");
}
