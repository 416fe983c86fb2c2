//! Changes one member after the other: followers first and the leader last, so that leadership moves only once.
//!
//! | what differs | how the member is changed |
//! |---|---|
//! | the image only | The image in the pod is changed, and the kubelet restarts the container. |
//! | the template; the member has a volume | The pod is deleted, and the member returns on its volume with template and image. |
//! | the template; no volume | A new member joins. When it votes and has caught up, the old one is removed. |
//! | the TLS mode, with the same peer URL | As for the template. |
//! | the storage or the peer URL | A new member joins, even if the old one has a volume. |
//!
//! Kubernetes can also change the resources of a running pod. The operator does not use that: some nodes refuse it, and
//! a lower memory limit is often refused.

use crate::members::cluster_view::{ClusterView, has_volume, is_outdated, needs_successor};
use crate::members::revisions::{
    MAX_LAG, has_caught_up, has_other_image, is_changing, needs_change, revision, runs_its_image,
};
use crate::running::rollout::failure::{blocked_by, is_kept_out};
use crate::running::rollout::prepare;
use crate::values::observed::Member;
use crate::values::plan::{Decision, PlannedStep, RecordChange, Step};
use crate::values::revision::{MemberRevision, Rollout};

/// Confirms a member's new image once the member has caught up with it. That clears the `change` in its revision.
pub(super) fn confirm_image(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_done = |member: &&Member| {
        let is_changed = revision(view, member).is_some_and(|revision| revision.change.is_some());
        // Besides a small lag, `has_caught_up` requires a healthy member in a ready pod that runs the pod's image.
        is_changed && has_caught_up(view, member)
    };
    let member = view.managed().find(is_done)?;
    let version = &revision(view, member)?.image.version;
    let why = format!("{} runs {version} and has caught up", view.name(member));
    Some((Step::ConfirmImage { number: member.number? }, why))
}

/// Changes the next member. All members are healthy.
pub(super) fn next(view: &ClusterView<'_>, rollout: &Rollout) -> Decision {
    if let Some(why) =
        wait_for_lagging_member(view).or_else(|| wait_for_storage_version(view, rollout))
    {
        return Err(why);
    }
    // Do nothing without a leader, or while a member's change of image is still unconfirmed.
    let Some(leader) = view.members.leader.filter(|_| !is_changing(view)) else { return Ok(None) };
    // While a new pod does not start, no further pod is recreated, because it would get the same template. Members
    // still get the new image in place, which needs no new pod.
    let is_blocked = blocked_by(view.desired, view.observed, view.now).is_some();
    let is_recreated = |member: &Member| !is_blocked && needs_new_pod(view, member);
    // `runs_its_image`: the member's etcd reports the version of the image that its pod has now. Other members are
    // skipped, because the upgrade was checked only from that version.
    let is_pending = |member: &&Member| {
        (is_recreated(member) || has_other_image(view, member, &rollout.to))
            && runs_its_image(view, member)
    };
    let mut pending: Vec<&Member> = view.managed().filter(is_pending).collect();
    pending.sort_by_key(|member| (member.id == leader, member.number));
    let Some(member) = pending.first().copied() else { return Ok(None) };
    // This member has failed twice with the new image. Once it is removed, a new member joins.
    if member.number.is_some_and(|number| rollout.replaced.contains(&number)) {
        let why = format!("it does not start with {} on its data", rollout.to.version);
        return Ok(view.remove(member, &why));
    }
    if has_other_image(view, member, &rollout.to) {
        // Wait until the member's node has the image.
        prepare::wait_for_image(view, member, rollout)?;
    }
    if member.id == leader && view.voters().count() > 1 {
        return Ok(move_leadership(view, member));
    }
    if is_recreated(member) {
        return Ok(recreate(view, member, rollout));
    }
    let Some(number) = member.number else { return Ok(None) };
    // Whether this is the second attempt, after a rollback.
    let again = rollout.again.contains(&number);
    let step = Step::SetImage { number, image: rollout.to.clone(), again };
    Ok(Some((step, progress(view, member, rollout))))
}

