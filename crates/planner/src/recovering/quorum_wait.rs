//! Writes the status message while no quorum answers, but enough voters may still return.

use crate::members::authentication;
use crate::members::descriptions::describe_members;
use crate::members::quorum_loss::QuorumLoss;
use crate::values::desired::Desired;
use crate::values::node::NodeState;
use crate::values::observed::{Membership, Observed, PodState, quorum};
use crate::values::plan::{Phase, Plan, Requeue};
use crate::values::question::resolve_command;

/// Returns a plan that changes nothing, and says which members are awaited and what the user can do. `why` is the
/// caller's reason for waiting.
pub(crate) fn wait_for_quorum(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    why: &str,
) -> Plan {
    // If members answer and are not trusted, `why` is the problem. Otherwise it only repeats that there is no quorum.
    let untrusted = matches!(observed.membership, Membership::Known(_)).then_some(why);
    // `knows_voters` is false if the status names no managed voter, so that `left` and `gone` are both empty.
    if !loss.knows_voters() {
        let problem = untrusted.unwrap_or("there is no quorum");
        let message = format!(
            "{problem}; the operator does not know the members, so it changes nothing: bring a majority back, or if \
             no member is left, restore a backup into a new cluster with spec.restore"
        );
        return Plan::wait(Phase::NoQuorum, Requeue::Later, message);
    }
    // A quorum may be serving, and only refuse the operator's login.
    if let Some(plan) = authentication::wait_if_quorum_refuses(desired, observed, loss) {
        return plan;
    }
    let mut message =
        untrusted.map_or_else(|| describe_outage(desired, observed, loss), str::to_owned);
    // `old_members` are those that an existing etcd had when the operator adopted it, until they are removed. They are
    // unmanaged too, but get their own advice, because this Cluster may hold the only copy of the data.
    if !observed.record.old_members.is_empty() {
        let names = observed.record.old_members.values().cloned().collect::<Vec<_>>().join(", ");
        message = format!(
            "{message}; start the old members of the adopted etcd that are down: {names}; if their data is gone, keep \
             this Cluster and follow docs/runbook.md#the-old-members-were-deleted"
        );
        if loss.unmanaged.are_left() {
            message = format!("{message}, which uses {}", resolve_command(&desired.cluster));
        }
    } else if let Some(advice) = loss.unmanaged.advice(desired) {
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

/// Says which members are down. If all of their pods run, only a log can say why.
fn describe_outage(desired: &Desired, observed: &Observed, loss: &QuorumLoss) -> String {
    let awaited = describe_awaited_voters(desired, observed, loss);
    let outage = match loss.voters {
        1 => format!("the only member is down: {awaited}"),
        all => format!(
            "there is no quorum ({} of {all} members are needed); waiting for {awaited}",
            quorum(all)
        ),
    };
    let runs = |number: &u32| {
        let pod = observed.pods.get(number).filter(|pod| !pod.is_about_to_end());
        let pod = pod.filter(|pod| !matches!(pod.node, NodeState::Away(_)));
        pod.is_some_and(|pod| matches!(pod.state, PodState::Running { .. }))
            && !observed.space.is_defragmenting(*number)
    };
    let Some(first) = loss.left.first().filter(|_| loss.left.iter().all(runs)) else {
        return outage;
    };
    let (namespace, name) = (&desired.cluster.namespace, desired.cluster.member(*first));
    format!("{outage}; if this lasts, check the network and `kubectl -n {namespace} logs {name}`")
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
