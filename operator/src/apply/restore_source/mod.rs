//! Finds the data of each [`RestoreKind`] that does not simply use the cluster's newest backup, and runs the restore
//! server for it.
//!
//! ```text
//! spec.restore ──> query ──> restore server ──> its selection ──> RestoreSource
//!                                └── the first member's restore-init downloads the backup from it
//! ```
//!
//! The operator opens no store. The restore server runs in the new cluster's namespace, with the volume or the
//! credentials that the spec names there, and serves only this cluster. It is deleted once the cluster serves.

pub mod check;
mod copy;
mod differences;
mod from_spec;
pub mod in_place;
mod no_data;
mod recorded;
mod repeat;
mod selection;
pub mod server;
mod spec_query;
mod start;
#[cfg(test)]
mod tests;
mod volume;

use planner::RestoreSource;

use crate::apply::restore_source::from_spec::from_spec;
use crate::apply::restore_source::recorded::{asks_for_another, has_lost_copy, keep_recorded};
use crate::apply::sidecar::BackupContext;
use crate::observe::history::History;
use crate::observe::restore_kind::{Origin, RestoreKind};
use crate::observe::start::StartCheck;
use crate::observe::state::{ClusterState, SelectedBackup};
use crate::spec::if_no_backup;

/// The backup to restore, and how it was selected. Once a backup is recorded, this only keeps it from being pruned, unless
/// the spec asks for another one.
pub async fn find(
    current: &ClusterState,
    backups: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    history.start = StartCheck::default();
    let is_recorded = current.observed.record.restore.is_some();
    match RestoreKind::of(current) {
        RestoreKind::Requested | RestoreKind::Copy => {
            Box::pin(for_new_cluster(current, backups, history)).await
        }
        RestoreKind::Repeat(Origin::Requested(_)) if is_recorded => {
            (keep_recorded(current, backups, &mut history.pinned_backup).await, None)
        }
        RestoreKind::Repeat(Origin::Requested(origin)) => {
            Box::pin(from_spec(current, Some(origin), backups, history)).await
        }
        RestoreKind::InPlace(row) => (RestoreSource::None, Some(in_place::selected(row))),
        RestoreKind::Repeat(Origin::InPlace(row)) if !is_recorded => in_place::again(current, row),
        RestoreKind::Repeat(Origin::InPlace(_))
        | RestoreKind::GivenUp(_)
        | RestoreKind::Waking
        | RestoreKind::Recovery => (in_place::undone(current), None),
    }
}

async fn for_new_cluster(
    current: &ClusterState,
    backups: &BackupContext<'_>,
    history: &mut History,
) -> (RestoreSource, Option<SelectedBackup>) {
    let asks_for_another = !current.observed.has_served()
        && (asks_for_another(&current.cluster, &backups.memory.defaults)
            || copy::to_freeze(current) == Some(true)
            || has_lost_copy(current, backups).await);
    if current.observed.record.restore.is_some() && !asks_for_another {
        return (keep_recorded(current, backups, &mut history.pinned_backup).await, None);
    }
    if let Some(is_frozen) = copy::to_freeze(current) {
        return (RestoreSource::ToFreeze(is_frozen), None);
    }
    let spec = &current.cluster.spec;
    if spec.restore.is_none() && spec.copied().is_none()
        || if_no_backup::starts_empty(&current.cluster)
    {
        return (RestoreSource::None, None);
    }
    from_spec(current, None, backups, history).await
}
