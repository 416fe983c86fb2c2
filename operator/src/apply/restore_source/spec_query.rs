//! Turns the spec into a query.

use crate::apply::restore_source::volume::lacks_volume;
use crate::apply::restore_source::{copy, in_place, start};
use crate::apply::sidecar::BackupContext;
use crate::clock;
use crate::error::Error;
use crate::observe::state::ClusterState;
use crate::spec::restore::BackupQuery;
use crate::spec::{if_no_backup, restore};

pub(super) fn query(current: &ClusterState, at: &BackupContext<'_>) -> Result<BackupQuery, String> {
    if current.cluster.spec.copied().is_some() {
        return copy::query(current);
    }
    let named = current.cluster.spec.restore.as_ref().and_then(|it| it.backup.as_ref());
    let found = named.and_then(|name| in_place::cached_backup(at, name));
    let backup = |_: &str| found.as_ref();
    let query = restore::read(&current.cluster, &at.memory.defaults, backup)?;
    restore::refuse_future(&current.cluster, query.target, clock::now())?;
    Ok(start::with_choice(query, &current.cluster))
}

/// With `ifNoBackup`, the stores must be listed even if the key or the backup volume is lost, or never existed.
pub(super) async fn with_what_is_left(
    mut query: BackupQuery,
    current: &ClusterState,
    at: &BackupContext<'_>,
) -> Result<BackupQuery, Error> {
    if if_no_backup::policy(&current.cluster).is_none() {
        return Ok(query);
    }
    if lacks_volume(&query, at).await?
        && let Some(copy) = query.place.copy_alone()
    {
        (query.place, query.claim) = (copy, None);
    }
    query.place.key = start::existing_key(query.place.key.take(), at).await?;
    Ok(query)
}
