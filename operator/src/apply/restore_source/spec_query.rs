//! Turns a Cluster's spec into a [`BackupQuery`], which says where the backups are and which one to restore.
//!
//! In a query, `place` has the store, its optional copy and the Secret with the encryption key. `claim` names the PVC
//! if the first store is a volume.

use crate::apply::restore_source::volume::lacks_volume;
use crate::apply::restore_source::{copy, in_place, start};
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::Error;
use crate::observe::state::ClusterState;
use crate::spec::restore::BackupQuery;
use crate::spec::{if_no_backup, restore};

/// Returns the query for `spec.restore`, or for the running etcd that `spec.adopt.mode: Copy` names. The error tells
/// the user why there is no query.
pub(super) fn query(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
) -> Result<BackupQuery, String> {
    // `copied` and the module `copy` refer to that mode of adoption, not to the second store.
    if current.cluster.spec.copied().is_some() {
        return copy::query(current);
    }
    let backup_name =
        current.cluster.spec.restore.as_ref().and_then(|restore| restore.backup.as_ref());
    let backup_object = backup_name.and_then(|name| in_place::cached_backup(ctx, name));
    // `restore::read` looks up only the `Backup` object that the spec names.
    let find_backup = |_name: &str| backup_object.as_ref();
    // `defaults` has the operator's flags about backups, such as the bucket for a spec with `s3: {}`.
    let query = restore::read(&current.cluster, &ctx.memory.defaults, find_backup)?;
    // A target time in the future is usually a local time that was written as UTC.
    restore::refuse_future(&current.cluster, query.target, clock::now())?;
    // With `ifNoBackup`, the annotation `restore-from` may narrow the query to one cluster or backup.
    Ok(start::with_user_choice(query, &current.cluster))
}

/// Removes a missing key Secret from the query, and replaces a missing backup volume by the copy, if there is one.
/// The pod that reads the backups could not start with either missing.
///
/// This applies only with `spec.restore.ifNoBackup`, which must list the stores even if the key or the volume is
/// lost, or never existed. Other queries are returned unchanged.
pub(super) async fn without_missing_parts(
    mut query: BackupQuery,
    current: &ClusterState,
    ctx: &BackupContext<'_>,
) -> Result<BackupQuery, Error> {
    if if_no_backup::policy(&current.cluster).is_none() {
        return Ok(query);
    }
    // `copy_alone` returns a place whose only store is the copy.
    if lacks_volume(&query, ctx).await?
        && let Some(copy) = query.place.copy_alone()
    {
        query.place = copy;
        query.claim = None;
    }
    // A key that exists is also marked as not generated, so that the operator never creates its Secret.
    query.place.key = start::existing_key(query.place.key.take(), ctx).await?;
    Ok(query)
}
