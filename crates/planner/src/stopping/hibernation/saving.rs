//! The first half of a hibernation or a restore in place: records that all members will stop, and stores a last backup.
//!
//! Unless volumes preserve the data, that backup must hold every write, so etcd is frozen first. Setting `ending` in
//! the record allows the members to stop.

use jiff::SignedDuration;

use super::freeze::{has_staying_quorum, holds_all, is_frozen};
use super::purpose::Purpose;
use crate::members::cluster_view::ClusterView;
use crate::values::backups::{Archive, BackupRef, OrderRetry, OrderState, OrderStep};
use crate::values::observed::Observed;
use crate::values::plan::{Plan, Step};
use crate::values::preflight::Preflight;
use crate::values::record::Hibernation;

const ORDER_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(15);
/// Members on volumes stop without a last backup after this time, since nothing is lost with their pods.
const BACKUP_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
/// A frozen etcd still accepts changes of users and roles. Only its `auth_revision` shows whether the backup has them
/// all.
const AUTH_REVISION_UNKNOWN: &str = "etcd does not report whether its users have changed";

/// Why the members cannot all be stopped now.
pub(crate) fn obstacle(view: &ClusterView<'_>) -> Option<String> {
    if view.is_adopting() {
        return Some("the adopted etcd still has old members".into());
    }
    if view.managed().count() < view.count() {
        return Some(
            "a member was added by hand, and the operator cannot stop it: remove it".into(),
        );
    }
    let rollout = view.observed.record.rollout.as_ref();
    rollout.map(|rollout| {
        format!("{} has not finished; if it is stuck, revert the change", rollout.name())
    })
}

/// Records the hibernation. The error says what it waits for.
pub(super) fn begin(
    view: &ClusterView<'_>,
    purpose: Purpose,
    preflight: &Preflight,
) -> Result<Plan, String> {
    // Do not begin if Kubernetes would refuse to create the members again.
    if let Some(why) = obstacle(view).or_else(|| preflight.why_no_new_member()) {
        return Err(why);
    }
    let has_policy = view.observed.archive != Archive::NoPolicy;
    // Always false for a restore in place, which replaces the volumes. A hibernation waits here while only some voters
    // have a volume.
    let is_on_volumes = purpose.keeps_volumes(view)?;
    if !is_on_volumes && !has_policy {
        return Err("hibernating would lose the data because the members have no volumes; set spec.backup so that a \
                    backup is taken first"
            .into());
    }
    // Without `spec.backup` there is no backup to wait for.
    let ending = !has_policy;
    let auth_revision = view.observed.space.auth_revision;
    if !is_on_volumes && auth_revision.is_none() {
        return Err(AUTH_REVISION_UNKNOWN.into());
    }
    let hibernation =
        Hibernation { began: view.now, order: 0, ending, backup: None, auth_revision };
    Ok(purpose.record(
        Some(hibernation),
        &format!("recording that the cluster is {}", purpose.stopping()),
    ))
}

