//! Stores the data of a survivor before a recovery deletes anything.

use jiff::{SignedDuration, Timestamp};

use crate::members::quorum_loss::QuorumLoss;
use crate::recovering::quorum_wait::wait_for_quorum;
use crate::recovering::recovery;
use crate::values::backups::{Archive, BackupRef, OrderRetry, OrderState, OrderStep};
use crate::values::desired::Desired;
use crate::values::observed::Observed;
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::record::{Restore, RestoreStage};

/// Time until a failed backup is ordered again.
const ORDER_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(15);

/// The order of a survivor's backup: its member and how many orders have failed.
#[derive(Clone, Copy)]
pub(crate) struct SurvivorOrder {
    pub(crate) survivor: u32,
    pub(crate) order: u32,
}

pub(crate) fn plan(
    desired: &Desired,
    observed: &Observed,
    restore: &Restore,
    saving: SurvivorOrder,
    now: Timestamp,
) -> Plan {
    let loss = QuorumLoss::of(desired, observed, restore.first);
    if !loss.is_lost() {
        return wait_for_quorum(
            desired,
            observed,
            &loss,
            "the recovery is waiting, because it may come back",
        );
    }
    let member = desired.cluster.member(saving.survivor);
    if !loss.survivors.iter().any(|survivor| survivor.number == saving.survivor) {
        return survivor_is_gone(observed, &member)
            .unwrap_or_else(|| recovery::begin(desired, observed, &loss, now));
    }
    let wait = |why: &str| {
        let message =
            format!("recovering: {why}; no member is deleted until {member} is backed up");
        Plan::wait(Phase::Recovering, Requeue::Later, message)
    };
    let retry = OrderRetry { after: Some(ORDER_AGAIN_AFTER), until: None };
    match &observed.archive {
        Archive::NoPolicy => wait("the backup policy was removed: set spec.backup again"),
        Archive::Unknown(why) => wait(&format!("the backup sidecar does not answer: {why}")),
        Archive::Known { order, .. } => match OrderStep::next(Some(order), &retry, now) {
            OrderStep::Order => order_snapshot(observed, saving, &member)
                .unwrap_or_else(|| wait("the status does not say for which recovery")),
            OrderStep::TryAgain => {
                again(restore, saving, &format!("requesting the snapshot of {member} again"))
            }
            OrderStep::Wait | OrderStep::GiveUp => wait(&order.message()),
            OrderStep::Done(backup) => stored(observed, restore, saving, backup),
        },
    }
}

/// Waits while the last copy of the survivor's data may still be stored.
fn survivor_is_gone(observed: &Observed, member: &str) -> Option<Plan> {
    let Archive::Known { order: OrderState::Uploading, .. } = &observed.archive else {
        return None;
    };
    let message = format!(
        "recovering: {member} is gone; nothing is restored until it is known whether its snapshot \
         is stored"
    );
    Some(Plan::wait(Phase::Recovering, Requeue::Later, message))
}

fn order_snapshot(observed: &Observed, saving: SurvivorOrder, member: &str) -> Option<Plan> {
    let id = observed.record.order_id()?;
    let step = Step::OrderBackup { id, member: Some(saving.survivor) };
    Some(Plan::act(Phase::Recovering, step, format!("backing up the data of {member}")))
}

fn again(restore: &Restore, saving: SurvivorOrder, why: &str) -> Plan {
    let order = saving.order.saturating_add(1);
    let stage = RestoreStage::Saving { survivor: saving.survivor, order };
    Plan::act(Phase::Recovering, record(restore, stage), why)
}

/// Records what is restored, unless the survivor holds more by now.
fn stored(
    observed: &Observed,
    restore: &Restore,
    saving: SurvivorOrder,
    saved: &BackupRef,
) -> Plan {
    if observed.leaderless.get(&saving.survivor).is_some_and(|held| !saved.contains(*held)) {
        return again(
            restore,
            saving,
            "the surviving member now has newer data: backing it up again",
        );
    }
    let record_id = observed.record.cluster_id;
    let Some(backup) = observed.archive.with_most_data(saved, record_id, &restore.refused) else {
        return again(restore, saving, "the stored backup was refused earlier: taking another one");
    };
    let why = format!("recording that backup {} is being restored", backup.id);
    let stage = RestoreStage::Restoring { backup: backup.clone(), saved: Some(saved.clone()) };
    Plan::act(Phase::Recovering, record(restore, stage), why)
}

fn record(restore: &Restore, stage: RestoreStage) -> Step {
    Step::SaveRecord(RecordChange::Restore(Restore { stage, ..restore.clone() }))
}
