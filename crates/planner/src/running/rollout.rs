//! Brings all members to one image and one pod template.
//!
//! | state | in the record | what comes next |
//! |---|---|---|
//! | none | no [`Rollout`] | A member has another image or template, and all are healthy: record a rollout. |
//! | preparing | `rolling: false` | The image is pulled, and a backup is stored if the version changes. |
//! | rolling | `rolling: true` | One member after the other is changed. Then the rollout is finished. |
//! | failed | `stopped` | The image has failed. No other member is changed until the spec changes. |
//!
//! The next member is changed only while the membership is full and every member is healthy. A member that does not start
//! goes back ([`roll_back`]). The spec may change meanwhile ([`change_target`]). All that an operator needs after a
//! restart is in the record. If the old pods keep new members out, the present size counts as full ([`go_first`]).
//!
//! A rollout changes only managed members. A revision's `change` is set when the member's image is changed, and cleared
//! once it has caught up with the leader.

mod failure;
mod next;
mod prepare;
mod problem;
mod refusal;
mod rollback;
mod target;

use std::collections::BTreeSet;

use crate::members::cluster_view::ClusterView;
use crate::members::health::MemberHealth;
use crate::members::revisions::{has_other_image, is_changing, needs_change, revision};
use crate::running::rollout::target::{Target, target};
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::observed::Member;
use crate::values::plan::{Decision, Phase, PlannedStep, RecordChange, Step};
use crate::values::revision::{Image, MemberRevision, Rollout, TEMPLATE_CHANGE};

pub(crate) use crate::running::rollout::next::being_replaced;
pub(crate) use crate::running::rollout::prepare::image_to_pull;
pub(crate) use crate::running::rollout::problem::stopped;
pub use crate::running::rollout::refusal::refusal_needs_user;
pub(crate) use crate::running::rollout::rollback::{
    fail_template, fail_template_without_quorum, roll_back, roll_back_without_quorum,
};
pub use crate::running::rollout::target::{image_for_new_pods, version_refusal};

/// Decides the rollout's next step. `is_healthy` says that the cluster has its full size and every member is healthy.
///
/// Without a step, the message names a problem if there is one, or else the member that is being changed, or else what
/// is awaited.
pub(crate) fn next(view: &ClusterView<'_>, is_healthy: bool) -> Decision {
    // First complete a member's change: clear its `change`, or remove it from etcd in favor of its successor.
    let step = next::confirm_image(view).or_else(|| next::remove_replaced(view));
    if step.is_some() {
        return Ok(step);
    }
    let Some(rollout) = &view.observed.record.rollout else { return begin(view, is_healthy) };
    let awaited = if is_healthy {
        match advance(view, rollout) {
            Ok(Some(step)) => return Ok(Some(step)),
            Ok(None) => rollout.name(),
            Err(why) => format!("{}: {why}", rollout.name()),
        }
    } else if rollout.from == rollout.to {
        until_all_are_healthy(TEMPLATE_CHANGE)
    } else {
        until_all_are_healthy(&format!("the upgrade to {}", rollout.image_label(&rollout.to)))
    };
    let changing = || {
        let member = view.managed().find(|member| is_being_changed(view, member, rollout))?;
        Some(next::progress(view, member, rollout))
    };
    let problem = problem::problem(view.desired, view.observed, view.now);
    Err(problem.or_else(changing).unwrap_or(awaited))
}

/// Continues a recorded rollout in a healthy cluster.
fn advance(view: &ClusterView<'_>, rollout: &Rollout) -> Decision {
    if let Some(step) = finish(view, rollout) {
        return Ok(Some(step));
    }
    match rollout {
        Rollout { stopped: Some(_), .. } => Ok(None),
        Rollout { rolling: true, .. } => next::next(view, rollout),
        Rollout { rolling: false, .. } => prepare::next(view, rollout),
    }
}

fn until_all_are_healthy(what: &str) -> String {
    format!("{what} is waiting until every member is healthy")
}

