//! Surveys what the first store and its copy hold under the cluster's name. From the answer, the operator decides
//! whether a new Cluster restores, starts empty or waits.
//!
//! A list of backups cannot prove that a store is empty: it ignores a missing bucket, a failing copy, and data without
//! a manifest. So the survey lists all objects.

use std::collections::BTreeSet;
use std::time::Duration;

use api::sidecar_protocol::survey::{Holding, Survey, SurveyedCluster};
use api::sidecar_protocol::{Purpose, Selection};
use archive::base::key::Key;
use archive::formats::layout::ArchivePath;
use archive::listing::inventory::{self, Obstacle, Usability};
use archive::stores::Store;
use archive::{Error, Result};
use archive_reader::{Catalog, Inventory, Judge, Target, Winner};
use futures::TryStreamExt;
use jiff::Timestamp;

use super::activity::{Activity, InStore, LastBackup};
use super::{ClusterArchive, both::Stores, stored_spec, with_timeout};
use crate::clock;

/// The operator waits 90 seconds for the answer, and should learn which store hangs.
const TIMEOUT: Duration = Duration::from_secs(75);

/// The objects under the name in one store.
pub(crate) struct StoreListing {
    /// Whether the store has any object under the name.
    holding: Holding,
    /// The change logs and unfinished backups of each archive. Its list of backups is empty.
    inventory: Inventory,
    /// When the listing began, by the clock of the store.
    now: Timestamp,
}

impl StoreListing {
    /// Lists the store of `archive`, without reading any object.
    pub(crate) async fn read(archive: &ClusterArchive) -> Result<Self> {
        with_timeout(TIMEOUT, "listing the store", Box::pin(Self::list(archive))).await
    }

    async fn list(archive: &ClusterArchive) -> Result<Self> {
        let (store, path) = (&*archive.store, &archive.path);
        let folder = ArchivePath::folder_of_name(path.namespace(), path.cluster())?;
        // A bucket tells its time when it is asked for a missing object; otherwise the local clock is used. The time is
        // read first, so that a slow listing does not make the change log look older.
        let now = store.now(&path.folder()?.join("clock")?).await;
        let now = now.map(|now| now.unwrap_or_else(clock::now));
        let every_archive = |_: &ArchivePath| true;
        let listing = inventory::list_names(store, &folder, &every_archive).await?;
        // The second listing finds stray objects that belong to no archive. Unlike `list`, `list_stored` also shows
        // the unencrypted runs that a store with encryption keys hides.
        let has_objects =
            !listing.archives.is_empty() || store.list_stored(&folder).try_next().await?.is_some();
        let holding = if has_objects {
            Holding::Objects
        } else if has_hidden_objects(store, &folder).await? {
            Holding::Hidden
        } else {
            Holding::Nothing
        };
        let inventory = Inventory { archives: listing.archives, ..Inventory::default() };
        // The error of a listing says more than that of the clock, so it comes first.
        Ok(Self { holding, inventory, now: now? })
    }
}

