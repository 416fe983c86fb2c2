//! Lists what is already stored under a cluster's name, and relates a new backup to it.
//!
//! A restore of `latest` takes the newest backup of all archives of a name that is not known to be damaged. To order
//! archives without clocks, each manifest records in [`Follows`] what was stored before it. This module builds that
//! record, and warns if `latest` may not mean what the user expects.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use archive::formats::layout::ArchivePath;
use archive::formats::lineage::Lineage;
use archive::formats::manifest::{Follows, Manifest};
use archive::listing::inventory::{self, Listing, Usability};
use archive::stores::Store;
use archive::{Error, Result};
use archive_reader::{
    Backup, Held, Inventory, KeyDrop, LaterKind, Reader, Scope, State, StoreSource,
};
use jiff::SignedDuration;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::clock::now;
use crate::cluster_archive::both::CopyArchive;
use crate::retention::key_drop::find_in_overview;

/// How long a finished upload waits for the listing, and how long the warnings may take.
const TIMEOUT: Duration = Duration::from_secs(5);
/// A larger difference between this machine's clock and the store's is reported.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_mins(2);

/// A listing that can continue beside the upload, so that a store that cannot be listed does not prevent a backup.
pub(crate) enum BackgroundListing {
    Running(JoinSet<Result<Listing>>),
    Ended(Box<Result<Listing>>),
}

impl BackgroundListing {
    /// Starts to list all archives with the same cluster name as `archive`.
    pub(crate) fn start(store: &Arc<dyn Store>, archive: &ArchivePath) -> Self {
        let store = store.clone();
        let folder = ArchivePath::folder_of_name(archive.namespace(), archive.cluster());
        let mut task = JoinSet::new();
        // The filter accepts every archive in the folder. `list_names` reads no object's content.
        task.spawn(async move { inventory::list_names(&*store, &folder?, &|_| true).await });
        Self::Running(task)
    }

