//! A restore in place: a running cluster gets the data of an earlier moment.
//!
//! It is a hibernation that returns from another backup. etcd is frozen, a last backup stores everything, the members are
//! stopped, and a recovery restores the target on a new volume. Until clients reach the new first member, the restore
//! can be given up. Then the cluster returns as from any hibernation, with all of its data: on the old volumes if enough
//! of them are left ([`kept_volumes`]), and otherwise from the last backup.
//!
//! Two restores can be in the status. `recorded`, an `InPlaceRestore`, is the whole operation. `restore`, a `Restore`,
//! exists only while a recovery is under way, such as the one that restores the target.

use jiff::SignedDuration;

use crate::members::cluster_view::ClusterView;
use crate::recovering::restore;
use crate::starting::create;
use crate::stopping::hibernation::{self, Purpose};
use crate::stopping::kept_volumes;
use crate::values::backups::{Archive, BackupRef, OrderState};
use crate::values::input::Input;
use crate::values::node::NodeState;
use crate::values::observed::{Observed, PodRole, PodState};
use crate::values::plan::{Phase, Plan, RecordChange, Step};
use crate::values::preflight::Preflight;
use crate::values::record::{InPlaceRestore, Record, Restore, RestoreStage};

/// How long the restore waits for the backup of the present data to start. It is short because clients cannot write
/// meanwhile.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// The limit that applies instead while that backup is uploading, or is stored but not yet confirmed to hold all data.
/// Both limits count from the start of the restore.
const SAVE_TIMEOUT: SignedDuration = SignedDuration::from_hours(1);
/// How long etcd may crash on the restored data.
const CRASH_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);
/// How many first members may fail to start.
const ATTEMPTS: u32 = 3;