/// Moves leadership to the voter that has most of the log. etcd refuses writes until the next leader has all of it.
fn move_leadership(view: &ClusterView<'_>, leader: &Member) -> Option<PlannedStep> {
    let can_lead = |voter: &&Member| {
        voter.id != leader.id && view.is_healthy(voter) && revision(view, voter).is_some()
    };
    let lag = |voter: &Member| {
        revision(view, voter).and_then(|revision| revision.lag).unwrap_or(u64::MAX)
    };
    let next = view.voters().filter(can_lead).min_by_key(|voter| (lag(voter), voter.number))?;
    let step = Step::MoveLeader { to: next.id, number: next.number? };
    let next = view.name(next);
    let name = view.name(leader);
    Some((step, format!("moving leadership from {name} to {next}: {name} is next")))
}

/// Returns a message if a member is too far behind the leader for the rollout to go on. An unknown lag does not stop
/// the rollout. The caller runs only while all members answer and name the same leader, so lags are normally known.
fn wait_for_lagging_member(view: &ClusterView<'_>) -> Option<String> {
    let is_behind = |member: &&Member| {
        revision(view, member).and_then(|revision| revision.lag).is_some_and(|lag| lag > MAX_LAG)
    };
    let member = view.managed().find(is_behind)?;
    Some(format!("waiting until {} has caught up", view.name(member)))
}

/// Returns a message if an upgrade to the next minor version must wait for a member's storage version. That is the
/// version of its data format, which etcd reports from 3.6 on. etcd 3.7 needs a snapshot that was written after the
/// storage version had become 3.6.
fn wait_for_storage_version(view: &ClusterView<'_>, rollout: &Rollout) -> Option<String> {
    let from = &rollout.from.version;
    let to = &rollout.to.version;
    let reports_storage_version = (from.major, from.minor) >= (3, 6);
    if to.minor <= from.minor || !reports_storage_version {
        return None;
    }
    let is_current = |member: &Member| {
        let storage = revision(view, member).and_then(|revision| revision.storage_version.as_ref());
        storage.is_some_and(|version| (version.major, version.minor) >= (from.major, from.minor))
    };
    let member = view.managed().find(|member| !is_current(member))?;
    let name = view.name(member);
    Some(format!("waiting until the storage version of {name} is {}.{}", from.major, from.minor))
}

/// Whether a change of the image is not enough: the member's pod must be recreated, or the member needs a successor.
fn needs_new_pod(view: &ClusterView<'_>, member: &Member) -> bool {
    member.number.is_some_and(|number| is_outdated(view, number))
}

/// Records that this member gets a new pod, so that other rules know why it is down, and on the next call deletes the
/// old pod. If the member needs a successor, there is no second step: `scale_up` sees the record and adds one.
fn recreate(view: &ClusterView<'_>, member: &Member, rollout: &Rollout) -> Option<PlannedStep> {
    let number = member.number?;
    let why = progress(view, member, rollout);
    if !rollout.is_recreating(member.number) {
        let record = Rollout { recreating: Some(number), ..rollout.clone() };
        return Some((Step::SaveRecord(RecordChange::Rollout(record)), why));
    }
    let step = Step::RecreatePod { number, image: Some(rollout.to.clone()) };
    (!needs_successor(view, number)).then_some((step, why))
}

/// The member for which the rollout wants a successor now. It stays until that successor votes, unless the successor
/// needs its node (see `remove_replaced`).
pub(crate) fn being_replaced<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    // No successor can be created while the API server refuses new pods. A refusal expires after a minute.
    due_for_successor(view).filter(|_| view.observed.pod_refusal.is_none())
}

