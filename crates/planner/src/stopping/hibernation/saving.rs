//! Records that the members will stop, and stores their last backup.

use jiff::SignedDuration;

use super::freeze::{has_staying_quorum, holds_all, is_frozen};
use super::purpose::Purpose;
use crate::members::cluster_view::ClusterView;
use crate::values::backups::{Archive, BackupRef, OrderRetry, OrderState, OrderStep};
use crate::values::observed::Observed;
use crate::values::plan::{Plan, Step};
use crate::values::preflight::Way;
use crate::values::record::Hibernation;

/// Time until a failed backup is ordered again.
const ORDER_AGAIN_AFTER: SignedDuration = SignedDuration::from_secs(15);
/// Members on volumes end without a last backup after this time, since nothing is lost with their pods.
const BACKUP_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
const USERS_UNREAD: &str = "etcd does not report whether its users have changed";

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
pub(super) fn begin(view: &ClusterView<'_>, purpose: Purpose, way: &Way) -> Result<Plan, String> {
    if let Some(why) = obstacle(view).or_else(|| way.closed()) {
        return Err(why);
    }
    let has_policy = view.observed.archive != Archive::NoPolicy;
    let is_on_volumes = purpose.keeps_volumes(view)?;
    if !is_on_volumes && !has_policy {
        return Err("hibernating would lose the data because the members have no volumes; set spec.backup so that a \
                    backup is taken first"
            .into());
    }
    let ending = !has_policy;
    let auth_revision = view.observed.space.auth_revision;
    if !is_on_volumes && auth_revision.is_none() {
        return Err(USERS_UNREAD.into());
    }
    let hibernation =
        Hibernation { began: view.now, order: 0, ending, backup: None, auth_revision };
    Ok(purpose.record(
        Some(hibernation),
        &format!("recording that the cluster is {}", purpose.stopping()),
    ))
}

/// Stores the last backup. Without volumes nothing may be written any more before it is taken.
pub(super) fn save(view: &ClusterView<'_>, it: &Hibernation, purpose: Purpose, way: &Way) -> Plan {
    let wait =
        |why: &str| purpose.wait(&format!("no member is stopped until its data is stored: {why}"));
    let is_on_volumes = match purpose.keeps_volumes(view) {
        Ok(is_on_volumes) => is_on_volumes,
        Err(why) => return wait(&why),
    };
    if let Some(why) = way.closed() {
        return unfreeze(view, purpose, &why).unwrap_or_else(|| purpose.wait(&why));
    }
    let end = |backup: Option<&BackupRef>, why| {
        let backup = backup.filter(|_| !is_on_volumes).cloned();
        purpose.record(Some(Hibernation { ending: true, backup, ..it.clone() }), why)
    };
    let (answer, why) = match &view.observed.archive {
        Archive::NoPolicy if is_on_volumes => return end(None, "stopping the members"),
        Archive::NoPolicy => return wait("set spec.backup again, or set spec.hibernated: false"),
        Archive::Unknown(why) => (None, format!("the backup sidecar does not answer: {why}")),
        Archive::Known { order, .. } => (Some(order), order.message()),
    };
    // Clients keep writing until a backup shows that the store works again. The frozen etcd then gets another one.
    if way.backups_fail && !matches!(answer, Some(OrderState::Stored(_))) {
        if let Some(plan) = unfreeze(view, purpose, "backups are failing") {
            return plan;
        }
    } else if !is_on_volumes && answer.is_some() && !is_frozen(view) {
        let why = "freezing etcd: it now refuses writes, so that the last backup holds everything";
        return Plan::act(purpose.phase(), Step::SetFrozen(true), why);
    }
    let until = it.began.checked_add(BACKUP_TIMEOUT).ok().filter(|_| is_on_volumes);
    let retry = OrderRetry { after: Some(ORDER_AGAIN_AFTER), until };
    let are_users_unread =
        it.auth_revision.is_some() && view.observed.space.auth_revision.is_none();
    match OrderStep::next(answer, &retry, view.now) {
        OrderStep::Done(_) if !is_on_volumes && are_users_unread => wait(USERS_UNREAD),
        OrderStep::Done(backup) if is_on_volumes || holds_all(view, it, backup) => {
            end(Some(backup), "the last backup is stored: stopping the members")
        }
        OrderStep::GiveUp => end(None, "stopping the members without a last backup"),
        OrderStep::Done(_) | OrderStep::TryAgain => {
            save_again(view.observed, it, purpose, "requesting the last backup again")
        }
        OrderStep::Order => match view.observed.record.order_id() {
            Some(id) => {
                let step = Step::OrderBackup { id, member: None };
                Plan::act(purpose.phase(), step, "storing the last backup before the members stop")
            }
            None => wait("the status does not say which backup is the last"),
        },
        OrderStep::Wait => wait(&why),
    }
}

/// Ends the freeze while the last backup has to wait. None if there is no freeze, or if too few members stay.
fn unfreeze(view: &ClusterView<'_>, purpose: Purpose, why: &str) -> Option<Plan> {
    if view.observed.space.frozen.is_empty() || !has_staying_quorum(view) {
        return None;
    }
    let why = format!("ending the freeze for now, because {why}");
    Some(Plan::act(purpose.phase(), Step::SetFrozen(false), why))
}

pub(super) fn save_again(
    observed: &Observed,
    it: &Hibernation,
    purpose: Purpose,
    why: &str,
) -> Plan {
    let order = it.order.saturating_add(1);
    let began = it.began;
    // If the read has failed, the earlier revision is safe: at worst one more backup is ordered.
    let auth_revision = observed.space.auth_revision.or(it.auth_revision);
    purpose
        .record(Some(Hibernation { began, order, ending: false, backup: None, auth_revision }), why)
}
