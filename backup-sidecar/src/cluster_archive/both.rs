//! Reads the first store and its copy as one.
//!
//! The first store may hold newer data than the copy, so nothing is answered while it fails. A bucket that no longer
//! exists holds nothing, and counts as empty. The copy is needed only for what the first store cannot supply.

pub(crate) mod combined_store;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use archive::{
    Error, Result,
    inventory::Usability,
    layout::{ArchivePath, BackupId},
    log::{self, Run, Step},
};
use archive_reader::{Backup, Catalog, RestorePlan, State, Target, newest_first};
use bytes::Bytes;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::merged::{is_whole, steps, without_false_merges};
use super::{ClusterArchive, with_timeout};

/// How long a request waits for the copy's list. The operator waits 20 seconds for the whole answer.
const LIST_TIMEOUT: Duration = Duration::from_secs(8);
/// The copy is opened while the first backup runs.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
const OPEN_INTERVAL: Duration = Duration::from_millis(20);
/// After a failure, requests use the last list for this long.
const PAUSE: Duration = Duration::from_secs(20);

/// The cluster's archive in the copy.
#[derive(Debug, Default)]
pub(crate) struct CopyArchive {
    /// Set once the store is open.
    pub(crate) archive: OnceLock<Arc<ClusterArchive>>,
    /// Set if a backup was marked or otherwise changed since the last round of copying began.
    pub(crate) needs_round: AtomicBool,
    last: Mutex<LastListing>,
    /// Cancelled when nobody should wait for the first listing any longer.
    first_listing: CancellationToken,
}

#[derive(Debug, Default)]
struct LastListing {
    catalog: Option<Catalog>,
    failure: Option<(Instant, Error)>,
}

impl CopyArchive {
    pub(crate) fn open(&self) -> Result<&Arc<ClusterArchive>> {
        self.archive
            .get()
            .ok_or_else(|| Error::Unavailable("the copy could not be opened yet".into()))
    }

    /// Like [`Self::open`], but gives a sidecar that has just started a moment to open the store.
    pub(crate) async fn opened(&self) -> Result<&Arc<ClusterArchive>> {
        let opening = async {
            while self.open().is_err() {
                tokio::time::sleep(OPEN_INTERVAL).await;
            }
        };
        timeout(OPEN_TIMEOUT, opening).await.ok();
        self.open()
    }

    /// Lists the backups of all clusters with this name, and remembers the result.
    pub(crate) async fn refresh(&self, limit: Duration) -> Result<Catalog> {
        let listed = with_timeout(limit, "listing the copy", self.open()?.catalog()).await;
        let listed = empty_if_gone(listed);
        let mut last = self.last();
        last.failure = listed.as_ref().err().map(|error| (Instant::now(), error.clone()));
        last.catalog = listed.as_ref().ok().cloned().or(last.catalog.take());
        self.first_listing.cancel();
        listed
    }

    /// Waits for the end of the first listing. A copy that does not answer delays only the first caller.
    pub(crate) async fn await_first_listing(&self, limit: Duration) {
        timeout(limit, self.first_listing.cancelled()).await.ok();
        self.first_listing.cancel();
    }

    /// The result of the last listing that succeeded.
    pub(crate) fn last_listed(&self) -> Option<Catalog> {
        self.last().catalog.clone()
    }

    /// The backups of earlier clusters with this name in the last listing that succeeded.
    pub(crate) fn earlier(&self) -> BTreeSet<(ArchivePath, BackupId)> {
        let own = self.archive.get().map(|archive| archive.path());
        let last = self.last();
        let backups = last.catalog.iter().flat_map(|catalog| &catalog.backups);
        let earlier = backups.filter(|one| Some(&one.archive) != own);
        earlier.map(|one| (one.archive.clone(), one.id)).collect()
    }

    /// While the copy fails, its last list counts. So a recovery waits for a backup that only the copy has.
    async fn catalog(&self) -> Result<Catalog> {
        let recent = self.last().failure.clone().filter(|(time, _)| time.elapsed() < PAUSE);
        let listed = match recent {
            Some((_, error)) => Err(error),
            None => self.refresh(LIST_TIMEOUT).await,
        };
        listed.or_else(|error| self.last().catalog.clone().ok_or(error))
    }

    fn last(&self) -> MutexGuard<'_, LastListing> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The stores that a request reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stores<'a> {
    pub(crate) first: &'a Arc<ClusterArchive>,
    pub(crate) copy: Option<&'a CopyArchive>,
}

/// Which store supplies a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    First,
    Copy,
}