fn due_for_successor<'a>(view: &ClusterView<'a>) -> Option<&'a Member> {
    let rollout = view.observed.record.rollout.as_ref();
    let rollout = rollout.filter(|rollout| rollout.rolling && rollout.stopped.is_none())?;
    let number = rollout.recreating?;
    let old = view.managed().find(|member| member.number == Some(number) && !member.learner)?;
    // A missing member is replaced first. The old members of an adopted etcd would not count toward the size, but
    // there are none, because no rollout begins during an adoption.
    if view.voters().count() < view.desired.size {
        return None;
    }
    // Unlike `voters`, `count` includes learners.
    let has_successor_joined = view.count() > view.desired.size;
    let is_restarting = has_volume(view.observed, number) && !view.is_healthy(old);
    // A member with a volume first restarts with any new template, because its old pod's anti-affinity may keep the
    // successor from being scheduled. It must be back before the successor joins.
    if is_restarting && !has_successor_joined {
        return None;
    }
    (needs_successor(view, number) && is_outdated(view, number)).then_some(old)
}

/// Removes the old member when the new one has taken its place.
///
/// The successor may need the old member's node, or its share of a node or a quota. Then the old member leaves first,
/// if the others hold a quorum. A member with a volume never does, because its volume would be deleted while the
/// successor's PVC may never be bound.
pub(super) fn remove_replaced(view: &ClusterView<'_>) -> Option<PlannedStep> {
    let is_kept_out = is_kept_out(view);
    let old = if is_kept_out { due_for_successor(view) } else { being_replaced(view) }?;
    let is_ready = |member: &Member| has_caught_up(view, member) && !member.learner;
    let mut others = view.all().filter(|member| member.id != old.id);
    let voters = view.voters().count();
    // Three is the smallest number of voters that has a quorum without one of them.
    let may_leave_first = voters >= 3 && !has_volume(view.observed, old.number?);
    // A voter beyond the size is the successor, unless `spec.size` was lowered. Then a member must leave anyway.
    let why = if voters > view.desired.size {
        "a new member has taken its place"
    } else if may_leave_first && (is_kept_out || view.waited_for_node_of_member().is_some()) {
        "there is no room for the new member beside it"
    } else {
        return None;
    };
    (view.keeps_quorum_without(old) && others.all(is_ready)).then(|| view.remove(old, why))?
}

/// Describes the change of this member for the status, such as `upgrading kv-0002 from 3.6.16 to 3.7.3 (2 of 3)`.
pub(super) fn progress(view: &ClusterView<'_>, member: &Member, rollout: &Rollout) -> String {
    let all = view.desired.size;
    let others = view.managed().filter(|other| other.id != member.id);
    let pending = others.filter(|other| needs_change(view, other, Some(&rollout.to))).count();
    // The member's position in the rollout. A cluster with extra members could otherwise show 0.
    let count = format!("({} of {all})", all.saturating_sub(pending).max(1));
    let name = view.name(member);
    let revision = revision(view, member);
    // Once its old pod is replaced, a member with a new image is reported as upgrading. The images must be compared,
    // because a recreated pod has a `change` even if its image stays.
    let keeps_image = |revision: &MemberRevision| {
        revision.change.as_ref().is_none_or(|change| change.from == revision.image)
    };
    let is_recreated = rollout.is_recreating(member.number) && revision.is_none_or(keeps_image);
    if is_recreated || needs_new_pod(view, member) {
        let purpose = member.number.and_then(|number| view.modes.change_reason(number));
        let purpose = purpose.unwrap_or("from the new template");
        return if member.number.is_none_or(|number| needs_successor(view, number)) {
            format!("replacing {name} with a new member {purpose} {count}")
        } else {
            format!("recreating the pod of {name} {purpose} {count}")
        };
    }
    let from = revision
        .map(|revision| revision.change.as_ref().map_or(&revision.image, |change| &change.from));
    let from =
        from.map_or_else(String::new, |image| format!(" from {}", rollout.image_label(image)));
    format!("upgrading {name}{from} to {} {count}", rollout.image_label(&rollout.to))
}
