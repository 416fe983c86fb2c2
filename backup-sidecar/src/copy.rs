//! Copies an archive to a second store. The command `copy` and the sidecar both run these rounds.
//!
//! The copy is an ordinary archive with the same paths and bytes. One round:
//!
//! 1. copies the backups that the copy's retention would keep, newest first, and reads each back
//! 2. replaces a backup that is damaged in one store with the good one from the other
//! 3. copies the pieces of the change log that the copy does not cover yet
//! 4. prunes the copy by its own rules
//!
//! Nothing in the copy is deleted or replaced because it is missing or different in the first store.

mod backup;
mod pieces;
mod side;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::{
    Error, Result,
    catalogue::Listed,
    keep,
    layout::{ArchivePath, BackupId},
    log::{self, Run},
    prune,
    retention::{self, Candidate, Fate, Policy},
};
use archive_reader::{Backup, Catalog, State};
use jiff::SignedDuration;
use serde::Serialize;

use crate::change_log::Locks;
use crate::clock::now;
use crate::cluster_archive::both::is_better;
use crate::retention::{bases, unread_but_needed};

pub(crate) use backup::escrowed;
pub(crate) use side::Side;

/// Copies one archive.
#[derive(Debug)]
pub(crate) struct Copier {
    pub(crate) from: Side,
    pub(crate) to: Side,
    pub(crate) archive: ArchivePath,
    /// `None`: all backups are copied, and none is deleted.
    pub(crate) retention: Option<Policy>,
    /// How far back the copy's change log reaches. `None`: no piece expires.
    pub(crate) keep_log: Option<SignedDuration>,
    pub(crate) locks: Locks,
}

/// What a round has done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Summary {
    pub(crate) backups: u64,
    /// The stored size of these backups.
    pub(crate) bytes: u64,
    pub(crate) pieces: u64,
    pub(crate) repaired: u64,
    pub(crate) deleted: usize,
    /// What is in the first store and cannot be copied, and why.
    pub(crate) skipped: Vec<String>,
    /// The newest of those, with its revision, if no later backup in the copy makes up for it.
    #[serde(skip)]
    pub(crate) lacking: Option<(u64, String)>,
}

impl Summary {
    /// Notes that data up to `revision` was not copied.
    fn lacks(&mut self, revision: u64, why: String) {
        self.lacking = self.lacking.take().max(Some((revision, why.clone())));
        self.skipped.push(why);
    }
}

impl Copier {
    /// Adds its work to `done`. A failed backup or piece does not stop the others; the first error is returned.
    pub(crate) async fn round(&mut self, done: &mut Summary) -> Result<()> {
        let ((first, runs), (copied, copied_runs)) =
            tokio::try_join!(self.list(&self.from), self.list(&self.to))?;
        let wanted = self.wanted(&first, &copied, &runs);
        let before = done.backups + done.repaired;
        let backups = Box::pin(self.backups(&first, &copied, &wanted, done)).await;
        let pieces = Box::pin(self.pieces(&runs, copied_runs, done)).await;
        let is_changed = done.backups + done.repaired > before;
        let copied = if is_changed { self.to.reader.catalog().await? } else { copied };
        let good = copied.backups.iter().filter(|one| one.is_good());
        let newest = good.map(|one| one.id.revision()).max();
        done.lacking.take_if(|(revision, _)| Some(*revision) <= newest);
        let pruned = Box::pin(self.prune(&copied, &wanted, &runs, done)).await;
        backups.and(pieces).and(pruned)
    }

    async fn list(&self, side: &Side) -> Result<(Catalog, Vec<Run>)> {
        tokio::try_join!(side.reader.catalog(), log::list(&side.store, &self.archive))
    }

    /// The backups that the copy would keep if it had all good ones. Others would be copied only to be deleted.
    fn wanted(&self, first: &Catalog, copied: &Catalog, runs: &[Run]) -> BTreeSet<BackupId> {
        let good = first.backups.iter().chain(&copied.backups).filter(|one| one.is_good());
        let good: BTreeMap<_, _> = good.map(|one| (one.id, one.clone())).collect();
        let mut all = Catalog::default();
        all.backups = good.into_values().rev().collect();
        let kept =
            first.backups.iter().filter(|one| one.stored.is_kept).map(|one| one.id).collect();
        let unwanted = self.unwanted(&all, runs, &kept, Fate::Later);
        all.backups.iter().map(|one| one.id).filter(|id| !unwanted.contains(id)).collect()
    }

    /// The backups that no rule keeps. `least` is [`Fate::Later`] to include the locked ones.
    fn unwanted(
        &self,
        all: &Catalog,
        runs: &[Run],
        pinned: &BTreeSet<BackupId>,
        least: Fate,
    ) -> BTreeSet<BackupId> {
        let (Some(policy), now) = (&self.retention, now()) else { return BTreeSet::new() };
        let listed: Vec<_> = all.backups.iter().filter_map(|one| one.listed.clone()).collect();
        let keep_log = self.keep_log.unwrap_or(SignedDuration::MAX);
        let for_log = if runs.is_empty() {
            BTreeSet::new()
        } else {
            log::staying(runs, &bases(all, now), now, keep_log)
        };
        let pinned = &(pinned | &for_log) | &retention::pinned(&listed, now);
        // The lock in the manifest is that of the first store.
        let own_lock = |one: &Arc<Backup>| Candidate {
            locked_until: self.to.lock_until(one.id.start()),
            ..one.candidate()
        };
        let candidates: Vec<_> = all.backups.iter().map(own_lock).collect();
        let verdicts = retention::judge(&candidates, policy, &pinned, now).into_iter();
        verdicts
            .filter(|one| one.fate == Fate::Delete || one.fate == least)
            .map(|one| one.id)
            .collect()
    }

