//! A cluster that has served and whose quorum does not answer.
//!
//! Without a quorum the membership cannot change, and what is left may be the last copy of the data. So members only
//! return as they were, until the evidence says that the quorum is lost for good.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::members::quorum_loss::QuorumLoss;
use crate::recovering::quorum_wait::wait_for_quorum;
use crate::recovering::recovery;
use crate::running::{return_on_volume, rollout};
use crate::values::desired::Desired;
use crate::values::modes::Modes;
use crate::values::node::UNUSUAL_WAIT;
use crate::values::observed::{Observed, PodState};
use crate::values::plan::{Phase, Plan, RecordChange, Step};

/// `why`: the reason for which there is no membership.
pub(crate) fn plan(
    desired: &Desired,
    observed: &Observed,
    modes: &Modes,
    why: &str,
    now: Timestamp,
) -> Plan {
    if let Some(plan) = record_served(observed) {
        return plan;
    }
    // Members can only return if their pods can start, so a failed template is recorded first.
    if let Some(plan) =
        rollout::fail_template_without_quorum(desired, observed, Phase::NoQuorum, now)
    {
        return plan;
    }
    if let Some(plan) = return_on_volume::without_quorum(desired, observed, u32::MAX, now) {
        return plan;
    }
    let loss = QuorumLoss::of(desired, observed, u32::MAX);
    if loss.is_lost() {
        return recovery::begin(desired, observed, &loss, now);
    }
    if let Some(plan) = rollout::roll_back_without_quorum(desired, observed, modes, &loss, now) {
        return plan;
    }
    let plan = wait_for_quorum(desired, observed, &loss, why);
    match damaged_data_advice(desired, observed, &loss, now) {
        Some(advice) => Plan { message: format!("{}; {advice}", plan.message), ..plan },
        None => plan,
    }
}

/// A first member may lose its pod after its volume was marked and before that was recorded. It can return only once
/// the record names the cluster on its volume.
fn record_served(observed: &Observed) -> Option<Plan> {
    let record = &observed.record;
    let is_unrecorded = record.cluster_id.is_none() && record.restore.is_none();
    if !is_unrecorded || !observed.pods.is_empty() || observed.volumes.len() != 1 {
        return None;
    }
    let cluster_id = observed.volumes.values().find(|volume| !volume.terminating)?.holds?;
    let step = Step::SaveRecord(RecordChange::Served(cluster_id));
    Some(Plan::act(Phase::Creating, step, "recording which cluster the only volume holds"))
}

/// The way out for a single member that keeps crashing. Only its log says whether its data is the cause, and that data
/// may be newer than any backup, so a person decides.
fn damaged_data_advice(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    now: Timestamp,
) -> Option<String> {
    let ([number], 1) = (loss.left.as_slice(), loss.voters) else { return None };
    let PodState::CrashLooping(since) = observed.pods.get(number)?.state else { return None };
    if now.duration_since(since) < UNUSUAL_WAIT {
        return None;
    }
    let backup = observed.archive.newest(&BTreeSet::new())?;
    let name = desired.cluster.member(*number);
    let claim =
        if observed.volumes.contains_key(number) { &format!(" pvc/data-{name}") } else { "" };
    Some(format!(
        "if the log shows that its database is damaged, `kubectl -n {} delete{claim} pod/{name}` has the cluster \
         restored from backup {} (finished {}) and the change log, if there is one; later writes are then lost, so \
         first copy its data directory if you may need them",
        desired.cluster.namespace, backup.id, backup.finished
    ))
}
