//! Describes, for the status, the members that a cluster waits for.

use crate::members::cluster_view::ClusterView;
use crate::members::health::AUTH_REQUIRED;
use crate::values::desired::Desired;
use crate::values::node::NodeState;
use crate::values::observed::{Observed, PodState};

/// Why a member is waited for, from the least to the most important.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WaitReason<'a> {
    /// Its etcd runs. Without a quorum, that is all that a healthy member shows.
    Silent,
    /// A fixed text, in the singular and in the plural.
    Text(&'static str, &'static str),
    /// The pod is pending, for this reason from Kubernetes.
    Pending(&'a str),
    /// Like `Text`, with what a person must do.
    Stuck(&'static str, &'static str, &'static str),
}

pub(crate) struct Awaited {
    /// Such as `kv-0001 and kv-0002 (starting) and 1 more`.
    pub(crate) members: String,
    /// What a person must do about the named ones.
    pub(crate) remedy: Option<String>,
}

/// Names the members with the most important problem, and counts the others. `None` without `numbers`.
pub(crate) fn describe_members(
    desired: &Desired,
    observed: &Observed,
    numbers: &[u32],
) -> Option<Awaited> {
    let reason = numbers.iter().map(|number| wait_reason(observed, *number)).max()?;
    let alike = numbers.iter().filter(|number| wait_reason(observed, **number) == reason);
    let names: Vec<String> = alike.map(|number| desired.cluster.member(*number)).collect();
    let by_number = |one, several| if names.len() == 1 { one } else { several };
    let (state, remedy) = match reason {
        WaitReason::Silent => (by_number("does not answer", "do not answer"), None),
        WaitReason::Text(one, several) => (by_number(one, several), None),
        WaitReason::Pending(why) => (&*format!("pending: {why}"), None),
        WaitReason::Stuck(one, several, remedy) => {
            (by_number(one, several), Some(remedy.to_owned()))
        }
    };
    let others = numbers.len() - names.len();
    let others = if others > 0 { &format!(" and {others} more") } else { "" };
    Some(Awaited { members: format!("{} ({state}){others}", few(&names)), remedy })
}

/// Says that a new member which does not start is not replaced.
pub(crate) fn last_attempt(view: &ClusterView<'_>, number: u32) -> String {
    let (namespace, name) = (&view.desired.cluster.namespace, view.desired.cluster.member(number));
    format!(
        "the new members before it failed too, so it is not replaced: run `kubectl -n {namespace} describe pod \
         {name}`, and see docs/runbook.md#a-member-is-down"
    )
}

/// Like [`list`], but of more than three names it shows two, and counts the rest.
pub(crate) fn few(names: &[String]) -> String {
    match names {
        [first, second, rest @ ..] if rest.len() > 1 => {
            format!("{first}, {second} and {} more", rest.len())
        }
        _ => list(names),
    }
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
            WaitReason::Stuck(
                "its volume is on a node that is unavailable",
                "their volumes are on nodes that are unavailable",
                "repair the node, or follow docs/runbook.md#most-nodes-are-dead",
            )
        }
        // As long as its volume exists, the member is assumed to hold data, so the user must declare it lost.
        (_, PodState::DataLost) if volume.is_some() => WaitReason::Stuck(
            "its volume is empty",
            "their volumes are empty",
            "put the data back, or follow docs/runbook.md#declare-data-lost",
        ),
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
        (_, PodState::Failed(_)) => WaitReason::Stuck(
            "its pod failed and will not restart",
            "their pods failed and will not restart",
            "to give up that data, follow docs/runbook.md#declare-data-lost",
        ),
        (_, PodState::DataLost) => WaitReason::Text("its data is gone", "their data is gone"),
        // The pod was to start from a backup, which it could not restore.
        (_, PodState::RestoreRefused(_)) => {
            WaitReason::Text("it never had any data", "they never had any data")
        }
        (_, PodState::AuthRequired { .. }) => {
            WaitReason::Text(AUTH_REQUIRED, "they require a user and a password")
        }
        (_, PodState::Unlabelled) => WaitReason::Stuck(
            "its pod's labels app, etcd_cluster or etcd.coreos.com/cluster-uid were changed",
            "their pods' labels app, etcd_cluster or etcd.coreos.com/cluster-uid were changed",
            "revert the labels",
        ),
        (_, PodState::Corrupt) => {
            WaitReason::Text("it has a CORRUPT alarm", "they have CORRUPT alarms")
        }
        (_, PodState::Running { .. }) if observed.space.is_defragmenting(number) => {
            WaitReason::Text("it is being defragmented", "they are being defragmented")
        }
        (_, PodState::Running { .. }) => WaitReason::Silent,
    }
}

fn without_pod(observed: &Observed, number: u32) -> WaitReason<'static> {
    if observed.volumes.get(&number).is_some_and(|volume| volume.terminating) {
        WaitReason::Text(
            "its pod is gone and its volume is being deleted",
            "their pods are gone and their volumes are being deleted",
        )
    } else if observed.still_running.contains(&number) {
        WaitReason::Stuck(
            "its pod is gone, but its etcd still answers",
            "their pods are gone, but etcd still answers",
            "stop that process, or restart its node",
        )
    } else {
        // Normally its last node is not ready. On a ready node, it would count as gone or return on its volume.
        WaitReason::Text(
            "its pod is gone, but etcd may be running",
            "their pods are gone, but etcd may be running",
        )
    }
}
