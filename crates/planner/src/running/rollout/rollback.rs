//! The way back for a member that does not start with its new revision.
//!
//! The failure is recorded first. Then a failed image is changed back in the pod. After a failed template, new pods get
//! the last good one, so the member returns on its volume or is replaced. Members that serve keep their pods. This
//! needs no quorum, because a cluster of one or two members has none while a member is down.
//!
//! An image that fails stops the rollout, with one exception. etcd 3.7 cannot read log entries that 3.5 has written,
//! and 3.6 keeps them until it takes a snapshot. The operator triggers one before it changes the image, but its earlier
//! releases did not. A restart with 3.6 takes that snapshot too, because it replays the entry that set the cluster
//! version to 3.5, which looks like a downgrade. So a member that exits goes back to 3.6 and is tried once more. If it
//! exits again, a new member replaces it, or the rollout stops if there are fewer than three voters.
//! (etcd 3.6.16 `server/etcdserver/apply/uber_apply.go` and `server.go`, `ForceSnapshot`.)

use jiff::Timestamp;

use crate::members::cluster_view::{ClusterView, has_volume, template_for_new_pods};
use crate::members::health::return_step;
use crate::members::quorum_loss::QuorumLoss;
use crate::members::revisions::{revision, serves_with_image};
use crate::running::rollout::failure;
use crate::running::rollout::failure::{ChangedMember, with_desired_template};
use crate::running::rollout::problem::problem;
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::modes::Modes;
use crate::values::observed::{Member, MemberPod, Observed, PodState};
use crate::values::plan::{Phase, Plan, PlannedStep, RecordChange, Requeue, Step};
use crate::values::record::FailedTemplate;
use crate::values::revision::{ImageFailure, PodRefusal, Rollout};

/// Rolls back the image of a member that does not come back with it.
pub(crate) fn roll_back(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let voters = view.voters().count();
    view.managed().filter(|member| !serves_with_image(view, member)).find_map(|member| {
        let revision = revision(view, member)?;
        let changed = ChangedMember::of(view.desired, view.observed, member.number?, revision)?;
        Some(rollback_step(
            view.desired,
            &changed,
            voters,
            &changed.failure(view.desired, view.now)?,
        ))
    })
}

/// Rolls back a failed image while no quorum answers. A quorum that is lost for good needs a recovery instead.
///
/// If nothing has failed, and the cluster has one or two voters, the restart of one explains the missing quorum. The
/// plan then waits in the phase `Upgrading`.
pub(crate) fn roll_back_without_quorum(input: &Input, loss: &QuorumLoss) -> Option<Plan> {
    let &Input { ref desired, ref observed, ref modes, now, .. } = input;
    let rollout = observed.record.rollout.as_ref().filter(|_| !loss.is_lost())?;
    // Unlike `roll_back`, this has no member list from etcd, so it checks every pod.
    let all = observed.revisions.iter();
    let changed = all
        .filter_map(|(&number, revision)| ChangedMember::of(desired, observed, number, revision));
    let changed: Vec<ChangedMember<'_>> = changed.collect();
    // With three voters or more, other members must be down too. A member that reports its new version (`answers`) may
    // only be waiting for them, so it gets no timeout.
    let failure_of = |member: &ChangedMember<'_>| match loss.voters {
        3.. if member.answers => member.change.failure.clone(),
        _ => member.failure(desired, now),
    };
    let failed = changed.iter().find_map(|member| Some((member, failure_of(member)?)));
    if let Some((member, failure)) = failed {
        let (step, why) = rollback_step(desired, member, loss.voters, &failure);
        return Some(Plan::act(Phase::Upgrading, step, why));
    }
    let message = if let Some(member) = changed.first() {
        let to = rollout.image_label(&rollout.to);
        format!("upgrading {} to {to}: it is starting", desired.cluster.member(member.number))
    } else {
        let name = desired.cluster.member(restarting_member(observed, modes)?);
        let recreating = || format!("recreating the pod of {name} from the new template");
        problem(desired, observed, now).unwrap_or_else(recreating)
    };
    (loss.voters <= 2).then(|| Plan::wait(Phase::Upgrading, Requeue::Soon, message))
}

/// The member that does not run because its pod is recreated.
fn restarting_member(observed: &Observed, modes: &Modes) -> Option<u32> {
    let rollout = observed.record.rollout.as_ref();
    let number =
        rollout.filter(|rollout| rollout.rolling && rollout.stopped.is_none())?.recreating?;
    let runs = |pod: &MemberPod| {
        !pod.is_about_to_end() && matches!(pod.state, PodState::Running { ready: true, .. })
    };
    let is_down = !observed.pods.get(&number).is_some_and(runs);
    // A member that is being replaced for its storage or TLS may crash because it was already removed from etcd. That
    // is not a restart.
    let crashes = |pod: &MemberPod| matches!(pod.state, PodState::CrashLooping(_));
    let may_be_removed =
        modes.needs_new_member(number) && observed.pods.get(&number).is_some_and(crashes);
    // A member without a volume never restarts: a rollout replaces it with a new member.
    (has_volume(observed, number) && is_down && !may_be_removed).then_some(number)
}

