//! New members wait for room that only the rollout frees.

use jiff::SignedDuration;
use planner::{Phase, PodData, PodRefusal, RecordChange, Rollout, Step};

use crate::builder::{Cluster, FIRST, REPLACE_AFTER, ago, id};
use crate::image_rollout::{OLD, image};
use crate::template_rollout::{FOURTH, SECOND, THIRD, recreating, template_changed, template_only};

impl Cluster {
    fn kept_out(mut self, seconds: i64) -> Self {
        self.kept_out_since = Some(ago(SignedDuration::from_secs(seconds)));
        self
    }

    /// The pod of a new member has found no node for this long.
    fn pending(self, seconds: i64) -> Self {
        self.waiting(FOURTH).recreated(FOURTH).unschedulable(FOURTH, seconds)
    }

    fn proven_before(self) -> Self {
        self.edit_record(|record| record.last_good_template = Some("earlier".into()))
    }

    fn holds_its_size(&self) -> bool {
        matches!(self.step(), Some(Step::SaveRecord(RecordChange::Rollout(it))) if it.size.is_some())
    }
}

fn held(rollout: Rollout) -> Rollout {
    Rollout { size: Some(3), ..rollout }
}

#[test]
fn the_rollout_runs_at_the_present_size_and_then_the_cluster_grows() {
    for reached_size in [0, 3, 5] {
        let short = template_changed(3).on_volumes().size(5);
        let short = short.edit_record(|record| record.reached_size = reached_size);
        let stuck = short.clone().pending(20).kept_out(20);
        let begun = stuck.recorded_rollout();
        assert_eq!(stuck.clone().rollout(begun.clone()).recorded_rollout(), held(begun));
        // The waiting pod would take the room of the member that restarts.
        let deletion = Step::DeletePod { number: FOURTH };
        assert_eq!(stuck.rollout(held(template_only())).step(), Some(deletion));

        let rolling = short.rollout(held(recreating(SECOND)));
        let restart = Step::RecreatePod { number: SECOND, image: Some(image(OLD)) };
        assert_eq!((rolling.step(), rolling.phase()), (Some(restart), Phase::Upgrading));
        let mut done = rolling.recreated(FIRST).recreated(SECOND).recreated(THIRD);
        let end = RecordChange::RolloutFinished(image(OLD).version);
        assert_eq!(done.step(), Some(Step::SaveRecord(end)));
        done.observed.record.rollout = None;
        assert!(matches!(done.step(), Some(Step::CreatePod { number: FOURTH, .. })));
    }
}

#[test]
fn new_members_come_first_unless_only_the_old_pods_are_in_their_way() {
    let short = || template_changed(3).on_volumes().size(4).rollout(template_only());
    assert!(short().kept_out(20).holds_its_size(), "a quota refuses the pod");
    assert!(!short().pending(60).holds_its_size());
    assert!(!short().pending(19).kept_out(19).holds_its_size());
    assert!(!short().kept_out(60).down(THIRD).holds_its_size());
    assert!(!short().kept_out(60).size(5).learner(FOURTH).holds_its_size());
    let updated = short().recreated(FIRST).recreated(SECOND).recreated(THIRD);
    assert!(!updated.kept_out(60).holds_its_size());
}

#[test]
fn a_stopped_rollout_and_a_changed_spec_let_the_cluster_grow_again() {
    let short = || template_changed(3).on_volumes().size(5);
    let stopped = Rollout { stopped: Some("it exits".into()), ..held(template_only()) };
    let step = short().rollout(stopped).kept_out(60).step();
    assert!(matches!(step, Some(Step::CreatePod { .. })), "{step:?}");
    let mut changed = short().rollout(held(template_only()));
    changed.desired.template = "another".into();
    assert_eq!(changed.recorded_rollout().size, None);
}

#[test]
fn the_template_is_not_blamed_for_the_old_pods() {
    let seconds = REPLACE_AFTER.as_secs();
    let late = template_changed(3).size(4).proven_before().pending(seconds);
    assert!(matches!(late.step(), Some(Step::SaveRecord(RecordChange::FailedTemplate(_)))));
    assert!(late.kept_out(seconds).rollout(template_only()).holds_its_size());
}

#[test]
fn a_member_without_a_volume_leaves_first_only_if_its_successor_needs_its_room() {
    for (size, rollout) in [(3, recreating(SECOND)), (5, held(recreating(SECOND)))] {
        let due = template_changed(3).size(size).rollout(rollout);
        let Some(Step::CreatePod { data: PodData::Members { instead_of, .. }, .. }) = due.step()
        else {
            panic!("{:?}", due.plan())
        };
        assert_eq!(instead_of, Some(SECOND));
        let mut refused = due.clone();
        refused.observed.pod_refusal = Some(PodRefusal::of_pod("exceeded quota"));
        for waiting in [due.pending(60), refused] {
            assert_eq!(waiting.step(), None);
            let stuck = waiting.kept_out(60);
            assert_eq!(stuck.step(), Some(Step::RemoveMember { id: id(SECOND), number: SECOND }));
            assert_eq!(stuck.down(THIRD).step(), None);
        }
    }
    let two = template_changed(2).size(3).rollout(Rollout { size: Some(2), ..recreating(SECOND) });
    assert_eq!(two.pending(60).kept_out(60).step(), None, "the other one is no quorum");
}

#[test]
fn after_one_member_has_left_in_vain_no_other_follows() {
    let short = || template_changed(3).size(4).proven_before().rollout(recreating(0));
    assert_eq!(short().pending(60).kept_out(60).step(), None);
    let seconds = REPLACE_AFTER.as_secs();
    let step = short().pending(seconds).kept_out(seconds).step();
    assert!(matches!(step, Some(Step::SaveRecord(RecordChange::FailedTemplate(_)))), "{step:?}");
}

#[test]
fn a_cluster_that_has_lost_one_of_three_members_is_not_restarted() {
    let holds = |reached| {
        let short =
            template_changed(2).on_volumes().size(3).edit_record(|it| it.reached_size = reached);
        short.kept_out(60).rollout(template_only()).holds_its_size()
    };
    assert!(holds(2) && !holds(3));
}
