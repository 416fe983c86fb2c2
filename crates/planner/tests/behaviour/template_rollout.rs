//! Members get new pods when the template changes: on their volumes, or with one new member for each.

use jiff::SignedDuration;
use planner::{
    ImageChange, MemberRevision, MemberVolume, Phase, PodData, PodState, RecordChange, Rollout,
    Step, Unschedulable,
};

use crate::builder::{CLUSTER_ID, Cluster, FIRST, ago, cluster, id};
use crate::image_rollout::{NEW, OLD, change, image, new_rollout, revision};

pub(crate) const SECOND: u32 = FIRST + 1;
pub(crate) const THIRD: u32 = FIRST + 2;
pub(crate) const FOURTH: u32 = FIRST + 3;

/// Members whose pods have an earlier template than the spec.
pub(crate) fn template_changed(size: u32) -> Cluster {
    let mut cluster = cluster(size).made_from("earlier");
    cluster.desired.template = "wanted".into();
    cluster.desired.image = Some(image(OLD));
    cluster.observed.record.version = Some(image(OLD).version);
    cluster
}

pub(crate) fn template_only() -> Rollout {
    Rollout { to: image(OLD), template: Some("wanted".into()), ..new_rollout() }
}

/// A rollout that recreates the pod of this member.
pub(crate) fn recreating(number: u32) -> Rollout {
    Rollout { recreating: Some(number), ..template_only() }
}

fn replacing(number: u32) -> Cluster {
    template_changed(3).rollout(recreating(number))
}

fn new() -> MemberRevision {
    MemberRevision { template: Some("wanted".into()), ..revision(OLD) }
}

impl Cluster {
    fn made_from(mut self, template: &str) -> Self {
        for &number in self.0.observed.pods.keys() {
            let revision = MemberRevision { template: Some(template.into()), ..revision(OLD) };
            self.0.observed.revisions.insert(number, revision);
        }
        self
    }

    pub(crate) fn on_volumes(mut self) -> Self {
        let volume = MemberVolume {
            terminating: false,
            holds: Some(CLUSTER_ID),
            node_away: None,
            is_closed: false,
        };
        self.observed.volumes =
            self.observed.pods.keys().map(|&number| (number, volume.clone())).collect();
        self
    }

    pub(crate) fn recreated(mut self, number: u32) -> Self {
        self.observed.revisions.insert(number, new());
        self
    }

    /// No node has taken the pod for this many seconds.
    pub(crate) fn unschedulable(self, number: u32, seconds: i64) -> Self {
        let since = ago(SignedDuration::from_secs(seconds));
        let why = "0/3 nodes are available".to_owned();
        let unschedulable = Unschedulable { why: why.clone(), since, kept_apart_from: 0 };
        self.edit_revision(number, |it| it.unschedulable = Some(unschedulable))
            .edit_pod(number, |pod| pod.state = PodState::Pending(why))
    }

    /// Anti-affinity to members that stay keeps the pod off this many nodes.
    pub(crate) fn blocked_by_anti_affinity(self, number: u32, nodes: usize, seconds: i64) -> Self {
        self.unschedulable(number, seconds)
            .edit_revision(number, |it| it.unschedulable.as_mut().unwrap().kept_apart_from = nodes)
    }

    fn needs_user(&self) -> bool {
        self.plan().stopped_rollout.is_some_and(|it| it.needs_user)
    }

    pub(crate) fn problem(&self) -> Option<String> {
        self.plan().stopped_rollout.map(|it| it.why)
    }
}

#[test]
fn a_template_change_is_recorded_and_needs_neither_an_image_pull_nor_a_backup() {
    let begun = template_changed(3).recorded_rollout();
    assert_eq!(begun, Rollout { rolling: false, ..template_only() });
    assert_eq!(template_changed(3).rollout(begun).recorded_rollout(), template_only());
    assert_eq!(template_changed(3).down(THIRD).step(), None);
    let waits = template_changed(3).down(THIRD).waits();
    assert!(
        waits.contains("the rolling update of the pods is waiting until every member"),
        "{waits}"
    );
}

#[test]
fn a_pod_without_a_template_hash_is_not_recreated() {
    let mut cluster = template_changed(3);
    cluster.observed.revisions.values_mut().for_each(|revision| revision.template = None);
    assert_eq!(cluster.step(), None);
}

