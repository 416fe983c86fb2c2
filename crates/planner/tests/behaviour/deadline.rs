//! One deadline for every unhealthy member, and its exceptions.

use jiff::{SignedDuration, Timestamp};
use planner::{
    Exception, Healing, InTheWay, NodeState, Outage, PodData, PodRole, PodState, Prospect,
    REPLAY_TIME, RecordChange, StartFailure, Step,
};

use crate::builder::{Cluster, FIRST, ago, cluster, id, long_ago, now, recently, running};
use crate::image_rollout::{OLD, new_rollout, revision};
use crate::template_rollout::{FOURTH, SECOND, THIRD, recreating, template_changed};

const MOMENT: SignedDuration = SignedDuration::from_secs(1);

impl Cluster {
    /// This member or waiting pod has not been healthy since then.
    pub(crate) fn out_since(mut self, number: u32, since: Timestamp) -> Self {
        let outage = Outage {
            since,
            restarted_at: None,
            running_since: None,
            moving_since: None,
            is_replicated: false,
        };
        self.healing.outages.insert(number, outage);
        self
    }

    fn edit_healing(mut self, edit: impl FnOnce(&mut Healing)) -> Self {
        edit(&mut self.healing);
        self
    }

    fn edit_outage(mut self, number: u32, edit: impl FnOnce(&mut Outage)) -> Self {
        edit(self.healing.outages.get_mut(&number).expect("an outage"));
        self
    }

    fn with_revisions(mut self) -> Self {
        for &number in self.0.observed.pods.keys() {
            self.0.observed.revisions.entry(number).or_insert_with(|| revision(OLD)).template =
                None;
        }
        self
    }

    /// A gated pod that was made for the membership without the third member.
    fn with_successor(self) -> Self {
        let role = PodRole::Joiner([FIRST, SECOND, FOURTH].into());
        self.waiting(FOURTH).edit_pod(FOURTH, |pod| pod.role = role).with_revisions()
    }

    fn with_refusal(mut self) -> Self {
        self.observed.pod_refusal = Some(planner::PodRefusal::of_pod("exceeded quota"));
        self
    }

    /// A pod was refused that would fit in the place of this one.
    fn with_quota_of(self, number: u32) -> Self {
        let mut refused = self.with_refusal();
        refused.observed.pod_refusal.as_mut().unwrap().fits_without = Some(number);
        refused
    }

    fn prospects(&self) -> Vec<Prospect> {
        self.plan().prospects
    }

    #[track_caller]
    fn assert_kept(&self, exception: Exception) {
        assert_eq!((self.step(), self.prospects()), (None, vec![Prospect::Kept(exception)]));
    }
}

fn durable() -> Cluster {
    cluster(3).on_volumes().with_revisions()
}

fn unmounted() -> PodState {
    PodState::Pending("FailedMount".into())
}

/// The third member's disk has been missing for `replaceAfter`.
fn overdue() -> Cluster {
    durable().pod_is(THIRD, unmounted()).out_since(THIRD, long_ago())
}

/// The third member has been down for a day, in a pod with this state.
fn down_for_a_day(state: PodState) -> Cluster {
    durable().pod_is(THIRD, state).out_since(THIRD, ago(SignedDuration::from_hours(24)))
}

fn creates_successor() -> Step {
    let initial = [FIRST, SECOND, FOURTH].into();
    Step::CreatePod { number: FOURTH, data: PodData::Members { initial, instead_of: Some(THIRD) } }
}

fn removal(number: u32) -> Step {
    Step::RemoveMember { id: id(number), number }
}

/// The third member has been down for `replaceAfter`, in each way that leaves its data intact.
fn down_in_each_way() -> Vec<Cluster> {
    let away = || NodeState::Away(long_ago());
    let all = [
        durable().pod_is(THIRD, unmounted()),
        durable().pod_is(THIRD, PodState::CrashLooping(long_ago())),
        durable().pod_is(THIRD, PodState::Failed(now())),
        durable().node_is(THIRD, away()),
        durable().node_is(THIRD, away()).without_pod(THIRD),
        durable().pod_is(THIRD, unmounted()).edit_volume(THIRD, |it| it.node_away = Some(away())),
    ];
    all.map(|down| down.out_since(THIRD, long_ago())).into()
}

