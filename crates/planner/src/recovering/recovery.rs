//! The quorum is lost for good: decides from which data the cluster is restored.
//!
//! With survivors, the data of the one that holds the most is stored and restored. Without survivors, the newest backup
//! is restored. A cluster without a backup of its own is restored from the one that it began with. If there is none,
//! nothing is changed. The recovery is recorded, and `restore` goes on from there.
//!
//! A survivor has no `position`, and counts as `unreachable`, if it does not answer or still sees a leader. An
//! unmanaged member may hold data until the user declares it lost.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::members::authentication;
use crate::members::cluster_view::has_volume;
use crate::members::descriptions::{Awaited, describe_members};
use crate::members::quorum_loss::{NO_RESTORE, QuorumLoss};
use crate::members::unmanaged::Approval;
use crate::recovering::unusable_backups;
use crate::values::backups::{Archive, BackupRef, RestoreSource};
use crate::values::desired::{Desired, QuorumLossPolicy};
use crate::values::input::Input;
use crate::values::observed::{MemberPod, Observed};
use crate::values::plan::{Phase, Plan, RecordChange, Requeue, Step};
use crate::values::question::{Question, Subject, resolve_command};
use crate::values::record::{Restore, RestoreCause, RestoreStage};

/// Records a recovery, or says what it waits for. A recovery whose plan no longer works also starts over here. That is
/// safe, because whatever it has deleted is in a backup.
pub(crate) fn begin(input: &Input, loss: &QuorumLoss) -> Plan {
    let Input { desired, observed, .. } = input;
    let message = loss.message(desired);
    let wait =
        |why: String| Plan::wait(Phase::QuorumLost, Requeue::Later, format!("{message}; {why}"));
    // `loss` is inferred from the status, the pods and the volumes. A quorum that answers overrules it, if it is
    // known to be this cluster's: another cluster's pod may have taken over a member's IP address.
    if observed.trusted_membership().is_ok() {
        return wait("but a quorum still answers, so nothing is done".into());
    }
    match &observed.archive {
        Archive::NoPolicy => {
            let question = unmanaged_question(input, loss).filter(|_| loss.survivors.is_empty());
            return Plan { question, ..without_policy(input, loss) };
        }
        Archive::Unknown(why) => {
            let when = "the recovery starts once the backup sidecar answers";
            let name = &desired.cluster.name;
            return wait(format!(
                "{when} ({why}); if that takes minutes, check the pod of Deployment {name}-backup-sidecar"
            ));
        }
        Archive::Diverged => return Plan::wait_for_history(Phase::QuorumLost, &desired.cluster),
        Archive::Known { .. } => {}
    }
    // One survivor that answers is enough to begin, because the first stage only backs it up. Deleting and restoring
    // wait for the others. `with_most_data` returns one that answers, if there is any.
    let can_begin = match loss.with_most_data() {
        Some(survivor) => survivor.position.is_some(),
        None => !loss.unmanaged.are_left(),
    };
    if !can_begin {
        return Plan {
            question: unmanaged_question(input, loss),
            ..wait_for_survivors(input, loss)
        };
    }
    let Some((stage, how)) = first_stage(input, loss) else {
        return without_backup(input, &message);
    };
    if let Some(why) = why_stage_must_wait(observed, &stage) {
        return wait(why);
    }
    if let Some(why) = why_approval_is_needed(desired, loss) {
        let request = format!("the recovery needs your approval, because {why}");
        // The answer overwrites the annotation, so it must repeat the members that are already declared lost.
        let given_up: Vec<_> =
            gone_names(desired, loss).chain(loss.unmanaged.declared_names()).collect();
        let question = Question {
            subject: Subject::Recovery,
            problem: format!("{message}; {request}"),
            effect: how,
            gives_up: lost_writes(loss, &stage),
            approval: given_up.join(","),
        };
        let plan = wait(format!("{request}: run {}", resolve_command(&desired.cluster)));
        return Plan { question: Some(question), ..plan };
    }
    let Some(step) = record_recovery(observed, stage) else {
        return wait("all member numbers are used up".into());
    };
    Plan::act(Phase::Recovering, step, format!("{message}; recovering: {how}"))
}