#[test]
fn pods_are_recreated_although_the_desired_version_is_refused() {
    let mut refused = template_changed(3);
    refused.desired.image = Some(image("3.5.35"));
    let begun = refused.recorded_rollout();
    assert_eq!(begun.to, image(OLD));
    let refused = refused.rollout(begun);
    let refusal = planner::version_refusal(&refused.desired, &refused.observed).unwrap();
    assert!(refusal.starts_with("etcd cannot be downgraded"), "{refusal}");
}

#[test]
fn a_member_without_a_volume_stays_until_a_new_one_votes_and_has_caught_up() {
    let cluster = template_changed(3).rollout(template_only());
    assert_eq!(cluster.recorded_rollout(), recreating(SECOND));
    let initial = [FIRST, SECOND, THIRD, FOURTH].into();
    let joiner = Step::CreatePod {
        number: FOURTH,
        data: PodData::Members { initial, instead_of: Some(SECOND) },
    };
    assert_eq!(replacing(SECOND).step(), Some(joiner));
    assert_eq!(replacing(SECOND).phase(), Phase::Upgrading);
    // Only one more member joins.
    let waiting = replacing(SECOND).waiting(FOURTH).recreated(FOURTH);
    assert_eq!(waiting.step(), Some(Step::AddLearner { number: FOURTH }));
    let learner = replacing(SECOND).learner(FOURTH).recreated(FOURTH);
    assert_eq!(learner.step(), Some(Step::PromoteLearner { id: id(FOURTH), number: FOURTH }));
    assert_eq!(learner.phase(), Phase::Upgrading);
    let voter = replacing(SECOND).member(FOURTH, false).recreated(FOURTH);
    let removal = Some(Step::RemoveMember { id: id(SECOND), number: SECOND });
    assert_eq!(voter.step(), removal);
    let late = voter.clone().edit_revision(FOURTH, |revision| revision.lag = Some(100_000));
    assert_eq!(late.step(), None);
    assert_eq!(voter.clone().down(THIRD).step(), None);
    // A leader first moves its leadership.
    let leading = Step::MoveLeader { to: id(FIRST), number: FIRST };
    assert_eq!(voter.leader(SECOND).step(), Some(leading));
}

/// The members have anti-affinity, and there are as many nodes as members.
#[test]
fn a_member_makes_room_for_its_successor_if_the_others_hold_the_quorum() {
    let waiting = || replacing(SECOND).waiting(FOURTH).recreated(FOURTH);
    let removal = Some(Step::RemoveMember { id: id(SECOND), number: SECOND });
    let crowded = waiting().blocked_by_anti_affinity(FOURTH, 3, 10);
    assert_eq!(crowded.step(), removal);
    assert_eq!(crowded.problem(), None);
    assert_eq!(waiting().blocked_by_anti_affinity(FOURTH, 3, 5).step(), None);
    assert_eq!(waiting().unschedulable(FOURTH, 10).step(), None, "no node is suitable");
    let one_is_small = waiting().blocked_by_anti_affinity(FOURTH, 2, 10);
    assert_eq!(one_is_small.step(), None, "the member may be on the small node");
    assert_eq!(crowded.clone().down(THIRD).step(), None);
    let late = crowded.edit_revision(THIRD, |revision| revision.lag = Some(100_000));
    assert_eq!(late.step(), None);
    // With two members, none can be removed first.
    let two = template_changed(2).rollout(recreating(SECOND)).waiting(FOURTH).recreated(FOURTH);
    let two = two.blocked_by_anti_affinity(FOURTH, 2, 60);
    assert_eq!(two.step(), None);
    assert!(two.problem().unwrap().contains("it cannot be scheduled"));
}

