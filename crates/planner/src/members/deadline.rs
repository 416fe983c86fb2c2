//! Decides whether and when a member that is not healthy is replaced. No other place does.
//!
//! 1. A member that is [`MemberHealth::Lost`] is removed at once.
//! 2. Any other is kept while an [`Exception`] applies, and until `clock.rs` has counted `replaceAfter` for it. So a new
//!    kind of failure needs no rule.
//! 3. A voter's data may be sound, so it then stays until nothing but the membership keeps its successor from running.

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::{ClusterView, differs_from_new_pods, has_volume};
use crate::members::health::MemberHealth;
use crate::members::removal::UNSCHEDULABLE_AFTER;
use crate::members::revisions::revision;
use crate::values::healing::InTheWay;
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, PodRole, PodState};
use crate::values::prospect::{Exception, Prospect};

/// The shortest time that a running etcd gets. While it replays its log, nothing shows its progress.
pub const REPLAY_TIME: SignedDuration = SignedDuration::from_mins(15);

/// The shortest time that a new member gets, because its image may have to be pulled and its volume attached.
const START_TIME: SignedDuration = SignedDuration::from_mins(2);

/// The shortest time that a volume gets to leave a node that is gone. Kubernetes waits six minutes before it detaches
/// the disk (`ReconcilerMaxWaitForUnmountDuration`), and the member then needs [`START_TIME`].
const MOVE_TIME: SignedDuration = SignedDuration::from_mins(8);

/// After this many new members in a row have failed to join, the next one stays as it is. Their cause is evidently not
/// one that another member would escape.
pub const MOST_FAILED_JOINS: usize = 2;

impl<'a> ClusterView<'a> {
    /// What becomes of this member. `None` if it is healthy.
    pub(crate) fn prospect(&self, member: &Member) -> Option<Prospect> {
        Some(match self.prospect_with_room(member)? {
            Prospect::Succeeded => self.gate(member),
            prospect => prospect,
        })
    }

