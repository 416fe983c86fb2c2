//! Describes, for the status, the members that a cluster waits for. Members with the same problem are
//! named together.

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::members::health::{AUTH_REQUIRED, UNLABELLED, VOLUME_UNREACHABLE};
use crate::values::desired::Desired;
use crate::values::node::NodeState;
use crate::values::observed::{Observed, PodState};

/// Why a member is waited for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitReason<'a> {
    /// A fixed text, in the singular and in the plural.
    Text(&'static str, &'static str),
    /// The pod is pending, for this reason from Kubernetes.
    Pending(&'a str),
    /// The pod is pending because its volume is on an unavailable node.
    VolumeUnreachable,
    /// The volume exists, but the member's data is no longer on it.
    EmptyVolume,
}

/// Describes the members with these numbers: `kv-0001 and kv-0002 (do not answer), kv-0003 (starting)`.
pub(crate) fn describe_members(
    desired: &Desired,
    observed: &Observed,
    numbers: impl Iterator<Item = u32>,
) -> String {
    let mut groups: Vec<(WaitReason<'_>, Vec<String>)> = Vec::new();
    for number in numbers {
        let reason = wait_reason(observed, number);
        let name = desired.cluster.member(number);
        match groups.iter_mut().find(|(other, _)| *other == reason) {
            Some((_, names)) => names.push(name),
            None => groups.push((reason, vec![name])),
        }
    }
    let descriptions =
        groups.iter().map(|(reason, names)| format!("{} ({})", list(names), reason.words(names)));
    descriptions.collect::<Vec<_>>().join(", ")
}

/// Says that a new member which does not start is not replaced, and how the user can have that done.
pub(crate) fn last_attempt(view: &ClusterView<'_>, number: u32) -> String {
    let name = view.desired.cluster.member(number);
    let claim =
        if has_volume(view.observed, number) { format!(" pvc/data-{name}") } else { String::new() };
    format!(
        "the new members before it failed too, so it is not replaced: find the cause with `kubectl -n {namespace} \
         describe pod {name}` and in its log, and then retry with `kubectl -n {namespace} delete pod/{name}{claim}`",
        namespace = view.desired.cluster.namespace
    )
}

/// `a`, `a and b`, or `a, b and c`.
pub fn list(names: &[String]) -> String {
    match names {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => names.concat(),
    }
}

fn wait_reason(observed: &Observed, number: u32) -> WaitReason<'_> {
    let volume = observed.volumes.get(&number);
    let Some(pod) = observed.pods.get(&number) else { return without_pod(observed, number) };
    let is_volume_unreachable = volume.is_some_and(|volume| volume.node_away.is_some());
    match (&pod.node, &pod.state) {
        (_, PodState::Pending(_)) if !pod.is_about_to_end() && is_volume_unreachable => {
            WaitReason::VolumeUnreachable
        }
        // As long as its volume exists, the member is assumed to hold data, so the user must declare it lost.
        (_, PodState::DataLost) if volume.is_some() => WaitReason::EmptyVolume,
        (NodeState::Away(_), _) => {
            WaitReason::Text("its node is not ready", "their nodes are not ready")
        }
        (_, _) if pod.is_about_to_end() => {
            WaitReason::Text("its pod is being deleted", "their pods are being deleted")
        }
        (_, PodState::Pending(why)) => WaitReason::Pending(why),
        (_, PodState::Outdated) => WaitReason::Text(
            "pending: its pod was created from an earlier spec",
            "pending: their pods were created from an earlier spec",
        ),
        (_, PodState::Gated) => WaitReason::Text("starting", "starting"),
        (_, PodState::CrashLooping(_)) => {
            WaitReason::Text("crash-looping; see its log", "crash-looping; see their logs")
        }
        (_, PodState::Failed(_)) => WaitReason::Text(
            "its pod failed and will not restart: delete it to declare its data lost",
            "their pods failed and will not restart: delete them to declare their data lost",
        ),
        (_, PodState::DataLost) => WaitReason::Text("its data is gone", "their data is gone"),
        // The pod was to start from a backup, which it could not restore.
        (_, PodState::RestoreRefused(_)) => {
            WaitReason::Text("it never had any data", "they never had any data")
        }
        (_, PodState::AuthRequired { .. }) => {
            WaitReason::Text(AUTH_REQUIRED, "they require a user and a password")
        }
        (_, PodState::Unlabelled) => WaitReason::Text(
            UNLABELLED,
            "their pods' labels app, etcd_cluster or etcd.coreos.com/cluster-uid were changed, so Services do not \
             select them: revert the labels",
        ),
        (_, PodState::Corrupt) => WaitReason::Text(
            "it has a CORRUPT alarm, so its data is not used",
            "they have CORRUPT alarms, so their data is not used",
        ),
        (_, PodState::Running { .. }) if observed.space.is_defragmenting(number) => {
            WaitReason::Text(
                "it is being defragmented, and will answer when that is done",
                "they are being defragmented, and will answer when that is done",
            )
        }
        (_, PodState::Running { .. }) => WaitReason::Text("does not answer", "do not answer"),
    }
}

fn without_pod(observed: &Observed, number: u32) -> WaitReason<'static> {
    if observed.volumes.get(&number).is_some_and(|volume| volume.terminating) {
        WaitReason::Text(
            "its pod is gone and its volume is being deleted",
            "their pods are gone and their volumes are being deleted",
        )
    } else if observed.still_running.contains(&number) {
        WaitReason::Text(
            "its pod is gone, but its etcd still answers: stop the process on its node, or restart the node",
            "their pods are gone, but etcd still answers: stop the processes on their nodes, or restart the nodes",
        )
    } else {
        // Normally its last node is not ready. On a ready node, it would count as gone or return on its volume.
        WaitReason::Text(
            "its pod is gone, and its node has yet to confirm that etcd has stopped",
            "their pods are gone, and their nodes have yet to confirm that etcd has stopped",
        )
    }
}

impl WaitReason<'_> {
    /// Puts the reason into words, in the singular or the plural as `names` requires.
    fn words(self, names: &[String]) -> String {
        let claims: Vec<String> = names.iter().map(|name| format!("data-{name}")).collect();
        let claims = list(&claims);
        match (self, names.len()) {
            (Self::Text(words, _), 1) | (Self::Text(_, words), 0 | 2..) => words.to_owned(),
            (Self::Pending(why), _) => format!("pending: {why}"),
            (Self::VolumeUnreachable, 1) => format!(
                "{VOLUME_UNREACHABLE}: it will return with that node, or with any node in the zone of a zonal volume; \
                 only if the volume is lost for good, delete the PersistentVolumeClaim {claims} to declare its data \
                 lost and have it replaced"
            ),
            (Self::VolumeUnreachable, _) => format!(
                "their pods are pending, because each volume is on a node that is unavailable: they will return with \
                 those nodes, or with any node in the zone of a zonal volume; only if the volumes are lost for good, \
                 delete the PersistentVolumeClaims {claims} to declare their data lost and have them replaced"
            ),
            (Self::EmptyVolume, 1) => format!(
                "its volume is empty: put its data back, or delete its pod and the PersistentVolumeClaim {claims} to \
                 declare it lost"
            ),
            (Self::EmptyVolume, _) => format!(
                "their volumes are empty: put their data back, or delete their pods and the PersistentVolumeClaims \
                 {claims} to declare it lost"
            ),
        }
    }
}