/// Takes the next step toward the last backup: freezes etcd if needed, orders the backup, and records it once it is
/// complete.
pub(super) fn save(
    view: &ClusterView<'_>,
    hibernation: &Hibernation,
    purpose: Purpose,
    preflight: &Preflight,
) -> Plan {
    let wait =
        |why: &str| purpose.wait(&format!("no member is stopped until its data is stored: {why}"));
    let is_on_volumes = match purpose.keeps_volumes(view) {
        Ok(is_on_volumes) => is_on_volumes,
        Err(why) => return wait(&why),
    };
    // No member stops while Kubernetes would refuse to create it again.
    if let Some(why) = preflight.why_no_new_member() {
        return unfreeze(view, purpose, &why).unwrap_or_else(|| purpose.wait(&why));
    }
    let allow_stopping = |backup: Option<&BackupRef>, why| {
        // A recorded backup is restored on waking, which members on volumes do not need.
        let backup = backup.filter(|_| !is_on_volumes).cloned();
        purpose.record(Some(Hibernation { ending: true, backup, ..hibernation.clone() }), why)
    };
    // `archive` is the sidecar's report, and `NoPolicy` means that `spec.backup` is unset. `answer` is the state of the
    // order, or `None` if the sidecar does not answer. Only a hibernation gets here with `NoPolicy`, because
    // `in_place::plan` first gives a restore up.
    let (answer, why) = match &view.observed.archive {
        Archive::NoPolicy if is_on_volumes => return allow_stopping(None, "stopping the members"),
        Archive::NoPolicy => return wait("set spec.backup again, or set spec.hibernated: false"),
        it @ (Archive::Unknown(_) | Archive::Diverged) => (None, it.why_unknown()),
        Archive::Known { order, .. } => (Some(order), order.message()),
    };
    let is_stored = matches!(answer, Some(OrderState::Stored(_)));
    // `backups_fail` means that the sidecar has stored nothing since its last failure.
    if preflight.backups_fail && !is_stored {
        // Let clients write until the ordered backup is stored. Then freeze, and repeat the backup if it lacks a write.
        if let Some(plan) = unfreeze(view, purpose, "backups are failing") {
            return plan;
        }
    } else if !is_on_volumes && answer.is_some() && !is_frozen(view) {
        // No freeze begins without an `answer` from the sidecar, since no backup could be ordered.
        // `is_frozen` requires that a quorum answers, and that every voter that answers has applied the freeze.
        let why = "freezing etcd: it now refuses writes, so that the last backup holds everything";
        return Plan::act(purpose.phase(), Step::SetFrozen(true), why);
    }
    let until = hibernation.began.checked_add(BACKUP_TIMEOUT).ok().filter(|_| is_on_volumes);
    let retry = OrderRetry { after: Some(ORDER_AGAIN_AFTER), until };
    // etcd's present `auth_revision` is needed only to compare with a recorded one. An earlier release may have
    // recorded none.
    let is_auth_revision_unknown =
        hibernation.auth_revision.is_some() && view.observed.space.auth_revision.is_none();
    match OrderStep::next(answer, &retry, view.now) {
        OrderStep::Done(_) if !is_on_volumes && is_auth_revision_unknown => {
            wait(AUTH_REVISION_UNKNOWN)
        }
        // `holds_all` checks that the backup has etcd's present revision, and that no user or role has changed since.
        OrderStep::Done(backup) if is_on_volumes || holds_all(view, hibernation, backup) => {
            allow_stopping(Some(backup), "the last backup is stored: stopping the members")
        }
        OrderStep::GiveUp => allow_stopping(None, "stopping the members without a last backup"),
        // The stored backup may lack a write or a change of users, or the order has failed.
        OrderStep::Done(_) | OrderStep::TryAgain => {
            save_again(view.observed, hibernation, purpose, "requesting the last backup again")
        }
        OrderStep::Order => match view.observed.record.order_id() {
            Some(id) => {
                // Without a `member`, the sidecar chooses which one to back up.
                let step = Step::OrderBackup { id, member: None };
                Plan::act(purpose.phase(), step, "storing the last backup before the members stop")
            }
            None => wait("the status does not say which backup is the last"),
        },
        OrderStep::Wait => wait(&why),
    }
}

/// Ends the freeze while the last backup has to wait. `None` if there is no freeze, or if the healthy voters that are
/// not shutting down are no quorum, because new writes could then be lost.
fn unfreeze(view: &ClusterView<'_>, purpose: Purpose, why: &str) -> Option<Plan> {
    // Unlike for `is_frozen`, one member that has applied the freeze is enough here.
    if view.observed.space.frozen.is_empty() || !has_staying_quorum(view) {
        return None;
    }
    let why = format!("ending the freeze for now, because {why}");
    Some(Plan::act(purpose.phase(), Step::SetFrozen(false), why))
}

/// Starts the last backup over. Raising `order` gives the next order a new ID.
pub(super) fn save_again(
    observed: &Observed,
    hibernation: &Hibernation,
    purpose: Purpose,
    why: &str,
) -> Plan {
    let order = hibernation.order.saturating_add(1);
    // The start is kept, so that `BACKUP_TIMEOUT` limits all attempts together.
    let began = hibernation.began;
    // If etcd did not report its `auth_revision`, keep the earlier one: at worst one more backup is ordered.
    let auth_revision = observed.space.auth_revision.or(hibernation.auth_revision);
    purpose
        .record(Some(Hibernation { began, order, ending: false, backup: None, auth_revision }), why)
}
