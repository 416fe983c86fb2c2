//! Finds *later data*: writes that earlier clusters of this name have left in the stores, and that are newer than the
//! data with which this cluster has started. The operator reports them, because the user may have restored too little.
//!
//! [`Origin`] is the operator's account of where this cluster's data came from.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use api::init_protocol::drill::{COPY, FIRST};
use api::resources::spec::RestorePolicy;
use api::sidecar_protocol::later_data::{Comparison, LaterArchive, Origin};
use archive::Result;
use archive::formats::layout::{ArchivePath, BackupId};
use archive_reader::{Backup, Held, Inventory, Judge, LaterKind, State};
use jiff::Timestamp;

use super::ClusterArchive;
use super::both::Stores;

/// The revision of an etcd that has no keys yet.
const NEVER_WRITTEN: u64 = 1;

/// What one store holds under the cluster's name.
struct StoreOverview<'a> {
    /// Which store this is: [`FIRST`] or [`COPY`].
    name: &'static str,
    store: &'a ClusterArchive,
    inventory: Inventory,
}

/// An archive with later data in one store.
struct Candidate<'a> {
    overview: &'a StoreOverview<'a>,
    archive: ArchivePath,
}

/// Finds the later data, and protects its backups from retention. Fails if the first store cannot be listed. If the
/// copy cannot be listed, the answer says so.
pub(crate) async fn compare(stores: Stores<'_>, origin: &Origin) -> Result<Comparison> {
    let listing_copy = async {
        match stores.copy {
            Some(copy) => StoreOverview::read(COPY, copy.open()?).await.map(Some),
            None => Ok(None),
        }
    };
    let (first, copy) =
        tokio::join!(Box::pin(StoreOverview::read(FIRST, stores.first)), Box::pin(listing_copy));
    let mut comparison = Comparison::default();
    let mut overviews = vec![first?];
    match copy {
        Ok(copy) => overviews.extend(copy),
        Err(error) => comparison.unlisted = Some(error.to_string()),
    }
    let held = starting_data(stores.first, origin, &overviews)?;
    let mut candidates: Vec<_> =
        overviews.iter().flat_map(|overview| overview.later(&held)).collect();
    if let Some(chosen) = &origin.chosen {
        // `spec.restore` names a moment, a backup or a UID, so later data is expected. Two cases still count.
        let (mut of_source, mut others): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(|candidate| candidate.archive == held.archive);
        // First: an earlier cluster had the same `spec.restore`. Then the field is a leftover instead of the user's
        // choice, and repeating the restore has dropped that cluster's writes. All `others` count in this case, even
        // those that had a different `spec.restore`.
        let may_be_leftover = Box::pin(may_have_had_same_restore(&others, chosen)).await?;
        if !may_be_leftover {
            others.clear();
        }
        // Second: the user wanted the latest data (`wants_latest`), and the command `export` has set the target to the
        // last revision in the store that it read. The other store may have later data of the same source cluster.
        of_source.retain(|candidate| origin.wants_latest && candidate.revision() > held.revision);
        candidates = others.into_iter().chain(of_source).collect();
    }
    // This comes last, because even a declined cluster shows that `spec.restore` is a leftover.
    let judge = judge_of_others(stores.first.path(), &overviews);
    candidates.retain(|it| {
        it.archive == held.archive || !judge.is_declined(it.archive.uid(), it.revision())
    });
    for candidate in &candidates {
        Box::pin(candidate.pin()).await;
    }
    comparison.later = to_report(candidates);
    Ok(comparison)
}