/// How far the restore in place has come. `saved` is the backup with all data that the cluster had before.
#[derive(Clone, Copy)]
enum Stage<'a> {
    /// No hibernation is recorded: it has not begun, or was called off.
    Running,
    /// The hibernation has begun, and its last backup is not recorded yet.
    Saving,
    /// The present data is stored, and the members are stopping or have stopped.
    Stopping { saved: &'a BackupRef },
    /// A new first member restores the requested data.
    RestoringTarget { restore: &'a Restore, saved: &'a BackupRef },
    /// Other data than the target is being restored, as on the way back to `saved`.
    RestoringOther { restore: &'a Restore, saved: &'a BackupRef },
    /// The quorum was lost before the present data was stored, and an ordinary recovery is under way.
    Recovering { restore: &'a Restore },
}

impl<'a> Stage<'a> {
    fn of(record: &'a Record, target: &BackupRef) -> Self {
        let saved = record.hibernation.as_ref().and_then(|hibernation| hibernation.backup.as_ref());
        let Some(restore) = &record.restore else {
            return match saved {
                Some(saved) => Self::Stopping { saved },
                None if record.hibernation.is_some() => Self::Saving,
                None => Self::Running,
            };
        };
        let Some(saved) = saved else { return Self::Recovering { restore } };
        if matches!(&restore.stage, RestoreStage::Restoring { backup, .. } if backup == target) {
            Self::RestoringTarget { restore, saved }
        } else {
            Self::RestoringOther { restore, saved }
        }
    }
}

/// Records the requested restore. Until that is possible, the cluster follows the plan that it has `without_request`.
/// If that plan has no step, its message says that the request waits.
pub(crate) fn begin(input: &Input, requested: &InPlaceRestore, without_request: Plan) -> Plan {
    let preflight = &input.preflight;
    // A `preflight.failure`, such as a webhook that is down, may pass, so the request waits. A `preflight.refusal` is
    // final, so the restore is recorded, and `why_give_up` ends it before it changes anything. Once the restore is
    // recorded, a failure ends it like a refusal.
    match obstacle(input).or_else(|| preflight.failure.clone()) {
        None => save_record(Some(requested.clone()), "recording the request to restore in place"),
        Some(_) if without_request.step.is_some() => without_request,
        // A problem of the cluster itself matters more than the request.
        Some(why) => {
            let message = if hibernation::is_routine(input, &without_request) {
                format!("an EtcdRestore is waiting: {why}")
            } else {
                format!("{}; an EtcdRestore is waiting", without_request.message)
            };
            Plan { message, ..without_request }
        }
    }
}

/// Why the restore cannot begin yet.
fn obstacle(input: &Input) -> Option<String> {
    let Input { desired, observed, .. } = input;
    let record = &observed.record;
    if desired.hibernated || record.hibernation.is_some() {
        return Some("the cluster hibernates".into());
    }
    let is_in_service = record.served && record.restore.is_none();
    // The member list, if a quorum of this cluster has confirmed it.
    let Some(members) = observed.trusted_membership().ok().filter(|_| is_in_service) else {
        return Some("the present data can only be stored while there is a quorum".into());
    };
    // The status must list no removed voter: once members stop, etcd cannot be asked, and `kept_volumes::are_quorum`
    // counts the voters in the status.
    let numbers = members.numbers();
    if record.members.iter().any(|(number, member)| member.voter && !numbers.contains(number)) {
        return Some("a member is being removed".into());
    }
    match &observed.archive {
        Archive::NoPolicy => Some("set spec.backup, so that the present data can be stored".into()),
        it @ (Archive::Unknown(_) | Archive::Diverged) => Some(it.why_unknown()),
        Archive::Known { .. } => {
            // An adoption, a member that was added by hand or an unfinished rollout prevents stopping all members.
            hibernation::obstacle(&ClusterView::of(input, members))
                .or_else(|| unstoppable_member(input))
        }
    }
}

/// Names a member that cannot be stopped because its node is not ready. The cluster would be down until that node
/// returns.
fn unstoppable_member(input: &Input) -> Option<String> {
    let &Input { ref desired, ref observed, now, .. } = input;
    // The recorded members count too, because an etcd may still run on such a node after its pod was deleted.
    let pods = observed.pods.iter().map(|(number, pod)| (number, &pod.node));
    let mut all =
        pods.chain(observed.record.members.iter().map(|(number, member)| (number, &member.node)));
    // `Away` is a node that is not ready. One that was deleted or is out of service is `Gone`, and runs nothing.
    let (number, node) = all.find(|(_, node)| matches!(node, NodeState::Away(_)))?;
    Some(format!(
        "{} cannot be stopped, because its node is not ready{}",
        desired.cluster.member(*number),
        node.advice(now)
    ))
}

/// Continues the `recorded` restore. `input.desired` must come from [`crate::InPlace::desired`], which asks for a
/// hibernation until the restore is given up. `keep_running` makes the ordinary plan.
pub(crate) fn plan(
    input: &Input,
    recorded: &InPlaceRestore,
    keep_running: impl FnOnce() -> Plan,
) -> Plan {
    let Input { desired, observed, .. } = input;
    let target = &recorded.target;
    let stage = Stage::of(&observed.record, target);
    let is_given_up = recorded.failure.is_some();
    if !is_given_up && let Some(why) = why_give_up(input, recorded, stage) {
        return give_up(recorded, why);
    }
    // `go_back` takes one step back to the old volumes. It has none once that is done, or if too few are left.
    if is_given_up && let Some(plan) = kept_volumes::go_back(desired, observed) {
        return plan;
    }
    // Once the restore is given up, `desired` asks for members again, even with `spec.hibernated`. This then ends the
    // hibernation and never reports `Hibernated`, so the target is not restored.
    let plan_hibernation = || hibernation::plan(input, Purpose::Restore, keep_running);
    match stage {
        Stage::Running if is_given_up => {
            save_record(None, "recording that the restore in place has changed nothing")
        }
        Stage::Running | Stage::Saving => plan_hibernation(),
        Stage::Stopping { saved } => {
            let stopping = plan_hibernation();
            if stopping.phase != Phase::Hibernated {
                return stopping;
            }
            let why = format!(
                "all members are stopped: restoring the requested data from backup {}",
                target.id
            );
            // This records the recovery, which is impossible if the member numbers are used up.
            hibernation::record_restore(observed, target, saved, why).unwrap_or(stopping)
        }
        // If `saved` is the target, the restore under way already brings back the previous data.
        Stage::RestoringTarget { restore, saved } if is_given_up && saved != target => {
            restore_previous_data(restore, saved)
        }
        Stage::RestoringTarget { restore, saved } | Stage::RestoringOther { restore, saved } => {
            // Continue `restore`. The old volumes stay, unless a quota needs the room.
            kept_volumes::restore_beside(input, restore, saved)
        }
        Stage::Recovering { restore } => restore::plan(input, restore),
    }
}

/// Records why the restore has failed. The cluster then returns to the data that it had.
pub(crate) fn give_up(recorded: &InPlaceRestore, why: String) -> Plan {
    let message = format!("giving up the restore in place: {why}");
    save_record(Some(InPlaceRestore { failure: Some(why), ..recorded.clone() }), &message)
}

/// Why the restore is given up now.
fn why_give_up(input: &Input, recorded: &InPlaceRestore, stage: Stage<'_>) -> Option<String> {
    let &Input { ref observed, ref in_place, ref preflight, now, .. } = input;
    if in_place.requested.as_ref().is_none_or(|requested| requested.id != recorded.id) {
        return Some("its EtcdRestore was deleted".into());
    }
    match stage {
        Stage::Running | Stage::Saving => unstoppable_member(input)
            .or_else(|| preflight.why_no_new_member())
            .or_else(|| why_saving_failed(observed, now.duration_since(recorded.began))),
        // No member is stopped while Kubernetes would refuse its replacement.
        Stage::Stopping { .. } if observed.pods.values().any(|pod| !pod.is_about_to_end()) => {
            preflight.why_no_new_member()
        }
        // All pods are going away. Giving up would not help, because going back needs new pods too.
        Stage::Stopping { .. } => None,
        Stage::RestoringTarget { restore, .. } => {
            let why = in_place.failing.clone().or_else(|| why_no_first_member(observed, preflight));
            why.or_else(|| why_target_failed(input, restore, recorded))
        }
        // The way back to `saved` begins only after giving up, and this function is not called then. So only a recovery
        // can be restoring other data.
        Stage::RestoringOther { .. } | Stage::Recovering { .. } => {
            Some("the cluster has lost its quorum, and is recovered instead".into())
        }
    }
}

/// Returns why the first member's pod or volume cannot be created, if the cluster can return to its old volumes.
/// Without them, giving up would not help: restoring the last backup needs a new member too.
fn why_no_first_member(observed: &Observed, preflight: &Preflight) -> Option<String> {
    if !kept_volumes::are_quorum(observed) {
        return None;
    }
    preflight.why_no_new_member().or_else(|| preflight.unbound.clone())
}

fn why_saving_failed(observed: &Observed, waited: SignedDuration) -> Option<String> {
    let (limit, why) = match &observed.archive {
        Archive::NoPolicy => return Some("spec.backup was removed".into()),
        it @ (Archive::Unknown(_) | Archive::Diverged) => (START_TIMEOUT, it.why_unknown()),
        Archive::Known {
            order: order @ (OrderState::Uploading | OrderState::Stored(_)), ..
        } => (SAVE_TIMEOUT, order.message()),
        Archive::Known { order, .. } => (START_TIMEOUT, order.message()),
    };
    (waited >= limit)
        .then(|| format!("the present data is still not stored after {limit:#}: {why}"))
}

/// Why the first member will never serve the target.
fn why_target_failed(
    input: &Input,
    restore: &Restore,
    recorded: &InPlaceRestore,
) -> Option<String> {
    let &Input { ref desired, ref observed, now, .. } = input;
    let role = PodRole::Restored(recorded.target.id.clone());
    let mut new_pods = observed.pods.range(restore.first..).filter(|(_, pod)| pod.role == role);
    new_pods.find_map(|(number, pod)| match &pod.state {
        PodState::RestoreRefused(why) => Some(format!("the backup was refused: {why}")),
        // The readiness probe needs no login. So this etcd serves the restored data, and refuses the operator.
        PodState::AuthRequired { ready: true } => Some(
            "the restored data needs a login, and the operator's credentials are not valid in it"
                .into(),
        ),
        PodState::CrashLooping(since) if now.duration_since(*since) >= CRASH_TIMEOUT => {
            Some("etcd crashes on the restored data".into())
        }
        // Each attempt takes the next member number, starting at `restore.first`. Before the last attempt,
        // `restore::plan` replaces a member that cannot start, so the restore goes on.
        _ if number - restore.first < ATTEMPTS - 1 => None,
        _ => create::why_cannot_start(desired, pod, now).map(|why| {
            format!("{ATTEMPTS} members did not start on the restored data; the last: {why}")
        }),
    })
}

/// Restores the data from before instead of the target.
fn restore_previous_data(restore: &Restore, saved: &BackupRef) -> Plan {
    // `backup` is what is restored. `saved` allows the old members to be deleted, because it has their data.
    let stage = RestoreStage::Restoring { backup: saved.clone(), saved: Some(saved.clone()) };
    let step = Step::SaveRecord(RecordChange::Restore(Restore { stage, ..restore.clone() }));
    let why = format!("returning to backup {}, which has all data from before", saved.id);
    Plan::act(Phase::Recovering, step, why)
}

/// Writes the restore in place to the status, or removes it with `None`.
fn save_record(recorded: Option<InPlaceRestore>, why: &str) -> Plan {
    Plan::act(Phase::Recovering, Step::SaveRecord(RecordChange::InPlace(recorded)), why)
}
