//! Rollouts with something wrong, and the rules for every change of an image or a pod.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use planner::{
    FailedTemplate, Image, ImageChange, ImageFailure, ImagePull, MemberRevision, MemberVolume,
    PodState, PullState, RecordChange, Refusal, Rollout, StartFailure, Step, Unschedulable,
};
use proptest::collection::{btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use crate::arbitrary::{NOW, time};
use crate::input::Input;
use crate::plausible::healthy_cluster;
use crate::quorum_loss::archive;
use crate::rules::{Planned, Rule, rules};

/// The hash of the spec's template.
const DESIRED_TEMPLATE: &str = "now";
const VERSIONS: [&str; 5] = ["3.5.35", "3.6.3", "3.6.16", "3.7.3", "3.8.0"];

fn image() -> impl Strategy<Value = Image> {
    let repository = prop_oneof![9 => Just("r.test/etcd"), 1 => Just("q.test/etcd")];
    (0..VERSIONS.len(), repository).prop_map(|(index, repository)| {
        let version = VERSIONS[index];
        let reference = format!("{repository}:v{version}");
        Image { reference, version: version.parse().unwrap() }
    })
}

fn pull() -> impl Strategy<Value = Option<ImagePull>> {
    let state = prop_oneof![
        1 => Just(PullState::Waiting),
        6 => Just(PullState::Done),
        1 => Just(PullState::Fails("not found".into())),
        1 => time().prop_map(|since| PullState::Refused(Refusal { why: "it is full".into(), since })),
    ];
    option::weighted(
        0.9,
        (image(), state).prop_map(|(image, state)| ImagePull { reference: image.reference, state }),
    )
}

fn change() -> impl Strategy<Value = ImageChange> {
    let failure = option::weighted(
        0.5,
        any::<bool>().prop_map(|ended| ImageFailure { why: "it ended".into(), ended }),
    );
    (image(), time(), any::<[bool; 3]>(), failure).prop_map(
        |(from, since, [again, back, started], failure)| ImageChange {
            from,
            since,
            again,
            back,
            started,
            failure,
        },
    )
}

fn record() -> impl Strategy<Value = Rollout> {
    let stopped = option::weighted(0.15, Just("it did not start".to_owned()));
    let backup = option::weighted(0.3, Just("b-1".to_owned()));
    let recreating = option::weighted(0.5, 0..5u32);
    let stages = (prop::bool::weighted(0.4), recreating, option::weighted(0.9, template()));
    (image(), image(), stages, btree_set(0..5u32, 0..2), stopped, backup).prop_map(
        |(from, to, (rolling, recreating, template), again, stopped, backup)| Rollout {
            from,
            to,
            template,
            recreating,
            size: None,
            began: Timestamp::from_second(NOW - 60).unwrap(),
            attempt: 0,
            backup,
            rolling,
            // Only a member that was tried again can be replaced.
            replaced: again.iter().copied().filter(|number| *number == 2).collect(),
            again,
            stopped,
        },
    )
}

/// The hash of a template, mostly that of the spec.
fn template() -> impl Strategy<Value = String> {
    prop_oneof![4 => Just(DESIRED_TEMPLATE.to_owned()), 1 => Just("earlier".to_owned())]
}

/// What [`member`] draws.
type Drawn = (bool, Option<ImageChange>, Option<ImagePull>, u64, bool, Option<String>, bool);

/// One member: whether it has the new image, and what differs from a member at rest.
fn member() -> impl Strategy<Value = Drawn> {
    let change = option::weighted(0.08, change());
    let lag = prop_oneof![5 => 0..400u64, 1 => 0..100_000u64];
    let template = option::weighted(0.9, template());
    let unschedulable = prop::bool::weighted(0.03);
    (any::<bool>(), change, pull(), lag, prop::bool::weighted(0.9), template, unschedulable)
}

/// A cluster that is mostly healthy, during a rollout or before one.
pub(crate) fn in_rollout() -> BoxedStrategy<Input> {
    let all = (1..=5u32, image(), option::weighted(0.8, record()), image(), archive());
    let down = option::weighted(0.1, 0..5u32);
    let last_good = option::weighted(0.7, template());
    let rest = (any::<bool>(), prop::bool::weighted(0.3), last_good);
    (all, vec(member(), 6), down, 0..5u32, rest)
        .prop_map(
            |(
                (size, old, record, wanted, archive),
                members,
                down,
                leader,
                (has_volumes, is_joined, last_good),
            )| {
                // The successor of a member without a volume votes already.
                let recreating = record.as_ref().is_some_and(|record| record.recreating.is_some());
                let is_one_more = recreating && is_joined && !has_volumes;
                let mut input = healthy_cluster(size + u32::from(is_one_more));
                input.desired.size = size as usize;
                input.desired.template = DESIRED_TEMPLATE.into();
                let from = record.as_ref().map_or(&old, |record| &record.from).clone();
                let to = record.as_ref().map_or(&old, |record| &record.to).clone();
                input.desired.image = Some(if leader < 4 { to.clone() } else { wanted });
                input.observed.archive = archive;
                input.observed.record.version = Some(from.version.clone());
                let is_active = record.as_ref().is_some_and(|record| record.stopped.is_none());
                input.observed.record.rollout = record;
                input.observed.record.failed_template =
                    last_good.as_ref().filter(|_| leader == 1).map(|_| FailedTemplate {
                        template: input.desired.template.clone(),
                        why: "it ended".into(),
                    });
                input.observed.record.last_good_template = last_good;
                let voters = size + u32::from(is_one_more);
                input.observed.revisions = revisions(voters, &from, &to, is_active, members);
                // This member does not start with the spec's template.
                if let Some(revision) = down.and_then(|it| input.observed.revisions.get_mut(&it))
                    && leader == 2
                {
                    (revision.template, revision.unschedulable) =
                        (Some(DESIRED_TEMPLATE.into()), None);
                    revision.failure = Some(failing(true));
                    input.observed.record.last_good_template = Some("earlier".into());
                }
                let volume = MemberVolume {
                    terminating: false,
                    holds: Some(100),
                    node_away: None,
                    is_closed: false,
                };
                let volumes =
                    (0..size).filter(|_| has_volumes).map(|number| (number, volume.clone()));
                input.observed.volumes = volumes.collect();
                if let planner::Membership::Known(known) = &mut input.observed.membership {
                    known.leader = Some(u64::from(leader % size));
                    for member in &mut known.members {
                        member.healthy &= member.number != down;
                    }
                }
                input
            },
        )
        .boxed()
}

fn revisions(
    size: u32,
    from: &Image,
    to: &Image,
    is_active: bool,
    members: Vec<Drawn>,
) -> BTreeMap<u32, MemberRevision> {
    let one =
        |(number, (is_new, change, pull, lag, reported, template, unschedulable)): (u32, Drawn)| {
            let since = Timestamp::from_second(NOW - 60).unwrap();
            let unschedulable = unschedulable.then(|| Unschedulable {
                why: "no node".into(),
                since,
                kept_apart_from: usize::from(lag % 2 == 0) * 5,
            });
            let image = if is_new { to.clone() } else { from.clone() };
            let reported = reported.then(|| image.version.clone());
            // Most image pulls are of the target image and have succeeded.
            let pull = pull.map(|pull| {
                let passed = ImagePull { reference: to.reference.clone(), state: PullState::Done };
                if lag % 20 > 0 { passed } else { pull }
            });
            let pull = pull.filter(|_| is_active || lag % 20 == 0);
            let storage = Some("3.6.0".parse().unwrap());
            // Some pods do not start.
            let fails = (lag % 10 == 3).then(|| failing(lag % 4 == 3));
            let lag = Some(lag);
            (
                number,
                MemberRevision {
                    image,
                    reports: reported,
                    storage_version: storage,
                    lag,
                    change,
                    pull,
                    template,
                    must_recreate: false,
                    unschedulable,
                    failure: fails,
                },
            )
        };
    (0..size).zip(members).map(one).collect()
}

fn failing(ended: bool) -> StartFailure {
    StartFailure { why: "it ended".into(), since: Timestamp::from_second(NOW - 60).unwrap(), ended }
}

/// The change of an image that the planner decides on, and whether it is a rollback.
fn set_image(input: &Planned) -> Option<(u32, Image, bool)> {
    let Some(Step::SetImage { number, image, .. }) = input.step() else { return None };
    let revision = &input.observed.revisions[&number];
    let is_back = revision.change.as_ref().is_some_and(|change| change.from == image);
    Some((number, image, is_back))
}

/// Whether the member's node has the image, or Kubernetes has refused the pod that pulls it for a minute.
fn is_pulled(input: &Input, number: u32, reference: &str) -> bool {
    let pull = input.observed.revisions[&number].pull.as_ref();
    let state = pull.filter(|it| it.reference == reference).map(|it| &it.state);
    let refusal = match state {
        Some(PullState::Refused(refusal)) => Some(refusal),
        _ => input.observed.pull_refusal.as_ref(),
    };
    let is_late =
        |refusal: &Refusal| input.now.duration_since(refusal.since) >= SignedDuration::from_mins(1);
    state == Some(&PullState::Done) || refusal.is_some_and(is_late)
}

pub(crate) const RULES: &[Rule] = rules![
    a_running_member_is_changed_only_while_all_are_healthy,
    a_running_pod_is_recreated_only_on_its_volume_and_while_all_are_healthy_or_it_ends,
    a_healthy_member_is_removed_only_after_its_successor_has_joined,
    a_template_fails_only_while_a_member_is_missing,
    no_member_that_serves_is_rolled_back,
    no_change_is_over_before_the_member_has_started_again,
    a_changed_member_that_does_not_start_is_not_left_alone,
    a_rollout_changes_its_target_only_while_no_member_is_being_changed,
    the_leader_of_several_is_never_restarted,
    members_get_only_the_target_image_of_the_rollout,
    a_member_gets_an_image_only_after_the_pull_or_if_that_was_refused,
    members_are_changed_only_after_the_pull_and_the_backup,
];

/// Rules 1 and 2: a running member restarts only while the membership is full, all members are healthy and no other
/// is being changed.
fn a_running_member_is_changed_only_while_all_are_healthy(input: &Planned) -> TestCaseResult {
    let Some((number, _, is_back)) = set_image(input) else { return Ok(()) };
    if is_back && input.observed.revisions[&number].change.is_some() {
        return Ok(());
    }
    let members = input.members().expect("a membership");
    prop_assert!(members.members.iter().all(|member| !member.learner && input.is_healthy(member)));
    prop_assert_eq!(input.voters().len(), input.desired.size);
    prop_assert!(input.observed.revisions.values().all(|revision| revision.change.is_none()));
    let runs = |pod: &planner::MemberPod| matches!(pod.state, PodState::Running { .. });
    let pods = members.numbers().into_iter().map(|number| &input.observed.pods[&number]);
    prop_assert!(pods.into_iter().all(runs));
    Ok(())
}

/// The member loses no data with its pod, and all others are healthy. A pod that ends anyway needs only a quorum.
fn a_running_pod_is_recreated_only_on_its_volume_and_while_all_are_healthy_or_it_ends(
    input: &Planned,
) -> TestCaseResult {
    let Some(Step::RecreatePod { number, .. }) = input.step() else { return Ok(()) };
    let Some(revision) = input.observed.revisions.get(&number) else { return Ok(()) };
    prop_assert!(input.observed.volumes.contains_key(&number));
    let runs = matches!(input.observed.pods[&number].state, PodState::Running { .. });
    if !runs || input.is_overdue(number) {
        return Ok(());
    }
    let member = input.voters().into_iter().find(|voter| voter.number == Some(number));
    if let Some(leaving) = member.filter(|member| input.is_leaving(member)) {
        prop_assert!(input.keeps_quorum_without(leaving));
        return Ok(());
    }
    let is_moving = input.sharing.moves == Some(number);
    let is_outdated =
        is_moving || revision.template.as_ref().is_some_and(|it| *it != input.desired.template);
    prop_assert!(is_outdated);
    let members = input.members().expect("a membership");
    prop_assert!(members.members.iter().all(|member| !member.learner && input.is_healthy(member)));
    prop_assert_eq!(input.voters().len(), input.desired.size);
    prop_assert!(input.observed.revisions.values().all(|revision| revision.change.is_none()));
    let leader = members.leader.and_then(|leader| input.member(leader));
    prop_assert!(input.voters().len() == 1 || leader.and_then(|it| it.number) != Some(number));
    Ok(())
}

/// A member that is replaced for its template is removed only while there is one more than desired.
fn a_healthy_member_is_removed_only_after_its_successor_has_joined(
    input: &Planned,
) -> TestCaseResult {
    let Some(Step::RemoveMember { id, number }) = input.step() else { return Ok(()) };
    let rollout = input.observed.record.rollout.as_ref();
    let is_recreated = rollout.is_some_and(|rollout| {
        rollout.recreating == Some(number) && !rollout.replaced.contains(&number)
    });
    let leaving = input.member(id).expect("a member is removed");
    let pod = input.pod_of(leaving).map(|pod| (&pod.state, &pod.node));
    let runs = matches!(pod, Some((PodState::Running { .. }, planner::NodeState::Ready)));
    if is_recreated && runs && input.is_healthy(leaving) && !leaving.learner {
        prop_assert!(input.healthy_voters() > input.desired.size);
    }
    Ok(())
}

/// A template fails once, only while a member is missing, and only if there is a last good one.
fn a_template_fails_only_while_a_member_is_missing(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::FailedTemplate(failed))) = input.step() else {
        return Ok(());
    };
    let record = &input.observed.record;
    prop_assert_eq!(&failed.template, &input.desired.template);
    let before = record.failed_template.as_ref().map(|before| &before.template);
    prop_assert!(before != Some(&failed.template));
    prop_assert!(
        record.last_good_template.as_ref().is_some_and(|last_good| *last_good != failed.template)
    );
    let Some(members) = input.members() else { return Ok(()) };
    let is_whole = input.voters().len() >= input.desired.size;
    let is_up = |member| input.is_healthy(member) && input.pod_of(member).is_some();
    let numbers = members.numbers();
    let mut others =
        input.observed.revisions.iter().filter(|(number, _)| !numbers.contains(number));
    let has_failed_successor =
        others.any(|(_, revision)| revision.failure.as_ref().is_some_and(|fails| fails.ended));
    prop_assert!(!is_whole || has_failed_successor || !members.members.iter().all(is_up));
    Ok(())
}

