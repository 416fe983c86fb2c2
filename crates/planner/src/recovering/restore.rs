//! Restores a backup into a new first member, for `spec.restore` and after a lost quorum.
//!
//! Old pods are deleted first, one at a time. A survivor is deleted only while a backup holds all of its data. No
//! client reaches the first member before the restore is finished, so it may be recreated until then.
//!
//! The crate defines the [terms](crate#terms).

mod cleanup;
mod context;
mod refused_backup;
mod save_survivor;

use std::cmp::Reverse;

use crate::members::authentication;
use crate::recovering::restore::context::RestoreContext;
use crate::recovering::restore::save_survivor::SurvivorOrder;
use crate::recovering::unusable_backups;
use crate::running::{return_on_volume, rollout};
use crate::starting::create;
use crate::values::backups::RestoreSource;
use crate::values::desired::Desired;
use crate::values::input::Input;
use crate::values::observed::{MemberPod, Members, Membership, Observed, PodRole, PodState};
use crate::values::plan::{Phase, Plan, PodData, RecordChange, Requeue, Step};
use crate::values::record::{Restore, RestoreCause, RestoreStage};

/// Records which backup a new cluster is restored from, or waits until the operator has found it. If the source is a
/// running etcd, that may have to be frozen first.
pub(crate) fn begin(Input { observed, source, .. }: &Input) -> Plan {
    let wait = |phase, message| Plan::wait(phase, Requeue::Later, message);
    let backup = match source {
        // Neither value names a backup to restore. `Before` only suggests an alternative to an already recorded one.
        RestoreSource::None | RestoreSource::Before(_) => {
            return wait(Phase::Creating, "looking for the backup to restore".to_owned());
        }
        // The new cluster is to be a copy of a running etcd. That etcd must first be frozen or unfrozen.
        RestoreSource::ToFreeze(should_freeze) => {
            let why = if *should_freeze {
                "freezing the running etcd: it now refuses writes, so that the copy holds all of them"
            } else {
                "ending the freeze of the running etcd, because the copy no longer asks for one"
            };
            return Plan::act(Phase::Creating, Step::SetSourceFrozen(*should_freeze), why);
        }
        RestoreSource::Unresolved(why) => {
            return wait(Phase::Creating, format!("looking for the backup to restore: {why}"));
        }
        RestoreSource::Missing(why) => {
            let message = format!("no member starts, because the restore cannot begin: {why}");
            return wait(Phase::Failed, message);
        }
        RestoreSource::Found { backup } => backup.clone(),
    };
    let Some(first) = observed.next_number() else {
        return wait(Phase::Failed, "all member numbers are used up".to_owned());
    };
    let why = format!("recording that backup {} is being restored", backup.id);
    let stage = RestoreStage::Restoring { backup, saved: None };
    let record = Restore { cause: RestoreCause::Manual, first, stage, refused: [].into() };
    Plan::act(Phase::Creating, Step::SaveRecord(RecordChange::Restore(record)), why)
}

/// Continues a recorded restore. During a recovery, old members still restart on their volumes, and cancel it if they
/// regain their quorum. A restore in place prevents that by hiding their volumes from this function. `spec.restore`
/// creates a new cluster, which has no old members.
pub(crate) fn plan(input: &Input, restore: &Restore) -> Plan {
    let Input { desired, observed, .. } = input;
    let is_recovery = restore.cause != RestoreCause::Manual;
    if is_recovery && quorum_is_back(observed, restore) {
        let why = "the quorum is back: cancelling the recovery and removing what it created";
        return Plan::act(Phase::Healing, Step::SaveRecord(RecordChange::RecoveryCancelled), why);
    }
    if is_recovery && let Some(plan) = return_on_volume::without_quorum(input, restore.first) {
        return plan;
    }
    match &restore.stage {
        RestoreStage::Saving { survivor, order } => {
            let saving = SurvivorOrder { survivor: *survivor, order: *order };
            save_survivor::plan(input, restore, saving)
        }
        RestoreStage::Restoring { backup, saved } => {
            let saved = saved.as_ref();
            let plan = RestoreContext { input, restore, backup, saved }.plan();
            if is_no_longer_requested(desired, restore) { with_warning(plan) } else { plan }
        }
    }
}