impl<'a> Stores<'a> {
    /// The backups of all clusters with this name, newest first.
    pub(crate) async fn catalog(self) -> Result<Catalog> {
        let Some(copy) = self.copy else { return self.first.catalog().await };
        let (first, copied) = tokio::join!(self.first.catalog(), copy.catalog());
        Ok(catalog(merge(empty_if_gone(first)?, copied)?))
    }

    /// The backups of the cluster with this UID; without a UID, those of this cluster.
    pub(crate) async fn catalog_of(self, uid: Option<&str>) -> Result<Catalog> {
        match self.copy {
            Some(copy) => Ok(catalog(self.rows_of(copy, uid).await?)),
            None => self.first.catalog_of(uid).await,
        }
    }

    async fn rows_of(
        self,
        copy: &CopyArchive,
        uid: Option<&str>,
    ) -> Result<Vec<(Holder, Arc<Backup>)>> {
        let archive = self.first.archive_of(uid)?;
        let (first, mut copied) = tokio::join!(self.first.catalog_of(uid), copy.catalog());
        if let Ok(copied) = &mut copied {
            copied.backups.retain(|one| one.archive == archive);
        }
        merge(empty_if_gone(first)?, copied)
    }

    /// The archive from which this backup is read.
    pub(crate) async fn holder(
        self,
        id: BackupId,
        uid: Option<&str>,
    ) -> Result<&'a Arc<ClusterArchive>> {
        let Some(copy) = self.copy else { return Ok(self.first) };
        match self.rows_of(copy, uid).await?.iter().find(|(_, one)| one.id == id) {
            Some((Holder::First, _)) => Ok(self.first),
            Some((Holder::Copy, _)) | None => copy.open(),
        }
    }

    /// Resolves a moment in the first store, and in the copy if the first store does not have it exactly.
    pub(crate) async fn plan(self, target: Target, uid: Option<&str>) -> Result<RestorePlan> {
        self.plan_with_store(target, uid).await.map(|(plan, _)| plan)
    }

    /// The same, with the archive that has the plan's data.
    pub(crate) async fn plan_with_store(
        self,
        target: Target,
        uid: Option<&str>,
    ) -> Result<(RestorePlan, &'a Arc<ClusterArchive>)> {
        let first = self.first.plan(target, uid).await.map(|plan| (plan, self.first));
        if first.as_ref().is_err_and(Error::is_inaccessible) {
            return Box::pin(self.plan_around_archive_tier(target, uid)).await.map_or(first, Ok);
        }
        let is_lacking = match &first {
            Ok((plan, _)) => plan.inexact.is_some(),
            Err(error) => is_absent(error),
        };
        let Some(copy) = self.copy.filter(|_| is_lacking) else { return first };
        let copy = copy.open()?;
        match (first, copy.plan(target, uid).await) {
            (Ok(first), Ok(copied))
                if copied.inexact.is_some() && copied.revision <= first.0.revision =>
            {
                Ok(first)
            }
            (Ok(first), Err(error)) if is_absent(&error) => Ok(first),
            (_, copied) => copied.map(|plan| (plan, copy)),
        }
    }

    /// The copy's plan, unless the first store may hold a better one among the objects that it does not return.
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
        let has_all_changes = runs.iter().flat_map(steps).all(|it| it.piece.last <= plan.revision);
        (is_newest && has_all_changes).then_some((plan, copy))
    }

    /// The runs of both stores. A copy that fails is left out, unless it supplies the newest backup.
    pub(crate) async fn log(self, uid: Option<&str>) -> Result<Vec<Run>> {
        let Some(copy) = self.copy else { return self.first.log(uid).await };
        let first = empty_if_gone(self.first.log(uid).await)?;
        let rows = self.rows_of(copy, uid).await?;
        let is_needed = rows.first().is_none_or(|(holder, _)| *holder == Holder::Copy);
        let listing = async { empty_if_gone(copy.open()?.log(uid).await) };
        let copied = if is_needed {
            listing.await?
        } else if copy.last().failure.is_some() {
            Vec::new()
        } else {
            with_timeout(LIST_TIMEOUT, "listing the copy", listing).await.unwrap_or_default()
        };
        // The copy's pieces were verified when they were copied.
        let (mut whole, mut runs) = (copied.iter().flat_map(steps).collect(), Vec::new());
        let archive = self.first.archive_of(uid)?;
        for run in merge_runs(first, copied) {
            runs.push(without_false_merges(&*self.first.store, &archive, run, &mut whole).await?);
        }
        Ok(runs)
    }

    /// A piece from the first store, or from the copy if it is missing, damaged or unreadable there. `None` without a copy.
    pub(crate) async fn piece(self, step: Step, uid: Option<&str>) -> Result<Option<Bytes>> {
        let Some(copy) = self.copy else { return Ok(None) };
        let archive = self.first.archive_of(uid)?;
        let first = match log::read_piece(&*self.first.store, &archive, &step).await {
            Ok(bytes) if is_whole(step, bytes.clone()).await => return Ok(Some(bytes)),
            Err(error) if !is_absent(&error) && Usability::of(&error).is_none() => {
                return Err(error);
            }
            first => first,
        };
        match (first, log::read_piece(&*copy.open()?.store, &archive, &step).await) {
            (first, Err(error)) if is_absent(&error) && !first.as_ref().is_err_and(is_absent) => {
                first.map(Some)
            }
            (_, copied) => copied.map(Some),
        }
    }
}

