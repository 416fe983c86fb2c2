//! Deletes backups.
//!
//! The manifest is deleted first: after that no list shows the backup. If a crash or an error leaves the rest, it
//! has no manifest, and [`crate::deleting::abandoned`] removes it. A backup that the store locks stays complete and is
//! deleted later.
//!
//! Many backups are deleted in groups: each is listed once more, then all manifests of the group are deleted, and
//! then the other objects.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;

use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::layout::{ArchivePath, BackupId},
    listing::{
        catalogue::{self, Listed},
        clock,
    },
    stores::Store,
};

/// Backups in a group. In a small group little time passes between the last check of a backup and its deletion.
const GROUP_SIZE: usize = 100;
const CONCURRENT_GROUPS: usize = 4;
/// Backups of a group that are checked concurrently.
const CONCURRENT_CHECKS: usize = 16;

/// The result of deleting many backups.
#[derive(Debug, Default)]
pub struct Pruned {
    /// Backups that were deleted. Locked objects may remain, but no listing shows the backup.
    pub deleted: Vec<BackupId>,
    /// Backups that stay complete, because the store locks them or a client is reading them.
    pub later: Vec<BackupId>,
    /// Not deleted, or not completely. The next run tries again.
    pub failed: Vec<(BackupId, Error)>,
    /// The number of backups that stay because most of their keys have vanished since.
    pub held: usize,
}

/// Whether two stores are one under two names. Writes a probe into `written`, and deletes it again.
pub async fn is_one_store(
    read: &dyn Store,
    written: &dyn Store,
    archive: &ArchivePath,
) -> Result<bool> {
    let probe = archive.folder()?.join(&format!("probe-{:016x}", fastrand::u64(..)))?;
    // Empty, so that it fits on a full disk.
    written.put_if_absent(&probe, Bytes::new(), None).await?;
    let found = read.head(&probe).await;
    if let Err(error) = written.delete(&probe).await {
        tracing::debug!(
            target: "archive::deleting::prune",
            "cannot delete the object that probed the store: {error}"
        );
    }
    match found {
        Err(Error::NotFound(_)) => Ok(false),
        found => found.map(|_| true),
    }
}

/// The store's current time. May write an object into the folder of this backup to read the store's clock.
pub async fn now(store: &dyn Store, backup: &Listed, local: Timestamp) -> Result<Timestamp> {
    clock::now(store, &backup.archive.backup(backup.id.start())?, local).await
}

/// Deletes one backup durably. After [`Error::Locked`] the backup is still complete. After another error the backup is
/// either complete or no longer listed. Returns [`Error::NotFound`] if there is no such backup.
pub async fn delete(store: &dyn Store, archive: &ArchivePath, id: BackupId) -> Result<()> {
    let there = find(store, archive, id).await?;
    let there = there.ok_or_else(|| Error::NotFound(format!("the backup {id}")))?;
    delete_whole(store, vec![there]).await.into_iter().try_for_each(|(_, outcome)| outcome)
}

/// Deletes many backups. Keeps those that a client has begun to read since they were listed.
pub async fn delete_all(store: &dyn Store, backups: &[&Listed]) -> Pruned {
    let groups: Vec<_> = backups.chunks(GROUP_SIZE).map(|some| delete_group(store, some)).collect();
    let outcomes: Vec<_> = stream::iter(groups).buffered(CONCURRENT_GROUPS).collect().await;
    let mut pruned = Pruned::default();
    for (id, outcome) in outcomes.into_iter().flatten() {
        match outcome {
            Ok(()) => pruned.deleted.push(id),
            Err(Error::Locked(_)) => pruned.later.push(id),
            Err(error) => pruned.failed.push((id, error)),
        }
    }
    pruned
}