/// Whether the member is restarting with the new image, or is due for a new pod that it does not have yet. It has no
/// revision while it has no pod.
fn is_being_changed(view: &ClusterView<'_>, member: &Member, rollout: &Rollout) -> bool {
    let revision = revision(view, member);
    let has_new_image =
        |revision: &MemberRevision| revision.change.is_some() && revision.image == rollout.to;
    revision.is_some_and(has_new_image)
        || rollout.is_recreating(member.number)
            && (revision.is_none() || has_outdated_pod(view, member))
}

/// Whether the member needs a new pod for another reason than its image.
fn has_outdated_pod(view: &ClusterView<'_>, member: &Member) -> bool {
    let any_image = None;
    needs_change(view, member, any_image)
}

/// Corrects `phase` to `Upgrading` from the moment at which the spec asks for another revision, unless the rollout has
/// failed or a member is down for another reason.
pub(crate) fn phase(view: &ClusterView<'_>, phase: Phase) -> Phase {
    let Some(rollout) = &view.observed.record.rollout else {
        let is_needed =
            phase == Phase::Running && is_needed(view, &target(view.desired, view.observed));
        return if is_needed { Phase::Upgrading } else { phase };
    };
    if rollout.stopped.is_some() {
        return phase;
    }
    if phase == Phase::Running {
        return Phase::Upgrading;
    }
    // Wider than `is_being_changed`: a member is also down while it is rolled back, or while its new pod starts.
    let is_restarting = |member: &Member| {
        rollout.is_recreating(member.number)
            || revision(view, member).is_some_and(|revision| revision.change.is_some())
    };
    let is_healthy = |member: &Member| view.health(member) == MemberHealth::Healthy;
    let is_replaced = being_replaced(view).is_some();
    let is_joining = |member: &Member| is_replaced && member.learner;
    let has_full_size =
        view.voters().count() == view.desired.size && view.learners().next().is_none();
    let is_expected = |member| is_healthy(member) || is_restarting(member) || is_joining(member);
    if (has_full_size || is_replaced) && view.all().all(is_expected) {
        Phase::Upgrading
    } else {
        phase
    }
}

/// Whether a member has an outdated pod, or another image than the target's, if that names one.
fn is_needed(view: &ClusterView<'_>, target: &Target) -> bool {
    view.managed().any(|member| needs_change(view, member, target.to.as_ref()))
}

/// Records a rollout if a member has another image or template than it should.
fn begin(view: &ClusterView<'_>, is_healthy: bool) -> Decision {
    let target = target(view.desired, view.observed);
    if !is_needed(view, &target) {
        return Ok(None);
    }
    if !is_healthy {
        let has_other = |to: &Image| view.managed().any(|member| has_other_image(view, member, to));
        let to = target.to.filter(has_other);
        let what = to.map(|to| format!("the upgrade to {}", to.version));
        return Err(until_all_are_healthy(what.as_deref().unwrap_or(TEMPLATE_CHANGE)));
    }
    let Some(from) = current_image(view) else { return Ok(None) };
    let rollout = Rollout {
        to: target.to.unwrap_or_else(|| from.clone()),
        from,
        template: Some(view.desired.template.clone()),
        began: view.now,
        // Counts the failed requests for the backup.
        attempt: 0,
        backup: None,
        rolling: false,
        again: BTreeSet::new(),
        replaced: BTreeSet::new(),
        recreating: None,
        stopped: None,
        size: None,
    };
    let why = format!("beginning {}", rollout.name());
    Ok(Some((Step::SaveRecord(RecordChange::Rollout(rollout)), why)))
}

