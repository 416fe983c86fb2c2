//! The second half of a hibernation or a restore in place: stops the members once their data is safe.
//!
//! The status records both as a [`Hibernation`]. If that has a `backup`, the cluster will depend on the backup, which
//! is therefore checked again before each member stops. Otherwise the data stays on the volumes.

use std::collections::BTreeSet;

use super::freeze::{accepts_writes, holds_all};
use super::purpose::Purpose;
use super::saving::save_again;
use crate::members::cluster_view::{ClusterView, has_volume};
use crate::members::descriptions::list;
use crate::values::backups::Archive;
use crate::values::input::Input;
use crate::values::node::NodeState;
use crate::values::observed::{Observed, quorum};
use crate::values::plan::{Phase, Plan, Requeue, Step};
use crate::values::record::Hibernation;

/// Stops the next member, or reports `Hibernated` once all have stopped. A restore in place takes that phase as the
/// sign to start restoring. `view` is `None` if no quorum answers.
pub(super) fn stop_members(
    input: &Input,
    hibernation: &Hibernation,
    purpose: Purpose,
    view: Option<&ClusterView<'_>>,
) -> Plan {
    let &Input { ref desired, ref observed, now, .. } = input;
    let wait = |why: String| purpose.wait(&why);
    let name = |number: &u32| desired.cluster.member(*number);
    let running =
        || observed.pods.iter().filter(|(_, pod)| !pod.is_about_to_end()).map(|(number, _)| number);
    if let Some(backup) = hibernation.backup.as_ref().filter(|_| running().next().is_some()) {
        // `holds` looks only at usable backups, so a damaged one counts as missing.
        let is_stored = observed.archive.holds(backup);
        // Without the sidecar's list of the store, the backup may still exist.
        let is_gone = matches!(observed.archive, Archive::Known { .. }) && !is_stored;
        // A person may have ended the freeze, so that clients have written since.
        // `accepts_writes` looks for a voter that answers and is not frozen. `holds_all` checks that the backup has
        // every write, and the present users and roles.
        let is_complete =
            |view: &ClusterView<'_>| !accepts_writes(view) && holds_all(view, hibernation, backup);
        // Without a `view`, the backup cannot be compared with etcd, so only the two checks below apply.
        if view.is_some_and(|view| is_gone || !is_complete(view)) {
            return save_again(
                observed,
                hibernation,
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
        // If no member confirms the freeze, a quorum that the operator cannot reach may be accepting writes that the
        // backup lacks.
        if observed.space.frozen.is_empty() && may_have_quorum(observed) {
            return wait("no member is stopped until one confirms that etcd is frozen".into());
        }
    }
    let may_stop = |number: &&u32| hibernation.backup.is_some() || has_volume(observed, **number);
    if let Some(number) = running().find(may_stop) {
        // A restore in place keeps the volumes, to return to them if it fails. `DeletePod` also deletes the volume,
        // whereas `RecreatePod` deletes only the pod. Creating the next pod is a separate step, which this function
        // never plans, so the member stays stopped. `image: None` leaves the image unchanged.
        let restore_needs_volume = has_volume(observed, *number) && purpose == Purpose::Restore;
        let (step, place) = match &hibernation.backup {
            Some(backup) if !restore_needs_volume => {
                (Step::DeletePod { number: *number }, format!("in backup {}", backup.id))
            }
            _ => (Step::RecreatePod { number: *number, image: None }, "on its volume".into()),
        };
        let why = format!(
            "{}: stopping {}, whose data is kept {place}",
            purpose.stopping(),
            name(number)
        );
        return Plan::act(purpose.phase(), step, why);
    }
    if let Some(number) = running().next() {
        return wait(format!(
            "{} keeps running, because its volume is being deleted and its data would be lost",
            name(number)
        ));
    }
    // A member without a pod may still run: its node is not ready, or its etcd still answers.
    let may_still_run = |number: &&u32| {
        let member = observed.record.members.get(*number);
        let is_away = member.is_some_and(|member| matches!(member.node, NodeState::Away(_)));
        is_away || observed.still_running.contains(*number)
    };
    let not_stopped: BTreeSet<&u32> =
        observed.pods.keys().chain(observed.record.members.keys().filter(may_still_run)).collect();
    if !not_stopped.is_empty() {
        let names: Vec<String> = not_stopped.iter().copied().map(name).collect();
        let mut nodes = not_stopped.iter().filter_map(|number| observed.node_of(**number));
        // If a node has not been ready for unusually long, tell the user how to declare it permanently off.
        let advice = nodes.find(|node| node.is_long_away(now)).map_or("", |node| node.advice(now));
        return wait(format!("waiting for {} to stop{advice}", list(&names)));
    }
    let place = match &hibernation.backup {
        Some(backup) => format!("in backup {} (revision {})", backup.id, backup.revision),
        None => "on the members' volumes".into(),
    };
    let message = format!("hibernated: all data is {place}; set spec.hibernated: false to resume");
    Plan::wait(Phase::Hibernated, Requeue::AtRest, message)
}

/// Whether enough voters of the last confirmed membership still have pods to accept writes, even if none answers the
/// operator.
fn may_have_quorum(observed: &Observed) -> bool {
    let voters = || observed.record.members.iter().filter(|(_, member)| member.voter);
    let stays = |number: &u32| observed.pods.get(number).is_some_and(|pod| !pod.is_about_to_end());
    voters().filter(|(number, _)| stays(number)).count() >= quorum(voters().count())
}
