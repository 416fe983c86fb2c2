//! Finds the data for each restore that does not simply use the cluster's newest backup.
//!
//! - A new cluster gets the data that `spec.restore` names, or a copy of a running etcd (`spec.adopt.mode: Copy`).
//!   Unless it names exact data, it first looks for data of its own name.
//! - A restore in place gives a running cluster the data that an `EtcdRestore` names.
//! - A *repeat* restores such data again, if the cluster loses everything before its first backup since that restore,
//!   which is its *origin*.
//!
//! The operator opens no store. It reads another cluster's backups through the restore server:
//!
//! ```text
//! spec.restore ──> query ──> restore server ──> its selection ──> RestoreSource
//!                                └── the first member's restore-init downloads the backup from it
//! ```
//!
//! The planner then records the backup in `status.restore`, and later reconciles keep to that backup. It is pinned
//! meanwhile. `renew_pin` renews the pin of a backup that the spec has selected, and `needed_backup::pin` that of one
//! of the cluster's own backups.

pub mod check;
mod consent;
mod copy;
mod differences;
mod from_spec;
pub mod in_place;
mod no_data;
mod recorded;
mod repeat;
mod revisions;
mod selection;
pub mod server;
mod spec_query;
mod start;
#[cfg(test)]
mod tests;
mod volume;

use planner::RestoreSource;

use crate::apply::sidecar::BackupContext;
use crate::inquire::restore_source::copy::FreezeChange;
use crate::inquire::restore_source::from_spec::from_spec;
use crate::inquire::restore_source::recorded::{
    has_lost_copy, renew_pin, spec_asks_for_other_data,
};
use crate::observe::answers::SelectedBackup;
use crate::observe::backups::restore_kind::{Origin, RestoreKind};
use crate::observe::backups::start::StartCheck;
use crate::observe::state::ClusterState;
use crate::sidecar::pins::BackupPin;
use crate::spec::source;

/// Returns what the planner must know about the data to restore, and the details of a selected backup for the status.
///
/// [`RestoreSource::None`] means that there is nothing new to tell: the planner needs no backup, has one already, or
/// chooses among the cluster's own. `can_be_copied` says that the etcd of `spec.adopt` fits the new cluster.
pub async fn find(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
    can_be_copied: bool,
    pin: &mut BackupPin,
    check: &mut StartCheck,
) -> (RestoreSource, Option<SelectedBackup>) {
    let is_recorded = current.observed.record.restore.is_some();
    match RestoreKind::of(current) {
        RestoreKind::Requested | RestoreKind::Copy => {
            Box::pin(for_new_cluster(current, ctx, can_be_copied, pin, check)).await
        }
        RestoreKind::Repeat(Origin::Requested(_)) if is_recorded => {
            (renew_pin(current, ctx, pin).await, None)
        }
        RestoreKind::Repeat(Origin::Requested(origin)) => {
            Box::pin(from_spec(current, Some(origin), ctx, pin, check)).await
        }
        // The backup was selected and recorded when the `EtcdRestore` began.
        RestoreKind::InPlace(restore) => {
            (RestoreSource::None, Some(in_place::recorded_selection(restore)))
        }
        RestoreKind::Repeat(Origin::InPlace(restore)) if !is_recorded => {
            in_place::repeat(current, restore)
        }
        // A recorded repeat keeps its backup. A cancelled restore in place (`GivenUp`), a return from hibernation
        // (`Waking`) and a recovery from a lost quorum use one of the cluster's own backups. Those from before the last
        // restore in place are excluded, and the planner only needs the message to show if it finds no later one.
        RestoreKind::Repeat(Origin::InPlace(_))
        | RestoreKind::GivenUp(_)
        | RestoreKind::Waking
        | RestoreKind::Recovery => (in_place::explain_excluded_backups(current), None),
    }
}

/// Does the work of [`find`] for a cluster that gets its first data, from `spec.restore` or from a running etcd.
async fn for_new_cluster(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
    can_be_copied: bool,
    pin: &mut BackupPin,
    check: &mut StartCheck,
) -> (RestoreSource, Option<SelectedBackup>) {
    // The recorded backup can be replaced only until clients reach the cluster. A copy must be taken again if its
    // source should be frozen but is not, for example because a person has cleared the freeze: the source may have
    // changed since. The same applies if the restore server's pod was replaced, because only that pod held the copy.
    let must_select_again = !current.observed.has_served()
        && (spec_asks_for_other_data(&current.cluster, &ctx.memory.defaults)
            || copy::freeze_change(current, can_be_copied) == Some(FreezeChange::Freeze)
            || has_lost_copy(current, ctx).await);
    if current.observed.record.restore.is_some() && !must_select_again {
        return (renew_pin(current, ctx, pin).await, None);
    }
    if let Some(change) = copy::freeze_change(current, can_be_copied) {
        // `ToFreeze(false)` asks the planner to unfreeze.
        return (RestoreSource::ToFreeze(change == FreezeChange::Freeze), None);
    }
    if !source::is_store(&current.cluster) && source::copied(&current.cluster).is_none() {
        return (RestoreSource::None, None);
    }
    let repeated_restore = None;
    from_spec(current, repeated_restore, ctx, pin, check).await
}
