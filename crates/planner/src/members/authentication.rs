//! Members that refuse the operator, because etcd's authentication is on.
//!
//! Authentication came back with a restored backup, or a user has enabled it. Clients that log in are served, so the
//! operator changes nothing. It goes on when it can log in.

use crate::members::quorum_loss::QuorumLoss;
use crate::values::desired::Desired;
use crate::values::observed::{Observed, PodState, quorum};
use crate::values::plan::{Phase, Plan, Requeue};

/// etcd refuses the operator, but passes its readiness probe, which needs a quorum and no login.
const READY: PodState = PodState::AuthRequired { ready: true };

/// Asks the user for credentials if the quorum only seems to be missing: a majority of the voters is ready, but refuses
/// the operator.
pub(crate) fn wait_if_quorum_refuses(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
) -> Option<Plan> {
    let serves = |number: &u32| {
        observed.pods.get(number).is_some_and(|pod| pod.state == READY && !pod.is_about_to_end())
    };
    let mut refusing = loss.left.iter().copied().filter(serves);
    let first = refusing.next()?;
    if 1 + refusing.count() < quorum(loss.voters) {
        return None;
    }
    Some(wait(desired, first, "clients that log in are served"))
}

/// Asks the user for credentials if the member that was just restored from a backup refuses the operator.
pub(crate) fn wait_if_restored_member_refuses(
    desired: &Desired,
    observed: &Observed,
    number: u32,
) -> Option<Plan> {
    let name = desired.cluster.member(number);
    let consequence = format!("{name} is restored, but clients cannot reach it");
    is_required(observed, number).then(|| wait(desired, number, &consequence))
}

/// Warns against deleting one of the `unreachable` members, whose revision a recovery waits for, if its etcd runs.
///
/// Its data may be the newest. A login needs a quorum, and so does any answer of an etcd that has restarted.
pub(crate) fn advice(
    desired: &Desired,
    observed: &Observed,
    unreachable: &[u32],
) -> Option<String> {
    let runs = |number: &&u32| is_required(observed, **number) || is_running(observed, **number);
    let name = desired.cluster.member(*unreachable.iter().find(runs)?);
    Some(format!(
        "do not delete {name}, but follow docs/runbook.md#a-surviving-member-does-not-answer"
    ))
}

/// Whether the member's etcd runs, ready or not. One that refuses the operator is `AuthRequired` instead.
fn is_running(observed: &Observed, number: u32) -> bool {
    let pod = observed.pods.get(&number).filter(|pod| !pod.is_about_to_end());
    pod.is_some_and(|pod| matches!(pod.state, PodState::Running { .. }))
}

/// Whether this member refuses the operator's requests.
pub(crate) fn is_required(observed: &Observed, number: u32) -> bool {
    observed.pods.get(&number).is_some_and(|pod| {
        matches!(pod.state, PodState::AuthRequired { .. }) && !pod.is_about_to_end()
    })
}

/// Changes nothing, and tells the user how to let the operator in. `consequence` says what clients experience
/// meanwhile.
fn wait(desired: &Desired, number: u32, consequence: &str) -> Plan {
    let name = desired.cluster.member(number);
    let disable_command = desired.etcdctl(&name, "--user=root auth disable");
    let message = format!(
        "etcd's authentication is on and the operator has no valid credentials: {consequence}; repairs and backups \
         wait until you set spec.auth.rootSecret, or run {disable_command}"
    );
    Plan::wait(Phase::Failed, Requeue::Later, message)
}
