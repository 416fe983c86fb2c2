//! Compares the data that this cluster has started with to what earlier clusters of its name have left in its stores.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use api::drill::{COPY, FIRST};
use api::later::{Comparison, LaterArchive, Origin};
use api::v1beta1::RestorePolicy;
use archive::inventory::{Obstacle, Usability};
use archive::{Result, layout::ArchivePath, layout::BackupId};
use archive_reader::{Backup, Held, Inventory, LaterKind, State};
use jiff::Timestamp;

use super::ClusterArchive;
use super::both::Stores;

/// The revision of an etcd that has no keys yet.
const NEVER_WRITTEN: u64 = 1;

/// What one store holds under the cluster's name.
struct Listed<'a> {
    name: &'static str,
    store: &'a ClusterArchive,
    inventory: Inventory,
}

/// An archive with later data in one store.
struct Found<'a> {
    listed: &'a Listed<'a>,
    archive: ArchivePath,
}

/// Finds the later data, and pins the backups from which it is restored. Fails if the first store cannot be listed.
pub(crate) async fn compare(stores: Stores<'_>, origin: &Origin) -> Result<Comparison> {
    let listing_copy = async {
        match stores.copy {
            Some(copy) => Listed::read(COPY, copy.open()?).await.map(Some),
            None => Ok(None),
        }
    };
    let (first, copy) =
        tokio::join!(Box::pin(Listed::read(FIRST, stores.first)), Box::pin(listing_copy));
    let mut comparison = Comparison::default();
    let mut all = vec![first?];
    match copy {
        Ok(copy) => all.extend(copy),
        Err(error) => comparison.unlisted = Some(error.to_string()),
    }
    let held = held(stores.first, origin, &all)?;
    let mut found: Vec<_> = all.iter().flat_map(|listed| listed.later(&held)).collect();
    if let Some(chosen) = &origin.chosen {
        let (mut of_source, mut others): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|one| one.archive == held.archive);
        if !Box::pin(is_repeated(&others, chosen)).await? {
            others.clear();
        }
        // `export` reads one store, and the other may go further.
        of_source.retain(|one| origin.wants_latest && one.revision() > held.revision);
        found = others.into_iter().chain(of_source).collect();
    }
    for one in &found {
        Box::pin(one.pin()).await;
    }
    comparison.later = rows(found);
    let backups = all.iter().flat_map(|listed| &listed.inventory.catalog.backups);
    let uids: BTreeSet<_> = backups.map(|backup| backup.archive.uid().to_owned()).collect();
    comparison.backed_up = uids.into_iter().collect();
    Ok(comparison)
}

