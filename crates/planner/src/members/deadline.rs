//! The one deadline for unhealthy members, and all exceptions to it.
//!
//! A member that has been unhealthy for `replaceAfter` beside a healthy quorum is replaced, whatever the reason, unless
//! an [`Exception`] applies. So a new kind of failure needs no rule. `health.rs` lists only the causes for which a
//! member may go sooner, or before its successor has a place.

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::{ClusterView, has_volume};
use crate::members::health::MemberHealth;
use crate::members::revisions::revision;
use crate::values::node::NodeState;
use crate::values::observed::{Member, MemberPod, PodRole, PodState};

/// The shortest time that a running etcd gets. While it replays its log, nothing shows its progress.
pub const REPLAY_TIME: SignedDuration = SignedDuration::from_mins(15);

/// The shortest time that a new member gets, because its image may have to be pulled and its volume attached.
const START_TIME: SignedDuration = SignedDuration::from_mins(2);

/// After this many new members in a row have failed to join, the next one stays as it is. Their cause is evidently not
/// one that another member would escape.
pub const MOST_FAILED_JOINS: usize = 2;

/// Why a member that is not healthy is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Exception {
    /// The operator is changing its image or its pod, or defragments it. A rollout takes a failed change back itself.
    OwnChange,
    /// It takes part in the cluster, and only the operator cannot see it serve: its etcd wants a login, the leader
    /// still replicates to it, or it answers but its pod is not ready.
    OwnAccess,
    /// The user has changed the labels of its pod.
    UserEdit,
    /// Members disagree without a majority, or its volume holds somebody else's data. Either may be the last copy.
    DisputedData,
    /// Kubernetes refuses a successor or finds no node for it, or successors keep failing.
    NoPlace,
    /// The operator did not add it, or did not add another member, which a new pod's `--initial-cluster` cannot name.
    Unmanaged,
}

/// What becomes of a member that is not healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Prospect {
    /// It is replaced at this time unless it recovers.
    ReplacedAt(Timestamp),
    /// It is removed as soon as the others have a healthy quorum.
    Removed,
    /// It is removed as soon as the pod of its successor has started.
    Succeeded,
    /// It is not replaced.
    Kept(Exception),
}

impl<'a> ClusterView<'a> {
    /// What becomes of this member. `None` if it is healthy.
    pub(crate) fn prospect(&self, member: &Member) -> Option<Prospect> {
        Some(match self.prospect_with_room(member)? {
            Prospect::Succeeded => self.obstacle().map_or(Prospect::Succeeded, Prospect::Kept),
            prospect => prospect,
        })
    }