/// Takes the next step for a member whose image has failed. The first call records the consequence: a second attempt, a
/// replacement, or the end of the rollout. The next call finds that recorded, and changes the image back.
fn rollback_step(
    desired: &Desired,
    changed: &ChangedMember<'_>,
    voters: usize,
    failure: &ImageFailure,
) -> PlannedStep {
    let ChangedMember { rollout, number, change, is_unwanted, .. } = *changed;
    let name = desired.cluster.member(number);
    let why = &failure.why;
    let restore_image = || {
        let image = change.from.clone();
        let why = format!("rolling {name} back to {}: {why}", rollout.image_label(&image));
        (Step::SetImage { number, image, again: false }, why)
    };
    // The spec no longer asks for this image, so there is nothing to record.
    if is_unwanted {
        return restore_image();
    }
    let may_need_snapshot = failure.ended && is_from_3_6_to_3_7(rollout);
    let is_first_failure = may_need_snapshot && !change.again;
    let is_second_failure = may_need_snapshot && change.again;
    let mut record = Rollout::clone(rollout);
    if is_first_failure && record.again.insert(number) {
        let why = format!("{name} did not start ({why}): rolling it back to try once more");
        return (Step::SaveRecord(RecordChange::Rollout(record)), why);
    }
    // The other members need a quorum while this one is replaced.
    if is_second_failure && voters >= 3 && record.replaced.insert(number) {
        let why = format!("{name} failed to start again ({why}): rolling it back to replace it");
        return (Step::SaveRecord(RecordChange::Rollout(record)), why);
    }
    let goes_on = is_first_failure || rollout.replaced.contains(&number);
    if !goes_on && rollout.stopped.is_none() {
        let message = format!("{name} did not start with {}: {why}", rollout.to.reference);
        record.stopped = Some(message.clone());
        return (
            Step::SaveRecord(RecordChange::Rollout(record)),
            format!("stopping the upgrade: {message}"),
        );
    }
    restore_image()
}

fn is_from_3_6_to_3_7(rollout: &Rollout) -> bool {
    (rollout.from.version.minor, rollout.to.version.minor) == (6, 7)
}

/// Records that the spec's template has failed, if a member is missing because of it. A member may have lost its pod
/// after the spec was changed, so this does not depend on a rollout.
pub(crate) fn fail_template(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let has_full_size = view.voters_toward_size() >= view.desired.size;
    // A pod beyond the full size, which has no member in etcd, counts as missing if its etcd exits. Otherwise it would
    // be created again and again.
    let has_ended = |number| {
        let revision = view.observed.revisions.get(&number);
        revision.and_then(|revision| revision.failure.as_ref()).is_some_and(|failure| failure.ended)
    };
    let is_missing = |number: u32| match view.managed().find(|member| member.number == Some(number))
    {
        Some(member) => !view.is_healthy(member),
        // The pod has no member in etcd. If the old pods keep it out, their template is the problem.
        None => !has_full_size && failure::kept_out_since(view).is_none() || has_ended(number),
    };
    let needs_pod = |member: &Member| {
        member.number.is_some_and(|number| needs_pod(view.observed, number, view.now))
    };
    let needs_pods = !has_full_size || view.managed().any(needs_pod);
    record_failed_template(view.desired, view.observed, view.now, needs_pods, is_missing)
}

/// Like [`fail_template`], while no quorum answers. Every member then counts as missing. `phase` is the phase of the
/// returned plan.
pub(crate) fn fail_template_without_quorum(input: &Input, phase: Phase) -> Option<Plan> {
    let &Input { ref desired, ref observed, now, .. } = input;
    let mut members = observed.record.members.keys();
    let needs_pods = members.any(|number| needs_pod(observed, *number, now));
    let (step, why) = record_failed_template(desired, observed, now, needs_pods, |_| true)?;
    Some(Plan::act(phase, step, why))
}

/// Whether the member has no pod, or has a volume and a pod that has ended for good.
fn needs_pod(observed: &Observed, number: u32, now: Timestamp) -> bool {
    // If the pod exists, the only `return_step` is to delete it, so that the member can return on its volume.
    !observed.pods.contains_key(&number) || return_step(observed, number, now).is_some()
}

/// Records the spec's template as failed, if there is a different, good template to fall back to.
///
/// A refusal by the API server counts only if the cluster `needs_pods`. A pod that does not start counts only if
/// `is_missing` holds for its number. Otherwise no member is down because of the template, so the rollout can wait.
fn record_failed_template(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    needs_pods: bool,
    is_missing: impl Fn(u32) -> bool,
) -> Option<PlannedStep> {
    let last_good = observed.record.last_good_template.as_ref()?;
    // New pods already get the last good template if the failure was recorded before.
    if *last_good == desired.template || template_for_new_pods(desired, observed) == last_good {
        return None;
    }
    let refusal = observed.pod_refusal.as_ref().filter(|_| needs_pods);
    let refusal = refusal.map(PodRefusal::describe);
    let failure = || {
        let mut with_new_template = with_desired_template(desired, observed);
        with_new_template.find_map(|(number, revision)| {
            let why = failure::template_failure(desired, observed, number, revision, now)
                .filter(|_| is_missing(number))?;
            let name = desired.cluster.member(number);
            Some(format!("{name} does not start with the new settings: {why}"))
        })
    };
    let why = refusal.or_else(failure)?;
    let message = format!(
        "the last change of the spec is stopped, and new pods keep the previous settings: {why}"
    );
    let failed = FailedTemplate { template: desired.template.clone(), why };
    Some((Step::SaveRecord(RecordChange::FailedTemplate(failed)), message))
}
