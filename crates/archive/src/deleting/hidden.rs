//! Finds and brings back backups and change logs that delete markers hide.
//!
//! In a bucket with versioning, a plain deletion such as `aws s3 rm --recursive` only puts a delete marker over each
//! object. Object lock allows that. No list shows the objects then, but their bytes are still stored.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future, stream};

use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::layout::{ArchivePath, BackupId, ENCRYPTED_DATA, Kind, ObjectPath},
    stores::{Hidden, Store, retry},
};

/// A hint is only an addition to an error message, which must not wait long for it.
const HINT_TIMEOUT: Duration = Duration::from_secs(5);
/// Objects that are brought back concurrently.
const CONCURRENT_CALLS: usize = 32;

/// A sentence that says how many backups are hidden below this folder, and how to bring them back. `None` if there are
/// none, or if the store cannot tell within five seconds.
pub async fn hint(store: &dyn Store, folder: &Key) -> Option<String> {
    let mut count = 0;
    let counted =
        tokio::time::timeout(HINT_TIMEOUT, count_backups(store, folder, &mut count)).await;
    let bound = if matches!(counted, Ok(Ok(()))) { "" } else { "at least " };
    let (backups, them) = match count {
        0 => return None,
        1 => ("backup is", "it"),
        _ => ("backups are", "them"),
    };
    Some(format!(
        "{bound}{count} {backups} hidden by delete markers in {}; run `etcd-backup-sidecar undelete` to bring \
         {them} back",
        store.name()
    ))
}

async fn count_backups(store: &dyn Store, folder: &Key, count: &mut u64) -> Result<()> {
    let (mut hidden, mut skipped) = (store.hidden(folder, None), None);
    while let Some(Hidden { key, .. }) = hidden.try_next().await? {
        if let Some(ObjectPath { kind: Kind::Manifest(_), .. }) = ObjectPath::parse(&key) {
            *count = count.saturating_add(1);
        }
        // The change log sorts before the backups, and may have millions of objects.
        let snapshots = ArchivePath::of(&key).map(|archive| archive.snapshots()).transpose()?;
        if snapshots.as_ref().is_some_and(|snapshots| key < *snapshots) && snapshots > skipped {
            hidden = store.hidden(folder, snapshots.as_ref());
            skipped = snapshots;
        }
    }
    Ok(())
}

/// What [`find`] has found, or [`undelete`] has brought back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The backups.
    pub backups: Vec<(ArchivePath, BackupId)>,
    /// The number of objects, including those of change logs.
    pub objects: u64,
    /// Backups that stay hidden, because their data was deleted permanently.
    pub lost: Vec<(ArchivePath, BackupId)>,
}

type Selection<'a> = &'a (dyn Fn(&ArchivePath) -> bool + Sync);

/// Reports what [`undelete`] would do. Changes nothing.
pub async fn find(store: &dyn Store, folder: &Key, is_selected: Selection<'_>) -> Result<Report> {
    visit(store, folder, is_selected, true).await
}

/// Brings back the hidden objects of the selected archives below a folder. The manifests come last, so no backup is
/// listed before its data and its change log are back. Stops at the first error; another call continues from there.
pub async fn undelete(
    store: &dyn Store,
    folder: &Key,
    is_selected: Selection<'_>,
) -> Result<Report> {
    visit(store, folder, is_selected, false).await
}

/// Keeps one entry for each backup in memory, and none for the pieces of a change log.
async fn visit(
    store: &dyn Store,
    folder: &Key,
    is_selected: Selection<'_>,
    is_dry_run: bool,
) -> Result<Report> {
    let bring_back = |hidden: Hidden| async move {
        if is_dry_run { Ok(()) } else { retry(|| store.undelete(&hidden)).await }
    };
    let (mut report, mut manifests, mut data) = (Report::default(), Vec::new(), BTreeSet::new());
    let mut is_due = |hidden: &Hidden| {
        if !ArchivePath::of(&hidden.key).is_some_and(|archive| is_selected(&archive)) {
            return false;
        }
        match ObjectPath::parse(&hidden.key) {
            Some(ObjectPath { archive, start, kind: Kind::Manifest(revision) }) => {
                manifests.push((archive, BackupId::new(revision, start), hidden.clone()));
                return false;
            }
            Some(ObjectPath { kind: Kind::Data, .. }) => drop(data.insert(hidden.key.clone())),
            _ => {}
        }
        report.objects = report.objects.saturating_add(1);
        true
    };
    let others = store.hidden(folder, None).try_filter(|hidden| future::ready(is_due(hidden)));
    others.try_for_each_concurrent(CONCURRENT_CALLS, bring_back).await?;
    let mut complete = Vec::new();
    for (archive, id, manifest) in manifests {
        let (plain, encrypted) = (archive.data(id)?, archive.object(id, ENCRYPTED_DATA)?);
        if data.contains(&plain)
            || data.contains(&encrypted)
            || is_visible(store, &plain).await?
            || is_visible(store, &encrypted).await?
        {
            report.backups.push((archive, id));
            report.objects = report.objects.saturating_add(1);
            complete.push(manifest);
        } else {
            report.lost.push((archive, id));
        }
    }
    stream::iter(complete).map(Ok).try_for_each_concurrent(CONCURRENT_CALLS, bring_back).await?;
    Ok(report)
}

async fn is_visible(store: &dyn Store, key: &Key) -> Result<bool> {
    match retry(|| store.head(key)).await {
        Ok(_) => Ok(true),
        Err(Error::NotFound(_)) => Ok(false),
        Err(error) => Err(error),
    }
}
