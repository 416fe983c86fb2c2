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
    let consequence = format!("{name} is restored, but clients are not routed to it yet");
    is_required(observed, number).then(|| wait(desired, number, &consequence))
}

/// Tells the user what to do about the `unreachable` members, whose revision a recovery waits for. In the messages,
/// "it" is that revision.
///
/// The usual advice is to declare the member lost. But a member with authentication can never report its revision
/// without a quorum, since both a login and `auth disable` need one. Its data may be the newest, so the user must copy
/// that data. A member that runs without answering gets a similar warning, because an etcd that has restarted answers
/// only once there is a quorum.
pub(crate) fn advice(desired: &Desired, observed: &Observed, unreachable: &[u32]) -> String {
    let refusing = unreachable.iter().copied().find(|number| is_required(observed, *number));
    if let Some(number) = refusing {
        let name = desired.cluster.member(number);
        return format!(
            "{name} cannot report it, because no user can log in without a quorum: do not \
             delete its pod; copy the file member/snap/db out of its data directory and restore it \
             into a new cluster"
        );
    }
    let on_volumes = unreachable.iter().any(|number| observed.volumes.contains_key(number));
    let and_its_pvc = if on_volumes { " and its PersistentVolumeClaim" } else { "" };
    let how_to_declare_lost = format!(
        "to declare one lost, delete its pod{and_its_pvc}, and also the Node if that is not ready"
    );
    let running = unreachable.iter().copied().find(|number| is_running(observed, *number));
    let Some(number) = running else { return how_to_declare_lost };
    let name = desired.cluster.member(number);
    format!(
        "{name} cannot report it if its etcd has restarted, because that needs a quorum: it may \
         have the newest data, so first copy the file member/snap/db out of its data directory; \
         {how_to_declare_lost}"
    )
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
        "etcd's authentication is on and the operator has no valid credentials: {consequence}; nothing is changed and \
         no backup is taken until you set spec.auth.rootSecret to a Secret with root's username and password, or turn \
         authentication off with {disable_command}"
    );
    Plan::wait(Phase::Failed, Requeue::Later, message)
}
