//! Members that refuse the operator, because etcd's authentication is on.
//!
//! Authentication came back with a restored backup, or a user has enabled it. Clients that log in are served, so the
//! operator changes nothing. It goes on when it can log in.

use crate::members::quorum_loss::QuorumLoss;
use crate::values::desired::Desired;
use crate::values::observed::{Observed, PodState, quorum};
use crate::values::plan::{Phase, Plan, Requeue};

const READY: PodState = PodState::AuthRequired { ready: true };

/// The plan while a quorum serves clients that log in.
pub(crate) fn quorum_serves(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
) -> Option<Plan> {
    let serves = |number: &u32| {
        is_required(observed, *number)
            && observed.pods.get(number).is_some_and(|pod| pod.state == READY)
    };
    let mut locked = loss.left.iter().copied().filter(serves);
    let first = locked.next()?;
    if 1 + locked.count() < quorum(loss.voters) {
        return None;
    }
    Some(wait(desired, first, "clients that log in are served"))
}

/// The plan for a restored first member whose backup had authentication on.
pub(crate) fn first_member(desired: &Desired, observed: &Observed, number: u32) -> Option<Plan> {
    let name = desired.cluster.member(number);
    let so = format!("{name} is restored, but clients are not routed to it yet");
    is_required(observed, number).then(|| wait(desired, number, &so))
}

/// What a person can do about members that do not report how far their data goes.
///
/// A member with authentication never reports that without a quorum, since both a login and `auth disable` need one.
/// Its data may be the newest.
pub(crate) fn advice(desired: &Desired, observed: &Observed, unreachable: &[u32]) -> String {
    let mut locked = unreachable.iter().copied().filter(|number| is_required(observed, *number));
    let Some(number) = locked.next() else {
        let on_volumes = unreachable.iter().any(|number| observed.volumes.contains_key(number));
        let also = if on_volumes { " and its PersistentVolumeClaim" } else { "" };
        let declaring = format!(
            "to declare one lost, delete its pod{also}, and also the Node if that is not ready"
        );
        let Some(number) = unreachable.iter().copied().find(|number| runs(observed, *number))
        else {
            return declaring;
        };
        let name = desired.cluster.member(number);
        return format!(
            "{name} cannot report it if its etcd has restarted, because that needs a quorum: it may have the newest \
             data, so first copy the file member/snap/db out of its data directory; {declaring}"
        );
    };
    let name = desired.cluster.member(number);
    format!(
        "{name} cannot report it, because no user can log in without a quorum: do not delete its pod; copy the file \
         member/snap/db out of its data directory and restore it into a new cluster"
    )
}

fn runs(observed: &Observed, number: u32) -> bool {
    let pod = observed.pods.get(&number).filter(|pod| !pod.terminating);
    pod.is_some_and(|pod| matches!(pod.state, PodState::Running { .. }))
}

/// Whether this member refuses the operator's requests.
pub(crate) fn is_required(observed: &Observed, number: u32) -> bool {
    observed
        .pods
        .get(&number)
        .is_some_and(|pod| matches!(pod.state, PodState::AuthRequired { .. }) && !pod.terminating)
}

fn wait(desired: &Desired, number: u32, so: &str) -> Plan {
    let (name, namespace) = (desired.cluster.member(number), &desired.cluster.namespace);
    let words = "--user=root auth disable";
    let off = match &desired.client_secret {
        None => format!("`kubectl -n {namespace} exec -it {name} -c etcd -- etcdctl {words}`"),
        // The member's pod has no client certificate, so etcdctl runs outside of it.
        Some(_) => desired.etcdctl(&name, words),
    };
    let message = format!(
        "etcd's authentication is on and the operator has no valid credentials: {so}; nothing is changed and no \
         backup is taken until you set spec.auth.rootSecret to a Secret with root's username and password, or turn \
         authentication off with {off}"
    );
    Plan::wait(Phase::Failed, Requeue::Later, message)
}