#[test]
fn whatever_the_cause_a_member_keeps_its_volume_until_its_successor_can_run() {
    for down in down_in_each_way() {
        assert_eq!(down.clone().out_since(THIRD, recently()).step(), None, "{down:?}");
        assert_eq!(down.step(), Some(creates_successor()), "{down:?}");
        down.clone().with_refusal().assert_kept(Exception::NoPlace);
        let ready = down.with_successor();
        ready.clone().unschedulable(FOURTH, 3_600).assert_kept(Exception::NoPlace);
        assert_eq!(ready.clone().edit_pod(FOURTH, |pod| pod.published = false).step(), None);
        assert_eq!(ready.step(), Some(removal(THIRD)));
    }
}

#[test]
fn whatever_the_cause_the_exceptions_hold() {
    for down in down_in_each_way() {
        let mut disputed = down.clone();
        disputed.observed.space.is_disputed = true;
        disputed.assert_kept(Exception::DisputedData);
        assert_eq!(down.unmanaged(true).prospects(), [Prospect::Kept(Exception::Unmanaged); 2]);
    }
}

#[test]
fn a_volume_that_cannot_leave_a_deleted_node_is_given_up_without_a_question() {
    let stranded = |time| {
        let down = overdue().edit_outage(THIRD, |it| it.moving_since = Some(ago(time)));
        down.edit_volume(THIRD, |it| it.node_away = Some(NodeState::Gone))
    };
    assert_eq!(stranded(MOMENT).out_since(THIRD, recently()).step(), None);
    assert_eq!(stranded(MOMENT).with_successor().step(), Some(removal(THIRD)));
    assert_eq!(stranded(MOMENT).with_quota_of(THIRD).step(), Some(removal(THIRD)));
    // A new node may come to the zone of the volume.
    stranded(MOMENT).with_successor().unschedulable(FOURTH, 60).assert_kept(Exception::NoPlace);
    assert_eq!(stranded(SignedDuration::from_mins(8)).with_refusal().step(), Some(removal(THIRD)));
}

#[test]
fn a_member_that_answers_on_a_deleted_node_keeps_a_volume_that_can_leave() {
    durable().answering_on(THIRD, NodeState::Gone).assert_kept(Exception::OwnAccess);
}

#[test]
fn a_volume_gets_eight_minutes_to_be_detached_from_a_node_that_is_gone() {
    let moving = |time| overdue().edit_outage(THIRD, |it| it.moving_since = Some(ago(time)));
    let time = SignedDuration::from_mins(8);
    assert_eq!(moving(time - MOMENT).prospects(), [Prospect::ReplacedAt(now() + MOMENT)]);
    assert_eq!(moving(time - MOMENT).with_successor().step(), None);
    assert_eq!(moving(time - MOMENT).pod_state(THIRD, PodState::Gated).step(), None);
    assert_eq!(moving(time).step(), Some(creates_successor()));
    // Neither of these waits for its volume.
    let crashing = moving(MOMENT).pod_state(THIRD, PodState::CrashLooping(now()));
    for other in [crashing, moving(MOMENT).unschedulable(THIRD, 60)] {
        assert_eq!(other.step(), Some(creates_successor()));
    }
}

