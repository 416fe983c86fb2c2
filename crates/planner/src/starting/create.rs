//! Creates the first member of a cluster that has never served.
//!
//! The cluster holds no data yet, so a first member that hangs is deleted with its volume. etcd never starts again when
//! it was killed between creating its log and its first save (seen with 3.6: `switched to configuration voters=()`).

use jiff::{SignedDuration, Timestamp};

use crate::members::health::{AUTH_REQUIRED, FAILED_POD_DELAY};
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::node::NodeState;
use crate::values::observed::{MemberPod, MemberVolume, Members, Observed, PodRole, PodState};
use crate::values::plan::{Phase, Plan, PodData, RecordChange, Requeue, Step};

/// A restarted first member that does not answer for this long hangs. With an empty directory etcd answers within a
/// second.
const HANGS_AFTER: SignedDuration = SignedDuration::from_secs(15);

/// Creates, deletes or waits for the first member while none answers. It deletes without checking for data, because a
/// cluster with a marked pod or volume counts as having served, and does not get here.
pub(crate) fn plan(input: &Input) -> Plan {
    let &Input { ref desired, ref observed, now, .. } = input;
    let mut alive = observed.pods.iter().filter(|(_, pod)| !pod.is_about_to_end());
    let Some((&number, pod)) = alive.next() else {
        return delete_unused_volume(desired, observed)
            .unwrap_or_else(|| create(desired, observed, PodData::Empty));
    };
    // Two first members would be two clusters, so only the one with the lowest number stays.
    if let Some((&other, _)) = alive.next() {
        return delete_pod(desired, other, "there is an earlier first member");
    }
    match why_cannot_start(desired, pod, now) {
        Some(why) => delete_pod(desired, number, why),
        None => wait(desired, number, pod),
    }
}

/// Creates a first member, empty or from a backup.
pub(crate) fn create(desired: &Desired, observed: &Observed, data: PodData) -> Plan {
    let Some(number) = observed.next_number() else {
        let message = "all member numbers are used up; create the cluster under another name";
        return Plan::wait(Phase::Failed, Requeue::AtRest, message);
    };
    let mut why = format!("creating the first member {}", desired.cluster.member(number));
    if let PodData::Backup(backup) = &data {
        why = format!("{why} from backup {}", backup.id);
    }
    Plan::act(Phase::Creating, Step::CreatePod { number, data }, why)
}

/// Deletes a volume that an earlier first member has left behind.
fn delete_unused_volume(desired: &Desired, observed: &Observed) -> Option<Plan> {
    let is_unused = |number: &u32, volume: &MemberVolume| {
        !volume.terminating && !observed.pods.contains_key(number)
    };
    let (&number, _) =
        observed.volumes.iter().find(|(number, volume)| is_unused(number, volume))?;
    let name = desired.cluster.member(number);
    let why = format!("deleting the volume of {name}, which never held data");
    Some(Plan::act(Phase::Creating, Step::DeleteVolume { number }, why))
}

fn delete_pod(desired: &Desired, number: u32, why: &str) -> Plan {
    let name = desired.cluster.member(number);
    let why = format!("deleting pod {name}, which never held data: {why}");
    Plan::act(Phase::Creating, Step::DeletePod { number }, why)
}

fn wait(desired: &Desired, number: u32, pod: &MemberPod) -> Plan {
    let name = desired.cluster.member(number);
    let message = format!("waiting for the first member {name}: {}", describe_pod(pod));
    Plan::wait(Phase::Creating, Requeue::Soon, message)
}

/// Describes, for the status, a first member that does not answer yet.
pub(crate) fn describe_pod(pod: &MemberPod) -> String {
    match &pod.state {
        _ if matches!(pod.node, NodeState::Away(_)) => "its node is not ready".to_owned(),
        PodState::Pending(why) => format!("its pod is pending: {why}"),
        PodState::CrashLooping(_) => "it is crash-looping; see its log".to_owned(),
        PodState::Failed(_) => "its pod failed and is being recreated".to_owned(),
        PodState::AuthRequired { .. } => AUTH_REQUIRED.to_owned(),
        PodState::Running { ready: true, .. } => "it is ready but does not answer yet".to_owned(),
        _ => "it is starting".to_owned(),
    }
}

/// Takes the next step once the first member answers: deletes any other pod, marks the member's pod, and records that
/// the cluster serves.
///
/// Two first members would be two clusters. The client Service is created only after the record, so no client can write
/// to a member that is not marked. At least one of `members` has a pod that is not about to end, or the list would not
/// be trusted.
pub(crate) fn finish(desired: &Desired, observed: &Observed, members: &Members) -> Plan {
    let numbers = members.numbers();
    let mut alive = observed.pods.iter().filter(|(_, pod)| !pod.is_about_to_end());
    if let Some((&other, _)) = alive.clone().find(|(number, _)| !numbers.contains(number)) {
        return delete_pod(desired, other, "another first member is serving");
    }
    if let Some((&number, _)) = alive.find(|(_, pod)| !pod.marked) {
        let why = format!("member {} has started", desired.cluster.member(number));
        return Plan::act(Phase::Creating, Step::MarkHasData { number }, why);
    }
    let step = Step::SaveRecord(RecordChange::Served(members.cluster_id));
    Plan::act(Phase::Creating, step, "recording that the cluster is serving")
}

/// Returns why this first member will never start, or `None` if it still may.
/// `desired.replace_after` is how long any member may be down before it is replaced.
pub(crate) fn why_cannot_start(
    desired: &Desired,
    pod: &MemberPod,
    now: Timestamp,
) -> Option<&'static str> {
    let has_lasted = |since: Timestamp, limit| now.duration_since(since) >= limit;
    // Only a `Seed` starts empty. A restored member reads its data first, which may take long.
    let is_empty = pod.role == PodRole::Seed;
    let hangs_after = if is_empty { HANGS_AFTER } else { desired.replace_after };
    match (&pod.node, &pod.state) {
        (NodeState::Gone, _) => Some("its node is gone"),
        (NodeState::Away(since), _) if has_lasted(*since, desired.replace_after) => {
            Some("its node is unreachable")
        }
        (_, PodState::Failed(since)) if has_lasted(*since, FAILED_POD_DELAY) => Some("it failed"),
        (_, PodState::DataLost) => Some("its data directory cannot be used"),
        (_, PodState::Outdated) => Some("it was created from an earlier spec"),
        (_, PodState::CrashLooping(since)) if has_lasted(*since, desired.replace_after) => {
            Some("it is crash-looping")
        }
        (_, PodState::Running { ready: false, restarts: 1.., since })
            if has_lasted(*since, hangs_after) =>
        {
            Some("it was killed during its first start and cannot start again")
        }
        // A `Joiner` starts etcd as a further member of an existing cluster, so it cannot be the first.
        (..) if matches!(pod.role, PodRole::Joiner(_)) => {
            Some("it is waiting for a cluster that never existed")
        }
        _ => None,
    }
}