/// Adds the question about unmanaged members to the waits before and after [`begin`], which has its own questions.
pub(crate) fn with_question(input: &Input, plan: Plan) -> Plan {
    let Input { desired, observed, .. } = input;
    let restore = observed.record.restore.as_ref();
    let first = restore.map_or(NO_RESTORE, |restore| restore.first);
    let loss = QuorumLoss::of(desired, observed, first);
    let question = match (plan.phase, restore.map(|restore| &restore.stage)) {
        _ if plan.step.is_some() => None,
        // Only `begin` waits in this phase.
        (Phase::QuorumLost, _) => return plan,
        (Phase::NoQuorum, _) if loss.knows_voters() => unmanaged_question(input, &loss),
        // The survivors are stored, and are deleted before the restored member is created.
        (Phase::Recovering, Some(RestoreStage::Restoring { .. }))
            if observed.pods.range(first..).all(|(_, pod)| pod.is_about_to_end()) =>
        {
            unmanaged_question(input, &loss)
        }
        _ => None,
    };
    Plan { question: question.or(plan.question), ..plan }
}

/// Asks whether the unmanaged members that are left are lost. The answer also names the managed voters that are gone,
/// so that it approves the recovery too.
fn unmanaged_question(input: &Input, loss: &QuorumLoss) -> Option<Question> {
    let names = loss.unmanaged.are_left().then(|| loss.unmanaged.names().join(", "))?;
    let problem = format!(
        "no quorum answers; the operator did not add {names}, and cannot check the data there"
    );
    let of_survivors =
        loss.survivors.iter().filter_map(|survivor| Some(survivor.position?.revision));
    let stored = input.observed.archive.newest(&refused_ids(&input.observed));
    let kept = match of_survivors.chain(stored.map(|backup| backup.revision)).max() {
        Some(revision) => {
            format!("the other members and the backups reach at least revision {revision}")
        }
        None => "no other copy of the data is known now".to_owned(),
    };
    let given_up: Vec<_> =
        gone_names(&input.desired, loss).chain(loss.unmanaged.all_names()).collect();
    Some(Question {
        subject: Subject::Recovery,
        problem,
        effect: format!(
            "the operator stops waiting for {names}; if no majority is left then, it recovers the cluster from the \
             member with the most data, or else from the newest backup"
        ),
        gives_up: format!("all writes that exist only on {names}; {kept}"),
        approval: given_up.join(","),
    })
}

pub(crate) fn gone_names(desired: &Desired, loss: &QuorumLoss) -> impl Iterator<Item = String> {
    loss.gone.iter().map(|number| desired.cluster.member(*number))
}

/// What a recovery that begins with this stage gives up.
fn lost_writes(loss: &QuorumLoss, stage: &RestoreStage) -> String {
    let writes = match stage {
        RestoreStage::Saving { .. } => {
            let position = loss.with_most_data().and_then(|survivor| survivor.position);
            let revision = position.unwrap_or_default().revision;
            format!("any writes after revision {revision} that only the lost members had")
        }
        RestoreStage::Restoring { backup, .. } => format!(
            "all writes after revision {} ({:.0}) that are not in a change log",
            backup.revision, backup.finished
        ),
    };
    if loss.is_presumed {
        return format!("{writes}; if the deleted pods still run, two clusters will accept writes");
    }
    writes
}

/// Waits while members may hold data, but none of them answers.
fn wait_for_survivors(input: &Input, loss: &QuorumLoss) -> Plan {
    let unreachable: Vec<u32> = loss.unreachable().collect();
    let why = why_wait_for_members(input, loss, &unreachable, "any backup").unwrap_or_default();
    Plan::wait(Phase::QuorumLost, Requeue::Later, format!("quorum is lost, and {why}"))
}

