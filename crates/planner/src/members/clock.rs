//! The one clock that measures how long members have been down. `deadline.rs` decides what follows from that.
//!
//! It counts only time in which the member could have been replaced: an operator was watching, a quorum served, and the
//! Cluster was not paused. After an outage of all nodes, the last one to return would otherwise lose its member.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use crate::values::healing::Outage;
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, Members, Observed, PodState, quorum};

/// After this time a healthy member has recovered. The kubelet resets its back-off after the same time.
const RECOVERED_AFTER: SignedDuration = SignedDuration::from_mins(10);

/// Reconciles are seconds apart while a member is down. For the rest of a longer gap, no operator was watching.
const LONGEST_GAP: SignedDuration = SignedDuration::from_mins(1);

/// How far a member has come. Its time starts again with each stage, so a slow join does not count against a voter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// Its pod has a node, and etcd does not list it yet.
    Waiting,
    /// It has no vote yet.
    Learner,
    /// It votes.
    #[default]
    Voter,
}

/// Why the operator restarts a member. In one outage, only a later variant counts as another restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restart {
    /// For a rollout or a move.
    Change,
    /// With a corrected or an earlier template or image.
    Correction,
}

/// The time that was counted for one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Downtime {
    /// The stage that it was counted in.
    pub stage: Stage,
    /// All of it.
    pub total: SignedDuration,
    /// The operator's last restart of the member in the present outage, and the part since then. It only delays a deadline
    /// by minutes, so it need not be recorded.
    pub restarted: Option<(Restart, SignedDuration)>,
    /// The part since its etcd first ran in the present outage. A hung etcd is restarted again and again, which gives it
    /// no more time.
    pub running: Option<SignedDuration>,
    /// The part since its node, or the last one that can use its volume, was deleted or declared out of service in the
    /// present outage.
    pub moving: Option<SignedDuration>,
    /// Since when it has been healthy again.
    pub healthy_since: Option<Timestamp>,
}

/// The downtimes of a cluster's members. The operator keeps them in the status, and continues from there after a restart.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    downtimes: BTreeMap<u32, Downtime>,
    /// The time of the last reading, unless the clock stood still then.
    counting_since: Option<Timestamp>,
}

impl Clock {
    /// Continues from these downtimes, by member number. The time until the first reading does not count.
    pub fn resume(downtimes: BTreeMap<u32, Downtime>) -> Self {
        Self { downtimes, counting_since: None }
    }

    /// The downtimes by member number, also of members that are healthy again but have not recovered yet.
    pub fn downtimes(&self) -> &BTreeMap<u32, Downtime> {
        &self.downtimes
    }

    /// Takes a reading. `scheduled` are the pods that have a node, and `moving` is the member that moves to another one.
    pub fn advance(
        &mut self,
        observed: &Observed,
        scheduled: &BTreeSet<u32>,
        moving: Option<u32>,
        is_paused: bool,
        now: Timestamp,
    ) {
        let last = self.counting_since.take();
        self.downtimes.retain(|_, downtime| {
            downtime.healthy_since.is_none_or(|since| now.duration_since(since) < RECOVERED_AFTER)
        });
        let Ok(members) = observed.trusted_membership() else { return };
        self.counting_since = (!is_paused && has_quorum(members)).then_some(now);
        let gap =
            last.zip(self.counting_since).map_or_default(|(last, _)| now.duration_since(last));
        let gap = gap.clamp(SignedDuration::ZERO, LONGEST_GAP);
        let mut before = std::mem::take(&mut self.downtimes);
        for &number in members.numbers().union(scheduled) {
            let member = members.members.iter().find(|member| member.number == Some(number));
            let stage = stage(member);
            let earlier = before.remove(&number).filter(|downtime| downtime.stage == stage);
            let downtime = if member.is_some_and(|member| member.healthy) {
                earlier.map(|downtime| downtime.healthy(now))
            } else {
                let new = Downtime { stage, ..Downtime::default() };
                Some(
                    earlier
                        .map_or(new, |downtime| downtime.plus(gap))
                        .down(observed, number, moving),
                )
            };
            self.downtimes.extend(downtime.map(|downtime| (number, downtime)));
        }
    }