#[test]
fn a_volume_that_is_in_its_successor_s_way_is_deleted_only_on_request() {
    let tight_quota = overdue().with_quota_of(THIRD);
    tight_quota
        .clone()
        .edit_healing(|it| it.without_node = [THIRD].into())
        .assert_kept(Exception::NoPlace);
    let few_volumes = overdue().with_successor().unschedulable(FOURTH, 10);
    let few_volumes =
        few_volumes.edit_healing(|it| it.in_the_way = [(THIRD, InTheWay::Volume)].into());
    for (blocked, lack) in [(tight_quota, "ResourceQuota"), (few_volumes, "PersistentVolume")] {
        blocked.assert_kept(Exception::OwnVolume);
        let asked = blocked.question();
        assert_eq!(
            (asked.subject, asked.approval.as_str()),
            (planner::Subject::Volume, "orders-0006")
        );
        assert!(
            asked.problem.contains(lack) && asked.effect.contains("data-orders-0006"),
            "{asked:?}"
        );
        let answered =
            |number| blocked.clone().edit_healing(|it| it.volume_given_up = Some(number));
        assert_eq!(answered(SECOND).step(), None);
        assert_eq!(answered(THIRD).step(), Some(removal(THIRD)));
        assert_eq!(blocked.without_volume(THIRD).step(), Some(removal(THIRD)));
    }
    let unasked = overdue().with_refusal().edit_healing(|it| it.volume_given_up = Some(THIRD));
    unasked.assert_kept(Exception::NoPlace);
}

#[test]
fn a_member_whose_disk_cannot_be_mounted_is_removed_once_its_successor_has_started() {
    let message = overdue().out_since(THIRD, recently()).waits();
    assert!(message.contains("describe pod orders-0006`); it will be replaced at"), "{message}");
    assert_eq!(overdue().step(), Some(creates_successor()));
    let pulling = overdue().with_successor().pod_state(FOURTH, PodState::Pending("pulling".into()));
    assert_eq!((pulling.step(), pulling.prospects()), (None, vec![Prospect::Succeeded]));
    assert_eq!(overdue().with_successor().step(), Some(removal(THIRD)));
}

#[test]
fn a_member_whose_only_node_has_no_room_is_replaced_if_another_node_has() {
    let crowded_out = || overdue().unschedulable(THIRD, 3_600);
    assert_eq!(crowded_out().step(), Some(creates_successor()));
    assert_eq!(crowded_out().with_successor().step(), Some(removal(THIRD)));
    crowded_out().with_successor().unschedulable(FOURTH, 3_600).assert_kept(Exception::NoPlace);
}

#[test]
fn a_successor_is_deleted_if_the_member_recovers() {
    assert_eq!(durable().with_successor().step(), Some(Step::DeletePod { number: FOURTH }));
}

#[test]
fn the_exit_of_a_removed_member_s_etcd_does_not_stop_a_rollout() {
    let failure = StartFailure { why: "etcd ended with 1".into(), since: now(), ended: true };
    let crashing = |marked| {
        template_changed(3)
            .edit_record(|record| record.last_good_template = Some("earlier".into()))
            .rollout(recreating(SECOND))
            .waiting(FOURTH)
            .recreated(FOURTH)
            .pod_state(FOURTH, PodState::CrashLooping(now()))
            .edit_revision(FOURTH, |revision| revision.failure = Some(failure.clone()))
            .edit_pod(FOURTH, |pod| pod.marked = marked)
    };
    assert_eq!(crashing(true).problem(), None);
    assert_eq!(crashing(true).step(), Some(Step::DeletePod { number: FOURTH }));
    let never_joined = crashing(false);
    assert!(never_joined.problem().is_some());
    assert!(matches!(never_joined.step(), Some(Step::SaveRecord(RecordChange::FailedTemplate(_)))));
}

#[test]
fn a_running_etcd_gets_fifteen_minutes_from_its_start() {
    assert_eq!(REPLAY_TIME, SignedDuration::from_mins(15));
    let silent = |time| durable().down(THIRD).out_since(THIRD, ago(time));
    let restarted = |time| {
        down_for_a_day(running()).edit_outage(THIRD, |it| it.running_since = Some(ago(time)))
    };
    assert_eq!(silent(REPLAY_TIME - MOMENT).step(), None);
    assert_eq!(restarted(REPLAY_TIME - MOMENT).step(), None);
    assert_eq!(silent(REPLAY_TIME).step(), Some(creates_successor()));
    assert_eq!(restarted(REPLAY_TIME).step(), Some(creates_successor()));

    let mut patient = silent(REPLAY_TIME);
    patient.desired.replace_after = SignedDuration::from_hours(1);
    assert_eq!(patient.step(), None);
}

