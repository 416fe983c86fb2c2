//! Writes the status message while no quorum answers, but enough voters may still return.
//!
//! In a [`QuorumLoss`], `left` and `gone` list, by member number, the voters that may still have their data and
//! those that do not. `voters` is a count. `unmanaged` members were not added by the operator.

use crate::members::authentication;
use crate::members::descriptions::describe_members;
use crate::members::quorum_loss::QuorumLoss;
use crate::values::desired::Desired;
use crate::values::observed::{Observed, quorum};
use crate::values::plan::{Phase, Plan, Requeue};

/// Returns a plan that changes nothing, and says which members are awaited and what the user can do. `why` is the
/// caller's reason for waiting.
pub(crate) fn wait_for_quorum(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    why: &str,
) -> Plan {
    // `knows_voters` is false if the status names no managed voter, so that `left` and `gone` are both empty.
    if !loss.knows_voters() {
        let message = format!(
            "there is no quorum, and the status does not list the voters; nothing is changed and nothing starts empty \
             until a majority answers: {why}; if no member is left, restore a backup into a new cluster with \
             spec.restore"
        );
        return Plan::wait(Phase::NoQuorum, Requeue::Later, message);
    }
    // A quorum may be serving, and only refuse the operator's login.
    if let Some(plan) = authentication::wait_if_quorum_refuses(desired, observed, loss) {
        return plan;
    }
    let mut message = format!(
        "there is no quorum ({} of {} voters are needed); nothing is changed until they answer: {}; {why}",
        quorum(loss.voters),
        loss.voters,
        describe_awaited_voters(desired, observed, loss)
    );
    // `old_members` are those that an existing etcd had when the operator adopted it, until they are removed. They are
    // unmanaged too, but get their own advice, because this Cluster may hold the only copy of the data.
    if !observed.record.old_members.is_empty() {
        let names = observed.record.old_members.values().cloned().collect::<Vec<_>>().join(", ");
        message = format!(
            "{message}; start the old members of the adopted etcd that are down: {names}; if their data is gone, keep \
             this Cluster and follow docs/runbook.md#the-old-members-were-deleted"
        );
    } else if let Some(advice) = loss.unmanaged.advice(desired, &loss.gone) {
        // The advice suggests an annotation that declares the unmanaged members lost. That annotation also names the
        // `gone` voters, so that it approves the recovery too.
        message = format!("{message}; {advice}");
    }
    // A voter without a pod or a volume counts as gone once its etcd no longer answers, and its node has reported as
    // ready since the pod was deleted. Neither triggers a reconcile, so poll.
    let may_be_gone_soon = |number: &u32| {
        !observed.pods.contains_key(number) && !observed.volumes.contains_key(number)
    };
    let requeue =
        if loss.left.iter().any(may_be_gone_soon) { Requeue::Soon } else { Requeue::Later };
    Plan::wait(Phase::NoQuorum, requeue, message)
}

/// The voters that may come back, with the state of each.
fn describe_awaited_voters(desired: &Desired, observed: &Observed, loss: &QuorumLoss) -> String {
    let managed = Some(describe_members(desired, observed, loss.left.iter().copied()));
    let managed = managed.filter(|managed| !managed.is_empty());
    let unmanaged = loss
        .unmanaged
        .names()
        .into_iter()
        .map(|name| format!("{name} (not managed by the operator)"));
    managed.into_iter().chain(unmanaged).collect::<Vec<_>>().join(", ")
}
