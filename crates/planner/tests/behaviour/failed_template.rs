//! Members that do not start with the template of the spec return with the last good one.

use jiff::SignedDuration;
use planner::{
    FailedTemplate, ImageChange, Membership, PodState, RecordChange, StartFailure, Step,
    template_for_new_pods,
};

use crate::archive::{NEW as RESTORED, restoring};
use crate::builder::{Cluster, FIRST, ago, id, running};
use crate::image_rollout::{NEW, OLD, change, image};
use crate::template_rollout::{FOURTH, SECOND, THIRD, recreating, template_changed};

fn ended(seconds: i64, ended: bool) -> StartFailure {
    let since = ago(SignedDuration::from_secs(seconds));
    StartFailure { why: "etcd ended with 1".into(), since, ended }
}

impl Cluster {
    /// All members were last healthy with the template from before.
    fn with_last_good_template(self) -> Self {
        self.edit_record(|record| record.last_good_template = Some("earlier".into()))
    }

    /// The member's etcd exits as soon as it starts.
    fn fails_to_start(self, number: u32) -> Self {
        self.edit_revision(number, |revision| revision.failure = Some(ended(1, true)))
    }

    /// The same cluster after the step that records the template as failed.
    fn fail_template(self) -> Self {
        let Some(Step::SaveRecord(RecordChange::FailedTemplate(failed_template))) = self.step()
        else {
            panic!("{:?}", self.plan())
        };
        assert_eq!(failed_template.template, self.desired.template);
        self.edit_record(|record| record.failed_template = Some(failed_template))
    }

    /// The member was lost and has been removed.
    fn without_member(mut self, number: u32) -> Self {
        if let Membership::Known(members) = &mut self.observed.membership {
            members.members.retain(|member| member.number != Some(number));
        }
        self.observed.pods.remove(&number);
        self.observed.revisions.remove(&number);
        self.observed.record.members.remove(&number);
        self
    }

    fn new_pod_template(&self) -> &str {
        template_for_new_pods(&self.desired, &self.observed)
    }
}

/// The pod of the second of three members was recreated on its volume, and the member is down.
fn down() -> Cluster {
    template_changed(3)
        .with_last_good_template()
        .on_volumes()
        .rollout(recreating(SECOND))
        .down(SECOND)
        .recreated(SECOND)
}

fn fails_template(cluster: &Cluster) -> bool {
    matches!(cluster.step(), Some(Step::SaveRecord(RecordChange::FailedTemplate(_))))
}

#[test]
fn a_member_whose_new_pod_does_not_start_gets_the_last_good_template() {
    let failed = down().fails_to_start(SECOND);
    assert_eq!(failed.new_pod_template(), "wanted");
    let rolled_back = failed.fail_template();
    assert_eq!(rolled_back.new_pod_template(), "earlier");
    let waits = rolled_back.problem().unwrap();
    for words in ["orders-0005 does not start", "etcd ended with 1", "revert it and apply it again"]
    {
        assert!(waits.contains(words), "{words}: {waits}");
    }
    let back = rolled_back.pod_is(SECOND, PodState::Outdated);
    assert_eq!(back.step(), Some(Step::RecreatePod { number: SECOND, image: None }));
    // No other member gets another pod. A member that runs with the template of the spec keeps it.
    let there = back
        .edit_pod(SECOND, |pod| pod.state = running())
        .edit_member(SECOND, |member| member.healthy = true)
        .edit_revision(SECOND, |revision| {
            (revision.template, revision.failure) = (Some("earlier".into()), None);
        })
        .recreated(THIRD);
    let Some(Step::SaveRecord(RecordChange::RolloutFinished(_))) = there.step() else {
        panic!("{:?}", there.plan())
    };
    let mut rests = there.edit_record(|record| record.rollout = None);
    assert_eq!(rests.step(), None);
    assert!(rests.waits().contains("revert it and apply it again"), "{}", rests.waits());
    // The members get another version in the pods that they have.
    rests.desired.image = Some(image(NEW));
    assert_eq!(rests.recorded_rollout().to, image(NEW));
    // Another template is tried again.
    rests.desired.template = "third".into();
    assert_eq!((rests.new_pod_template(), rests.problem()), ("third", None));
}

/// A cluster autoscaler may add a node, and does so only for a pod that waits.
#[test]
fn a_template_fails_after_the_timeout_for_members_if_its_pod_is_unschedulable() {
    // The operator records this when it recreates a pod: none of its containers was started.
    let recorded =
        ImageChange { started: false, ..change(OLD, ago(SignedDuration::from_hours(1))) };
    let unschedulable = |seconds| {
        let recorded = Some(recorded.clone());
        down()
            .unschedulable(SECOND, seconds)
            .edit_revision(SECOND, |revision| revision.change = recorded)
    };
    assert_eq!(unschedulable(60).step(), None);
    let mut late = unschedulable(3_600);
    assert!(fails_template(&late));
    // The volume is on a node that is away, so another template would not help.
    let volume = late.observed.volumes.get_mut(&SECOND).unwrap();
    volume.node_away = Some(planner::NodeState::Away(ago(SignedDuration::from_secs(9))));
    assert!(!fails_template(&late));
    let volume = late.observed.volumes.get_mut(&SECOND).unwrap();
    (volume.node_away, volume.is_closed) = (None, true);
    assert!(!fails_template(&late));
}

