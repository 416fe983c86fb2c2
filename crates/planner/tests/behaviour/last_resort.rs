//! A survivor cannot be backed up: when the store takes its place, and when the user decides.

use planner::{
    BackupRef, NodeState, OrderState, Phase, PodState, ReadBack, RestoreCause, RestoreStage, Step,
    last_resort,
};

use crate::archive::{backup, saved, saving, three_without};
use crate::builder::{Cluster, cluster, long_ago};

const DELETE: Option<Step> = Some(Step::DeletePod { number: 4 });

fn from_store() -> RestoreStage {
    RestoreStage::Restoring { backup: backup("b-2", 900, 30), saved: None }
}

/// The backup of member 4, which has revision 950, fails.
fn failing() -> Cluster {
    saving().order(OrderState::Pending { why: Some("no login without a quorum".into()) })
}

/// Member 4 is left, and refuses to report its revision.
fn silent() -> Cluster {
    three_without(&[5, 6]).pod_state(4, PodState::AuthRequired { ready: false })
}

impl Cluster {
    /// The sidecar has read backup b-2 and the change log up to this revision.
    fn read_back(mut self, revision: i64, has_users_of: &[u32]) -> Self {
        let (backup, has_users_of) = ("b-2".into(), has_users_of.iter().copied().collect());
        self.read_back = Some(ReadBack { backup, revision, is_comparable: true, has_users_of });
        self
    }

    fn edit_read_back(mut self, edit: impl FnOnce(&mut ReadBack)) -> Self {
        edit(self.read_back.as_mut().unwrap());
        self
    }

    fn resolved(self) -> Self {
        let approval = self.plan().question.expect("a question").approval;
        self.approved(&approval)
    }

    /// What the question gives up. Nothing is changed meanwhile.
    fn at_stake(&self) -> String {
        let plan = self.plan();
        assert_eq!((&plan.step, plan.phase), (&None, Phase::QuorumLost), "{}", plan.message);
        assert!(plan.message.contains("kubectl etcd resolve"), "{}", plan.message);
        plan.question.expect("a question").gives_up
    }
}

#[test]
fn a_store_that_has_everything_takes_the_place_of_the_survivor_once_it_is_read() {
    assert_eq!((failing().step(), failing().plan().question), (None, None));
    let read = failing().read_back(950, &[4]);
    let record = read.recorded_restore();
    assert_eq!((record.cause, record.stage), (RestoreCause::Recovery(3), from_store()));
    let recorded = read.recovering(from_store());
    assert_eq!(recorded.step(), DELETE);
    let ending = recorded.terminating(4).plan();
    assert_eq!((ending.step, ending.phase), (None, Phase::Recovering), "it does not start over");
}

#[test]
fn the_question_names_the_writes_that_the_store_lacks() {
    let behind = failing().read_back(940, &[4]);
    assert!(behind.at_stake().contains("after revision 940, up to 950"), "{}", behind.at_stake());
    assert!(behind.plan().message.contains("no login without a quorum"));
    assert_eq!(behind.clone().resolved().recorded_restore().stage, from_store());
    assert_eq!(behind.resolved().recovering(from_store()).step(), DELETE);
}

#[test]
fn equal_revisions_do_not_prove_that_the_users_are_stored() {
    let unknown = failing().applied(4, 900, 5_040).read_back(900, &[]);
    assert!(unknown.at_stake().starts_with("any changes to users"), "{}", unknown.at_stake());
    let up_to = |applied| {
        let stored = BackupRef { applied: Some(applied), ..backup("b-2", 900, 30) };
        unknown.clone().archive(vec![stored]).plan().question.is_some()
    };
    assert_eq!((up_to(5_039), up_to(5_040)), (true, false));
}

#[test]
fn revisions_of_another_history_prove_nothing() {
    let other = failing().read_back(990, &[4]).edit_read_back(|it| it.is_comparable = false);
    assert!(other.at_stake().contains("an unknown number of writes"), "{}", other.at_stake());
}