/// For example, a quota has no room for another pod.
#[test]
fn a_refused_pod_does_not_block_a_change_of_the_image() {
    let refused = |mut cluster: Cluster| {
        cluster.observed.pod_refusal = Some(planner::PodRefusal::of_pod("exceeded quota"));
        cluster
    };
    let cluster = refused(replacing(SECOND));
    assert_eq!(cluster.step(), None, "no successor is created");
    let problem = cluster.problem().unwrap();
    assert!(problem.contains("orders-0005 keeps its current pod"), "{problem}");
    let mut newer = replacing(SECOND);
    newer.desired.image = Some(image(NEW));
    let all = Rollout { to: image(NEW), ..recreating(SECOND) };
    let set = Step::SetImage { number: SECOND, image: image(NEW), again: false };
    assert_eq!(refused(newer.rollout(all)).step(), Some(set));
    let on_volumes = template_changed(3).on_volumes().rollout(recreating(SECOND));
    assert_eq!(refused(on_volumes).step(), None);
}

#[test]
fn the_next_member_follows_when_the_old_one_is_gone() {
    let mut cluster = replacing(SECOND).recreated(SECOND).recreated(THIRD);
    assert_eq!(cluster.step(), Some(Step::MoveLeader { to: id(SECOND), number: SECOND }));
    cluster = cluster.leader(SECOND);
    assert_eq!(cluster.recorded_rollout(), recreating(FIRST));
    let version = image(OLD).version;
    assert_eq!(
        cluster.recreated(FIRST).step(),
        Some(Step::SaveRecord(RecordChange::RolloutFinished(version)))
    );
}

#[test]
fn the_only_member_is_replaced_after_a_second_one_joined() {
    let cluster = template_changed(1).rollout(recreating(FIRST));
    let initial = [FIRST, SECOND].into();
    let joiner = Step::CreatePod {
        number: SECOND,
        data: PodData::Members { initial, instead_of: Some(FIRST) },
    };
    assert_eq!(cluster.step(), Some(joiner));
    let two = cluster.member(SECOND, false).recreated(SECOND);
    assert_eq!(two.step(), Some(Step::MoveLeader { to: id(SECOND), number: SECOND }));
    let removal = Step::RemoveMember { id: id(FIRST), number: FIRST };
    assert_eq!(two.leader(SECOND).step(), Some(removal));
}

#[test]
fn a_lost_member_is_replaced_before_the_rollout_goes_on() {
    let lost = replacing(SECOND).waiting(FOURTH).recreated(FOURTH).unschedulable(FOURTH, 60);
    let lost = lost.without_pod(THIRD);
    let removal = Step::RemoveMember { id: id(THIRD), number: THIRD };
    assert_eq!(lost.step(), Some(removal));
}

#[test]
fn no_member_is_removed_for_an_unschedulable_new_one_and_the_message_says_what_to_do() {
    let waiting = |seconds| {
        replacing(SECOND).waiting(FOURTH).recreated(FOURTH).unschedulable(FOURTH, seconds)
    };
    assert_eq!((waiting(1).step(), waiting(1).problem()), (None, None));
    let waits = waiting(60).waits();
    for words in ["0/3 nodes are available", "correct spec.pod", "make room for one more"] {
        assert!(waits.contains(words), "{words}: {waits}");
    }
    assert!(waits.contains(&waiting(60).problem().unwrap()));
    assert_eq!(waiting(60).phase(), Phase::Upgrading);
    assert!(!waiting(60).needs_user(), "a node or a volume may still arrive");
    // A change of the image does not wait for the new pod.
    let mut other = waiting(60).rollout(Rollout { to: image(NEW), ..recreating(SECOND) });
    other.desired.image = Some(image(NEW));
    let set = Step::SetImage { number: SECOND, image: image(NEW), again: false };
    assert_eq!(other.step(), Some(set));
}

#[test]
fn when_the_spec_is_reverted_only_the_new_member_is_deleted() {
    let mut back = replacing(SECOND).waiting(FOURTH).recreated(FOURTH).unschedulable(FOURTH, 60);
    back.desired.template = "earlier".into();
    let retargeted = back.recorded_rollout();
    assert_eq!((retargeted.template.as_deref(), retargeted.recreating), (Some("earlier"), None));
    assert!(retargeted.rolling);
    let mut back = back.rollout(retargeted.clone());
    assert_eq!(back.step(), Some(Step::DeletePod { number: FOURTH }));
    back.observed.pods.remove(&FOURTH);
    back.observed.revisions.remove(&FOURTH);
    let version = image(OLD).version;
    assert_eq!(back.step(), Some(Step::SaveRecord(RecordChange::RolloutFinished(version))));
    // A new member that votes already is removed again.
    let mut late = replacing(SECOND).member(FOURTH, false).recreated(FOURTH).rollout(retargeted);
    late.desired.template = "earlier".into();
    let removal = Step::RemoveMember { id: id(FOURTH), number: FOURTH };
    assert_eq!(late.step(), Some(removal));
}