#[test]
fn a_member_that_the_leader_replicates_to_is_kept() {
    let replicated = |state| down_for_a_day(state).edit_outage(THIRD, |it| it.is_replicated = true);
    replicated(running()).assert_kept(Exception::OwnAccess);
    assert!(replicated(running()).waits().contains("check that the operator can reach its pod"));
    // The flag is also set if the leader cannot be asked.
    assert_eq!(replicated(unmounted()).step(), Some(creates_successor()));
}

#[test]
fn a_member_that_wants_a_login_is_kept() {
    down_for_a_day(PodState::AuthRequired { ready: true }).assert_kept(Exception::OwnAccess);
}

#[test]
fn a_member_that_the_operator_is_changing_is_kept() {
    let day = ago(SignedDuration::from_hours(24));
    let recreated = template_changed(3).on_volumes().rollout(recreating(THIRD)).recreated(THIRD);
    let crashing = recreated.pod_is(THIRD, PodState::CrashLooping(day)).out_since(THIRD, day);
    crashing.assert_kept(Exception::OwnChange);
    down_for_a_day(running()).defragmenting(THIRD).assert_kept(Exception::OwnChange);
    let upgraded = overdue().rollout(new_rollout()).changing(THIRD, None, false);
    assert_eq!(upgraded.prospects(), [Prospect::Kept(Exception::OwnChange)]);
}

#[test]
fn a_member_whose_labels_were_changed_is_kept() {
    down_for_a_day(PodState::Unlabelled).assert_kept(Exception::UserEdit);
}

#[test]
fn a_member_whose_data_is_disputed_or_foreign_is_kept() {
    let mut disputed = overdue();
    disputed.observed.space.is_disputed = true;
    disputed.assert_kept(Exception::DisputedData);
    let foreign = overdue().edit_healing(|it| it.foreign_data = [THIRD].into());
    foreign.assert_kept(Exception::DisputedData);
}

#[test]
fn a_new_pod_on_foreign_data_is_kept() {
    let waiting = cluster(2).size(3).waiting(THIRD).out_since(THIRD, long_ago());
    let refusing = waiting.pod_state(THIRD, PodState::CrashLooping(long_ago()));
    assert_eq!(refusing.step(), Some(Step::DeletePod { number: THIRD }));
    let foreign = refusing.edit_healing(|it| it.foreign_data = [THIRD].into());
    foreign.assert_kept(Exception::DisputedData);
}

#[test]
fn a_member_is_kept_while_kubernetes_refuses_its_successor() {
    overdue().with_refusal().assert_kept(Exception::NoPlace);
}

#[test]
fn a_successor_outlasts_the_restarts_in_a_crash_loop_and_the_outages_of_others() {
    let pulling = |cluster: Cluster| cluster.pod_state(FOURTH, PodState::Pending("pulling".into()));
    let restarted =
        overdue().pod_state(THIRD, running()).edit_outage(THIRD, |it| it.is_replicated = true);
    assert_eq!(restarted.clone().with_successor().step(), None);
    assert_eq!(pulling(restarted.with_successor()).step(), None);

    let five = cluster(5).on_volumes().with_revisions();
    let down = |cluster: Cluster, number| {
        cluster.pod_is(number, unmounted()).out_since(number, long_ago())
    };
    let role = PodRole::Joiner([4, 5, 7, 8, 9].into());
    let both = down(down(five, SECOND), THIRD).waiting(9).edit_pod(9, |pod| pod.role = role);
    assert_eq!(both.clone().pod_state(9, unmounted()).step(), None);
    assert_eq!(both.step(), Some(removal(THIRD)));
}

/// The refused pod may be the member's own.
#[test]
fn a_refusal_does_not_cost_a_successor_that_exists() {
    assert_eq!(overdue().with_successor().with_refusal().step(), Some(removal(THIRD)));
}

