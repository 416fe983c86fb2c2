//! Members whose pod is deleted, or whose node shuts down, while their etcd still runs.
//!
//! The pod's `preStop` hook lets etcd run until the operator lets it end, or until the grace period is over. Without a
//! volume the data goes with the pod. So a new member joins first and takes the place of the old one, which is then
//! removed. A member with a volume returns on it. It ends as soon as the others hold a quorum without it, so several
//! pods that are deleted together end one after the other.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::members::cluster_view::{ClusterView, has_volume, is_leaving};
use crate::members::revisions::has_caught_up;
use crate::running::{rollout, spread};
use crate::values::desired::Desired;
use crate::values::observed::{Member, Observed, quorum};
use crate::values::plan::{PlannedStep, Step};
use crate::values::record::RestoreStage;

/// The old member does not wait longer for a new one that no node takes, if the others hold a quorum.
const UNPLACED_FOR: SignedDuration = SignedDuration::from_secs(10);

/// The member that stays until a new one has taken its place. Meanwhile there is one member more.
pub(crate) fn waits_for_successor<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    // A missing member is replaced first.
    let is_whole = view.lasting_voters() >= view.desired.size;
    let is_possible = is_whole && view.observed.pod_refusal.is_none();
    let leaving = leaving(view, false).first().copied().filter(|_| is_possible);
    leaving.or_else(|| rollout::being_replaced(view)).or_else(|| spread::leaving(view))
}

/// Lets one member end that the others no longer need.
pub(crate) fn step(view: &ClusterView<'_>) -> Option<PlannedStep> {
    remove(view).or_else(|| end(view))
}

/// Removes a member when the new one votes, or when there can be no new one.
///
/// The others need only be a quorum of the membership after the removal. The pod ends anyway, and its vote would then
/// still count: two healthy voters are a quorum of three, but not of four.
fn remove(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let voters = view.lasting_voters();
    let is_whole = voters >= view.desired.size;
    let why = if voters > view.desired.size {
        "the others can do without it"
    } else if voters < 3 || !is_whole {
        return None;
    } else if view.observed.pod_refusal.is_some() {
        "Kubernetes refuses the pod of its successor while it exists"
    } else if is_unplaced(view) {
        "its successor cannot be scheduled"
    } else {
        return None;
    };
    let has_data = |other: &Member| {
        let needs_none = view.is_old(other) || !view.is_healthy(other) || is_leaving(view, other);
        needs_none || has_caught_up(view, other)
    };
    let member = leaving(view, false).into_iter().find(|member| {
        let mut others = view.voters().filter(|other| other.id != member.id);
        view.keeps_quorum_without(member) && others.all(has_data)
    })?;
    view.remove(member, &format!("its pod is being deleted, and {why}"))
}

/// Deletes the pod of a member that returns on its volume.
fn end(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let member = leaving(view, true).into_iter().find(|member| can_be_missed(view, member))?;
    let why = format!(
        "stopping {}, whose pod is being deleted: it will return on its volume",
        view.name(member)
    );
    Some((Step::RecreatePod { number: member.number?, image: None }, why))
}

/// Whether the other voters hold a quorum, or are all healthy, so that waiting gains nothing.
fn can_be_missed(view: &ClusterView<'_>, member: &Member) -> bool {
    let mut others = view.voters().filter(|other| other.id != member.id);
    is_spared(view, member) || others.all(|other| view.is_healthy(other))
}

/// Whether the other voters hold a healthy quorum of the current membership.
fn is_spared(view: &ClusterView<'_>, member: &Member) -> bool {
    let others = view.voters().filter(|other| other.id != member.id && view.is_healthy(other));
    others.count() >= quorum(view.voters().count())
}

/// Whether a new member has waited too long for a node.
fn is_unplaced(view: &ClusterView<'_>) -> bool {
    let members = view.numbers();
    let mut new = view.observed.revisions.iter().filter(|(number, _)| !members.contains(number));
    new.any(|(_, runs)| {
        let unplaced = runs.unschedulable.as_ref();
        unplaced.is_some_and(|it| view.now.duration_since(it.since) >= UNPLACED_FOR)
    })
}

/// The voters that are to end, with or without a volume. The leader comes last.
fn leaving<'a>(view: &ClusterView<'a>, on_volume: bool) -> Vec<&'a Member> {
    let is_one = |member: &&Member| {
        let number = member.number.filter(|_| !member.learner && is_leaving(view, member));
        number.is_some_and(|number| has_volume(view.observed, number) == on_volume)
    };
    let mut leaving: Vec<&Member> = view.managed().filter(is_one).collect();
    leaving.sort_by_key(|member| (view.members.leader == Some(member.id), member.number));
    leaving
}

/// The members that are to end and must keep running for now.
///
/// Members with volumes end one after the other. A member without a volume may hold data that no other member has.
/// Before a recovery all of them stay until their data is stored. The new first member of a restore always stays.
pub fn must_keep_running(desired: &Desired, observed: &Observed, now: Timestamp) -> BTreeSet<u32> {
    let pods = observed.pods.iter().filter(|(_, pod)| pod.shutting_down && !pod.terminating);
    let leaving = pods.map(|(number, _)| *number);
    if !observed.has_served() {
        return BTreeSet::new();
    }
    if let Some(restore) = &observed.record.restore {
        let is_saved = !matches!(restore.stage, RestoreStage::Saving { .. });
        return leaving.filter(|number| !is_saved || *number >= restore.first).collect();
    }
    let hibernation = observed.record.hibernation.as_ref();
    if desired.hibernated && hibernation.is_some_and(|it| it.ending) {
        return BTreeSet::new();
    }
    let is_on_volume = |number: &u32| has_volume(observed, *number);
    let Ok(members) = observed.trusted_membership() else {
        return leaving.filter(|number| !is_on_volume(number)).collect();
    };
    let view = ClusterView::new(desired, observed, members, now);
    // In a paused cluster no new member joins, so the old one ends if the others hold a quorum.
    let replaced = self::leaving(&view, false).into_iter().filter(|_| desired.paused);
    let mut next = self::leaving(&view, true).into_iter().find(|it| can_be_missed(&view, it));
    next = next.or_else(|| replaced.into_iter().find(|it| is_spared(&view, it)));
    let is_voter = |number: &u32| view.voters().any(|member| member.number == Some(*number));
    let is_next = |number: &u32| next.is_some_and(|member| member.number == Some(*number));
    leaving.filter(|number| is_voter(number) && !is_next(number)).collect()
}

/// The wanted number of members: one more than the size while a member waits for the one that takes its place.
pub(crate) fn wanted_members(view: &ClusterView<'_>) -> usize {
    view.desired.size.saturating_add(usize::from(waits_for_successor(view).is_some()))
}