pub(crate) fn is_absent(error: &Error) -> bool {
    matches!(error, Error::NotFound(_) | Error::NoBucket(_))
}

pub(crate) fn empty_if_gone<T: Default>(listed: Result<T>) -> Result<T> {
    match listed {
        Err(Error::NoBucket(_)) => Ok(T::default()),
        listed => listed,
    }
}

fn catalog(rows: Vec<(Holder, Arc<Backup>)>) -> Catalog {
    let mut catalog = Catalog::default();
    catalog.backups = rows.into_iter().map(|(_, one)| one).collect();
    catalog
}

/// Each backup once, newest first. Without the copy's list this fails, unless the first store's newest backup is good.
fn merge(first: Catalog, copied: Result<Catalog>) -> Result<Vec<(Holder, Arc<Backup>)>> {
    let is_enough = first.backups.first().is_some_and(|newest| newest.is_good());
    let copied = if is_enough { copied.unwrap_or_default() } else { copied? };
    let name = |one: &Backup| (one.archive.clone(), one.id);
    let mut all: BTreeMap<_, _> =
        first.backups.into_iter().map(|one| (name(&one), (Holder::First, one))).collect();
    for one in copied.backups {
        if all.get(&name(&one)).is_none_or(|(_, first)| is_better(&one, first)) {
            all.insert(name(&one), (Holder::Copy, one));
        }
    }
    // Within one archive the revision decides, and between archives what the manifests record, or else the time.
    let mut rows: Vec<_> = all.into_values().rev().collect();
    if rows.first().map(|(_, one)| &one.archive) != rows.last().map(|(_, one)| &one.archive) {
        rows.sort_by_key(|(_, one)| std::cmp::Reverse(one.id.start()));
    }
    Ok(newest_first(rows, |(_, one)| one))
}

/// Whether the copy's version of a backup counts. If the manifests differ, somebody has overwritten the first store.
pub(crate) fn is_better(copied: &Backup, first: &Backup) -> bool {
    match (copied.state(), first.state()) {
        (State::Good, State::Good) => copied.stored.manifest_digest != first.stored.manifest_digest,
        (State::Good, _) | (State::Unread, State::Damaged(_)) => true,
        _ => false,
    }
}

fn merge_runs(first: Vec<Run>, copied: Vec<Run>) -> Vec<Run> {
    let mut all: BTreeMap<_, _> = first.into_iter().map(|run| (run.id, run)).collect();
    for Run { id, info, pieces } in copied {
        let run = all.entry(id).or_insert(Run { id, info: None, pieces: Vec::new() });
        run.info = info.or(run.info.take());
        run.pieces.extend(pieces);
        run.pieces.sort_unstable();
        run.pieces.dedup_by_key(|piece| piece.name);
    }
    all.into_values().collect()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_copy_that_is_down_from_the_start_is_awaited_only_once() {
        let copy = CopyArchive::default();
        assert_eq!(copy.await_first_listing(LIST_TIMEOUT).now_or_never(), None);
        copy.await_first_listing(LIST_TIMEOUT).await;
        assert_eq!(copy.await_first_listing(LIST_TIMEOUT).now_or_never(), Some(()));
    }
}
