//! What is waited for while no quorum answers and it may come back by itself.

use crate::authentication;
use crate::desired::Desired;
use crate::member_health::{AUTH_REQUIRED, FAR_FROM_ITS_VOLUME, UNLABELLED};
use crate::node::NodeState;
use crate::observed::{Observed, PodState, quorum};
use crate::plan::{Phase, Plan, Requeue};
use crate::quorum_loss::QuorumLoss;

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
        message =
            format!("{message}; start the old members of the adopted etcd that are down: {names}");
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

/// The names of these members, with the state of each.
pub(crate) fn states(
    desired: &Desired,
    observed: &Observed,
    numbers: impl Iterator<Item = u32>,
) -> String {
    let message = |number| {
        format!("{} ({})", desired.cluster.member(number), state(desired, observed, number))
    };
    numbers.map(message).collect::<Vec<_>>().join(", ")
}

fn state(desired: &Desired, observed: &Observed, number: u32) -> String {
    let volume = observed.volumes.get(&number);
    let Some(pod) = observed.pods.get(&number) else {
        if volume.is_some_and(|volume| volume.terminating) {
            return "its pod is gone and its volume is being deleted".into();
        }
        if observed.still_running.contains(&number) {
            return "its pod is gone, but its etcd still answers: stop the process on its node, or restart the node"
                .into();
        }
        return "its pod is gone, but its node has not reported since, so it may still be running there"
            .into();
    };
    let is_far = volume.is_some_and(|volume| volume.node_away.is_some());
    match (&pod.node, &pod.state) {
        (_, PodState::Pending(_)) if !pod.terminating && is_far => format!(
            "{}: it will return with that node; if the node never comes back, delete {} to declare its data lost and \
             have it replaced",
            FAR_FROM_ITS_VOLUME,
            volume_name(desired, number)
        ),
        (_, PodState::DataLost) if volume.is_some() => format!(
            "its volume is empty: put its data back, or delete its pod and {} to declare it lost",
            volume_name(desired, number)
        ),
        (NodeState::Away(_), _) => "its node is not ready".into(),
        (_, _) if pod.terminating => "its pod is being deleted".into(),
        (_, PodState::Pending(why)) => format!("pending: {why}"),
        (_, PodState::Outdated) => "pending: its pod was created from an earlier spec".into(),
        (_, PodState::Gated) => "starting".into(),
        (_, PodState::CrashLooping(_)) => "crash-looping; see its log".into(),
        (_, PodState::Failed(_)) => {
            "its pod failed and will not restart: delete it to declare its data lost".into()
        }
        (_, PodState::DataLost) => "its data is gone".into(),
        (_, PodState::RestoreRefused(_)) => "it never had any data".into(),
        (_, PodState::AuthRequired { .. }) => AUTH_REQUIRED.into(),
        (_, PodState::Unlabelled) => UNLABELLED.into(),
        (_, PodState::Corrupt) => "it has a CORRUPT alarm, so its data is not used".into(),
        (_, PodState::Running { .. }) if observed.space.is_defragmenting(number) => {
            "it is being defragmented, and will answer when that is done".into()
        }
        (_, PodState::Running { .. }) => "does not answer".into(),
    }
}

/// The PVC of this member, for a message.
fn volume_name(desired: &Desired, number: u32) -> String {
    format!("the PersistentVolumeClaim data-{}", desired.cluster.member(number))
}