/// A member is rolled back after a failure or a timeout. The timeout is shorter if the spec no longer asks for its
/// image.
fn no_member_that_serves_is_rolled_back(input: &Planned) -> TestCaseResult {
    let Some((number, _, true)) = set_image(input) else { return Ok(()) };
    let Some(change) = &input.observed.revisions[&number].change else { return Ok(()) };
    let waited = input.now.duration_since(change.since);
    let image = &input.observed.revisions[&number].image;
    let rollout = input.observed.record.rollout.as_ref().expect("an upgrade is under way");
    let is_wanted = input.desired.image.as_ref() == Some(image) && rollout.to == *image;
    let is_overdue = waited >= input.desired.replace_after
        || !is_wanted && waited >= SignedDuration::from_secs(15);
    prop_assert!(change.failure.is_some() || is_overdue);
    Ok(())
}

/// Rule 2: until the restart, the old container answers.
fn no_change_is_over_before_the_member_has_started_again(input: &Planned) -> TestCaseResult {
    let Some(Step::ConfirmImage { number }) = input.step() else { return Ok(()) };
    prop_assert!(input.observed.revisions[&number].change.as_ref().is_some_and(|it| it.started));
    Ok(())
}

/// No member is left with an image that does not start, whatever the spec asks for.
fn a_changed_member_that_does_not_start_is_not_left_alone(input: &Planned) -> TestCaseResult {
    let listed = input.members().map_or_default(planner::Members::numbers);
    let has_failed =
        |change: &ImageChange| change.failure.is_some() && !change.started && !change.back;
    // A member that was recreated with its own image has no other to return to. An unschedulable one has not been
    // started.
    let is_left = |(number, revision): (&u32, &MemberRevision)| {
        let change = revision.change.as_ref().filter(|change| change.from != revision.image);
        let is_placed = revision.unschedulable.is_none();
        listed.contains(number) && is_placed && change.is_some_and(has_failed)
    };
    let is_upgraded = input.observed.record.rollout.is_some() && !input.desired.paused;
    if is_upgraded && input.observed.revisions.iter().any(is_left) {
        prop_assert!(input.step().is_some());
    }
    Ok(())
}