async fn delete_group(store: &dyn Store, judged: &[&Listed]) -> Vec<(BackupId, Result<()>)> {
    let checks: Vec<_> = judged.iter().map(|one| find_unread(store, one)).collect();
    let checks: Vec<_> = stream::iter(checks).buffered(CONCURRENT_CHECKS).collect().await;
    let (mut outcomes, mut there) = (Vec::new(), Vec::new());
    for (one, check) in judged.iter().zip(checks) {
        match check {
            Ok(Some(found)) => there.push(found),
            Ok(None) => outcomes.push((one.id, Ok(()))),
            Err(error) => outcomes.push((one.id, Err(error))),
        }
    }
    outcomes.extend(delete_whole(store, there).await);
    outcomes
}

type ManifestKeyAndBackup = (Key, Listed);

async fn find(
    store: &dyn Store,
    archive: &ArchivePath,
    id: BackupId,
) -> Result<Option<ManifestKeyAndBackup>> {
    let listed = catalogue::list_in(store, archive, id.start()).await?;
    let found = listed.into_iter().find(|listed| listed.id == id);
    found.map(|found| Ok((archive.manifest(id)?, found))).transpose()
}

/// Lists a backup again. Fails if a client has begun to read or to keep it meanwhile.
async fn find_unread(store: &dyn Store, judged: &Listed) -> Result<Option<ManifestKeyAndBackup>> {
    match find(store, &judged.archive, judged.id).await? {
        Some((_, now)) if now.is_kept && !judged.is_kept || now.wanted > judged.wanted => {
            Err(Error::Locked(format!("the backup {}, which a client is reading,", judged.id)))
        }
        there => Ok(there),
    }
}

/// Deletes the manifests first, then the other objects.
async fn delete_whole(
    store: &dyn Store,
    there: Vec<ManifestKeyAndBackup>,
) -> Vec<(BackupId, Result<()>)> {
    let (manifests, backups): (Vec<_>, Vec<_>) = there.into_iter().unzip();
    let gone = store.delete_many(&manifests).await;
    let mut outcomes: Vec<_> = backups.iter().map(|one| one.id).zip(gone).collect();
    let is_gone = |one: &(&Listed, &(BackupId, Result<()>))| {
        let (listed, (_, outcome)) = one;
        outcome.is_ok() && !listed.shares_its_folder
    };
    let of_one = |(index, (listed, _)): (usize, (&Listed, _))| {
        listed.others.clone().into_iter().map(move |key| (index, key))
    };
    let gone = backups.iter().zip(&outcomes).enumerate().filter(|(_, one)| is_gone(one));
    let (owners, rest): (Vec<usize>, Vec<Key>) = gone.flat_map(of_one).unzip();
    for (owner, outcome) in owners.into_iter().zip(store.delete_many(&rest).await) {
        if let Some((_, whole @ Ok(()))) = outcomes.get_mut(owner) {
            *whole = ignore_lock(outcome);
        }
    }
    outcomes
}

/// Ignores locks: without a manifest [`crate::deleting::abandoned`] removes the objects later.
fn ignore_lock(outcome: Result<()>) -> Result<()> {
    match outcome {
        Err(Error::Locked(_)) => Ok(()),
        other => other,
    }
}

/// Deletes an archive: all backups, manifests first, and then all other objects.
pub async fn delete_archive(store: &dyn Store, archive: &ArchivePath) -> Result<()> {
    let backups = catalogue::list(store, archive).await?;
    let pruned = delete_all(store, &backups.iter().collect::<Vec<_>>()).await;
    if let Some((_, error)) = pruned.failed.into_iter().next() {
        return Err(error);
    }
    if let Some(id) = pruned.later.first() {
        return Err(Error::Locked(format!("the backup {id}")));
    }
    delete_leftovers(store, &archive.folder()?).await
}

async fn delete_leftovers(store: &dyn Store, folder: &Key) -> Result<()> {
    for upload in store.unfinished(folder).await? {
        store.remove_unfinished(&upload).await?;
    }
    let left: Vec<_> = store.list(folder).map_ok(|entry| entry.key).try_collect().await?;
    store.delete_many(&left).await.into_iter().collect()
}

#[cfg(test)]
mod tests;