    /// The outages of the members that were down at the last reading, which was taken at `now`.
    pub fn outages(
        &self,
        is_replicated: impl Fn(u32) -> bool,
        now: Timestamp,
    ) -> BTreeMap<u32, Outage> {
        let ago = |time: SignedDuration| now.checked_sub(time).unwrap_or(now);
        let outage = |number: u32, downtime: &Downtime| Outage {
            since: ago(downtime.total),
            restarted_at: downtime.restarted.map(|(_, time)| ago(time)),
            running_since: downtime.running.map(ago),
            moving_since: downtime.moving.map(ago),
            is_replicated: is_replicated(number),
        };
        let down = self.downtimes.iter().filter(|(_, downtime)| downtime.healthy_since.is_none());
        down.map(|(&number, downtime)| (number, outage(number, downtime))).collect()
    }
}

impl Downtime {
    fn healthy(self, now: Timestamp) -> Self {
        Self {
            restarted: None,
            running: None,
            moving: None,
            healthy_since: self.healthy_since.or(Some(now)),
            ..self
        }
    }

    /// Adds the time since the last reading, if the member was down then too.
    fn plus(self, gap: SignedDuration) -> Self {
        if self.healthy_since.is_some() {
            return self;
        }
        let add = |time: SignedDuration| time.saturating_add(gap);
        let restarted = self.restarted.map(|(restart, time)| (restart, add(time)));
        let (running, moving) = (self.running.map(add), self.moving.map(add));
        Self { total: add(self.total), restarted, running, moving, ..self }
    }

    fn down(self, observed: &Observed, number: u32, moving: Option<u32>) -> Self {
        let runs = observed.pods.get(&number).is_some_and(MemberPod::runs);
        let of_volume = observed.volumes.get(&number).and_then(|volume| volume.node_away.as_ref());
        let has_lost_node = [observed.node_of(number), of_volume].contains(&Some(&NodeState::Gone));
        let restart = restart(observed, number, moving)
            .filter(|it| Some(*it) > self.restarted.map(|(last, _)| last));
        Self {
            restarted: restart.map(|it| (it, SignedDuration::ZERO)).or(self.restarted),
            running: self.running.or(runs.then_some(SignedDuration::ZERO)),
            moving: self.moving.or(has_lost_node.then_some(SignedDuration::ZERO)),
            healthy_since: None,
            ..self
        }
    }
}

fn restart(observed: &Observed, number: u32, moving: Option<u32>) -> Option<Restart> {
    let change = observed.revisions.get(&number).and_then(|revision| revision.change.as_ref());
    let is_outdated = observed.pods.get(&number).is_some_and(|pod| pod.state == PodState::Outdated);
    if is_outdated || change.is_some_and(|change| change.back) {
        return Some(Restart::Correction);
    }
    let is_recreated =
        observed.record.rollout.as_ref().is_some_and(|it| it.is_recreating(Some(number)));
    (is_recreated || change.is_some() || moving == Some(number)).then_some(Restart::Change)
}

fn stage(member: Option<&Member>) -> Stage {
    match member {
        None => Stage::Waiting,
        Some(member) if member.learner => Stage::Learner,
        Some(_) => Stage::Voter,
    }
}

/// The operator does not ask members that were added by hand, and etcd has just answered a linearizable read. So they
/// count as healthy.
fn has_quorum(members: &Members) -> bool {
    let voters = || members.members.iter().filter(|member| !member.learner);
    let healthy = voters().filter(|voter| voter.healthy || voter.number.is_none());
    healthy.count() >= quorum(voters().count())
}