#[test]
fn a_member_is_kept_beside_one_that_the_operator_did_not_add() {
    let beside = overdue().unmanaged(true);
    assert_eq!(beside.step(), None);
    assert_eq!(beside.prospects(), [Prospect::Kept(Exception::Unmanaged); 2]);
}

#[test]
fn a_member_frees_its_node_for_a_while_and_keeps_its_volume() {
    let waited = |seconds| {
        let pending = overdue().with_successor().unschedulable(FOURTH, seconds);
        let held = InTheWay::Pod(ago(SignedDuration::from_secs(seconds)));
        pending.edit_healing(|it| it.in_the_way = [(THIRD, held)].into())
    };
    assert_eq!(waited(10).without_volume(THIRD).step(), Some(removal(THIRD)));
    assert_eq!(waited(9).step(), None);
    assert_eq!(waited(10).step(), Some(Step::RecreatePod { number: THIRD, image: None }));
    assert_eq!(waited(419).without_pod(THIRD).step(), None);
    let returns = waited(420).without_pod(THIRD).step();
    assert!(matches!(returns, Some(Step::CreatePod { number: THIRD, .. })), "{returns:?}");
    waited(420).assert_kept(Exception::NoPlace);
}

#[test]
fn the_third_new_member_in_a_row_that_does_not_start_is_kept() {
    let growing = || cluster(2).size(3);
    let learner = || growing().unstarted(9);
    for (stuck, given_up) in [
        (growing().waiting(9).pod_state(9, unmounted()), Step::DeletePod { number: 9 }),
        (learner(), removal(9)),
        (learner().pod_is(9, PodState::CrashLooping(long_ago())), removal(9)),
        (learner().node_is(9, NodeState::Away(long_ago())), removal(9)),
    ] {
        let stuck = stuck.out_since(9, long_ago());
        let second = stuck.clone().edit_healing(|it| it.failed_joins = [8].into());
        assert_eq!(second.step(), Some(given_up));
        let third = stuck.edit_healing(|it| it.failed_joins = [7, 8].into());
        third.assert_kept(Exception::NoPlace);
        assert!(
            third
                .waits()
                .contains("so it is not replaced: run `kubectl -n prod describe pod orders-0009`"),
            "{}",
            third.waits()
        );
    }
}

#[test]
fn a_new_voter_ends_a_row_of_failed_joins() {
    let stuck = cluster(3).size(7).member(8, false).unstarted(11).out_since(11, long_ago());
    let after = |failed: [u32; 2]| stuck.clone().edit_healing(|it| it.failed_joins = failed.into());
    assert_eq!(after([7, 9]).step(), Some(removal(11)));
    assert_eq!(after([9, 10]).prospects(), [Prospect::Kept(Exception::NoPlace)]);
}

#[test]
fn a_learner_that_was_given_up_is_not_added_again() {
    let removed = cluster(2).size(3).waiting(THIRD).out_since(THIRD, long_ago());
    assert_eq!(removed.step(), Some(Step::AddLearner { number: THIRD }));
    let given_up = removed.edit_healing(|it| it.failed_joins = [THIRD].into());
    assert_eq!(given_up.step(), Some(Step::DeletePod { number: THIRD }));
}

#[test]
fn a_learner_whose_returns_keep_failing_is_removed_unless_it_is_the_last_attempt() {
    let learner =
        cluster(2).size(3).learner(9).on_volumes().without_pod(9).out_since(9, long_ago());
    assert_eq!(learner.step(), Some(removal(9)));
    let mut last = learner.edit_healing(|it| it.failed_joins = [7, 8].into());
    assert!(matches!(last.step(), Some(Step::CreatePod { number: 9, .. })));
    last.observed.volumes.remove(&9);
    assert_eq!(last.step(), Some(removal(9)));
}