/// This cluster's own choices do not count, because they may come from the very `spec.restore` that is in doubt.
fn judge_of_others(own: &ArchivePath, overviews: &[StoreOverview<'_>]) -> Judge {
    let stores: Vec<_> = overviews.iter().map(|overview| &overview.inventory).collect();
    let backups = stores.iter().flat_map(|store| &store.catalog.backups);
    Judge::of(backups.filter(|backup| backup.archive != *own), &stores)
}

/// Describes the data with which this cluster has started: its archive, backup, time and revision. Without a source UID
/// in `origin`, the cluster has started empty.
///
/// The source is looked up under this cluster's name. If it had another name, none of its backups is found, and
/// `origin` alone describes the data.
fn starting_data(
    first_store: &ClusterArchive,
    origin: &Origin,
    overviews: &[StoreOverview<'_>],
) -> Result<Held> {
    // Without a source UID, this is the cluster's own archive.
    let archive = first_store.archive_of(origin.cluster_uid.as_deref())?;
    let restored = origin.backup.as_deref().map(str::parse::<BackupId>).transpose()?;
    let mut held = Held::nothing(&archive);
    if origin.cluster_uid.is_some() {
        let backups = overviews.iter().flat_map(|overview| overview.inventory.backups_of(&archive));
        // A cluster that took over volumes has restored no backup. The source's newest backup then dates its data.
        let bases = backups.filter(|backup| restored.is_none_or(|id| id == backup.id));
        let base = bases.max_by_key(|backup| backup.id);
        held = base.map_or(held, |backup| Held::of_backup(backup));
        held.backup = restored.or(base.map(|backup| backup.id));
        held.time = held.backup.as_ref().map(BackupId::start);
        held.revision = origin.revision.unsigned_abs();
    }
    Ok(held)
}

/// Whether the `spec.restore` of one of these clusters was `chosen`. If in doubt the user is warned, so this is also
/// true if one has no undamaged backup, or if that backup is known to be unreadable, or is encrypted, so that its
/// manifest omits the spec. A stored `spec.restore` that cannot be parsed counts as a different one.
async fn may_have_had_same_restore(
    candidates: &[Candidate<'_>],
    chosen: &RestorePolicy,
) -> Result<bool> {
    for candidate in candidates {
        let has_spec = |backup: &&Arc<Backup>| backup.is_good() && backup.encryption.is_none();
        let Some(backup) = candidate.base_backup().filter(has_spec) else { return Ok(true) };
        let committed =
            candidate.overview.store.committed(backup.id, Some(candidate.archive.uid())).await?;
        let restore = committed.manifest.spec.and_then(|spec| spec.get("restore").cloned());
        let restore = restore.and_then(|json| serde_json::from_value::<RestorePolicy>(json).ok());
        if restore.map(RestorePolicy::without_fallback).as_ref() == Some(chosen) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reports each archive once, from the store that can restore the most of it. The archive whose base backup started
/// last comes first.
fn to_report(mut candidates: Vec<Candidate<'_>>) -> Vec<LaterArchive> {
    // This sort only decides which store's entry stays for each archive. It is stable, so the first store wins a tie.
    candidates.sort_by_cached_key(|candidate| {
        Reverse((candidate.base_backup().is_some(), candidate.revision()))
    });
    let mut seen = BTreeSet::new();
    candidates.retain(|candidate| seen.insert(candidate.archive.clone()));
    candidates.sort_by_cached_key(|candidate| Reverse(candidate.base_backup_time()));
    candidates.iter().map(Candidate::report).collect()
}

impl<'a> StoreOverview<'a> {
    async fn read(name: &'static str, store: &'a ClusterArchive) -> Result<Self> {
        Ok(Self { name, store, inventory: store.overview().await? })
    }

    /// Returns the archives in this store whose data is later than `held`. Leaves out this cluster, clusters that never
    /// had a key, unfinished uploads, and other clusters that may still be running under the same name.
    fn later(&'a self, held: &Held) -> Vec<Candidate<'a>> {
        let mut later = archive_reader::later(held, slice::from_ref(&self.inventory));
        // Neither kind shows later data that a restore could use: an `Incomplete` backup has no manifest, and a
        // `Concurrent` one is recorded as earlier than `held`.
        later.retain(|data| {
            !matches!(data.kind, LaterKind::Incomplete(_) | LaterKind::Concurrent(_))
        });
        let mut archives: BTreeSet<_> = later.into_iter().map(|data| data.archive).collect();
        archives.remove(self.store.path());
        let candidates = archives.into_iter().map(|archive| Candidate { overview: self, archive });
        candidates.filter(|candidate| candidate.revision() > NEVER_WRITTEN).collect()
    }
}

impl Candidate<'_> {
    /// Returns the backup from which a restore would start: of those that are not known to be damaged, the one with the
    /// highest revision.
    fn base_backup(&self) -> Option<&Arc<Backup>> {
        let mut backups = self.overview.inventory.backups_of(&self.archive);
        backups.find(|backup| !matches!(backup.state(), State::Damaged(_)))
    }

    fn base_backup_time(&self) -> Option<Timestamp> {
        self.base_backup().map(|backup| backup.id.start())
    }

    /// The last revision in a backup or in the change log.
    fn revision(&self) -> u64 {
        let inventory = &self.overview.inventory;
        let backed_up = inventory.backups_of(&self.archive).map(|backup| backup.id.revision());
        let pieces = inventory.runs_of(&self.archive).iter().flat_map(|stored| &stored.run.pieces);
        let logged = pieces.filter(|piece| !piece.name.is_empty()).map(|piece| piece.name.last);
        backed_up.chain(logged).max().unwrap_or_default()
    }

    /// Protects the base backup from retention for a day. A sidecar prunes only its own archive, but the command
    /// `prune` judges all archives of a name together.
    async fn pin(&self) {
        let store = self.overview.store;
        if let Some(backup) = self.base_backup() {
            store.pins.add(&*store.store, &self.archive, backup.id).await;
        }
    }

    /// Describes this archive for the operator.
    fn report(&self) -> LaterArchive {
        let mut report = LaterArchive::default();
        self.archive.uid().clone_into(&mut report.cluster_uid);
        self.overview.name.clone_into(&mut report.store);
        report.revision = self.revision();
        report.last_backup = self.base_backup().map(|backup| backup.summary());
        report.obstacle = self.obstacle();
        report
    }

    /// Says why the data cannot be restored as it is, and what the user can do. `None` if it can be restored.
    fn obstacle(&self) -> Option<String> {
        let Some(base) = self.base_backup() else {
            return Some("it has no intact backup to start from".into());
        };
        // The base backup is never damaged, so `damaged`, which is also set for an unreadable backup, can only say why
        // it is unreadable.
        base.stored.damaged.clone()
    }
}