/// Lets the rollout run at the present size, if it waits for new members that wait for the room that it frees.
pub(crate) fn go_first(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_fine = |member: &Member| !member.learner && view.health(member) == MemberHealth::Healthy;
    let is_stuck = view.count() < view.desired.size && failure::is_kept_out(view);
    let has_work = view.managed().any(|member| has_outdated_pod(view, member));
    // Restarting one of two stops the cluster, which its clients expect only if it has never been larger.
    let may_restart = view.count() >= view.observed.record.reached_size.min(3);
    if !is_stuck || !has_work || !may_restart || !view.all().all(is_fine) || view.is_adopting() {
        return None;
    }
    let Some(rollout) = &view.observed.record.rollout else { return begin(view, true).ok()? };
    let record = RecordChange::Rollout(Rollout { size: Some(view.count()), ..rollout.clone() });
    let why = format!("{} comes first, because the old pods leave no room", rollout.name());
    rollout.stopped.is_none().then_some((Step::SaveRecord(record), why))
}

/// The spec, with the size at which a rollout holds the cluster.
pub(crate) fn at_held_size(Input { desired, observed, .. }: &Input) -> Desired {
    let rollout = observed.record.rollout.as_ref().filter(|rollout| rollout.stopped.is_none());
    let held = rollout.and_then(|rollout| rollout.size).unwrap_or(usize::MAX);
    Desired { size: desired.size.min(held), ..desired.clone() }
}

/// The image that the rollout starts from. Its version is the one that the record has for all members. Its reference is
/// that of a member that runs this version, or else of any member. `None` only while no member has a revision, because
/// the operator takes a missing version from the pods.
fn current_image(view: &ClusterView<'_>) -> Option<Image> {
    let version = view.observed.record.version.clone()?;
    let images = view.managed().filter_map(|member| Some(&revision(view, member)?.image));
    // `false` sorts first, so an image of the recorded version wins.
    let reference = images.min_by_key(|image| image.version != version)?.reference.clone();
    Some(Image { reference, version })
}

/// Updates the recorded rollout when the spec asks for another template, or for another image that etcd can go to.
///
/// New pods follow the record, so this runs before a member returns or joins. Another image waits while a member's
/// image is being changed, because `roll_back` judges that member by the recorded `to`. Another template does not
/// wait. Either change clears `again`, `replaced` and `stopped`, so an image that has failed is tried anew.
pub(crate) fn change_target(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let rollout = view.observed.record.rollout.as_ref()?;
    let to = target(view.desired, view.observed).to.unwrap_or_else(|| rollout.to.clone());
    let template = &view.desired.template;
    let is_same_image = rollout.to == to;
    // The record of an earlier release has no template.
    let is_same =
        is_same_image && rollout.template.as_ref().is_none_or(|recorded| recorded == template);
    if is_same || is_changing(view) && !is_same_image {
        return None;
    }
    let mut changed = Rollout {
        to,
        template: Some(template.clone()),
        // With another image, or after a failure, the rollout goes back to preparing.
        rolling: rollout.rolling && is_same_image && rollout.stopped.is_none(),
        again: BTreeSet::new(),
        replaced: BTreeSet::new(),
        recreating: None,
        stopped: None,
        size: None,
        ..rollout.clone()
    };
    if changed.to.version != rollout.to.version || rollout.stopped.is_some() {
        // Take a new backup, because the rollout's last one may be weeks old.
        changed.began = view.now;
        changed.attempt = 0;
        changed.backup = None;
    }
    let why = format!("the spec has changed again; continuing with {}", changed.name());
    Some((Step::SaveRecord(RecordChange::Rollout(changed)), why))
}

/// Records the end of the rollout once every member has the new image and an up-to-date pod.
fn finish(view: &ClusterView<'_>, rollout: &Rollout) -> Option<PlannedStep> {
    let is_done = |member: &Member| {
        revision(view, member)
            .is_some_and(|revision| revision.image == rollout.to && revision.change.is_none())
            && !has_outdated_pod(view, member)
    };
    let version = rollout.to.version.clone();
    let why = format!("all members run {version} in up-to-date pods");
    view.managed()
        .all(is_done)
        .then_some((Step::SaveRecord(RecordChange::RolloutFinished(version)), why))
}