#[test]
fn a_member_whose_volume_cannot_move_is_replaced_after_its_successor_votes() {
    let moving = |cluster: Cluster| {
        let cluster = cluster.on_volumes().with_revisions().moves(THIRD);
        cluster.edit_healing(|it| it.moves_by_replacement = true)
    };
    let initial = [FIRST, SECOND, THIRD, FOURTH].into();
    let data = PodData::Members { initial, instead_of: Some(THIRD) };
    assert_eq!(moving(cluster(3)).step(), Some(Step::CreatePod { number: FOURTH, data }));
    let waiting = moving(cluster(3).waiting(FOURTH));
    assert_eq!(waiting.step(), Some(Step::AddLearner { number: FOURTH }));
    assert_eq!(waiting.blocked_by_anti_affinity(FOURTH, 3, 3_600).step(), None);
    let promotion = Step::PromoteLearner { id: id(FOURTH), number: FOURTH };
    assert_eq!(moving(cluster(3).learner(FOURTH)).step(), Some(promotion));
    assert_eq!(moving(cluster(3).member(FOURTH, false)).step(), Some(removal(THIRD)));
    assert_eq!(moving(cluster(3)).with_refusal().step(), None);
}

#[test]
fn one_of_two_members_on_volumes_moves_only_after_its_successor_votes() {
    let moving = |cluster: Cluster| {
        let cluster = cluster.on_volumes().with_revisions().moves(SECOND);
        cluster.edit_healing(|it| it.moves_by_replacement = true)
    };
    let data =
        PodData::Members { initial: [FIRST, SECOND, THIRD].into(), instead_of: Some(SECOND) };
    assert_eq!(moving(cluster(2)).step(), Some(Step::CreatePod { number: THIRD, data }));
    assert_eq!(moving(cluster(2).member(THIRD, false)).step(), Some(removal(SECOND)));
}

#[test]
fn a_successor_without_a_node_gives_its_quota_back_to_the_member() {
    let back = overdue().with_successor().unschedulable(FOURTH, 600).without_pod(THIRD);
    assert_eq!(back.with_quota_of(FOURTH).step(), Some(Step::DeletePod { number: FOURTH }));
    let step = overdue().without_pod(THIRD).with_quota_of(FOURTH).step();
    assert!(matches!(step, Some(Step::CreatePod { number: THIRD, .. })), "{step:?}");
}

#[test]
fn a_member_frees_a_node_that_opens_long_after_its_successor_was_created() {
    let late = overdue().with_successor().unschedulable(FOURTH, 3_600);
    let late = late.edit_healing(|it| it.in_the_way = [(THIRD, InTheWay::Pod(now()))].into());
    assert_eq!(late.step(), Some(Step::RecreatePod { number: THIRD, image: None }));
}

#[test]
fn a_member_on_a_dead_node_does_not_hold_up_one_that_can_free_its_node() {
    let dead = cluster(5).on_volumes().node_is(SECOND, NodeState::Away(long_ago()));
    let both = dead.pod_is(THIRD, PodState::CrashLooping(long_ago()));
    let both = both.out_since(SECOND, long_ago()).out_since(THIRD, long_ago());
    let role = PodRole::Joiner([4, 6, 7, 8, 9].into());
    let begun = both.clone().waiting(9).edit_pod(9, |pod| pod.role = role).with_revisions();
    assert_eq!(begun.clone().pod_state(9, unmounted()).step(), None);
    assert_eq!(begun.unschedulable(9, 10).step(), Some(Step::DeletePod { number: 9 }));
    let data = PodData::Members { initial: [4, 5, 7, 8, 9].into(), instead_of: Some(THIRD) };
    assert_eq!(both.step(), Some(Step::CreatePod { number: 9, data }));
}

#[test]
fn a_rollout_s_restart_gets_two_minutes_although_earlier_outages_have_used_up_the_time() {
    let restarted = |time| {
        let stopped =
            template_changed(3).on_volumes().rollout(recreating(THIRD)).without_pod(THIRD);
        let step = stopped
            .out_since(THIRD, long_ago())
            .edit_outage(THIRD, |it| it.restarted_at = Some(ago(time)))
            .step();
        matches!(step, Some(Step::CreatePod { number: THIRD, .. }))
    };
    let time = SignedDuration::from_mins(2);
    assert!(restarted(time - MOMENT) && !restarted(time));
}