    /// Waits for the listing. `None` if it has failed, or is still running after `limit`.
    pub(crate) async fn wait(&mut self, limit: Duration) -> Option<&Listing> {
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

    /// Waits a last time. Warns and returns `None` if there is no listing.
    pub(crate) async fn finish(mut self) -> Option<Listing> {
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

/// Builds the record of what precedes a new backup: all that is listed in `before`, and the copy's backups of other
/// UIDs. The copy's cached listing is used, because a slow copy must not delay each backup.
pub(super) async fn follows(
    archive: &ArchivePath,
    before: &Listing,
    copy: Option<&CopyArchive>,
    lineage: &Lineage,
) -> Follows {
    let mut follows = Follows::of(before);
    let Some(copy) = copy else { return follows };
    // These are the etcds of other UIDs that this one has replaced. If the first store was rolled back together with
    // etcd, only the copy has their last backups, so its listing is worth waiting for.
    let earlier_histories: Vec<_> =
        lineage.earlier.iter().filter(|it| it.uid != archive.uid()).collect();
    if !earlier_histories.is_empty() {
        copy.await_first_listing(TIMEOUT).await;
    }
    let copied = copy.last_listed().unwrap_or_default();
    for backup in copied.backups.iter().filter(|backup| backup.archive != *archive) {
        follows.add_copied_backup(&backup.archive, backup.id);
    }
    // The copy may also have more of their change logs than the first store. Record that, or readers would take those
    // changes for writes that were made after this backup.
    for earlier in earlier_histories {
        follows.set_log_unknown(&earlier.uid);
    }
    follows
}

/// A reader of all archives with this one's name.
pub(super) fn reader(store: &Arc<dyn Store>, archive: &ArchivePath) -> Reader {
    let any_uid = None;
    let name = Scope::new(Some(archive.namespace()), Some(archive.cluster()), any_uid);
    let no_store_url = "";
    Reader::new(StoreSource::new(store.clone(), no_store_url, name))
}

/// Logs the [`warnings`] about a backup, and warns of a wrong clock. `before` is the listing from before the backup.
/// `new_backup` is `None` if etcd was unchanged, so that nothing was written. Returns the drop if most keys have
/// vanished, because only the caller knows the flags for the commands in that warning.
pub(crate) async fn warn(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    before: Option<Listing>,
    new_backup: Option<&Manifest>,
) -> Option<Box<KeyDrop>> {
    let mut key_drop = None;
    let checking = async {
        if let Some(before) = before {
            let before = reader(store, archive).overview_of(before).await?;
            for warning in warnings(&before, archive, new_backup) {
                tracing::warn!("{warning}");
            }
            if let Some(new_backup) = new_backup {
                let finding = find_in_overview(store, archive, new_backup, &before);
                key_drop = Box::pin(finding).await?.map(Box::new);
            }
        }
        let Some(new_backup) = new_backup else { return Ok(()) };
        let written = store.head(&archive.manifest(new_backup.id)?).await?.modified;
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
    key_drop
}

/// Returns a warning for each of these surprises: this etcd does not become `latest`, it displaces an archive with a
/// higher revision, attached files were dropped, or an unencrypted change log may still be written.
fn warnings(
    before: &Inventory,
    archive: &ArchivePath,
    new_backup: Option<&Manifest>,
) -> Vec<String> {
    let previous = before.backups_of(archive).find(|it| !matches!(it.state(), State::Damaged(_)));
    // The baseline for finding later data: the archive's newest undamaged backup, or nothing if it has none.
    let archive_data = previous.map_or_else(|| Held::nothing(archive), |it| Held::of_backup(it));
    let mut warnings = Vec::new();
    if let Some((previous, new_backup)) = previous.zip(new_backup) {
        warnings.extend(why_not_latest(before, previous, new_backup));
    }
    // A restored etcd may begin a new archive. Its files are then compared with the latest backup of the name.
    let previous_of_any_uid = previous.or_else(|| before.catalog.latest());
    if let Some((previous, new_backup)) = previous_of_any_uid.zip(new_backup) {
        warnings.extend(dropped_files(previous, new_backup));
    }
    // What is, or may be, later than this archive's previous backup. Each archive has at most one finding of each kind,
    // whose `revision` is the last one of that data.
    let findings = archive_reader::later(&archive_data, slice::from_ref(before));
    for later in findings.iter().filter(|later| later.archive != *archive) {
        // Warn only of a UID that the previous backup did not know. Clusters that share a name on purpose take turns,
        // and cron would send a mail for each turn.
        if archive_data.follows.as_ref().is_some_and(|it| it.seen(later.archive.uid()).is_some()) {
            continue;
        }
        match new_backup {
            Some(new_backup) if later.revision > new_backup.revision => warnings.push(format!(
                "`latest` now means revision {} of {archive}, although {} has revision {}; select that one with --uid {}",
                new_backup.revision,
                later.archive,
                later.revision,
                later.archive.uid()
            )),
            // Only `--reason scheduled` skips an unchanged etcd, so `once` without that flag stores a new backup.
            None if matches!(later.kind, LaterKind::Backup(_)) => {
                warnings.push(format!(
                    "this etcd is unchanged, and is not the latest: {later}. To make this etcd the latest, run `once` \
                     without --reason"
                ));
            }
            _ => {}
        }
    }
    // `Unsigned` means that the data was written without an encryption key, although this process has one.
    let has_plain_log =
        before.runs_of(archive).iter().any(|it| it.usability == Usability::Unsigned);
    // That log may still be written unless an encrypted backup exists and the log has nothing later.
    let lacks_encrypted_backup = previous.is_none_or(|it| it.usability() == Usability::Unsigned);
    let has_later_plain_changes = findings
        .iter()
        .any(|later| later.archive == *archive && matches!(later.kind, LaterKind::UnsignedLog(_)));
    if has_plain_log && (lacks_encrypted_backup || has_later_plain_changes) {
        warnings.push(format!(
            "{archive} has an unencrypted change log, which a restore with the key does not use; if `follow` still \
             writes it, restart it with --key-file"
        ));
    }
    warnings
}

/// Returns a warning if `previous` has attached files that the new backup lacks. Files that could not be read do not
/// count, because they are reported elsewhere with the reason.
fn dropped_files(previous: &Backup, new_backup: &Manifest) -> Option<String> {
    // The manifest's index of attached files: `files` were stored, and `missing` could not be read.
    let mut dropped: Vec<_> = previous.attachments.as_ref()?.names().collect();
    if let Some(new) = new_backup.attachments.valid() {
        dropped.retain(|name| !new.files.contains_key(*name) && !new.missing.contains_key(*name));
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

/// Returns a warning if the new backup sorts before the `previous` backup of its archive. That is harmless if both have
/// the same revision and `latest` already selects this archive.
fn why_not_latest(before: &Inventory, previous: &Backup, new_backup: &Manifest) -> Option<String> {
    let newest = before.catalog.latest()?;
    let is_same_data =
        previous.id.revision() == new_backup.revision && newest.archive == previous.archive;
    (previous.id > new_backup.id && !is_same_data).then(|| {
        format!(
            "backup {} does not become the latest, which remains {} of {}; check this machine's clock, and pass a new \
             --uid if etcd was restored",
            new_backup.id, newest.id, newest.archive
        )
    })
}