/// Says which members may have newer data `than` a backup, and what the user can do. Unmanaged members come first,
/// because a question is open for them. `None` if no member is awaited.
pub(crate) fn why_wait_for_members(
    input: &Input,
    loss: &QuorumLoss,
    unreachable: &[u32],
    than: &str,
) -> Option<String> {
    let &Input { ref desired, ref observed, now, .. } = input;
    let Awaited { members, remedy } = loss.unmanaged.awaited(desired).or_else(|| {
        let awaited = describe_members(desired, observed, unreachable)?;
        let remedy = authentication::advice(desired, observed, unreachable).or(awaited.remedy);
        Some(Awaited { remedy, ..awaited })
    })?;
    let remedy = match &remedy {
        _ if !loss.unmanaged.are_left()
            && unreachable.iter().all(|it| is_ending_normally(observed, *it, now)) =>
        {
            "this wait ends by itself"
        }
        Some(remedy) => remedy,
        None => "to declare one lost, follow docs/runbook.md#declare-data-lost",
    };
    Some(format!(
        "the recovery waits for {members}, which may have newer data than {than}; {remedy}"
    ))
}

/// Whether the member should soon count as gone without a person's help: its pod was deleted, its data goes with the
/// pod, and its node has not been away for long.
fn is_ending_normally(observed: &Observed, number: u32, now: Timestamp) -> bool {
    let pod = observed.pods.get(&number);
    let is_ending = pod.is_none_or(MemberPod::is_about_to_end);
    // A volume that stays holds the data until a person deletes it. A member that is `still_running` answers although
    // its pod is gone.
    let has_data_left = has_volume(observed, number) || observed.still_running.contains(&number);
    let is_late = observed.node_of(number).is_some_and(|node| node.is_long_away(now));
    is_ending && !has_data_left && !is_late
}

/// Chooses how the recovery starts, and describes that for the status. `None` if there is neither a survivor nor a
/// backup.
fn first_stage(input: &Input, loss: &QuorumLoss) -> Option<(RestoreStage, String)> {
    let Input { desired, observed, .. } = input;
    if let Some(survivor) = loss.with_most_data() {
        let how = format!(
            "the data of {} (up to revision {}) is backed up, and the cluster is restored from that backup",
            desired.cluster.member(survivor.number),
            survivor.position.unwrap_or_default().revision
        );
        return Some((RestoreStage::Saving { survivor: survivor.number, order: 0 }, how));
    }
    let (backup, which) = match observed.archive.newest(&refused_ids(observed)) {
        Some(newest) => (newest, "the newest backup"),
        None => (original_backup(input)?, "its original backup"),
    };
    let how = format!(
        "the cluster is restored from {which} {} (finished {:.0}) and any change log{}",
        backup.id,
        backup.finished,
        unusable_backups::skipped_message(&observed.archive, Some(backup))
    );
    // `saved` would be the backup of a survivor's data.
    Some((RestoreStage::Restoring { backup: backup.clone(), saved: None }, how))
}

/// Returns why the stage's backup must not be restored yet: a newer backup may be intact, but cannot be read.
fn why_stage_must_wait(observed: &Observed, stage: &RestoreStage) -> Option<String> {
    match stage {
        RestoreStage::Restoring { backup, .. } => {
            unusable_backups::why_must_wait(&observed.archive, Some(backup))
        }
        // This stage only backs up a survivor, and has chosen no backup to restore yet.
        RestoreStage::Saving { .. } => None,
    }
}

/// The backup that this cluster got its data from, by `spec.restore`, a copy of a running etcd or a restore in place.
/// `None` if the cluster has backups of its own. If these cannot be restored, only a person may decide to go back that
/// far.
fn original_backup(Input { desired, observed, source, .. }: &Input) -> Option<&BackupRef> {
    let RestoreSource::Found { backup } = source else { return None };
    let has_none = observed.archive.backups().is_empty()
        && unusable_backups::newer_unusable(&observed.archive, None).count() == 0;
    // A refused backup is either one of its own or the original one, which must not be tried again.
    let is_only_backup = has_none && refused_ids(observed).is_empty();
    // `from_backup` says that the cluster got its data in one of those three ways.
    (is_only_backup && desired.from_backup).then_some(backup)
}