/// Whether a versioned bucket has objects behind delete markers. If the store or the credentials cannot list versions,
/// the answer is no, so that a first installation still works.
async fn has_hidden_objects(store: &dyn Store, folder: &Key) -> Result<bool> {
    let start_after = None;
    match store.hidden(folder, start_after).try_next().await {
        Ok(first) => Ok(first.is_some()),
        Err(Error::Unsupported(_) | Error::Denied { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether the selected backup cannot be read for a cause that no key would remove.
fn is_beyond_keys(selection: &Selection, catalog: &Catalog) -> bool {
    let Selection::Unusable { backup, .. } = selection else { return false };
    catalog.backups.iter().any(|listed| {
        listed.stored == **backup
            && matches!(listed.usability(), Usability::Unreadable(why) if why != Obstacle::KeyMissing)
    })
}

/// Selects the data that restores `target`, and describes every cluster of the name. `listed` has one entry for each
/// store, and `uid` is the cluster that the user has chosen, if any.
pub(crate) async fn survey(
    stores: Stores<'_>,
    listed: &[StoreListing],
    target: Target,
    uid: Option<&str>,
) -> Result<Survey> {
    if let Some(copy) = stores.copy {
        // The copy must answer now. `catalog` alone would hide its failure, and use its last list.
        copy.refresh(TIMEOUT).await?;
    }
    let catalog = stores.catalog().await?;
    let inventories: Vec<_> = listed.iter().map(|store| &store.inventory).collect();
    let judge = Judge::of(&catalog.backups, &inventories);
    let plan = |uid: String| async move { stores.plan(target, Some(&uid)).await };
    let mut selection =
        Box::pin(judge.select(&catalog, Winner::Complete, target, uid, Purpose::NewCluster, plan))
            .await?;
    // Add the client settings from the spec that is stored with the backup, for comparison with the new cluster's.
    // A failure is only reported, because the operator can often decide without them.
    let spec_error = stored_spec::add_client_settings(stores, &mut selection).await.err();
    let selected = match &selection {
        Selection::Found(found) => {
            catalog.backups.iter().find(|backup| backup.stored == found.backup)
        }
        _ => None,
    };
    let selected_uid = selected.map(|backup| backup.archive.uid());
    let attached = selected.and_then(|backup| backup.attachments.as_ref());
    let archives: BTreeSet<_> =
        listed.iter().flat_map(|store| store.inventory.archives.keys()).collect();
    Ok(Survey {
        is_beyond_keys: is_beyond_keys(&selection, &catalog),
        stores: listed.iter().map(|store| store.holding).collect(),
        clusters: archives
            .into_iter()
            .map(|archive| describe_cluster(archive, listed, &catalog, &judge, selected_uid))
            .collect(),
        selection,
        spec_error: spec_error.map(|error| error.to_string()),
        is_encrypted: selected.is_some_and(|backup| backup.encryption.is_some()),
        attachments: attached.map_or_default(|files| files.names().map(str::to_owned).collect()),
    })
}

/// Tells whether one cluster of the name has stopped, and whether it has left data that cannot be restored.
fn describe_cluster(
    archive: &ArchivePath,
    listed: &[StoreListing],
    catalog: &Catalog,
    judge: &Judge,
    selected_uid: Option<&str>,
) -> SurveyedCluster {
    let stores = listed.iter().filter_map(|store| {
        Some(InStore { contents: store.inventory.archives.get(archive)?, now: store.now })
    });
    let stores: Vec<_> = stores.collect();
    // Within one archive, the catalog has the highest revision first. It includes damaged backups.
    let newest = catalog.backups.iter().find(|backup| backup.archive == *archive);
    let is_declined = newest.is_some_and(|it| judge.is_declined(archive.uid(), it.id.revision()));
    let summary = newest.map(|backup| backup.summary());
    let newest = newest.map(|backup| &backup.stored);
    let last_backup =
        newest.map(|backup| LastBackup { reason: &backup.reason, finished: backup.finish_time });
    let activity = Activity::of(&stores, last_backup);
    SurveyedCluster {
        uid: archive.uid().to_owned(),
        silent_seconds: activity.silence().map(|silence| silence.as_secs()),
        is_deleted: activity == Activity::Deleted,
        is_declined,
        is_superseded: selected_uid.is_some_and(|uid| judge.supersedes(uid, archive.uid())),
        last_backup: summary,
        remains: unrestorable_data_time(&stores, newest.map(|backup| backup.start_time)),
    }
}

/// Returns the time of a cluster's latest data if no restore reaches it. That data is a backup without a manifest, or
/// a change log without any backup.
fn unrestorable_data_time(
    stores: &[InStore<'_>],
    newest_backup_start: Option<Timestamp>,
) -> Option<Timestamp> {
    let runs = stores.iter().flat_map(|store| &store.contents.runs);
    let pieces = runs.flat_map(|stored| &stored.run.pieces).map(|piece| piece.name);
    let without_manifest = stores.iter().flat_map(|store| &store.contents.incomplete).copied();
    let Some(backup_start) = newest_backup_start else {
        // An empty piece only shows that the log was running.
        let changes = pieces.filter(|piece| !piece.is_empty()).map(|piece| piece.time);
        return changes.chain(without_manifest).max();
    };
    // With a backup, the whole log counts as restorable here. A gap in it is only found when the restore is planned.
    let backup_or_log_end = pieces.map(|piece| piece.time).fold(backup_start, Timestamp::max);
    without_manifest.max().filter(|start| *start > backup_or_log_end)
}