/// Every node forbids what the pod asks for.
#[test]
fn a_template_fails_at_once_if_kubelets_refuse_its_pod() {
    let failed = PodState::Failed(ago(SignedDuration::from_secs(1)));
    let recorded = ImageChange { started: false, ..change(OLD, ago(SignedDuration::from_secs(9))) };
    let returning = down().fails_to_start(SECOND).pod_is(SECOND, failed.clone());
    assert!(fails_template(
        &returning.edit_revision(SECOND, |revision| revision.change = Some(recorded))
    ));
    // The same goes for a successor that is not a member yet.
    let joining = template_changed(3)
        .with_last_good_template()
        .rollout(recreating(SECOND))
        .waiting(FOURTH)
        .recreated(FOURTH);
    let joining = joining.fails_to_start(FOURTH).edit_pod(FOURTH, |pod| pod.state = failed);
    assert!(fails_template(&joining));
}

#[test]
fn a_container_has_a_minute_to_start() {
    let unstarted = |seconds| {
        down().edit_revision(SECOND, |revision| revision.failure = Some(ended(seconds, false)))
    };
    assert!(!fails_template(&unstarted(30)));
    assert!(fails_template(&unstarted(60)));
}

/// The failure may still be that of the image that was just rolled back.
#[test]
fn a_member_whose_image_is_being_rolled_back_does_not_fail_the_template() {
    let since = ago(SignedDuration::from_secs(1));
    let back = |started| ImageChange { back: true, started, ..change(NEW, since) };
    let failed = |started| {
        down().fails_to_start(SECOND).edit_revision(SECOND, |it| it.change = Some(back(started)))
    };
    assert!(!fails_template(&failed(false)));
    assert!(fails_template(&failed(true)));
}

/// The first member needed the template with which others could not start. The next template fails as well.
#[test]
fn running_members_keep_their_pods_after_a_template_has_failed() {
    let mut cluster =
        down().fails_to_start(SECOND).recreated(FIRST).edit_record(|it| it.rollout = None);
    cluster.desired.template = "third".into();
    let third =
        |cluster: Cluster| cluster.edit_revision(SECOND, |it| it.template = Some("third".into()));
    let rolled_back = third(cluster).fail_template();
    let back = rolled_back
        .edit_pod(SECOND, |pod| pod.state = running())
        .edit_member(SECOND, |member| member.healthy = true)
        .edit_revision(SECOND, |revision| {
            (revision.template, revision.failure) = (Some("earlier".into()), None);
        });
    assert_eq!(back.step(), None);
    // A pod is still recreated for a reason outside the spec, such as a certificate authority that it does not trust.
    let distrusting = back.edit_revision(FIRST, |revision| revision.must_recreate = true);
    assert!(!distrusting.recorded_rollout().rolling);
}

#[test]
fn the_only_member_gets_the_last_good_template_without_a_quorum() {
    let only = template_changed(1)
        .with_last_good_template()
        .on_volumes()
        .recreated(FIRST)
        .fails_to_start(FIRST);
    let back = only.down(FIRST).no_quorum().fail_template().pod_state(FIRST, PodState::Outdated);
    assert_eq!(back.new_pod_template(), "earlier");
    assert_eq!(back.step(), Some(Step::RecreatePod { number: FIRST, image: None }));
    let mut other = back.pod_state(FIRST, PodState::CrashLooping(ago(SignedDuration::ZERO)));
    other.desired.template = "third".into();
    assert_eq!(other.new_pod_template(), "third");
    let other = other
        .edit_revision(FIRST, |revision| revision.template = Some("third".into()))
        .fail_template();
    assert_eq!(other.new_pod_template(), "earlier");
}

#[test]
fn a_template_fails_if_a_restored_first_member_does_not_start() {
    let waits = restoring().restored(RESTORED, "b-2", PodState::Pending("starting".into()));
    let mut waits = waits.with_last_good_template().recreated(RESTORED);
    waits.desired.template = "wanted".into();
    assert!(!fails_template(&waits));
    assert!(fails_template(&waits.fails_to_start(RESTORED)));
}

#[test]
fn an_unschedulable_new_member_is_waited_for_until_another_is_lost() {
    let waiting = || {
        template_changed(3)
            .with_last_good_template()
            .rollout(recreating(SECOND))
            .waiting(FOURTH)
            .recreated(FOURTH)
    };
    let waiting = || waiting().unschedulable(FOURTH, 3_600);
    assert_eq!(waiting().step(), None);
    let lost = waiting().without_pod(THIRD);
    let removal = Step::RemoveMember { id: id(THIRD), number: THIRD };
    assert_eq!(lost.step(), Some(removal));
    let lost = lost.without_member(THIRD).fail_template();
    assert_eq!(lost.step(), Some(Step::DeletePod { number: FOURTH }));
}

/// The spec was changed while a member was missing, so no rollout has begun.
#[test]
fn the_successor_of_a_lost_member_gets_the_last_good_template() {
    let missing = || template_changed(3).with_last_good_template().without_member(THIRD);
    let joining = missing().waiting(FOURTH).recreated(FOURTH).unschedulable(FOURTH, 3_600);
    assert_eq!(joining.fail_template().new_pod_template(), "earlier");
    let mut refused = missing();
    refused.observed.pod_refusal =
        Some(planner::PodRefusal::of_pod("no PriorityClass with name high was found"));
    assert_eq!(refused.fail_template().new_pod_template(), "earlier");
}

#[test]
fn without_a_last_good_template_a_member_is_waited_for() {
    let mut unknown = down().fails_to_start(SECOND);
    unknown.observed.record.last_good_template = None;
    assert_eq!(unknown.step(), None);
    let failed_template = FailedTemplate { template: "wanted".into(), why: "why".into() };
    unknown.observed.record.failed_template = Some(failed_template);
    assert_eq!(unknown.new_pod_template(), "wanted");
}
