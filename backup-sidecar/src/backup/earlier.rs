//! Finds what is already stored under a cluster's name, so that the manifest can record it, and warns if a new backup
//! changes what `latest` means in a way that users may not expect.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use archive::{
    Error, Result,
    internal::Extensions,
    inventory::{self, Listing, Usability},
    layout::ArchivePath,
    lineage::Lineage,
    manifest::{Follows, Manifest},
    store::Store,
};
use archive_reader::{Backup, Held, Inventory, LaterKind, Reader, Scope, State, StoreSource};
use jiff::SignedDuration;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::clock::now;
use crate::cluster_archive::both::CopyArchive;

/// How long a finished upload waits for the listing, and how long the warnings may take.
const TIMEOUT: Duration = Duration::from_secs(5);
/// A larger difference between this machine's clock and the store's is reported.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_mins(2);

/// A listing that can continue beside the upload, so that a store that cannot be listed does not prevent a backup.
pub(super) enum Search {
    Running(JoinSet<Result<Listing>>),
    Ended(Box<Result<Listing>>),
}

impl Search {
    pub(super) fn start(store: &Arc<dyn Store>, archive: &ArchivePath) -> Self {
        let store = store.clone();
        let folder = ArchivePath::folder_of_name(archive.namespace(), archive.cluster());
        let mut task = JoinSet::new();
        task.spawn(async move { inventory::list_names(&*store, &folder?, &|_| true).await });
        Self::Running(task)
    }

    /// `None` if the listing has failed, or needs longer than `limit`.
    pub(super) async fn wait(&mut self, limit: Duration) -> Option<&Listing> {
        if let Self::Running(task) = self
            && let Ok(Some(Ok(listed))) = timeout(limit, task.join_next()).await
        {
            *self = Self::Ended(Box::new(listed));
        }
        match self {
            Self::Ended(listed) => (**listed).as_ref().ok(),
            Self::Running(_) => None,
        }
    }

    pub(super) async fn finish(mut self) -> Option<Listing> {
        self.wait(TIMEOUT).await;
        let listed = match self {
            Self::Ended(listed) => *listed,
            Self::Running(_) => Err(Error::Timeout("listing the earlier backups".into())),
        };
        if let Err(error) = &listed {
            tracing::warn!("only clocks can order this backup among those of other UIDs: {error}");
        }
        listed.ok()
    }
}

/// What a new backup is later than. The copy's last list serves, because a slow copy must not delay each backup.
pub(super) async fn follows(
    archive: &ArchivePath,
    before: &Listing,
    copy: Option<&CopyArchive>,
    lineage: &Lineage,
) -> Follows {
    let mut follows = Follows::of(before);
    let Some(copy) = copy else { return follows };
    // If the first store was rolled back with etcd, only the copy has the end of the history that was left.
    let left: Vec<_> = lineage.earlier.iter().filter(|it| it.uid != archive.uid()).collect();
    if !left.is_empty() {
        copy.await_first_listing(TIMEOUT).await;
    }
    let copied = copy.last_listed().unwrap_or_default();
    for backup in copied.backups.iter().filter(|one| one.archive != *archive) {
        follows.add_copied_backup(&backup.archive, backup.id);
    }
    for earlier in left {
        follows.set_log_unknown(&earlier.uid);
    }
    follows
}

/// A reader of all archives with this one's name.
pub(super) fn reader(store: &Arc<dyn Store>, archive: &ArchivePath) -> Reader {
    let name = Scope::new(Some(archive.namespace()), Some(archive.cluster()), None);
    Reader::new(StoreSource::new(store.clone(), "", name))
}