#[test]
fn a_member_with_a_volume_gets_another_pod_and_the_next_one_waits_for_it() {
    let cluster = template_changed(3).on_volumes().rollout(template_only());
    assert_eq!(cluster.recorded_rollout(), recreating(SECOND));
    let cluster = cluster.rollout(recreating(SECOND));
    let recreation = Step::RecreatePod { number: SECOND, image: Some(image(OLD)) };
    assert_eq!(cluster.step(), Some(recreation));
    let leaving = cluster.clone().terminating(SECOND);
    assert_eq!((leaving.step(), leaving.phase()), (None, Phase::Upgrading));
    let gone = cluster.clone().without_pod(SECOND);
    let initial = [FIRST, SECOND, THIRD].into();
    let back = Step::CreatePod { number: SECOND, data: PodData::Volume { initial, marked: true } };
    assert_eq!((gone.step(), gone.phase()), (Some(back), Phase::Upgrading));
    let change = change(OLD, ago(SignedDuration::from_secs(2)));
    let there =
        cluster.recreated(SECOND).edit_revision(SECOND, |revision| revision.change = Some(change));
    assert_eq!(there.step(), Some(Step::ConfirmImage { number: SECOND }));
    let late = there.clone().edit_revision(SECOND, |revision| revision.lag = Some(100_000));
    assert_eq!(late.step(), None);
    assert!(late.waits().contains("recreating the pod of orders-0005"), "{}", late.waits());
    // There is no image to roll back to, however long it takes.
    let overdue = late.down(SECOND).edit_revision(SECOND, |revision| {
        revision.change.as_mut().unwrap().since = ago(SignedDuration::from_hours(1));
    });
    assert_eq!(overdue.step(), None);
}

#[test]
fn an_unschedulable_pod_blocks_the_rollout_and_is_recreated_when_the_spec_is_reverted() {
    let record = recreating(SECOND);
    let mut cluster = template_changed(3)
        .on_volumes()
        .rollout(record.clone())
        .down(SECOND)
        .recreated(SECOND)
        .unschedulable(SECOND, 60);
    let waits = cluster.waits();
    assert!(waits.contains("no other member is changed: correct spec.pod"), "{waits}");
    assert_eq!(waits.matches("orders-0005").count(), 1, "{waits}");
    assert_eq!(waits.matches("nodes are available").count(), 1, "{waits}");
    assert_eq!(cluster.phase(), Phase::Upgrading);
    cluster.desired.template = "earlier".into();
    let retargeted = cluster.recorded_rollout();
    let back = cluster.rollout(retargeted).edit_pod(SECOND, |pod| pod.state = PodState::Outdated);
    assert_eq!(back.step(), Some(Step::RecreatePod { number: SECOND, image: None }));
    // The same happens without a quorum.
    let only = template_changed(1)
        .on_volumes()
        .rollout(record)
        .pod_is(FIRST, PodState::Outdated)
        .no_quorum();
    assert_eq!(only.step(), Some(Step::RecreatePod { number: FIRST, image: None }));
}

#[test]
fn a_recreated_pod_that_crash_loops_keeps_its_volume() {
    let crashing = PodState::CrashLooping(ago(SignedDuration::from_hours(1)));
    let cluster =
        template_changed(3).on_volumes().down(SECOND).recreated(SECOND).pod_is(SECOND, crashing);
    let cluster = cluster.out_since(SECOND, ago(SignedDuration::from_hours(1)));
    let returning = cluster.clone().rollout(recreating(SECOND));
    assert_eq!(returning.step(), None);
    assert!(returning.waits().contains("correct spec.pod"), "{}", returning.waits());
    // A member that crash-loops for another reason is replaced.
    let step = cluster.rollout(recreating(THIRD)).step();
    assert!(matches!(step, Some(Step::CreatePod { number: FOURTH, .. })), "{step:?}");
}

