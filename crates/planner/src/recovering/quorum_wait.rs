//! What is waited for while no quorum answers and it may come back by itself.

use crate::members::authentication;
use crate::members::descriptions::states;
use crate::members::quorum_loss::QuorumLoss;
use crate::values::desired::Desired;
use crate::values::observed::{Observed, quorum};
use crate::values::plan::{Phase, Plan, Requeue};

/// Waits for the quorum, which may come back by itself.
pub(crate) fn wait_for_quorum(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    why: &str,
) -> Plan {
    if !loss.knows_voters() {
        let message = format!(
            "there is no quorum, and the status does not list the voters; nothing is changed and nothing starts empty \
             until a majority answers: {why}; if no member is left, restore a backup into a new cluster with \
             spec.restore"
        );
        return Plan::wait(Phase::NoQuorum, Requeue::Later, message);
    }
    if let Some(plan) = authentication::quorum_serves(desired, observed, loss) {
        return plan;
    }
    let mut message = format!(
        "there is no quorum ({} of {} voters are needed); nothing is changed until they answer: {}; {why}",
        quorum(loss.voters),
        loss.voters,
        waited_for(desired, observed, loss)
    );
    if !observed.record.old_members.is_empty() {
        let names = observed.record.old_members.values().cloned().collect::<Vec<_>>().join(", ");
        message = format!(
            "{message}; start the old members of the adopted etcd that are down: {names}; if their data is gone, keep \
             this Cluster and follow docs/runbook.md#the-old-members-were-deleted"
        );
    } else if let Some(advice) = loss.unmanaged.advice(desired, &loss.gone) {
        message = format!("{message}; {advice}");
    }
    // No event says that a node has sent a heartbeat, or that a process without a pod has ended.
    let is_missed = |number: &u32| {
        !observed.pods.contains_key(number) && !observed.volumes.contains_key(number)
    };
    let requeue = if loss.left.iter().any(is_missed) { Requeue::Soon } else { Requeue::Later };
    Plan::wait(Phase::NoQuorum, requeue, message)
}

/// The voters that may come back, with the state of each.
fn waited_for(desired: &Desired, observed: &Observed, loss: &QuorumLoss) -> String {
    let own = Some(states(desired, observed, loss.left.iter().copied()));
    let own = own.filter(|own| !own.is_empty());
    let unmanaged = loss
        .unmanaged
        .names()
        .into_iter()
        .map(|name| format!("{name} (not managed by the operator)"));
    own.into_iter().chain(unmanaged).collect::<Vec<_>>().join(", ")
}