/// Logs the warnings about a backup. `stored` is `None` if etcd was unchanged, so that nothing was written.
pub(super) async fn warn(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    before: Option<Listing>,
    stored: Option<&Manifest>,
) {
    let checking = async {
        if let Some(before) = before {
            let before = reader(store, archive).overview_of(before).await?;
            for warning in warnings(&before, archive, stored) {
                tracing::warn!("{warning}");
            }
        }
        let Some(stored) = stored else { return Ok(()) };
        let written = store.head(&archive.manifest(stored.id)?).await?.modified;
        let difference = SignedDuration::from_secs(now().duration_since(written).as_secs().abs());
        if difference > CLOCK_TOLERANCE {
            tracing::warn!(
                "this machine's clock differs from the store's by {difference:#}; correct it, because a restore to a \
                 time goes by the times of backups"
            );
        }
        Ok::<_, Error>(())
    };
    if let Ok(Err(error)) = timeout(TIMEOUT, Box::pin(checking)).await {
        tracing::info!("cannot compare the backup with the earlier ones: {error}");
    }
}

fn warnings(before: &Inventory, archive: &ArchivePath, stored: Option<&Manifest>) -> Vec<String> {
    let previous = before.backups_of(archive).find(|it| !matches!(it.state(), State::Damaged(_)));
    let held = previous.map_or_else(|| Held::nothing(archive), |it| Held::of_backup(it));
    let mut warnings = Vec::new();
    if let Some((previous, stored)) = previous.zip(stored) {
        warnings.extend(outranked(before, previous, stored));
    }
    // After a restore, the previous backup has another UID.
    if let Some((previous, stored)) = previous.or_else(|| before.catalog.latest()).zip(stored) {
        warnings.extend(dropped_files(previous, stored));
    }
    let has_plain_log =
        before.runs_of(archive).iter().any(|it| it.usability == Usability::Unsigned);
    let mut is_plain_log_live = previous.is_none_or(|it| it.usability() == Usability::Unsigned);
    for later in archive_reader::later(&held, slice::from_ref(before)) {
        if later.archive == *archive {
            is_plain_log_live |= matches!(later.kind, LaterKind::UnsignedLog(_));
            continue;
        }
        // Clusters that share a name on purpose take turns, and cron would send a mail for each turn.
        if held.follows.as_ref().is_some_and(|it| it.seen(later.archive.uid()).is_some()) {
            continue;
        }
        match stored {
            Some(stored) if later.revision > stored.revision => warnings.push(format!(
                "`latest` now means revision {} of {archive}, although {} has revision {}; select that one with --uid {}",
                stored.revision,
                later.archive,
                later.revision,
                later.archive.uid()
            )),
            None if matches!(later.kind, LaterKind::Backup(_)) => {
                warnings.push(format!(
                    "this etcd is unchanged, and is not the latest: {later}. To make this etcd the latest, run `once` \
                     without --reason"
                ));
            }
            _ => {}
        }
    }
    if has_plain_log && is_plain_log_live {
        warnings.push(format!(
            "{archive} has an unencrypted change log, which a restore with the key does not use; if `follow` still \
             writes it, restart it with --key-file"
        ));
    }
    warnings
}

/// Leaves out the files that could not be read, which are reported with the reason.
fn dropped_files(previous: &Backup, stored: &Manifest) -> Option<String> {
    let attached = Extensions::of(stored).attachments.into_valid();
    let mut dropped: Vec<_> = previous.attachments.as_ref()?.names().collect();
    if let Some(now) = &attached {
        dropped.retain(|name| !now.files.contains_key(*name) && !now.missing.contains_key(*name));
    }
    (!dropped.is_empty()).then(|| {
        format!(
            "this backup lacks files that backup {} has: {}; if you still need them, pass --attach for every file, \
             because the flag replaces ETCD_BACKUP_ATTACH",
            previous.id,
            dropped.join(", ")
        )
})
}

/// Within an archive the higher ID is the newer backup. For the same revision that matters only if it lets another
/// archive stay ahead.
fn outranked(before: &Inventory, previous: &Backup, stored: &Manifest) -> Option<String> {
    let newest = before.catalog.latest()?;
    let is_same_data =
        previous.id.revision() == stored.revision && newest.archive == previous.archive;
    (previous.id > stored.id && !is_same_data).then(|| {
        format!(
            "backup {} does not become the latest, which remains {} of {}; check this machine's clock, and pass a new \
             --uid if etcd was restored",
            stored.id, newest.id, newest.archive
        )
    })
}