/// Plans for a cluster without a survivor or a usable backup: waits if a backup may still turn up, and otherwise
/// reports it as unrecoverable.
fn without_backup(Input { observed, source, .. }: &Input, message: &str) -> Plan {
    let skipped = unusable_backups::skipped_message(&observed.archive, None);
    if let Some(why) = unusable_backups::why_must_wait(&observed.archive, None) {
        return Plan::wait(Phase::QuorumLost, Requeue::Later, format!("{message}; {why}"));
    }
    match source {
        RestoreSource::Unresolved(why) => Plan::wait(
            Phase::QuorumLost,
            Requeue::Later,
            format!("{message}; looking for the backup that the cluster was created from: {why}"),
        ),
        RestoreSource::Missing(why) => {
            unrecoverable(&format!("{message}, and there is no backup{skipped}; {why}"))
        }
        // Nothing more can turn up. The first three values offer no backup to restore, and `original_backup` has
        // already ruled out a `Found` one.
        RestoreSource::None
        | RestoreSource::ToFreeze(_)
        | RestoreSource::Before(_)
        | RestoreSource::Found { .. } => {
            unrecoverable(&format!("{message}, and there is no backup{skipped}"))
        }
    }
}

/// Returns the step that records the recovery. `None` if the member numbers are used up.
pub(crate) fn record_recovery(observed: &Observed, stage: RestoreStage) -> Option<Step> {
    let first = observed.next_number()?;
    let cause = RestoreCause::Recovery(observed.record.recoveries.saturating_add(1));
    let mut refused = refused_ids(observed);
    if let RestoreStage::Restoring { backup, .. } = &stage {
        // Record the newer backups that are skipped as unusable, so that the status lists them.
        refused.extend(unusable_backups::skipped_ids(&observed.archive, backup));
    }
    Some(Step::SaveRecord(RecordChange::Restore(Restore { cause, first, stage, refused })))
}

/// The IDs of the backups that the recorded recovery could not restore, or has skipped as unusable.
pub(crate) fn refused_ids(observed: &Observed) -> BTreeSet<String> {
    observed.record.restore.as_ref().map_or_default(|restore| restore.refused.clone())
}

/// Whether the quorum is lost, and a person has yet to approve the recovery.
pub(crate) fn needs_approval(desired: &Desired, observed: &Observed) -> bool {
    let loss = QuorumLoss::of(desired, observed, NO_RESTORE);
    loss.is_lost() && why_approval_is_needed(desired, &loss).is_some()
}

/// `None` if the recovery is approved, or needs no approval.
fn why_approval_is_needed(desired: &Desired, loss: &QuorumLoss) -> Option<&'static str> {
    // The annotation must name exactly the lost managed voters. Names are never reused, so it approves no later loss.
    // Unmanaged members in it are ignored here.
    let wanted = loss.approval_value(desired);
    if Approval::of(desired).managed.is_some_and(|approved| approved == wanted) {
        return None;
    }
    match desired.quorum_loss {
        QuorumLossPolicy::Manual => Some("spec.recovery.quorumLoss is Manual"),
        QuorumLossPolicy::Automatic if loss.is_presumed => {
            Some("the operator cannot read nodes, so the deleted pods may still be running")
        }
        QuorumLossPolicy::Automatic => None,
    }
}

/// Tells the user what to do in a cluster without `spec.backup`. Nothing can be stored, so the survivors hold the only
/// copy and are kept.
fn without_policy(input: &Input, loss: &QuorumLoss) -> Plan {
    let (desired, message) = (&input.desired, loss.message(&input.desired));
    let Some(survivor) = loss.with_most_data() else {
        if loss.unmanaged.are_left() {
            return wait_for_survivors(input, loss);
        }
        return unrecoverable(&format!(
            "{message}, and there is no backup policy: if backups exist, set spec.backup to their location"
        ));
    };
    let member = desired.cluster.member(survivor.number);
    let save = desired.etcdctl(&member, &format!("snapshot save {member}.db"));
    let message = format!(
        "{message}; there is no backup policy, so nothing is deleted: save the data of {member} with {save}, then set \
         spec.backup to recover"
    );
    Plan::wait(Phase::QuorumLost, Requeue::Later, message)
}

/// There is nothing to restore. Nothing is deleted, and no empty cluster is started.
pub(crate) fn unrecoverable(why: &str) -> Plan {
    let message = format!(
        "{why}; nothing is deleted, and no member starts: follow docs/runbook.md#no-usable-backup"
    );
    Plan::wait(Phase::Unrecoverable, Requeue::Later, message)
}
