//! Reads the first store and its optional copy as if they were one store.
//!
//! The first store may hold newer data than the copy, so nothing is answered while it fails. The copy supplies what is
//! missing or damaged in the first store. [`preference`] decides which store supplies a backup, and [`piece`] does so for
//! the change log. The HTTP routes apply these decisions through [`Stores`], and the commands through
//! [`combined_store`].
//!
//! A `uid` argument selects one of the clusters that have had this name. Unless a method says otherwise, `None` means
//! this cluster.
//!
//! A `ClusterArchive` reads an archive in one store, so returning one tells the caller which store to read.
//!
//! [`is_absent`] means that an object or its bucket does not exist. [`empty_if_gone`] treats a missing bucket as empty,
//! so that the other store can still answer.

pub(crate) mod combined_store;
mod copy_archive;
mod lag;
mod piece;
mod preference;
pub(crate) mod substitutes;

use std::sync::Arc;

use archive::formats::layout::BackupId;
use archive::formats::log::{self, Run, Step};
use archive::{Error, Result};
use archive_reader::{Catalog, RestorePlan, Target};
use bytes::Bytes;

use super::merged::{is_whole, steps, without_false_merges};
use super::{ClusterArchive, with_timeout};
pub(crate) use copy_archive::CopyArchive;
use copy_archive::LIST_TIMEOUT;
use lag::CopiedData;
use preference::{Holder, Supplied, is_absent, merge_backups, merge_runs};
pub(crate) use preference::{empty_if_gone, is_better};

/// The stores that a request reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stores<'a> {
    pub(crate) first: &'a Arc<ClusterArchive>,
    pub(crate) copy: Option<&'a CopyArchive>,
}

impl<'a> Stores<'a> {
    /// The backups of all clusters with this name, newest first. While the copy fails, its last list is used. If it was
    /// never listed, that is an error unless the first store's newest backup is readable and has no known damage.
    pub(crate) async fn catalog(self) -> Result<Catalog> {
        let Some(copy) = self.copy else { return self.first.catalog().await };
        let (first, copied) = tokio::join!(self.first.catalog(), copy.catalog());
        merge_catalogs(empty_if_gone(first)?, copied)
    }

    /// The backups of the cluster with this UID; without a UID, those of this cluster.
    pub(crate) async fn catalog_of(self, uid: Option<&str>) -> Result<Catalog> {
        match self.copy {
            Some(copy) => Ok(to_catalog(self.backups_of(copy, uid).await?)),
            None => self.first.catalog_of(uid).await,
        }
    }

    /// Lists the backups of one cluster, newest first, each with the store that supplies it.
    async fn backups_of(self, copy: &CopyArchive, uid: Option<&str>) -> Result<Vec<Supplied>> {
        let archive = self.first.archive_of(uid)?;
        let (first, mut copied) = tokio::join!(self.first.catalog_of(uid), copy.catalog());
        if let Ok(copied) = &mut copied {
            copied.backups.retain(|backup| backup.archive == archive);
        }
        merge_backups(empty_if_gone(first)?, copied)
    }