/// Data from a cluster with another name counts as an archive of this name that the stores do not have.
fn held(own: &ClusterArchive, origin: &Origin, all: &[Listed<'_>]) -> Result<Held> {
    let archive = own.archive_of(origin.cluster_uid.as_deref())?;
    let restored = origin.backup.as_deref().map(str::parse::<BackupId>).transpose()?;
    let mut held = Held::nothing(&archive);
    if origin.cluster_uid.is_some() {
        let backups = all.iter().flat_map(|listed| listed.inventory.backups_of(&archive));
        // Volumes are ordered among other archives like their cluster's newest backup.
        let bases = backups.filter(|backup| restored.is_none_or(|id| id == backup.id));
        let base = bases.max_by_key(|backup| backup.id);
        held = base.map_or(held, |backup| Held::of_backup(backup));
        held.backup = restored.or(base.map(|backup| backup.id));
        held.time = held.backup.as_ref().map(BackupId::start);
        held.revision = origin.revision.unsigned_abs();
    }
    Ok(held)
}

/// Whether one of these clusters had the same `spec.restore`. It may have if its manifest cannot be read, or omits the
/// spec because the backup is encrypted.
async fn is_repeated(found: &[Found<'_>], chosen: &RestorePolicy) -> Result<bool> {
    for one in found {
        let has_spec = |backup: &&Arc<Backup>| backup.is_good() && backup.encryption.is_none();
        let Some(backup) = one.start().filter(has_spec) else { return Ok(true) };
        let committed = one.listed.store.committed(backup.id, Some(one.archive.uid())).await?;
        let restore = committed.manifest.spec.and_then(|spec| spec.get("restore").cloned());
        let restore = restore.and_then(|it| serde_json::from_value::<RestorePolicy>(it).ok());
        if restore.as_ref() == Some(chosen) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Each archive once, in the store that can restore the most of it.
fn rows(mut found: Vec<Found<'_>>) -> Vec<LaterArchive> {
    // Both sorts are stable, so the first store wins a tie.
    found.sort_by_cached_key(|one| Reverse((one.start().is_some(), one.revision())));
    let mut seen = BTreeSet::new();
    found.retain(|one| seen.insert(one.archive.clone()));
    found.sort_by_cached_key(|one| Reverse(one.started()));
    found.iter().map(Found::row).collect()
}

impl<'a> Listed<'a> {
    async fn read(name: &'static str, store: &'a ClusterArchive) -> Result<Self> {
        Ok(Self { name, store, inventory: store.overview().await? })
    }

    /// Leaves out this cluster, clusters that never had a key, and uploads that were not finished.
    fn later(&'a self, held: &Held) -> Vec<Found<'a>> {
        let mut later = archive_reader::later(held, slice::from_ref(&self.inventory));
        later.retain(|it| !matches!(it.kind, LaterKind::Incomplete(_) | LaterKind::Concurrent(_)));
        let mut archives: BTreeSet<_> = later.into_iter().map(|it| it.archive).collect();
        archives.remove(self.store.path());
        let found = archives.into_iter().map(|archive| Found { listed: self, archive });
        found.filter(|one| one.revision() > NEVER_WRITTEN).collect()
    }
}

impl Found<'_> {
    /// The backup from which a restore starts.
    fn start(&self) -> Option<&Arc<Backup>> {
        let mut backups = self.listed.inventory.backups_of(&self.archive);
        backups.find(|backup| !matches!(backup.state(), State::Damaged(_)))
    }

    fn started(&self) -> Option<Timestamp> {
        self.start().map(|backup| backup.id.start())
    }

    /// The last revision in a backup or in the change log.
    fn revision(&self) -> u64 {
        let inventory = &self.listed.inventory;
        let backed_up = inventory.backups_of(&self.archive).map(|backup| backup.id.revision());
        let pieces = inventory.runs_of(&self.archive).iter().flat_map(|it| &it.run.pieces);
        let logged = pieces.filter(|piece| !piece.name.is_empty()).map(|piece| piece.name.last);
        backed_up.chain(logged).max().unwrap_or_default()
    }

    /// A sidecar prunes only its own archive, but the command `prune` judges all archives of a name together.
    async fn pin(&self) {
        let store = self.listed.store;
        if let Some(backup) = self.start() {
            store.pins.add(&*store.store, &self.archive, backup.id).await;
        }
    }

    fn row(&self) -> LaterArchive {
        let mut row = LaterArchive::default();
        self.archive.uid().clone_into(&mut row.cluster_uid);
        self.listed.name.clone_into(&mut row.store);
        row.revision = self.revision();
        row.obstacle = self.obstacle();
        let usability = self.start().map(|start| start.usability());
        row.needs_key = Some(usability == Some(Usability::Unreadable(Obstacle::KeyMissing)));
        row
    }

    fn obstacle(&self) -> Option<String> {
        let Some(start) = self.start() else {
            return Some("it has no intact backup to start from".into());
        };
        let how = match start.usability() {
            Usability::Unsigned => "; if you trust it, add keySecret: \"\" to the EtcdRestore",
            _ => "; if it needs another key, name that key's Secret in the EtcdRestore's keySecret",
        };
        start.stored.damaged.as_ref().map(|why| format!("{why}{how}"))
    }
}