#[test]
fn image_and_template_are_changed_in_one_restart() {
    let both = |size: u32| {
        let mut cluster = template_changed(size).on_volumes();
        cluster.desired.image = Some(image(NEW));
        cluster.rollout(Rollout { to: image(NEW), ..template_only() })
    };
    for (size, number) in [(3, SECOND), (2, SECOND), (1, FIRST)] {
        let begun = both(size).recorded_rollout();
        assert_eq!(begun.recreating, Some(number));
        let recreates = Step::RecreatePod { number, image: Some(image(NEW)) };
        assert_eq!(both(size).rollout(begun).step(), Some(recreates));
    }
    // If the pod does not start with both, the image is rolled back.
    let failure = planner::ImageFailure { why: "ErrImagePull".into(), ended: false };
    let since = ago(SignedDuration::from_secs(2));
    let change = ImageChange { failure: Some(failure), ..change(OLD, since) };
    let failed = both(3).down(SECOND).edit_revision(SECOND, |revision| {
        *revision = MemberRevision { image: image(NEW), change: Some(change), ..new() };
    });
    let stopped = failed.recorded_rollout();
    assert!(stopped.stopped.is_some());
    let old = Step::SetImage { number: SECOND, image: image(OLD), again: false };
    assert_eq!(failed.rollout(stopped).step(), Some(old));
}

#[test]
fn a_template_change_resumes_a_stopped_upgrade() {
    let mut cluster = template_changed(3);
    cluster.desired.image = Some(image(NEW));
    let stopped = Rollout { stopped: Some("it was killed for its memory".into()), ..new_rollout() };
    let earlier = Rollout { template: Some("earlier".into()), ..stopped.clone() };
    let retargeted = cluster.clone().rollout(earlier).recorded_rollout();
    assert_eq!((retargeted.rolling, retargeted.stopped), (false, None));
    // A rollout that an earlier release recorded has no template. It stays as it is.
    let earlier_release = cluster.rollout(Rollout { template: None, ..stopped });
    assert_eq!(earlier_release.step(), None);
}

#[test]
fn a_waiting_pod_with_an_earlier_template_is_deleted() {
    let mut cluster = cluster(3).size(4).waiting(FOURTH).made_from("wanted");
    cluster.desired.template = "wanted".into();
    assert_eq!(cluster.step(), Some(Step::AddLearner { number: FOURTH }));
    let outdated =
        cluster.edit_revision(FOURTH, |revision| revision.template = Some("earlier".into()));
    assert_eq!(outdated.step(), Some(Step::DeletePod { number: FOURTH }));
}

#[test]
fn each_refusal_of_a_new_member_has_its_own_remedy() {
    let (claim, pod) = ("persistentvolumeclaims", "pods");
    for (kind, why, remedy, needs_user) in [
        (claim, "exceeded quota: all", "raise the quota", false),
        (claim, "maximum storage usage is 1Gi", "correct spec.storage", true),
        (claim, "not yet ready to handle request", "correct spec.storage", false),
        (pod, "exceeded quota: all", "raise the quota", false),
        (pod, "no PriorityClass with name high was found", "create what is missing", false),
        (pod, "violates PodSecurity", "correct spec.pod", true),
    ] {
        let mut cluster = replacing(SECOND);
        let message = format!("{kind} \"new\" is forbidden: {why}");
        cluster.observed.pod_refusal =
            Some(planner::PodRefusal { message, is_claim: kind == claim, fits_without: None });
        let problem = cluster.problem().unwrap();
        assert!(problem.contains(&format!("): {remedy}")), "{problem}");
        assert_eq!(problem.contains("PVC"), kind == claim, "{problem}");
        assert_eq!(cluster.needs_user(), needs_user, "{problem}");
    }
}

#[test]
fn a_stopped_upgrade_needs_the_user_only_until_the_spec_changes() {
    let stopped = Rollout { to: image(NEW), stopped: Some("it exits".into()), ..template_only() };
    let mut cluster = template_changed(3).rollout(stopped);
    assert!(!cluster.needs_user(), "the version was reverted");
    cluster.desired.image = Some(image(NEW));
    assert!(cluster.needs_user());
    cluster.desired.template = "corrected".into();
    assert!(!cluster.needs_user());
}