#[test]
fn one_answer_gives_up_a_silent_survivor_and_approves_the_recovery() {
    for asking in [silent(), silent().manual()] {
        let asking = asking.read_back(990, &[4]);
        assert!(asking.at_stake().contains("an unknown number of writes"));
        let answered = asking.resolved();
        assert_eq!(answered.recorded_restore().stage, from_store());
        assert_eq!(answered.recovering(from_store()).step(), DELETE);
    }
}

#[test]
fn an_answer_holds_for_one_loss_and_for_the_data_that_it_names() {
    let answered = silent().read_back(990, &[]).resolved();
    for other in [
        answered.clone().read_back(900, &[]),
        answered.clone().edit_record(|record| record.next_number = 9),
        answered.approved("orders-0004,orders-0005,orders-0006"),
    ] {
        assert!(other.at_stake().contains("orders-0004"));
    }
}

#[test]
fn a_silent_survivor_beside_a_saved_one_is_asked_about_alone() {
    let own = BackupRef { applied: Some(5_040), ..backup("b-2", 950, 1) };
    let five = cluster(5).no_quorum().archive(vec![own.clone()]).applied(4, 950, 5_040);
    let five = five.without_pod(6).without_pod(7).without_pod(8);
    let asking = five
        .recovering(RestoreStage::Restoring { backup: own.clone(), saved: Some(own) })
        .edit_record(|record| record.restore.as_mut().unwrap().first = 9)
        .read_back(950, &[]);
    let lost = asking.at_stake();
    assert!(lost.contains("orders-0005") && !lost.contains("orders-0004"), "{lost}");
    assert_eq!(asking.resolved().step(), DELETE);
}

#[test]
fn nothing_is_deleted_for_data_that_is_no_longer_listed_or_on_a_node_that_is_away() {
    let answered = silent().read_back(990, &[]).resolved().recovering(from_store());
    for unsafe_now in [
        answered.clone().archive(vec![backup("b-1", 700, 90)]),
        answered.clone().sidecar_is_unreachable(),
        answered.clone().unusable("b-3", 995, true),
        answered.answering_on(4, NodeState::Away(long_ago())),
    ] {
        assert_eq!(unsafe_now.step(), None);
    }
}

#[test]
fn a_backup_that_succeeds_after_all_is_preferred() {
    let own = backup("b-3", 950, 1);
    let stored = failing().read_back(940, &[]).resolved().order(OrderState::Stored(own.clone()));
    let expected = RestoreStage::Restoring { backup: own.clone(), saved: Some(own) };
    assert_eq!(stored.recorded_restore().stage, expected);
}

#[test]
fn only_a_silent_survivor_has_the_store_read_before_a_backup_has_failed() {
    let is_silent = |it: Cluster| last_resort(&it.desired, &it.observed).map(|(_, silent)| silent);
    assert_eq!(is_silent(silent()), Some(true));
    for usual in [saving(), saved(), silent().terminating(4)] {
        assert_eq!(is_silent(usual), Some(false));
    }
    assert_eq!(is_silent(three_without(&[6])), None);
    assert_eq!(is_silent(three_without(&[4, 5, 6])), None);
}

#[test]
fn an_answer_gives_up_no_more_writes_than_it_named() {
    let answered = failing().read_back(950, &[]);
    assert!(answered.at_stake().starts_with("any changes to users"));
    let answered = answered.resolved().edit_read_back(|it| it.is_comparable = false);
    assert_eq!(answered.step(), None);
}

#[test]
fn a_survivor_that_answers_is_backed_up_before_it_is_given_up() {
    let five = cluster(5).no_quorum().archive(vec![backup("b-2", 900, 30)]).applied(4, 950, 5_040);
    let five = five.without_pod(6).without_pod(7).without_pod(8).manual();
    assert_eq!(last_resort(&five.desired, &five.observed), None);
    let stage = five.read_back(940, &[4]).resolved().recorded_restore().stage;
    assert!(matches!(stage, RestoreStage::Saving { .. }), "{stage:?}");
}
