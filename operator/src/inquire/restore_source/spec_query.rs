//! Turns a Cluster's spec into a [`BackupQuery`], which says where the backups are and which one to restore.
//!
//! In a query, `place` has the store, its optional copy and the Secret with the encryption key. `claim` names the PVC
//! if the first store is a volume.

use api::resources::Cluster;

use crate::apply::sidecar::BackupContext;
use crate::certificates::secrets::SecretStore;
use crate::clock;
use crate::error::Error;
use crate::inquire::restore_source::volume::lacks_volume;
use crate::inquire::restore_source::{copy, in_place};
use crate::observe::state::ClusterState;
use crate::spec::backup::KeySecret;
use crate::spec::restore::BackupQuery;
use crate::spec::{restore, source};

/// Returns the query for `spec.restore`, or for the running etcd that `spec.adopt.mode: Copy` names. The error tells
/// the user why there is no query.
pub(super) fn query(
    current: &ClusterState,
    ctx: &BackupContext<'_>,
) -> Result<BackupQuery, String> {
    // `copied` and the module `copy` refer to that mode of adoption, not to the second store.
    let cluster = source::with_source(&current.cluster);
    if cluster.spec.copied().is_some() {
        return copy::query(current);
    }
    let backup_name = cluster.spec.restore.as_ref().and_then(|restore| restore.backup.as_ref());
    let backup_object = backup_name.and_then(|name| in_place::cached_backup(ctx, name));
    let query = restore::read(&cluster, &ctx.memory.defaults, |_| backup_object.as_ref())?;
    // A target time in the future is usually a local time that was written as UTC.
    restore::refuse_future(&current.cluster, query.target, clock::now())?;
    Ok(with_user_choice(query, &current.cluster))
}

/// Removes a missing key Secret from the query, and replaces a missing backup volume by the copy, if there is one.
/// The pod that reads the backups could not start with either missing.
///
/// This applies only to a search for data of the cluster's name, which must list the stores even if the key or the volume is
/// lost, or never existed. Other queries are returned unchanged.
pub(super) async fn without_missing_parts(
    mut query: BackupQuery,
    current: &ClusterState,
    ctx: &BackupContext<'_>,
) -> Result<BackupQuery, Error> {
    if source::search(&current.cluster).is_none() {
        return Ok(query);
    }
    if lacks_volume(&query, ctx).await?
        && let Some(copy) = query.place.copy_alone()
    {
        query.place = copy;
        query.claim = None;
    }
    query.place.key = existing_key(query.place.key.take(), ctx).await?;
    Ok(query)
}

/// Narrows the query to the data that the user has chosen with the annotation `restore-from`, if any. A choice is
/// `SOURCE-UID` or `SOURCE-UID/BACKUP-ID`.
fn with_user_choice(query: BackupQuery, cluster: &Cluster) -> BackupQuery {
    let Some(choice) = source::choice(cluster) else { return query };
    let mut parts = choice.split('/').map(str::to_owned);
    BackupQuery { uid: parts.next(), id: parts.next(), ..query }
}

/// Returns the backups' encryption key if its Secret exists. The result has `is_generated: false`, so that the
/// operator does not create the Secret: a new key would open no backup.
async fn existing_key(
    key: Option<KeySecret>,
    ctx: &BackupContext<'_>,
) -> Result<Option<KeySecret>, Error> {
    let Some(KeySecret { name, .. }) = key else { return Ok(None) };
    Ok(secret_exists(&name, ctx).await?.then_some(KeySecret { name, is_generated: false }))
}

pub(super) async fn secret_exists(secret: &str, ctx: &BackupContext<'_>) -> Result<bool, Error> {
    let found = SecretStore::new(ctx.client, ctx.cluster).get(secret).await?;
    Ok(found.is_some_and(|secret| secret.metadata.deletion_timestamp.is_none()))
}