    /// The voter for which a successor's pod is wanted now.
    ///
    /// A pod that exists stays for as long as its voter is down. Otherwise each restart in a crash loop, and each outage
    /// of another member, would cost the time that the pod has had to start.
    pub(crate) fn overdue(&self) -> Option<&'a Member> {
        let down = || self.voters().filter(|voter| !voter.healthy);
        // A voter on a working node can give that node to its successor, so it goes before one whose successor has none.
        let has_node = |voter: &Member| {
            self.pod(voter).is_some_and(|pod| pod.node.works())
                && self.volume_nodes(voter).is_none()
        };
        let due = down().filter(|voter| self.is_due(voter)).min_by_key(|voter| !has_node(voter));
        let gives_way = |voter: &Member| {
            self.unscheduled_since(voter).is_some() && !has_node(voter) && due.is_some_and(has_node)
        };
        let begun = down().find(|voter| self.successor(voter).is_some() && !gives_way(voter));
        begun.or(due).filter(|_| self.has_healthy_quorum())
    }

    /// Whether this voter has had its time, and only the gate keeps it.
    pub(crate) fn is_due(&self, voter: &Member) -> bool {
        self.prospect_with_room(voter) == Some(Prospect::Succeeded)
    }

    /// What this voter holds that its successor needs.
    pub(crate) fn in_the_way(&self, voter: &Member) -> Option<InTheWay> {
        self.unscheduled_since(voter).and(self.healing.in_the_way.get(&voter.number?).copied())
    }

    /// Since when the voter's successor has had no node, if that is longer than a moment.
    pub(crate) fn unscheduled_since(&self, voter: &Member) -> Option<Timestamp> {
        let (successor, _) = self.successor(voter)?;
        let since = self.observed.revisions.get(&successor)?.unschedulable.as_ref()?.since;
        (self.now.duration_since(since) >= UNSCHEDULABLE_AFTER).then_some(since)
    }

    /// Whether a pod that waits to join has not started in time, so that another one should be tried.
    pub(crate) fn is_start_overdue(&self, number: u32) -> bool {
        let outage = self.healing.outages.get(&number);
        let time = self.desired.replace_after.max(START_TIME);
        outage.is_some_and(|outage| self.now >= after(outage.since, time))
    }

    /// Whether a pod that waits to join stays although it does not start.
    pub(crate) fn keeps_waiting_pod(&self, number: u32) -> bool {
        self.healing.foreign_data.contains(&number) || self.is_last_attempt(number)
    }

    /// What keeps a new member from joining: foreign data on its volume, no node, a refusal of its pod, or a failure
    /// like that of those before it.
    pub(crate) fn obstacle(&self) -> Option<Exception> {
        let members = self.numbers();
        let has_no_place = |number: &u32| {
            let revision = self.observed.revisions.get(number);
            revision.is_some_and(|revision| revision.unschedulable.is_some())
                || self.is_start_overdue(*number) && self.is_last_attempt(*number)
        };
        let mut new = self.observed.pods.keys().filter(|number| !members.contains(number));
        if new.clone().any(|number| self.healing.foreign_data.contains(number)) {
            return Some(Exception::DisputedData);
        }
        (self.observed.pod_refusal.is_some() || new.any(has_no_place)).then_some(Exception::NoPlace)
    }

    /// Whether too many new members have failed to join between the newest voter and this one.
    pub(crate) fn is_last_attempt(&self, number: u32) -> bool {
        let newest_voter = self.voters().filter_map(|voter| voter.number).max();
        let failed = self.healing.failed_joins.range(..number);
        failed.filter(|failed| Some(**failed) > newest_voter).count() >= MOST_FAILED_JOINS
    }

    /// The pod that waits to join the membership without this voter, and its number.
    fn successor(&self, voter: &Member) -> Option<(u32, &'a MemberPod)> {
        let members = self.numbers();
        let pods = self.observed.pods.iter().map(|(number, pod)| (*number, pod));
        pods.filter(|(number, _)| voter.number.is_some() && !members.contains(number)).find(
            |(number, pod)| {
                let staying = members.iter().filter(|member| Some(**member) != voter.number);
                let initial = staying.chain([number]).copied().collect();
                pod.role == PodRole::Joiner(initial) && !pod.marked && !pod.is_about_to_end()
            },
        )
    }

    /// Decides about a voter that has had its time.
    fn gate(&self, voter: &Member) -> Prospect {
        let can_run = |(number, pod): (u32, &MemberPod)| {
            pod.is_ready_to_join() && pod.node.works() && !differs_from_new_pods(self, number)
        };
        if self.successor(voter).is_some_and(can_run) {
            return Prospect::Removed;
        }
        let Some(number) = voter.number else { return Prospect::Kept(Exception::Unmanaged) };
        let refusal = self.observed.pod_refusal.as_ref();
        let needs_quota = refusal.is_some_and(|refusal| refusal.fits_without == Some(number))
            && !self.healing.without_node.contains(&number);
        let held = self.in_the_way(voter);
        let needs_volume = needs_quota || held == Some(InTheWay::Volume);
        let is_stranded = self.is_stranded(voter);
        let may_lose_data = self.healing.volume_given_up == Some(number) || is_stranded;
        // Until then a deleted Node may register again, or a new one in the zone of the volume.
        let moving_since = self.healing.outages.get(&number).and_then(|outage| outage.moving_since);
        let is_given_up =
            is_stranded && moving_since.is_some_and(|since| self.now >= after(since, MOVE_TIME));
        match has_volume(self.observed, number) {
            true if needs_volume && may_lose_data || is_given_up => Prospect::Removed,
            true if needs_volume => Prospect::Kept(Exception::OwnVolume),
            // Its data would not outlast any deletion of its pod, so nobody is asked.
            false if needs_quota || held.is_some() => Prospect::Removed,
            _ => self.obstacle().map_or(Prospect::Succeeded, Prospect::Kept),
        }
    }

    /// Whether all nodes that can use the member's volume are deleted or out of service.
    fn is_stranded(&self, member: &Member) -> bool {
        self.volume_nodes(member) == Some(&NodeState::Gone) && !member.healthy
    }

    /// The same as [`Self::prospect`], without the gate.
    fn prospect_with_room(&self, member: &Member) -> Option<Prospect> {
        match self.health(member) {
            MemberHealth::Healthy => return None,
            MemberHealth::Unmanaged if self.is_old(member) && member.healthy => return None,
            MemberHealth::Unmanaged => return Some(Prospect::Kept(Exception::Unmanaged)),
            _ if self.fails_like_those_before(member) => {
                return Some(Prospect::Kept(Exception::NoPlace));
            }
            MemberHealth::Lost(_) => return Some(Prospect::Removed),
            MemberHealth::Waiting(_) | MemberHealth::Return(_) => {}
        }
        if let Some(exception) = self.exception(member).filter(|_| !self.is_stranded(member)) {
            return Some(Prospect::Kept(exception));
        }
        let deadline = self.deadline(member);
        Some(if self.now < deadline {
            Prospect::ReplacedAt(deadline)
        } else if member.learner {
            Prospect::Removed
        } else {
            Prospect::Succeeded
        })
    }

    /// Why the deadline does not apply to this member. A learner has never voted, so the state of the others is no reason
    /// to keep it.
    fn exception(&self, member: &Member) -> Option<Exception> {
        let number = member.number?;
        let state = self.pod(member).map(|pod| &pod.state);
        let is_added_by_hand = |other: &Member| other.number.is_none() && !self.is_old(other);
        let is_disputed = self.observed.space.is_disputed && !member.learner;
        if is_disputed || self.healing.foreign_data.contains(&number) {
            Some(Exception::DisputedData)
        } else if state == Some(&PodState::Unlabelled) {
            Some(Exception::UserEdit)
        } else if !member.learner && self.all().any(is_added_by_hand) {
            Some(Exception::Unmanaged)
        } else if self.is_being_changed(member, number) {
            Some(Exception::OwnChange)
        } else if self.takes_part(member, number) {
            Some(Exception::OwnAccess)
        } else {
            None
        }
    }

    /// A change explains no outage of a node, and cannot be taken back there.
    fn is_being_changed(&self, member: &Member, number: u32) -> bool {
        // A recreated pod has a `change` even if its image stays.
        let tries_new_image = revision(self, member).is_some_and(|revision| {
            let change = revision.change.as_ref();
            change.is_some_and(|change| change.from != revision.image && !change.back)
        });
        let has_node = self.observed.node_of(number).is_none_or(NodeState::works)
            && self.volume_nodes(member).is_none();
        has_node
            && (tries_new_image && self.observed.record.rollout.is_some()
                || self.crashes_after_own_change(member)
                || self.observed.space.is_defragmenting(number))
    }

    fn takes_part(&self, member: &Member, number: u32) -> bool {
        let outage = self.healing.outages.get(&number);
        let is_replicated = outage.is_some_and(|outage| outage.is_replicated);
        member.healthy
            || match self.pod(member).map(|pod| &pod.state) {
                Some(PodState::AuthRequired { .. }) => true,
                Some(PodState::Running { .. }) => is_replicated,
                _ => false,
            }
    }

    /// Whether this learner is stuck, as too many were before it. Deleting its data asks for another attempt. A
    /// corrupt one must go, because its alarm stops all writes.
    fn fails_like_those_before(&self, member: &Member) -> bool {
        let stays = |pod: &MemberPod| pod.node != NodeState::Gone && !pod.is_about_to_end();
        let has_data =
            |number| has_volume(self.observed, number) || self.pod(member).is_some_and(stays);
        let has_had_its_time = |number: u32| {
            matches!(self.health(member), MemberHealth::Lost(_))
                || self.now >= self.deadline(member) && !self.takes_part(member, number)
        };
        member.learner
            && !self.is_corrupt(member)
            && member
                .number
                .is_some_and(|it| self.is_last_attempt(it) && has_data(it) && has_had_its_time(it))
    }

    /// When this member is replaced unless it recovers.
    fn deadline(&self, member: &Member) -> Timestamp {
        let Some(number) = member.number else { return Timestamp::MAX };
        let Some(outage) = self.healing.outages.get(&number) else { return Timestamp::MAX };
        let runs = self.pod(member).is_some_and(MemberPod::runs);
        let may_attach = has_volume(self.observed, number)
            && self.pod(member).is_none_or(|pod| {
                pod.node == NodeState::Gone
                    || matches!(pod.state, PodState::Pending(_) | PodState::Gated)
            })
            && revision(self, member).is_none_or(|revision| revision.unschedulable.is_none())
            && !self.is_stranded(member);
        // An earlier outage or a failed rollout may have used up its time, and our own restart is no failure.
        let restart_time = START_TIME.min(self.desired.replace_after);
        let at_least = [
            member.learner.then(|| after(outage.since, START_TIME)),
            outage.restarted_at.map(|at| after(at, restart_time)),
            runs.then(|| after(outage.running_since.unwrap_or(outage.since), REPLAY_TIME)),
            outage.moving_since.filter(|_| may_attach).map(|since| after(since, MOVE_TIME)),
        ];
        let usual = after(outage.since, self.desired.replace_after);
        at_least.into_iter().flatten().fold(usual, Timestamp::max)
    }
}

/// `replaceAfter` can be too long for a timestamp.
fn after(since: Timestamp, time: SignedDuration) -> Timestamp {
    since.checked_add(time).unwrap_or(Timestamp::MAX)
}