    /// Returns the cluster's archive in the store that supplies this backup.
    pub(crate) async fn holder(
        self,
        id: BackupId,
        uid: Option<&str>,
    ) -> Result<&'a Arc<ClusterArchive>> {
        let Some(copy) = self.copy else { return Ok(self.first) };
        let backups = self.backups_of(copy, uid).await?;
        let wanted = backups.iter().find(|supplied| supplied.backup.id == id);
        match wanted.map(|supplied| supplied.holder) {
            Some(Holder::First) => Ok(self.first),
            // A backup in neither list can only be in the copy, whose list may be stale or missing.
            Some(Holder::Copy) | None => copy.open(),
        }
    }

    /// Selects the backup and the pieces that restore `target`. Without a UID, all clusters of the name count.
    ///
    /// The copy is asked if the first store lacks the data, or has an inexact plan. If the copy then fails, that is an
    /// error even with an inexact plan at hand, because the copy may have the missing data. Any other error of the
    /// first store is returned, unless `plan_around_archive_tier` applies.
    pub(crate) async fn plan(self, target: Target, uid: Option<&str>) -> Result<RestorePlan> {
        self.plan_with_store(target, uid).await.map(|(plan, _)| plan)
    }

    /// Like [`Self::plan`], and also returns the archive in the store that has the plan's data.
    pub(crate) async fn plan_with_store(
        self,
        target: Target,
        uid: Option<&str>,
    ) -> Result<(RestorePlan, &'a Arc<ClusterArchive>)> {
        let first = self.first.plan(target, uid).await.map(|plan| (plan, self.first));
        if first.as_ref().is_err_and(Error::is_inaccessible) {
            return Box::pin(self.plan_around_archive_tier(target, uid)).await.map_or(first, Ok);
        }
        let may_copy_do_better = match &first {
            Ok((plan, _)) => plan.inexact.is_some(),
            Err(error) => is_absent(error),
        };
        let Some(copy) = self.copy.filter(|_| may_copy_do_better) else { return first };
        let copy = copy.open()?;
        match (first, copy.plan(target, uid).await) {
            // Both plans are inexact, and the copy's gets no further.
            (Ok((plan, first)), Ok(copied))
                if copied.inexact.is_some() && copied.revision <= plan.revision =>
            {
                Ok((plan, first))
            }
            (Ok(first), Err(error)) if is_absent(&error) => Ok(first),
            (first, Ok(copied)) if target.is_latest() && copied.inexact.is_none() => {
                let in_first = first.ok().map(|(plan, _)| plan);
                Box::pin(self.choose_latest(in_first, copied, copy)).await
            }
            // The copy's plan is exact, gets further, or is the only one. Or the copy fails, or lacks the data too.
            (_, copied) => copied.map(|plan| (plan, copy)),
        }
    }

    /// Checks the copy's claim to have the latest data, because it may lag behind. If the first store lists later data,
    /// usable or not, the result is inexact.
    async fn choose_latest(
        self,
        in_first: Option<RestorePlan>,
        mut in_copy: RestorePlan,
        copy: &'a Arc<ClusterArchive>,
    ) -> Result<(RestorePlan, &'a Arc<ClusterArchive>)> {
        let uid = Some(in_copy.archive.uid());
        let backups = empty_if_gone(self.first.catalog_of(uid).await)?.backups;
        let runs = empty_if_gone(self.first.log(uid).await)?;
        let copied = CopiedData::of(&in_copy);
        let is_behind = backups.iter().any(|backup| copied.lacks_backup(backup.id))
            || runs.iter().flat_map(steps).any(|step| copied.lacks_piece(step));
        if !is_behind {
            return Ok((in_copy, copy));
        }
        // A longer log is no reason to prefer the first store's plan, because its pieces may be damaged.
        let has_later_backup = |plan: &RestorePlan| {
            let base = plan.manifest.id;
            // A store that has only damaged backups plans from one of them.
            let is_usable = backups.iter().any(|backup| backup.id == base && backup.is_good());
            is_usable && copied.lacks_backup(base)
        };
        if let Some(plan) = in_first.filter(has_later_backup) {
            return Ok((plan, self.first));
        }
        in_copy.inexact = Some(format!(
            "changes after revision {} are missing: the copy lacks them, and the first store cannot restore them all",
            in_copy.revision
        ));
        Ok((in_copy, copy))
    }

    /// Plans from the copy when the first store lists an object but does not return it, as in an archive tier such as
    /// S3 Glacier.
    ///
    /// The copy may lag behind, and must not silently supply older data. So this returns `None` unless the copy reaches
    /// the target exactly. If the target is the end of the change log (`is_latest`), the plan must also start from the
    /// newest backup of both stores, and reach the last change that the first store lists. That applies even if the
    /// target also names the backup to start from.
    async fn plan_around_archive_tier(
        self,
        target: Target,
        uid: Option<&str>,
    ) -> Option<(RestorePlan, &'a Arc<ClusterArchive>)> {
        let copy = self.copy?.open().ok()?;
        let plan = copy.plan(target, uid).await.ok().filter(|plan| plan.inexact.is_none())?;
        if !target.is_latest() {
            return Some((plan, copy));
        }
        let backups = match uid {
            Some(_) => self.catalog_of(uid).await,
            None => self.catalog().await,
        };
        let is_newest = backups.ok()?.backups.first()?.id == plan.manifest.id;
        let runs = self.first.log(Some(plan.archive.uid())).await.ok()?;
        let has_all_changes =
            runs.iter().flat_map(steps).all(|step| step.piece.last <= plan.revision);
        (is_newest && has_all_changes).then_some((plan, copy))
    }

    /// Lists the runs of the change log, each with its pieces from both stores.
    ///
    /// A copy that fails is left out if the first store supplies the newest backup. Otherwise its failure is an error,
    /// because the changes after that backup may be only in the copy.
    pub(crate) async fn log(self, uid: Option<&str>) -> Result<Vec<Run>> {
        let Some(copy) = self.copy else { return self.first.log(uid).await };
        let first = empty_if_gone(self.first.log(uid).await)?;
        let backups = self.backups_of(copy, uid).await?;
        let is_copy_needed = backups.first().is_none_or(|newest| newest.holder == Holder::Copy);
        let listing = async { empty_if_gone(copy.open()?.log(uid).await) };
        let copied = if is_copy_needed {
            listing.await?
        } else if copy.has_failed() {
            // The most recent listing of the copy's backups has failed, so do not wait for that of its log.
            Vec::new()
        } else {
            with_timeout(LIST_TIMEOUT, "listing the copy", listing).await.unwrap_or_default()
        };
        // `without_false_merges` drops a damaged merged piece whose parts are still listed, so that the parts are used.
        // It does not read the pieces in `verified`. The copy's pieces were verified when they were copied, and replace
        // damaged ones of the first store.
        let mut verified = copied.iter().flat_map(steps).collect();
        let mut runs = Vec::new();
        let archive = self.first.archive_of(uid)?;
        for run in merge_runs(first, copied) {
            runs.push(
                without_false_merges(&*self.first.store, &archive, run, &mut verified).await?,
            );
        }
        Ok(runs)
    }

    /// Reads a piece from the first store, or from the copy if it is missing, damaged or unreadable in the first store.
    ///
    /// Returns `None` if there is no copy. There is then nothing to choose, so the caller streams the piece unchecked.
    pub(crate) async fn piece(self, step: Step, uid: Option<&str>) -> Result<Option<Bytes>> {
        let Some(copy) = self.copy else { return Ok(None) };
        let archive = self.first.archive_of(uid)?;
        let from_first = log::read_piece(&*self.first.store, &archive, &step);
        let from_copy = async { log::read_piece(&*copy.open()?.store, &archive, &step).await };
        let piece = piece::read(from_first, |bytes| is_whole(step, bytes), from_copy).await?;
        Ok(Some(piece.bytes))
    }
}

/// The backups of both stores, each once and newest first.
pub(super) fn merge_catalogs(first: Catalog, copied: Result<Catalog>) -> Result<Catalog> {
    merge_backups(first, copied).map(to_catalog)
}

fn to_catalog(backups: Vec<Supplied>) -> Catalog {
    Catalog { backups: backups.into_iter().map(|supplied| supplied.backup).collect() }
}
