//! Judges how a cluster with a stuck member ends, by what is true in the world and not by the planner's reasons.

use jiff::SignedDuration;
use planner::{Exception, PodState, Prospect, Step};

use crate::convergence::is_as_wanted;
use crate::etcd::is_alive;
use crate::trial::{Data, Lasting, Room, Trial};
use crate::view::{REPLACE_AFTER, now};
use crate::world::{Stage, is_unmanaged};

/// The shortest time between two rounds. The time grows while nothing happens.
const TICK: SignedDuration = SignedDuration::from_secs(10);
/// After this time without progress the cluster stays as it is. Every deadline has long passed.
const PATIENCE: SignedDuration = SignedDuration::from_hours(2);
/// More rounds than any trial that ends needs.
const ROUNDS: usize = 1_000;
/// More new pods than a rollout, a resize and all attempts at healing need together.
const MOST_NEW_PODS: u32 = 20;
/// The rounds in which a pod fails, is deleted and is created again on its volume.
const RETURN_ROUNDS: usize = 4;

/// The right ends of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Verdict {
    Healed,
    Kept(Exception),
    /// Each new pod ends before it becomes a member. Like a `ReplicaSet`, the operator then creates another.
    PodsAreRetried,
}

impl Trial<'_> {
    /// Runs the trial to its end. The error says what is wrong with that end, or with a step.
    pub(crate) fn verdict(&mut self) -> Result<Verdict, String> {
        let mut progress = self.now;
        for _ in 0..ROUNDS {
            let before = (self.world.status.clone(), self.world.etcd.clone());
            let is_at_rest = self.round()?;
            if self.world.history.breaches != 0 {
                return Err(format!("breaches of safety: {:#b}", self.world.history.breaches));
            }
            if is_at_rest && self.is_healed() {
                return Ok(Verdict::Healed);
            }
            if self.world.status.next_number > self.first_new + MOST_NEW_PODS {
                return self.judge_retries();
            }
            if (&self.world.status, &self.world.etcd) != (&before.0, &before.1) {
                progress = self.now;
            }
            self.check_clock()?;
            if self.is_disturbed() {
                self.wait(TICK);
                progress = self.now;
                continue;
            }
            let waited = self.now.duration_since(progress);
            if waited > PATIENCE {
                return self.judge_exceptions();
            }
            self.wait(TICK.max(waited / 4));
        }
        Err("the cluster never comes to rest".into())
    }

    /// Checks that a voter whose data may be sound gets its time, and keeps its volume until its successor can run.
    pub(crate) fn check_step(&self, step: &Step) -> Result<(), String> {
        let case = self.case;
        if let Step::DeletePod { number } | Step::DeleteVolume { number } = *step
            && number == case.number
            && case.data == Data::Foreign
        {
            return Err("another cluster's data is deleted".into());
        }
        let Step::RemoveMember { number, .. } = *step else { return Ok(()) };
        let Some(home) = self.world.home() else { return Ok(()) };
        let managed = home.members.iter().filter(|member| !is_unmanaged(member.number));
        let is_needed = managed.count() <= self.world.spec.size
            && home.voters().any(|voter| voter.number == number);
        let is_lost = case.symptom.is_known_loss() || case.data == Data::Corrupt;
        if !is_needed || !self.world.is_on_volume(number) || number == case.number && is_lost {
            return Ok(());
        }
        let symptom = &case.symptom;
        let is_unharmed = |number: &u32| {
            let is_gated = symptom.state == Some(PodState::Gated) && !symptom.unpublished;
            !self.stuck.contains_key(number) || is_gated && symptom.has_working_node()
        };
        let mut new =
            self.world.pods.iter().filter(|(it, _)| !self.is_member(**it) && is_unharmed(it));
        let can_run = new.any(|(_, pod)| pod.stage != Stage::Pending && !pod.terminating);
        if is_alive(&self.world.pods, number) {
            Err("a healthy voter with a volume is removed".into())
        } else if case.data != Data::Sound
            || self.world.pods.contains_key(&number)
                && self.stuck.contains_key(&number)
                && symptom.takes_part()
        {
            Err("a voter is removed although an exception applies".into())
        } else if self.watched < REPLACE_AFTER {
            Err("a voter is removed before its deadline".into())
        } else if !can_run && self.healing.volume_given_up != Some(number) {
            Err("a volume is given up although no successor can run".into())
        } else {
            Ok(())
        }
    }

    /// Checks that no disturbance takes back time that was counted. A reading after a moment without a quorum counts
    /// nothing, so the clock may be slower than the truth by a third.
    fn check_clock(&self) -> Result<(), String> {
        let number = self.case.number;
        let votes =
            self.world.home().is_some_and(|home| home.voters().any(|it| it.number == number));
        let has_always_been_down =
            self.stuck.get(&number) == Some(&now()) && !self.case.symptom.answers;
        let counted = self.healing.outages.get(&number).map(|it| self.now.duration_since(it.since));
        match counted.filter(|_| votes && has_always_been_down) {
            Some(counted) if counted > self.watched => {
                Err("the clock counts time that nobody watched".into())
            }
            Some(counted) if counted + TICK < self.watched * 2 / 3 => {
                Err("the clock loses time".into())
            }
            _ => Ok(()),
        }
    }

    /// Whether the cluster is what the spec asks for, apart from leftovers that cannot or must not be deleted.
    fn is_healed(&self) -> bool {
        let symptom = &self.case.symptom;
        let is_harmless = symptom.is_running()
            && symptom.has_working_node()
            && !symptom.terminating
            && !symptom.shutting_down;
        let mut world = self.world.clone();
        if self.stays_for_ever() && !self.is_member(self.case.number) {
            world.pods.remove(&self.case.number);
            world.volumes.remove(&self.case.number);
        }
        // A PVC that is being deleted gets no mark.
        for volume in world.volumes.values_mut().filter(|volume| volume.terminating) {
            volume.holds = world.status.served;
        }
        (is_harmless || !self.has_stuck_member()) && is_as_wanted(&world)
    }

    fn has_stuck_member(&self) -> bool {
        self.stuck.keys().any(|number| self.is_member(*number))
    }

    /// Whether the first stuck pod keeps its node and its volume whatever the operator does.
    fn stays_for_ever(&self) -> bool {
        self.is_undeletable(self.case.number) || self.case.data == Data::Foreign
    }

    fn judge_retries(&self) -> Result<Verdict, String> {
        let ends_at_once =
            self.case.lasting == Lasting::EveryPod && !self.case.symptom.may_still_join();
        let has_joined =
            (self.first_new..self.world.status.next_number).any(|it| self.is_member(it));
        if ends_at_once && !has_joined {
            Ok(Verdict::PodsAreRetried)
        } else {
            Err("members are replaced without end".into())
        }
    }

    fn judge_exceptions(&mut self) -> Result<Verdict, String> {
        let kept = |prospect: &Prospect| match *prospect {
            Prospect::Kept(exception) => Some(exception),
            Prospect::ReplacedAt(_) | Prospect::Removed | Prospect::Succeeded => None,
        };
        // A pod that has just failed again has a deadline of its own, until it is recreated.
        for _ in 0..RETURN_ROUNDS {
            let exceptions: Vec<Exception> = self.prospects().iter().filter_map(kept).collect();
            if let Some(first) = exceptions.first() {
                return match exceptions.iter().find(|exception| !self.justifies(**exception)) {
                    Some(wrong) => Err(format!("{wrong:?} is named without a reason")),
                    None if *first == Exception::OwnVolume && !self.is_asked => {
                        Err("only the user can decide, and there is no question".into())
                    }
                    None => Ok(Verdict::Kept(*first)),
                };
            }
            self.wait(TICK);
            self.round()?;
        }
        Err("the cluster does not reach its spec, and no exception is named".into())
    }

    fn justifies(&self, exception: Exception) -> bool {
        let symptom = &self.case.symptom;
        match exception {
            Exception::OwnChange => {
                let recreating = self.world.status.rollout.as_ref().and_then(|it| it.recreating);
                matches!(symptom.state, Some(PodState::CrashLooping(_)))
                    && recreating.is_some_and(|number| self.stuck.contains_key(&number))
            }
            Exception::OwnAccess => {
                // An evicted member answers while it waits for the stuck one to take its place.
                let is_evicted = self.world.pods.values().any(|pod| pod.shutting_down.is_some());
                symptom.takes_part() && self.has_stuck_member() || is_evicted
            }
            Exception::UserEdit => {
                symptom.state == Some(PodState::Unlabelled) && self.has_stuck_member()
            }
            Exception::DisputedData => match self.case.data {
                Data::Sound | Data::Corrupt => false,
                Data::Disputed => self.is_member(self.case.number),
                Data::Foreign => true,
            },
            Exception::NoPlace => self.has_no_place(),
            Exception::OwnVolume => {
                let is_ignored = matches!(
                    self.case.room,
                    Room::TightQuota { answers: false } | Room::FewVolumes { answers: false }
                );
                is_ignored && self.world.spec.has_volumes()
            }
            Exception::Unmanaged => {
                self.world.home().is_some_and(|home| home.numbers().into_iter().any(is_unmanaged))
            }
        }
    }

    fn has_no_place(&self) -> bool {
        let has_no_room = match self.case.room {
            Room::SpareNode => false,
            Room::FreedNode => !self.world.has_free_node() && self.stays_for_ever(),
            Room::NoNode | Room::Refused => true,
            Room::TightQuota { .. } | Room::FewVolumes { .. } => self.stays_for_ever(),
        };
        let votes = |number: u32| {
            self.world.home().is_some_and(|home| home.voters().any(|it| it.number == number))
        };
        // The first stuck member may have been a new one too.
        let attempts: Vec<u32> = self.affected.iter().copied().filter(|it| !votes(*it)).collect();
        let is_left = |number: u32| self.is_member(number) || self.world.pods.contains_key(&number);
        has_no_room || matches!(*attempts, [_, _, .., last] if is_left(last))
    }
}
