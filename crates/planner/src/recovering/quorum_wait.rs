//! Writes the status message while no quorum answers, but enough voters may still return.

use crate::members::authentication;
use crate::members::descriptions::{describe_members, few};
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
            "{problem}; the operator does not know the members, so it changes nothing: bring a majority back, or \
             see docs/runbook.md#when-a-recovery-waits"
        );
        return Plan::wait(Phase::NoQuorum, Requeue::Later, message);
    }
    // A quorum may be serving, and only refuse the operator's login.
    if let Some(plan) = authentication::wait_if_quorum_refuses(desired, observed, loss) {
        return plan;
    }
    let message = describe_outage(desired, observed, loss, untrusted);
    // A voter without a pod or a volume counts as gone once its etcd no longer answers, and its node has reported as
    // ready since the pod was deleted. Neither triggers a reconcile, so poll.
    let may_be_gone_soon = |number: &u32| {
        !observed.pods.contains_key(number) && !observed.volumes.contains_key(number)
    };
    let requeue =
        if loss.left.iter().any(may_be_gone_soon) { Requeue::Soon } else { Requeue::Later };
    Plan::wait(Phase::NoQuorum, requeue, message)
}

/// Says which members are awaited, with one remedy. Unmanaged members come first, because a question is open for them.
fn describe_outage(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    untrusted: Option<&str>,
) -> String {
    let outage = match (untrusted, loss.voters) {
        (Some(why), _) => why,
        (None, 1) => "the only member is down",
        (None, all) => &format!("there is no quorum ({} of {all} members are needed)", quorum(all)),
    };
    // The old members of an adopted etcd get their own advice, because this Cluster may hold the only copy of the data.
    let old: Vec<String> = observed.record.old_members.values().cloned().collect();
    if !old.is_empty() && untrusted.is_none() {
        let command = loss
            .unmanaged
            .are_left()
            .then(|| format!(", which uses {}", resolve_command(&desired.cluster)));
        return format!(
            "{outage}; start the old members {}; if their data is gone, keep this Cluster and follow \
             docs/rare.md#the-old-members-were-deleted{}",
            few(&old),
            command.unwrap_or_default()
        );
    }
    let managed = describe_members(desired, observed, &loss.left).filter(|_| untrusted.is_none());
    let unmanaged = loss.unmanaged.awaited(desired);
    let awaited = || managed.iter().chain(&unmanaged);
    let members: Vec<&str> = awaited().map(|it| it.members.as_str()).collect();
    if members.is_empty() {
        return outage.to_owned();
    }
    let remedy = awaited()
        .rev()
        .find_map(|it| it.remedy.clone())
        .or_else(|| where_to_look(desired, observed, loss));
    let remedy = remedy.map_or_default(|remedy| format!("; {remedy}"));
    format!("{outage}; waiting for {}{remedy}", members.join(", "))
}

/// If the pods of all awaited members run, only a log can say why there is no quorum.
fn where_to_look(desired: &Desired, observed: &Observed, loss: &QuorumLoss) -> Option<String> {
    let runs = |number: &u32| {
        let pod = observed.pods.get(number).filter(|pod| !pod.is_about_to_end());
        let pod = pod.filter(|pod| !matches!(pod.node, NodeState::Away(_)));
        pod.is_some_and(|pod| matches!(pod.state, PodState::Running { .. }))
            && !observed.space.is_defragmenting(*number)
    };
    let first = loss.left.first().filter(|_| loss.left.iter().all(runs))?;
    let (namespace, name) = (&desired.cluster.namespace, desired.cluster.member(*first));
    Some(format!("if this lasts, check the network and `kubectl -n {namespace} logs {name}`"))
}
