//! Checks the operator's actions against the real state, not against what the operator read.

use planner::{Phase, Plan, PodRole, RecordChange, RestoreCause, Step};

use crate::archive::Backup;
use crate::etcd::{Etcd, is_alive};
use crate::history::{Breach, Event};
use crate::view::View;
use crate::world::{Source, Stage, World, is_unmanaged};

impl World {
    /// Whether fewer voters than a quorum may still hold their data.
    pub(crate) fn is_lost(&self, etcd: &Etcd) -> bool {
        let left = etcd.voters().filter(|voter| self.is_left(voter.number)).count();
        left < planner::quorum(etcd.voters().count())
    }

    /// Whether this member's data may still exist, and the operator can know that. A member that joined and vanished
    /// from an unreachable node before the status named it has left no trace.
    fn is_known_and_left(&self, number: u32) -> bool {
        let is_seen = !is_unmanaged(number) && self.pods.contains_key(&number);
        let is_recorded = self.status.members.contains_key(&number)
            || self.status.unmanaged.contains_key(&number);
        (is_seen || is_recorded) && self.is_left(number)
    }

    /// Checks that a healthy voter with a volume is removed only if there is one too many, and a stuck one only if its
    /// successor has a place. The operator is not to blame for what changed after it read.
    pub(crate) fn check_removal(&mut self, view: &View, plan: &Plan) {
        let Some(Step::RemoveMember { number, .. }) = plan.step else { return };
        let Some(home) = self.home() else { return };
        let is_healthy = is_alive(&view.pods, number) && is_alive(&self.pods, number);
        let is_needed = home.voters().count() <= view.spec.size
            && home.voters().any(|voter| voter.number == number);
        if is_healthy && is_needed && self.is_on_volume(number) {
            self.history.breach(Breach::LeftTooEarly);
        }
        let has_place = view.pods.values().any(|pod| pod.stage == Stage::Gated && !pod.marked);
        if view.stuck == Some(number) && is_needed && self.is_on_volume(number) && !has_place {
            self.history.breach(Breach::LeftWithoutPlace);
        }
    }

    /// Checks that a recovery that needs an approval has one for exactly these lost members.
    pub(crate) fn check_decision(&mut self, view: &View, plan: &Plan) {
        if plan.phase == Phase::Unrecoverable {
            self.history.note(Event::Unrecoverable);
        }
        let Some(Step::SaveRecord(RecordChange::Restore(restore))) = &plan.step else { return };
        let RestoreCause::Recovery(recovery) = restore.cause else { return };
        if recovery == view.status.recoveries {
            return;
        }
        if view.status.restore.is_some() {
            self.history.note(Event::BegunAgain);
        }
        if !view.spec.is_manual {
            return;
        }
        if view.approved == Some(view.gone(self).join(",")) {
            self.history.note(Event::Approved);
        } else {
            self.history.breach(Breach::Unapproved);
        }
    }

    /// Checks the data of a first member that is about to be created.
    pub(crate) fn check_first_member(&mut self, role: &PodRole) {
        let PodRole::Restored(id) = role else {
            let is_seed = *role == PodRole::Seed;
            let has_source = self.spec.source.is_some() || self.spec.adopts();
            if is_seed && (self.status.served.is_some() || has_source) {
                self.history.breach(Breach::SeededAgain);
            }
            return;
        };
        let home = self.home_seed();
        if id == Source::ID && home.is_some() && !self.archive.backups.is_empty() {
            self.history.breach(Breach::OlderRestored);
        }
        let members = home.and_then(|seed| self.etcd.get(&seed)).map(Etcd::numbers);
        // A restore in place keeps the old volumes, but no etcd may run on them.
        let is_kept = |number| self.status.in_place.is_some() && !self.may_run(number);
        if members.into_iter().flatten().any(|n| self.is_known_and_left(n) && !is_kept(n)) {
            self.history.breach(Breach::CreatedTooEarly);
        }
        let in_place = self.status.in_place.as_ref().filter(|it| it.failure.is_none());
        let origin = self.status.undone.as_ref().map(|(origin, _)| origin);
        let is_undone = self.archive.backup(id).is_some_and(|backup| self.is_undone(*backup));
        if is_undone && origin.is_some_and(|origin| origin.id != *id) {
            self.history.breach(Breach::Resurrected);
        }
        if in_place.is_none_or(|it| it.target.id != *id) && self.is_older(id, home) {
            self.history.breach(Breach::OlderRestored);
        }
    }

    /// Whether this backup is from before a restore in place.
    pub(crate) fn is_undone(&self, backup: Backup) -> bool {
        self.status.undone.as_ref().is_some_and(|(_, last)| i64::from(backup.revision) <= *last)
    }

    /// Whether this backup holds less than the deleted survivors did. Without any, whether it is older than another
    /// backup that was not refused.
    fn is_older(&self, id: &str, home: Option<u32>) -> bool {
        let Some(chosen) = self.archive.backup(id) else { return false };
        if let Some((cluster, revision)) =
            self.history.deleted_data.filter(|deleted_data| Some(deleted_data.0) == home)
        {
            return chosen.cluster != cluster || chosen.revision < revision;
        }
        let is_refused = |number: u8| self.history.refused & (1 << number) != 0;
        let newer = self.archive.backups.iter().filter(|other| other.number > chosen.number);
        newer
            .filter(|other| other.revision > chosen.revision || other.cluster != chosen.cluster)
            .any(|other| !is_refused(other.number) && !self.is_undone(*other))
    }

    /// Checks the deletion of a pod or a volume. The operator is not to blame for a backup or a quorum that vanished after it read.
    pub(crate) fn check_deletion(&mut self, number: u32, faults: u8) {
        let Some(seed) = self.status.served else { return };
        let Some(home) = self.etcd.get(&seed) else { return };
        let Some(member) = home.member(number) else { return };
        let is_whole = home.is_frozen && self.archive.stored(seed) >= Some(home.committed);
        let left = home.voters().filter(|voter| self.is_known_and_left(voter.number)).count();
        let has_quorum = left >= planner::quorum(home.voters().count());
        if has_quorum && !is_whole || !self.spec.has_backups {
            if !member.learner {
                self.history.breach(Breach::DataDeleted);
            }
            return;
        }
        if !self.is_left(number) {
            return;
        }
        let revision = member.revision;
        if self.archive.stored(seed) < Some(revision) {
            if self.budget.faults() == faults {
                self.history.breach(Breach::SurvivorDeleted);
            }
            return;
        }
        let before = self
            .history
            .deleted_data
            .filter(|deleted_data| deleted_data.0 == seed)
            .map_or(0, |deleted_data| deleted_data.1);
        self.history.deleted_data = Some((seed, before.max(revision)));
        self.history.note(Event::SurvivorGone);
    }
}