/// Whether `spec.restore` was removed during the restore. The restore goes on, since an empty cluster would be worse.
fn is_no_longer_requested(desired: &Desired, restore: &Restore) -> bool {
    restore.cause == RestoreCause::Manual && !desired.from_backup
}

fn with_warning(plan: Plan) -> Plan {
    let message = format!(
        "{}; spec.restore was removed, but the restore continues: if it fails, set spec.restore again",
        plan.message
    );
    Plan { message, ..plan }
}

/// Whether the old members have a quorum again. They hold all acknowledged writes, since no client has reached the new
/// member.
fn quorum_is_back(observed: &Observed, restore: &Restore) -> bool {
    let is_old = |members: &Members| members.numbers().iter().any(|number| *number < restore.first);
    // There is a trusted membership only while a quorum answers. Unlike `observed.membership`, it excludes an answer
    // with another etcd cluster ID than the recorded one.
    observed.trusted_membership().is_ok_and(is_old)
}

impl<'a> RestoreContext<'a> {
    /// Takes the next step once the backup is recorded: checks that it is still the right one, deletes old pods,
    /// creates the first member, and waits until that answers.
    fn plan(self) -> Plan {
        let input = self.input;
        let first_member = self.first_member();
        let phase = self.phase();
        // If pods fail because of the spec's pod template, this records it, so that new pods get the last good one.
        let failed_template = || rollout::fail_template_without_quorum(input, phase);
        if let Some(plan) = failed_template()
            .or_else(|| self.follow_changed_spec())
            .or_else(|| self.switch_to_newer_backup())
        {
            return plan;
        }
        if let Some(plan) =
            cleanup::delete_pod_without_data(self, first_member.map(|(number, _)| number))
        {
            return plan;
        }
        let Some((number, pod)) = first_member else {
            return cleanup::remove_old_members(self).unwrap_or_else(|| self.create());
        };
        if let Some(members) = self.restored_membership(number) {
            return self.finish(number, pod, members.cluster_id);
        }
        if let PodState::RestoreRefused(why) = &pod.state {
            return refused_backup::plan(self, number, why);
        }
        // The restored data may have authentication enabled, so that the user must supply credentials.
        if let Some(plan) = authentication::wait_if_restored_member_refuses(
            &self.input.desired,
            &self.input.observed,
            number,
        ) {
            return plan;
        }
        match create::why_cannot_start(&self.input.desired, pod, input.now) {
            Some(why) => self.delete(number, why),
            None => self.wait(number, pod),
        }
    }

    /// Starts again when `spec.restore` asks for another backup. The pods of this restore are deleted first, one at a
    /// time, since no client has reached them. It is too late once the first member is marked: the cluster then counts
    /// as holding data (`Observed::has_served`), so the restore is finished with the recorded backup.
    fn follow_changed_spec(self) -> Option<Plan> {
        let observed = &self.input.observed;
        // The operator reports `None` while the recorded backup is still the one that the spec asks for. `Before` means
        // the same, and also names the preceding backup.
        let is_same_backup =
            matches!(self.input.source, RestoreSource::None | RestoreSource::Before(_));
        let mut new_pods = observed.pods.range(self.restore.first..);
        let is_marked = new_pods.clone().any(|(_, pod)| pod.marked);
        let is_recovery = self.restore.cause != RestoreCause::Manual;
        if is_recovery || is_same_backup || is_marked {
            return None;
        }
        let Some((&number, _)) = new_pods.find(|(_, pod)| !pod.is_about_to_end()) else {
            // `begin` replaces the record once the other backup is found. Pods that are still ending then count as old.
            return Some(begin(self.input));
        };
        let name = self.input.desired.cluster.member(number);
        let why = format!("deleting pod {name}, because spec.restore now asks for another backup");
        Some(Plan::act(self.phase(), Step::DeletePod { number }, why))
    }