/// Otherwise the new target would hide the member that is being changed.
fn a_rollout_changes_its_target_only_while_no_member_is_being_changed(
    input: &Planned,
) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Rollout(after))) = input.step() else { return Ok(()) };
    if input.observed.record.rollout.as_ref().is_some_and(|before| before.to != after.to) {
        prop_assert!(input.observed.revisions.values().all(|revision| revision.change.is_none()));
    }
    Ok(())
}

fn the_leader_of_several_is_never_restarted(input: &Planned) -> TestCaseResult {
    let Some((number, _, false)) = set_image(input) else { return Ok(()) };
    let members = input.members().expect("a membership");
    if input.voters().len() > 1 {
        let leader = members.leader.and_then(|leader| input.member(leader));
        let led_by = leader.and_then(|leader| leader.number);
        prop_assert!(led_by.is_some() && led_by != Some(number));
    }
    Ok(())
}

fn members_get_only_the_target_image_of_the_rollout(input: &Planned) -> TestCaseResult {
    let Some((number, image, is_back)) = set_image(input) else { return Ok(()) };
    if is_back {
        return Ok(());
    }
    let rollout = input.observed.record.rollout.as_ref().expect("an upgrade");
    prop_assert_eq!(&image, &rollout.to);
    prop_assert!(rollout.stopped.is_none() && rollout.rolling);
    prop_assert!(input.observed.revisions[&number].image.reference != image.reference);
    Ok(())
}

/// The kubelet ends the old container before it pulls the new image.
fn a_member_gets_an_image_only_after_the_pull_or_if_that_was_refused(
    input: &Planned,
) -> TestCaseResult {
    let Some((number, image, false)) = set_image(input) else { return Ok(()) };
    prop_assert!(is_pulled(input, number, &image.reference));
    Ok(())
}

fn members_are_changed_only_after_the_pull_and_the_backup(input: &Planned) -> TestCaseResult {
    let Some(Step::SaveRecord(RecordChange::Rollout(after))) = input.step() else { return Ok(()) };
    let before = input.observed.record.rollout.as_ref();
    if !after.rolling || before.is_some_and(|before| before.rolling) {
        return Ok(());
    }
    let next = input.plan().image_to_pull.as_ref();
    prop_assert!(next.is_none_or(|next| is_pulled(input, next.number, &after.to.reference)));
    let is_free = matches!(input.observed.archive, planner::Archive::NoPolicy)
        || after.from.version == after.to.version;
    prop_assert!(is_free || after.backup.is_some());
    Ok(())
}
