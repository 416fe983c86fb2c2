//! The part of a cluster's reconcile that is about the data of earlier clusters with its name.

use api::sidecar_protocol::store_identity;
use jiff::{SignedDuration, Timestamp};
use planner::names::ClusterName;

use crate::apply::backup_objects::BackupObjects;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::Decision;
use crate::observe::backups::later_data::{self, LaterData};
use crate::observe::history::History;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::spec::origin;

/// A store that fails must not delay each reconcile.
const AGAIN_AFTER_FAILURE: SignedDuration = SignedDuration::from_mins(1);

/// Lists the predecessor's backups, and looks for later data.
pub async fn follow(
    decided: &Decision,
    backups: &BackupState,
    ctx: &Context,
    history: &mut History,
) -> LaterData {
    if history.predecessor_due.is_none_or(|due| due <= now()) {
        history.predecessor_due = Box::pin(list_predecessor(decided, backups, ctx)).await;
    }
    let watches = &ctx.backup.watches;
    later_data::find(&decided.current, watches, &mut history.comparisons).await
}

/// Creates the `Backup` objects of the cluster whose volumes were taken over. Its backups no longer change, so once is
/// enough. Returns until when the next attempt must wait.
async fn list_predecessor(
    decided: &Decision,
    backups: &BackupState,
    ctx: &Context,
) -> Option<Timestamp> {
    let uid = origin::predecessor(&decided.current.cluster)?;
    let DesiredBackup::Valid(policy) = &backups.wanted else { return None };
    let seen = &backups.seen;
    if seen.backups.is_none() || seen.unreachable.is_some() || seen.unlisted.is_some() {
        return None;
    }
    let sidecar = ctx.backup.watches.client(&decided.cluster.uid)?;
    let objects = BackupObjects {
        client: &ctx.client,
        caches: &ctx.caches,
        cluster: &decided.cluster,
        store: store_identity(&policy.store),
        status: None,
    };
    match objects.record_all_of(uid, &sidecar).await {
        Ok(true) => None,
        Ok(false) => Some(Timestamp::MAX),
        Err(error) => {
            let ClusterName { namespace, name } = &decided.cluster.name;
            tracing::warn!(namespace, name, "earlier backups are not listed: {}", error.message());
            now().checked_add(AGAIN_AFTER_FAILURE).ok()
        }
    }
}