    /// The voter whose deadline has passed, and for which a successor's pod is wanted now.
    pub(crate) fn overdue(&self) -> Option<&'a Member> {
        let has_outage = |voter: &&Member| {
            voter.number.is_some_and(|number| self.healing.outages.contains_key(&number))
        };
        let is_overdue = |voter: &&Member| match self.prospect_with_room(voter) {
            Some(Prospect::Succeeded) => true,
            // A cause that lets it go at once may show only after the successor's pod was created.
            Some(Prospect::Removed) => self.has_successor(voter),
            _ => false,
        };
        self.voters().filter(has_outage).find(is_overdue).filter(|_| self.has_healthy_quorum())
    }

    /// Whether a pod that waits to join has not started in time, so that another one should be tried.
    pub(crate) fn is_start_overdue(&self, number: u32) -> bool {
        let outage = self.healing.outages.get(&number);
        outage.is_some_and(|outage| self.now >= self.deadline_of_new_member(outage.since))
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

    /// Whether too many new members before this one have failed to join.
    pub(crate) fn is_last_attempt(&self, number: u32) -> bool {
        self.healing.failed_joins.range(..number).count() >= MOST_FAILED_JOINS
    }

    /// Whether a pod waits to join the membership without this voter.
    fn has_successor(&self, voter: &Member) -> bool {
        let members = self.numbers();
        let mut new = self.observed.pods.iter().filter(|(number, _)| !members.contains(number));
        new.any(|(number, pod)| {
            let staying = members.iter().filter(|member| Some(**member) != voter.number);
            let initial = staying.chain([number]).copied().collect();
            pod.role == PodRole::Joiner(initial) && !pod.marked && !pod.is_about_to_end()
        })
    }

    /// The same as [`Self::prospect`], if there is a place for a successor.
    fn prospect_with_room(&self, member: &Member) -> Option<Prospect> {
        let by_cause = match self.health(member) {
            MemberHealth::Healthy => return None,
            MemberHealth::Unmanaged if self.is_old(member) && member.healthy => return None,
            MemberHealth::Unmanaged => return Some(Prospect::Kept(Exception::Unmanaged)),
            _ if self.fails_like_those_before(member) => {
                return Some(Prospect::Kept(Exception::NoPlace));
            }
            MemberHealth::Replace(_) => return Some(Prospect::Removed),
            MemberHealth::ReplaceAt { until, .. } => Some(until),
            MemberHealth::Waiting(_) | MemberHealth::Return(_) => None,
        };
        if let Some(exception) = self.exception(member) {
            return Some(by_cause.map_or(Prospect::Kept(exception), Prospect::ReplacedAt));
        }
        let deadline = self.deadline(member).min(by_cause.unwrap_or(Timestamp::MAX));
        Some(if self.now < deadline {
            Prospect::ReplacedAt(deadline)
        } else if member.learner {
            // It has never voted, so its volume is not worth keeping.
            Prospect::Removed
        } else {
            Prospect::Succeeded
        })
    }

    /// Why the deadline does not apply to this member.
    fn exception(&self, member: &Member) -> Option<Exception> {
        let number = member.number?;
        let state = self.pod(member).map(|pod| &pod.state);
        if self.observed.space.is_disputed || self.healing.foreign_data.contains(&number) {
            Some(Exception::DisputedData)
        } else if state == Some(&PodState::Unlabelled) {
            Some(Exception::UserEdit)
        } else if self.all().any(|other| other.number.is_none()) {
            Some(Exception::Unmanaged)
        } else if self.is_being_changed(member, number) {
            Some(Exception::OwnChange)
        } else if self.takes_part(member, number) {
            Some(Exception::OwnAccess)
        } else {
            None
        }
    }

    fn is_being_changed(&self, member: &Member, number: u32) -> bool {
        // A recreated pod has a `change` even if its image stays.
        let tries_new_image = revision(self, member).is_some_and(|revision| {
            let change = revision.change.as_ref();
            change.is_some_and(|change| change.from != revision.image && !change.back)
        });
        tries_new_image && self.observed.record.rollout.is_some()
            || self.crashes_after_own_change(member)
            || self.observed.space.is_defragmenting(number)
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
            matches!(self.health(member), MemberHealth::Replace(_))
                || self.now >= self.deadline(member) && !self.takes_part(member, number)
        };
        member.learner
            && !self.is_corrupt(member)
            && member
                .number
                .is_some_and(|it| self.is_last_attempt(it) && has_data(it) && has_had_its_time(it))
    }

    fn deadline_of_new_member(&self, since: Timestamp) -> Timestamp {
        self.deadline_after(since).max(since.checked_add(START_TIME).unwrap_or(Timestamp::MAX))
    }

    /// When this member is replaced unless it recovers.
    fn deadline(&self, member: &Member) -> Timestamp {
        let Some(outage) = member.number.and_then(|number| self.healing.outages.get(&number))
        else {
            return Timestamp::MAX;
        };
        let deadline = if member.learner {
            self.deadline_of_new_member(outage.since)
        } else {
            self.deadline_after(outage.since)
        };
        if !self.pod(member).is_some_and(|pod| matches!(pod.state, PodState::Running { .. })) {
            return deadline;
        }
        let starts = [Some(outage.since), outage.running_since, self.healing.quorum_since];
        let start = starts.into_iter().flatten().max().unwrap_or(outage.since);
        deadline.max(start.checked_add(REPLAY_TIME).unwrap_or(Timestamp::MAX))
    }
}
