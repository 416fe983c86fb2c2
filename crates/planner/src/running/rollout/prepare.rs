//! Before a member is changed: its node has the new image, and a backup is stored.
//!
//! A kubelet stops the old container before it pulls the new image. So a separate pod first pulls the image on the
//! member's node, and runs `etcd --version`. If Kubernetes refuses that pod, the rollout goes on without it after a
//! minute: a member that does not start is rolled back.

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::ClusterView;
use crate::members::revisions::{has_other_image, revision, runs_its_image};
use crate::values::backups::{Archive, OrderRetry, OrderStep};
use crate::values::desired::Desired;
use crate::values::observed::{Member, Observed};
use crate::values::plan::{Decision, ImageToPull, RecordChange, Step};
use crate::values::revision::{PullState, Refusal, Rollout};

const ORDER_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(30);
/// How long the rollout waits if Kubernetes refuses the pod that pulls the image. A quota, for example, may soon have
/// room.
const REFUSAL_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Pulls the image for the first member, then stores a backup, then lets the rollout begin.
pub(super) fn next(view: &ClusterView<'_>, rollout: &Rollout) -> Decision {
    if let Some(member) = next_to_upgrade(view, rollout) {
        wait_for_image(view, member, rollout)?;
    }
    back_up_and_start(view, rollout)
}

/// The rollout's new image (`to`), and the member that gets it next. `None` if there is no rollout, the image has
/// failed (`stopped`), or no member is next.
pub(crate) fn image_to_pull(view: &ClusterView<'_>) -> Option<ImageToPull> {
    let rollout =
        view.observed.record.rollout.as_ref().filter(|rollout| rollout.stopped.is_none())?;
    let number = next_to_upgrade(view, rollout)?.number?;
    Some(ImageToPull { number, image: rollout.to.clone() })
}

/// The next member that gets the image. The leader comes last, so that leadership has to move only once. A member is
/// skipped while its etcd does not report the version of its present image, because the upgrade was checked only from
/// that version.
fn next_to_upgrade<'a>(view: &ClusterView<'a>, rollout: &Rollout) -> Option<&'a Member> {
    let pending = view.managed().filter(|member| has_other_image(view, member, &rollout.to));
    let pending = pending.filter(|member| runs_its_image(view, member));
    pending.min_by_key(|member| (Some(member.id) == view.members.leader, member.number))
}

/// Returns `Ok` once this member's node has the new image, or the pod that pulls it has been refused for too long.
/// Until then, the error is the message for the status.
pub(super) fn wait_for_image(
    view: &ClusterView<'_>,
    member: &Member,
    rollout: &Rollout,
) -> Result<(), String> {
    let pull = revision(view, member).and_then(|revision| revision.pull.as_ref());
    let pull = pull.filter(|pull| pull.reference == rollout.to.reference);
    let is_done = pull.is_some_and(|pull| pull.state == PullState::Done);
    // A pod that exists can be refused by its node. If there is none, the API server may have refused it.
    let refusal = match pull.map(|pull| &pull.state) {
        Some(PullState::Refused(refusal)) => Some(refusal),
        Some(_) => None,
        None => view.observed.pull_refusal.as_ref(),
    };
    if is_done || refusal.is_some_and(|refusal| !may_be_accepted(refusal, view.now)) {
        return Ok(());
    }
    Err(format!("pulling {} on the node of {}", rollout.to.reference, view.name(member)))
}

/// Whether the refusal of the pod that pulls the image is so recent that the rollout still waits for that pod.
fn may_be_accepted(refusal: &Refusal, now: Timestamp) -> bool {
    now.duration_since(refusal.since) < REFUSAL_TIMEOUT
}

/// Why the image cannot be pulled on the node of a member that still needs it. A refusal older than
/// [`REFUSAL_TIMEOUT`] is not reported, because the rollout no longer waits for that pull.
pub(super) fn pull_problem(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<String> {
    let rollout = observed.record.rollout.as_ref()?;
    let reference = &rollout.to.reference;
    let mut pending =
        observed.revisions.iter().filter(|(_, revision)| revision.image.reference != *reference);
    pending.find_map(|(&number, revision)| {
        let pull = revision.pull.as_ref().filter(|pull| pull.reference == *reference);
        let refusal =
            || observed.pull_refusal.as_ref().filter(|refusal| may_be_accepted(refusal, now));
        let why = match pull.map(|pull| &pull.state) {
            Some(PullState::Fails(why)) => why.clone(),
            Some(PullState::Refused(refusal)) if may_be_accepted(refusal, now) => {
                format!("the node refuses the pod that pulls it: {}", refusal.why)
            }
            Some(_) => return None,
            None => format!("Kubernetes refuses the pod that pulls it: {}", refusal()?.why),
        };
        let member = desired.cluster.member(number);
        Some(format!("{reference} does not run on the node of {member}: {why}"))
    })
}

/// Stores a backup if the version changes and `spec.backup` is set. Then it records `rolling`, which allows members to
/// be changed.
fn back_up_and_start(view: &ClusterView<'_>, rollout: &Rollout) -> Decision {
    let start_rolling = |rollout: Rollout| {
        let why = format!("continuing with {}", rollout.name());
        Ok(Some((
            Step::SaveRecord(RecordChange::Rollout(Rollout { rolling: true, ..rollout })),
            why,
        )))
    };
    if !rollout.wants_backup() {
        return start_rolling(rollout.clone());
    }
    let wait = |why: &str| Err(format!("no member is changed until a backup is stored: {why}"));
    let order = match &view.observed.archive {
        Archive::NoPolicy => return start_rolling(rollout.clone()),
        it @ (Archive::Unknown(_) | Archive::Diverged) => {
            return wait(&it.why_unknown());
        }
        Archive::Known { order, .. } => order,
    };
    // With a pause (`after`) and no deadline (`until`), the order is retried for ever, so `GiveUp` does not occur.
    let retry = OrderRetry { after: Some(ORDER_AGAIN_AFTER), until: None };
    match OrderStep::next(Some(order), &retry, view.now) {
        OrderStep::Order => {
            // With `member: None`, the sidecar chooses the member.
            let to_step = |id| {
                (
                    Step::OrderBackup { id, member: None },
                    "storing a backup before the upgrade".into(),
                )
            };
            Ok(view.observed.record.order_id().map(to_step))
        }
        OrderStep::Done(stored) => {
            start_rolling(Rollout { backup: Some(stored.id.clone()), ..rollout.clone() })
        }
        OrderStep::TryAgain => {
            // A failed order stays failed. `attempt` is part of the order's ID, so raising it makes a new order.
            let attempt = rollout.attempt.saturating_add(1);
            let step =
                Step::SaveRecord(RecordChange::Rollout(Rollout { attempt, ..rollout.clone() }));
            Ok(Some((step, "requesting the backup before the upgrade again".to_owned())))
        }
        OrderStep::Wait | OrderStep::GiveUp => wait(&order.message()),
    }
}
