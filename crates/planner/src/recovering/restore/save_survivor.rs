//! The first stage of a recovery: backs up a survivor. Nothing is deleted before that.

use jiff::SignedDuration;

use crate::members::quorum_loss::QuorumLoss;
use crate::recovering::quorum_wait::wait_for_quorum;
use crate::recovering::recovery;
use crate::values::backups::{Archive, BackupRef, OrderRetry, OrderState, OrderStep};
use crate::values::input::Input;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Restore, RestoreStage};

const ORDER_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(15);

/// Identifies the order of a survivor's backup.
#[derive(Clone, Copy)]
pub(crate) struct SurvivorOrder {
    /// The survivor's member number.
    pub(crate) survivor: u32,
    /// How many orders came before this one. It is part of the order's ID.
    pub(crate) order: u32,
}

/// Orders the backup, waits for it, and then records what to restore. If the survivor is lost meanwhile, the recovery
/// starts over.
pub(crate) fn plan(input: &Input, restore: &Restore, saving: SurvivorOrder) -> Plan {
    let &Input { ref desired, ref observed, now, .. } = input;
    let loss = QuorumLoss::of(desired, observed, restore.first);
    // Enough old voters may be left for a quorum after all. The caller cancels the recovery once they have one.
    if !loss.is_lost() {
        return wait_for_quorum(
            desired,
            observed,
            &loss,
            "the recovery is waiting, because the quorum may come back",
        );
    }
    let member = desired.cluster.member(saving.survivor);
    if !loss.survivors.iter().any(|survivor| survivor.number == saving.survivor) {
        // The survivor is gone, but its backup may still be uploading. `wait_for_upload` sees that only if the sidecar
        // answers. If it does not, `recovery::begin` waits for the sidecar.
        return wait_for_upload(observed, &member).unwrap_or_else(|| recovery::begin(input, &loss));
    }
    let wait = |why: &str| {
        let message =
            format!("recovering: {why}; no member is deleted until {member} is backed up");
        Plan::wait(Phase::Recovering, Requeue::Later, message)
    };
    // There is no deadline (`until`), so `GiveUp` does not occur.
    let retry = OrderRetry { after: Some(ORDER_AGAIN_AFTER), until: None };
    match &observed.archive {
        Archive::NoPolicy => wait("the backup policy was removed: set spec.backup again"),
        Archive::Unknown(_) => wait(&observed.archive.why_unknown()),
        Archive::Diverged => Plan::wait_for_history(Phase::Recovering, &desired.cluster),
        Archive::Known { order: state, .. } => match OrderStep::next(Some(state), &retry, now) {
            OrderStep::Order => order_snapshot(observed, saving, &member)
                .unwrap_or_else(|| wait("the status does not say for which recovery")),
            OrderStep::TryAgain => {
                order_again(restore, saving, &format!("requesting the snapshot of {member} again"))
            }
            OrderStep::Wait | OrderStep::GiveUp => match state {
                OrderState::Pending { why: Some(why) } | OrderState::Failed { why, .. } => {
                    let message = format!(
                        "no member is deleted until {member} is backed up, which failed and will be retried: {why}; \
                         if this lasts, see docs/runbook.md#a-surviving-member-does-not-answer"
                    );
                    Plan::wait(Phase::Recovering, Requeue::Later, message)
                }
                _ => wait(&state.message()),
            },
            OrderStep::Done(backup) => choose_backup(observed, restore, saving, backup),
        },
    }
}

/// Waits if the lost survivor's backup is still uploading, because that may be the last copy of its data.
fn wait_for_upload(observed: &Observed, member: &str) -> Option<Plan> {
    let Archive::Known { order: OrderState::Uploading, .. } = &observed.archive else {
        return None;
    };
    let message = format!(
        "recovering: {member} is gone; nothing is restored until it is known whether its snapshot \
         is stored"
    );
    Some(Plan::wait(Phase::Recovering, Requeue::Later, message))
}

/// Orders the survivor's backup. `None` if the status records no recovery from which to derive the order's ID.
fn order_snapshot(observed: &Observed, saving: SurvivorOrder, member: &str) -> Option<Plan> {
    let id = observed.record.order_id()?;
    let step = Step::OrderBackup { id, member: Some(saving.survivor) };
    Some(Plan::act(
        Phase::Recovering,
        step,
        format!("recovering from a lost quorum: backing up the data of {member}"),
    ))
}

/// Raises the recorded count of orders, so that the next reconcile orders a new backup.
fn order_again(restore: &Restore, saving: SurvivorOrder, why: &str) -> Plan {
    let order = saving.order.saturating_add(1);
    let stage = RestoreStage::Saving { survivor: saving.survivor, order };
    Plan::act(Phase::Recovering, record_stage(restore, stage), why)
}

/// Records which backup is restored, now that the survivor's data is stored as `saved`. That is `saved` itself, unless
/// the survivor lagged and another backup holds more. If the survivor reports newer data by now, it is backed up again.
fn choose_backup(
    observed: &Observed,
    restore: &Restore,
    saving: SurvivorOrder,
    saved: &BackupRef,
) -> Plan {
    // If `leaderless` lacks the survivor, the recovery can safely go on: a survivor is deleted only while a backup
    // holds all of its data.
    if observed.leaderless.get(&saving.survivor).is_some_and(|held| !saved.contains(*held)) {
        return order_again(
            restore,
            saving,
            "the surviving member now has newer data: backing it up again",
        );
    }
    let cluster_id = observed.record.cluster_id;
    // `None` means that `saved` has failed to restore, and that no other backup holds as much.
    let Some(backup) = observed.archive.with_most_data(saved, cluster_id, &restore.refused) else {
        return order_again(
            restore,
            saving,
            "the stored backup was refused earlier: taking another one",
        );
    };
    let why = format!("recording that backup {} is being restored", backup.id);
    let stage = RestoreStage::Restoring { backup: backup.clone(), saved: Some(saved.clone()) };
    Plan::act(Phase::Recovering, record_stage(restore, stage), why)
}

fn record_stage(restore: &Restore, stage: RestoreStage) -> Step {
    Step::SaveRecord(RecordChange::Restore(Restore { stage, ..restore.clone() }))
}