    async fn backups(
        &self,
        first: &Catalog,
        copied: &Catalog,
        wanted: &BTreeSet<BackupId>,
        done: &mut Summary,
    ) -> Result<()> {
        let (copied, mut outcome): (BTreeMap<_, _>, _) =
            (copied.backups.iter().map(|it| (it.id, it)).collect(), Ok(()));
        for one in &first.backups {
            let copy = copied.get(&one.id).map(|it| &***it);
            let copying = Box::pin(self.backup(one, copy, wanted.contains(&one.id), done));
            match copying.await {
                // Retention has deleted it meanwhile.
                Err(Error::NotFound(_)) | Ok(()) => {}
                Err(error @ Error::Locked(_)) => {
                    done.skipped.push(format!("backup {} was not repaired: {error}", one.id));
                }
                // The next backup would wait just as long.
                Err(error @ Error::Timeout(_)) => return Err(error),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    async fn backup(
        &self,
        first: &Backup,
        copy: Option<&Backup>,
        is_wanted: bool,
        done: &mut Summary,
    ) -> Result<()> {
        let (from, to, archive, id) = (&self.from, &self.to, &self.archive, first.id);
        match copy {
            None if !first.is_good() => {
                let why = first.stored.damaged.as_deref().unwrap_or_default();
                done.skipped.push(format!("backup {id} was not copied: {why}"));
                return Ok(());
            }
            None if !is_wanted => return Ok(()),
            None => {
                if let Some(problem) = backup::copy(from, to, archive, id).await? {
                    done.lacks(id.revision(), format!("backup {id} was not copied: {problem}"));
                    return Ok(());
                }
                (done.backups, done.bytes) =
                    (done.backups + 1, done.bytes + first.stored.stored_size);
            }
            Some(copy) if is_disproven(copy) || is_disproven(first) => return Ok(()),
            Some(copy) if is_better(copy, first) => {
                return repair(to, from, archive, id, done).await;
            }
            Some(copy) if first.is_good() && is_wanted && is_repairable(copy, first) => {
                return repair(from, to, archive, id, done).await;
            }
            Some(_) => {}
        }
        if first.stored.is_kept && copy.is_none_or(|copy| !copy.stored.is_kept) {
            keep::begin(&to.store, archive, id).await?;
        }
        Ok(())
    }

    async fn prune(
        &self,
        copied: &Catalog,
        wanted: &BTreeSet<BackupId>,
        first_runs: &[Run],
        done: &mut Summary,
    ) -> Result<()> {
        let (store, archive) = (&self.to.store, &self.archive);
        if self.retention.is_none() && self.keep_log.is_none() {
            return Ok(());
        }
        let runs = log::list(store, archive).await?;
        let pinned = wanted | &unread_but_needed(store, archive, copied).await?;
        let unwanted = self.unwanted(copied, &runs, &pinned, Fate::Delete);
        let going = copied.backups.iter().filter(|one| unwanted.contains(&one.id));
        let going: Vec<&Listed> = going.filter_map(|one| one.listed.as_ref()).collect();
        if !going.is_empty()
            && prune::is_one_store(&**self.from.store.inner(), &**store.inner(), archive).await?
        {
            let detail =
                "both stores are the same one; name another bucket, prefix or folder".into();
            return Err(Error::Other { what: "pruning the copy".into(), detail });
        }
        let pruned = prune::delete_all(store, &going).await;
        done.deleted += pruned.deleted.len();
        self.expire_pieces(copied, &runs, first_runs).await?;
        pruned.failed.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }
}

/// The same bytes from the other store would fail the drill, too.
fn is_disproven(backup: &Backup) -> bool {
    backup.listed.as_ref().is_some_and(Listed::is_disproven)
}

/// A damaged backup in the copy is replaced only by the same backup, as far as that can be told.
fn is_repairable(copy: &Backup, first: &Backup) -> bool {
    matches!(copy.state(), State::Damaged(_))
        && (!copy.has_manifest() || copy.stored.manifest_digest == first.stored.manifest_digest)
}

/// Replaces the backup in `bad` with the one in `good`. That one is read first, because a kill between the deletion and
/// the copy must not leave less than there was.
async fn repair(
    good: &Side,
    bad: &Side,
    archive: &ArchivePath,
    id: BackupId,
    done: &mut Summary,
) -> Result<()> {
    let name = archive::store::Store::name(&bad.store);
    let obstacle = match bad.lock_until(id.start()) {
        Some(until) => Some(format!("it is locked until {until}")),
        None => backup::check(good, archive, id).await?,
    };
    if let Some(obstacle) = obstacle {
        done.skipped
            .push(format!("the damaged backup {id} in {name} was not repaired: {obstacle}"));
        return Ok(());
    }
    let listed = archive::catalogue::list_in(&bad.store, archive, id.start()).await?;
    prune::delete(&bad.store, archive, id).await?;
    fault::point("mid-repair");
    if backup::copy(good, bad, archive, id).await?.is_none() {
        tracing::warn!(backup = %id, "the damaged backup in {name} was replaced");
        done.repaired += 1;
        if listed.iter().any(|one| one.is_kept) {
            keep::begin(&bad.store, archive, id).await?;
        }
    }
    Ok(())
}