    /// Switches a recovery to a newer backup than the recorded one, if one has appeared. Newer means a higher revision,
    /// or the same one and a later finish. With `saved` it never switches: the recorded backup then holds all data of
    /// the old members, or is the target of a restore in place.
    fn switch_to_newer_backup(self) -> Option<Plan> {
        let archive = &self.input.observed.archive;
        let may_switch = self.restore.cause != RestoreCause::Manual && self.saved.is_none();
        let newest = archive.newest(&self.restore.refused)?;
        // Backups of different clusters cannot be compared, so the recorded one must be in this cluster's list
        // (`holds`). It may instead belong to the cluster from which `spec.restore` created this one.
        let is_newer = archive.holds(self.backup) && newest.is_newer(self.backup);
        // `why_must_wait` objects if an even newer backup may be intact, but cannot be read.
        if !may_switch
            || !is_newer
            || unusable_backups::why_must_wait(archive, Some(newest)).is_some()
        {
            return None;
        }
        let why = format!(
            "recording that the newer backup {} is restored instead of {}{}",
            newest.id,
            self.backup.id,
            unusable_backups::skipped_message(archive, Some(newest))
        );
        let stage = RestoreStage::Restoring { backup: newest.clone(), saved: None };
        let step =
            Step::SaveRecord(RecordChange::Restore(Restore { stage, ..self.restore.clone() }));
        Some(Plan::act(self.phase(), step, why))
    }

    /// The number and the pod of this restore's first member. Of several, it prefers the one that has come furthest,
    /// because the others are deleted: a marked one, then one that answers, then the oldest.
    fn first_member(self) -> Option<(u32, &'a MemberPod)> {
        let is_from_backup =
            |pod: &MemberPod| pod.role == PodRole::Restored(self.backup.id.clone());
        let new_pods = self.input.observed.pods.range(self.restore.first..);
        let candidates = new_pods.filter(|(_, pod)| !pod.is_about_to_end() && is_from_backup(pod));
        let rank = |number, pod: &MemberPod| {
            (pod.marked, self.restored_membership(number).is_some(), Reverse(number))
        };
        candidates
            .map(|(&number, pod)| (number, pod))
            .max_by_key(|(number, pod)| rank(*number, pod))
    }

    /// The member list, if it comes from the restored member `number`: it has a new etcd cluster ID and no old member.
    fn restored_membership(self, number: u32) -> Option<&'a Members> {
        let Membership::Known(members) = &self.input.observed.membership else { return None };
        let numbers = members.numbers();
        let is_new = numbers.iter().all(|number| *number >= self.restore.first)
            && self.input.observed.record.cluster_id != Some(members.cluster_id);
        (is_new && numbers.contains(&number)).then_some(members)
    }

    /// Marks the pod, and then records that the restore is finished, which lets clients reach it. In that order, no
    /// client can write to an unmarked member, whose guard would not notice a loss of the data.
    fn finish(self, number: u32, pod: &MemberPod, cluster_id: u64) -> Plan {
        let name = self.input.desired.cluster.member(number);
        if !pod.marked {
            let why = format!("member {name} has started");
            return Plan::act(self.phase(), Step::MarkHasData { number }, why);
        }
        let why = format!("recording that {name} is serving the data of backup {}", self.backup.id);
        Plan::act(self.phase(), Step::FinishRestore { cluster_id, number }, why)
    }

    /// Creates the first member from the backup. `Creating` is replaced by this restore's phase, which is `Recovering`
    /// in a recovery. The phase `Failed` stays, which means that no member number is left.
    fn create(self) -> Plan {
        let backup = PodData::Backup(self.backup.clone());
        let plan = create::create(&self.input.desired, &self.input.observed, backup);
        let phase = if plan.phase == Phase::Creating { self.phase() } else { plan.phase };
        Plan { phase, ..plan }
    }

    fn delete(self, number: u32, why: &str) -> Plan {
        let name = self.input.desired.cluster.member(number);
        let why = format!("deleting pod {name}, whose data is in the backup: {why}");
        Plan::act(self.phase(), Step::DeletePod { number }, why)
    }

    fn wait(self, number: u32, pod: &MemberPod) -> Plan {
        let name = self.input.desired.cluster.member(number);
        let backup = &self.backup.id;
        let state = create::describe_pod(pod);
        let message = format!("waiting for the first member {name} from backup {backup}: {state}");
        Plan::wait(self.phase(), Requeue::Soon, message)
    }
}
