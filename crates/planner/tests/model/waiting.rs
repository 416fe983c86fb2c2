//! When it is right to wait for a person. All nodes are back by then, and nothing more happens by itself.

use planner::{BackupRef, Phase, Plan};

use crate::archive::Backup;
use crate::etcd::{Etcd, is_alive};
use crate::world::{Source, Stage, UNMANAGED, World};

/// Whether a cluster that is not what the spec asks for can do nothing but wait.
pub(crate) fn is_right(world: &World, plan: &Plan) -> bool {
    if plan.step.is_some() {
        return false;
    }
    match plan.phase {
        // Only a person can say what happens to an unmanaged member.
        _ if has_unmanaged(world) => true,
        Phase::NoQuorum if !world.spec.has_backups => world.may_hold_data(),
        Phase::NoQuorum => status_has_other_voters(world),
        Phase::QuorumLost if !world.spec.has_backups => true,
        Phase::QuorumLost | Phase::Recovering => {
            a_survivor_does_not_report(world) || saved_backup_is_gone(world)
        }
        Phase::Unrecoverable => nothing_is_left(world),
        // There is nothing to take over any more.
        Phase::Failed if world.spec.adopts() => world.etcd.is_empty(),
        Phase::Failed => world.spec.source == Some(Source::Damaged),
        _ => false,
    }
}

/// Whether a person added a member by hand.
pub(crate) fn has_unmanaged(world: &World) -> bool {
    !world.spec.adopts() && world.home().is_some_and(|home| home.member(UNMANAGED).is_some())
}

/// Whether the status has other voters than etcd. It may count a removed voter, or miss a new one, if the operator was
/// killed right after a removal, or twice while a member joined. Waiting loses no data then. A promotion that is
/// missing in the status is known, since the survivors report it.
fn status_has_other_voters(world: &World) -> bool {
    let voters: Vec<u32> =
        world.home().into_iter().flat_map(Etcd::voters).map(|voter| voter.number).collect();
    let recorded = &world.status.members;
    let is_removed = |(number, voter): (&u32, &bool)| *voter && !voters.contains(number);
    recorded.iter().any(is_removed) || voters.iter().any(|number| !recorded.contains_key(number))
}

/// Whether a member that may hold data does not report its revision. Only a person can declare it lost.
fn a_survivor_does_not_report(world: &World) -> bool {
    let first = world.status.restore.as_ref().map_or(u32::MAX, |restore| restore.first);
    world.pods.range(..first).any(|(number, pod)| {
        let member = world.home().and_then(|home| home.member(*number));
        let reports = member.is_some_and(|member| member.started) && is_alive(&world.pods, *number);
        let may_hold = matches!(pod.stage, Stage::Running | Stage::Crashing);
        may_hold && !reports
    })
}

/// Whether there is neither a survivor nor an intact backup with enough data.
fn nothing_is_left(world: &World) -> bool {
    let numbers = world.home().map_or_default(Etcd::numbers);
    let saved = saved(world);
    let holds_enough = |backup: &Backup| {
        let backup = backup.reference();
        saved.is_none_or(|saved| {
            backup.cluster_id == saved.cluster_id && backup.revision >= saved.revision
        })
    };
    let mut usable = world.archive.backups.iter().filter(|backup| !backup.is_damaged);
    !numbers.into_iter().any(|number| world.is_left(number)) && !usable.any(holds_enough)
}

/// Whether the backup was deleted that allows the deletion of a survivor.
fn saved_backup_is_gone(world: &World) -> bool {
    saved(world).is_some_and(|saved| world.archive.backup(&saved.id).is_none())
}

/// The backup of a survivor in the recorded recovery.
fn saved(world: &World) -> Option<&BackupRef> {
    match &world.status.restore.as_ref()?.stage {
        planner::RestoreStage::Restoring { saved, .. } => saved.as_ref(),
        planner::RestoreStage::Saving { .. } => None,
    }
}
