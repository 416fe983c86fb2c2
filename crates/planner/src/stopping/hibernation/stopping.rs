//! Stops the members once their data is safe.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::freeze::{accepts_writes, holds_all};
use super::purpose::Purpose;
use super::saving::save_again;
use crate::members::cluster_view::{ClusterView, has_volume};
use crate::members::descriptions::list;
use crate::values::backups::Archive;
use crate::values::desired::Desired;
use crate::values::node::NodeState;
use crate::values::observed::{Observed, quorum};
use crate::values::plan::{Phase, Plan, Requeue, Step};
use crate::values::record::Hibernation;

/// Ends all members. The data of each is on its volume or in the backup.
pub(super) fn end(
    desired: &Desired,
    observed: &Observed,
    it: &Hibernation,
    purpose: Purpose,
    view: Option<&ClusterView<'_>>,
    now: Timestamp,
) -> Plan {
    let wait = |why: String| purpose.wait(&why);
    let name = |number: &u32| desired.cluster.member(*number);
    let staying = || observed.pods.iter().filter(|(_, pod)| !pod.terminating).map(|it| it.0);
    if let Some(backup) = it.backup.as_ref().filter(|_| staying().next().is_some()) {
        let is_stored = observed.archive.holds(backup);
        let is_gone = matches!(observed.archive, Archive::Known { .. }) && !is_stored;
        // A person may have ended the freeze, so that clients have written since.
        let is_whole =
            |view: &ClusterView<'_>| !accepts_writes(view) && holds_all(view, it, backup);
        if view.is_some_and(|view| is_gone || !is_whole(view)) {
            return save_again(
                observed,
                it,
                purpose,
                "the members have newer data than the backup: taking another one",
            );
        }
        if !is_stored {
            return wait(format!(
                "no member is stopped until backup {} is listed in the store",
                backup.id
            ));
        }
        if observed.space.frozen.is_empty() && may_have_quorum(observed) {
            return wait("no member is stopped until one confirms that etcd is frozen".into());
        }
    }
    let may_end = |number: &&u32| it.backup.is_some() || has_volume(observed, **number);
    if let Some(number) = staying().find(may_end) {
        let is_kept = has_volume(observed, *number) && purpose == Purpose::Restore;
        let (step, place) = match &it.backup {
            Some(backup) if !is_kept => {
                (Step::DeletePod { number: *number }, format!("in backup {}", backup.id))
            }
            _ => (Step::RecreatePod { number: *number, image: None }, "on its volume".into()),
        };
        let why = format!("stopping {}: its data is {place}", name(number));
        return Plan::act(purpose.phase(), step, why);
    }
    if let Some(number) = staying().next() {
        return wait(format!(
            "{} keeps running, because its volume is being deleted and its data would be lost",
            name(number)
        ));
    }
    let is_away = |number: &&u32| {
        let seen = observed.record.members.get(*number);
        let is_away = seen.is_some_and(|seen| matches!(seen.node, NodeState::Away(_)));
        is_away || observed.still_running.contains(*number)
    };
    let left: BTreeSet<&u32> =
        observed.pods.keys().chain(observed.record.members.keys().filter(is_away)).collect();
    if !left.is_empty() {
        let names: Vec<String> = left.iter().copied().map(name).collect();
        let mut nodes = left.iter().filter_map(|number| observed.node_of(**number));
        let advice = nodes.find(|node| node.is_long_away(now)).map_or("", |node| node.advice(now));
        return wait(format!("waiting for {} to stop{advice}", list(&names)));
    }
    let place = match &it.backup {
        Some(backup) => format!("in backup {} (revision {})", backup.id, backup.revision),
        None => "on the members' volumes".into(),
    };
    let message = format!("hibernated: all data is {place}; set spec.hibernated: false to resume");
    Plan::wait(Phase::Hibernated, Requeue::AtRest, message)
}

/// Whether enough voters are left to take writes, also if none answers the operator.
fn may_have_quorum(observed: &Observed) -> bool {
    let voters = || observed.record.members.iter().filter(|(_, seen)| seen.voter);
    let stays = |number: &u32| observed.pods.get(number).is_some_and(|pod| !pod.terminating);
    voters().filter(|(number, _)| stays(number)).count() >= quorum(voters().count())
}
