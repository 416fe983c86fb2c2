//! Copies an archive to another store. The command `copy` and the sidecar both run these rounds.
//!
//! The copy is an ordinary archive with the same paths and bytes. One round:
//!
//! 1. copies the backups that the copy's retention would keep, newest first, and reads each back
//! 2. copies the pieces of the change log that the copy does not cover yet
//! 3. replaces a backup, its attachments or a piece that is damaged in one store with the good one from the other
//! 4. prunes the copy by its own rules
//!
//! The first two steps are repeated if merging or retention has meanwhile replaced something in the first store.
//!
//! Nothing in the copy is deleted or replaced because it is missing or different in the first store.

mod attachments;
mod backup;
mod objects;
mod pieces;
mod prune;
mod repair;
mod side;

use std::collections::{BTreeMap, BTreeSet};

use archive::deleting::{keep, retention::Policy};
use archive::formats::layout::{ArchivePath, BackupId, Raised};
use archive::listing::catalogue::{self, Listed};
use archive::listing::inventory::Usability;
use archive::{Error, Result};
use archive_reader::{Backup, Catalog, Inventory, State};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use crate::change_log::Locks;
use crate::cluster_archive::{both::is_better, is_withheld, needed, small_backups};
use crate::retention::how_to_retire;
use attachments::Outcome;

pub(crate) use attachments::CheckedAttachments;
pub(crate) use backup::escrowed;
pub(crate) use side::Side;

/// How often a round lists the first store before it gives up.
const MAX_PASSES: usize = 10;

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
    pub(crate) attachments: CheckedAttachments,
    /// An earlier listing of the first store, or an empty one.
    pub(crate) listed: Inventory,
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
    /// What is wrong in either store although the copy lacks nothing.
    #[serde(skip)]
    pub(crate) warnings: Vec<String>,
    /// Whether the copy's retention has met something that it cannot read.
    #[serde(skip)]
    pub(crate) is_unjudged: bool,
    /// The first revisions of the objects that were listed, but gone before they were copied. 0 stands for any.
    #[serde(skip)]
    pub(crate) vanished: BTreeSet<u64>,
    /// The newest of the skipped ones, with its revision, if no later backup in the copy makes up for it.
    #[serde(skip)]
    pub(crate) lacking: Option<(u64, String)>,
    /// The time of the newest piece in the first store.
    #[serde(skip)]
    pub(crate) logged_until: Option<Timestamp>,
    /// The pieces that a recovery from the copy reads.
    #[serde(skip)]
    pub(crate) needed: needed::Sizes,
    /// See [`needed::only_in`].
    #[serde(skip)]
    pub(crate) only_in_copy: Option<u64>,
}

impl Summary {
    /// Adds what was done for one backup or one run.
    fn add(&mut self, part: Self) {
        self.backups += part.backups;
        self.bytes += part.bytes;
        self.pieces += part.pieces;
        self.repaired += part.repaired;
        self.vanished.extend(part.vanished);
        self.skipped.extend(part.skipped);
        self.lacking = self.lacking.take().max(part.lacking);
    }

    /// Notes that data up to `revision` was not copied.
    fn lacks(&mut self, revision: u64, why: String) {
        self.lacking = self.lacking.take().max(Some((revision, why.clone())));
        self.skipped.push(why);
    }
}

impl Copier {
    /// Adds its work to `done`. A failed backup or piece does not stop the others; the first error is returned.
    pub(crate) async fn round(&mut self, done: &mut Summary) -> Result<()> {
        let (repaired, added, skipped) =
            (done.repaired, done.backups + done.pieces, done.skipped.len());
        let (mut passes, mut end) = (1..MAX_PASSES, None);
        let (first, copied, wanted, outcome) = loop {
            let (first, mut copied) =
                tokio::try_join!(self.from.reader.inventory(), self.to.reader.inventory())?;
            let sizes = needed::sizes(&first, &self.archive);
            let read =
                needed::note_truncated(&self.to.store, &mut copied, &self.archive, &sizes).await;
            let wanted = self.wanted(&first, &copied);
            let backups =
                Box::pin(self.backups(&first.catalog, &copied.catalog, &wanted, done)).await;
            let markers = self.markers(&first, &copied).await;
            let pieces = Box::pin(self.pieces(&first, &copied, done)).await;
            let outcome = backups.and(markers).and(pieces).and(read);
            // A listing takes time, so it can miss both an object and the one that replaces it.
            let may_be_torn = end.is_none() && self.lacks_listed(&first, &sizes);
            // Later changes are left to the next round, so that this one ends.
            let end =
                *end.get_or_insert(sizes.keys().map(|it| it.piece.last).max().unwrap_or_default());
            let is_overtaken =
                std::mem::take(&mut done.vanished).first().is_some_and(|it| *it <= end);
            if outcome.is_err() || !may_be_torn && !is_overtaken {
                break (first, copied, wanted, outcome);
            }
            let changing = "the first store kept changing while it was copied; try again";
            passes.next().ok_or_else(|| Error::Unavailable(changing.into()))?;
            done.skipped.truncate(skipped);
            done.lacking = None;
        };
        Box::pin(self.repair_pieces(&first, &copied, done)).await;
        let is_repaired = done.repaired > repaired;
        let is_changed = is_repaired || done.backups + done.pieces > added;
        let first = if is_repaired { self.from.reader.inventory().await? } else { first };
        let copied = if is_changed { self.to.reader.inventory().await? } else { copied };
        Box::pin(self.repair_attachments(&first.catalog, &copied.catalog, done)).await;
        let good = copied.catalog.backups.iter().filter(|one| one.is_good());
        let newest = good.map(|one| one.id.revision()).max();
        done.lacking.take_if(|(revision, _)| Some(*revision) <= newest);
        done.needed = needed::latest(&copied).unwrap_or_default().1;
        done.only_in_copy = needed::only_in(&copied, &first);
        self.report_damage(&first, &copied, done);
        let pruned = Box::pin(self.prune(&first, &copied, wanted, done)).await;
        self.listed = first;
        outcome.and(pruned)
    }

    /// Whether the newest backup or a piece of the earlier listing is gone. `pieces` are those of `first`.
    fn lacks_listed(&self, first: &Inventory, pieces: &needed::Sizes) -> bool {
        let newest = self.listed.backups_of(&self.archive).next();
        newest.is_some_and(|it| first.catalog.by_id(it.id).is_err())
            || needed::sizes(&self.listed, &self.archive).keys().any(|it| !pieces.contains_key(it))
    }

    /// Without the verdicts on earlier histories, a restore from the copy would warn of them.
    async fn markers(&self, first: &Inventory, copied: &Inventory) -> Result<()> {
        for marker in &first.markers_of(&self.archive) - &copied.markers_of(&self.archive) {
            marker.write(&self.to.store, &self.archive).await?;
        }
        Ok(())
    }

    async fn repair_attachments(&mut self, first: &Catalog, copied: &Catalog, done: &mut Summary) {
        for (id, outcome) in self.attachments.repair([&self.from, &self.to], first, copied).await {
            let what = format!("the attachments of backup {id}");
            match outcome {
                Outcome::Intact => {}
                Outcome::Repaired => done.repaired += 1,
                Outcome::Lost(error) => {
                    done.skipped.push(format!("neither store has {what}: {error}"));
                }
                Outcome::Failed(error) => {
                    done.skipped.push(format!("{what} were not repaired: {error}"));
                }
            }
        }
    }

    /// Reports the damage that is left in either store, and the part of the log that the keys hide.
    fn report_damage(&self, first: &Inventory, copied: &Inventory, done: &mut Summary) {
        // The others are among the skipped ones.
        done.warnings.extend(first.damage(|one| copied.catalog.by_id(one.id).is_ok()));
        let spoiled =
            copied.damage(|one| first.catalog.by_id(one.id).is_ok_and(|it| !it.is_good()));
        done.warnings
            .extend(copied.damage(|_| true).into_iter().filter(|it| !spoiled.contains(it)));
        done.skipped.extend(spoiled);
        if let Some(last) = self.uncopied_plain_log(first, copied) {
            done.skipped.push(format!(
                "the unencrypted change log of {}, up to revision {last}, was not copied; if you trust it, copy it \
                 without a key",
                self.archive
            ));
        }
    }

    /// The last revision of an unsigned log that the copy lacks, unless encrypted backups have replaced that log.
    fn uncopied_plain_log(&self, first: &Inventory, copied: &Inventory) -> Option<u64> {
        let end = |inventory: &Inventory| {
            let runs = inventory.runs_of(&self.archive).iter();
            let unsigned = runs.filter(|stored| stored.usability == Usability::Unsigned);
            unsigned.flat_map(|it| &it.run.pieces).map(|it| it.name.last).max()
        };
        let last = end(first).filter(|last| Some(*last) > end(copied))?;
        let backups = &first.catalog.backups;
        let has_start = backups.iter().any(|it| it.usability() == Usability::Unsigned);
        let is_covered = backups.iter().any(|it| it.is_good() && it.id.revision() >= last);
        (has_start || !is_covered).then_some(last)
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
        let mut starts: BTreeMap<_, usize> = BTreeMap::new();
        for one in &first.backups {
            *starts.entry(one.id.start()).or_default() += 1;
        }
        // Two backups of one second would claim the same folder, and a repair deletes before it writes. The newest one
        // goes first, in case the copy is interrupted.
        let newest = first.backups.first().map(|it| it.id);
        let is_independent = |one: &Backup| {
            starts.get(&one.id.start()) == Some(&1)
                && !copied.contains_key(&one.id)
                && Some(one.id) != newest
        };
        let copy_one = async |one: &Backup| {
            let (copy, mut done) = (copied.get(&one.id).map(|it| &***it), Summary::default());
            let result =
                Box::pin(self.backup(one, copy, wanted.contains(&one.id), &mut done)).await;
            (result, done)
        };
        let (mut rest, mut results) = (first.backups.as_slice(), Vec::new().into_iter());
        for one in &first.backups {
            if results.len() == 0 {
                let batch = small_backups::next_batch(&mut rest, is_independent);
                let copying: Vec<_> = batch.iter().map(|one| copy_one(one)).collect();
                let (outcomes, parts): (Vec<_>, Vec<_>) =
                    join_all(copying).await.into_iter().unzip();
                for part in parts {
                    done.add(part);
                }
                results = outcomes.into_iter();
            }
            match results.next().unwrap_or(Ok(())) {
                // Retention has deleted it meanwhile, so there is a newer one.
                Err(Error::NotFound(_)) if first.latest() == Some(one) => done.vanished.extend([0]),
                Err(Error::NotFound(_)) | Ok(()) => {}
                Err(error @ Error::Locked(_)) => {
                    done.skipped.push(format!("backup {} was not repaired: {error}", one.id));
                }
                Err(error) if error.is_inaccessible() => {
                    let why = format!("backup {} was not copied or repaired: {error}", one.id);
                    done.lacks(one.id.revision(), why);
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
                let why = format!("backup {id} was not copied: {why}{}", how_to_retire(first));
                if is_withheld(first) {
                    done.lacks(id.revision(), why);
                } else {
                    done.skipped.push(why);
                }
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
            // Neither is known to be bad, or could replace the other.
            Some(copy) if is_withheld(copy) || is_withheld(first) => {}
            Some(copy) if is_better(copy, first) => {
                return repair(to, from, archive, id, done).await;
            }
            Some(copy) if first.is_good() && is_wanted && is_repairable(copy, first) => {
                let skipped = done.skipped.len();
                repair(from, to, archive, id, done).await?;
                if let Some(why) = done.skipped.split_off(skipped).pop() {
                    done.lacks(id.revision(), why);
                }
                return Ok(());
            }
            Some(_) => {}
        }
        if first.stored.is_kept && copy.is_none_or(|copy| !copy.stored.is_kept) {
            keep::begin(&to.store, archive, id).await?;
        }
        let dropped = |backup: &Backup| backup.listed.as_ref()?.dropped;
        if let Some(since) = dropped(first).filter(|_| copy.is_none_or(|it| dropped(it).is_none()))
        {
            keep::hold(&to.store, archive, id, since).await?;
        }
        let copied: Vec<_> = copy.into_iter().flat_map(restores).collect();
        for raised in restores(first).filter(|it| !copied.contains(it)) {
            catalogue::record_restore(&to.store, archive, id, raised).await?;
        }
        Ok(())
    }
}

fn restores(backup: &Backup) -> impl Iterator<Item = Raised> {
    backup.listed.iter().flat_map(Listed::restores)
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
    let name = archive::stores::Store::name(&bad.store);
    let obstacle = match bad.lock_until(id.start()) {
        Some(until) => Some(format!("it is locked until {until}")),
        None => backup::check(good, archive, id).await?,
    };
    if let Some(obstacle) = obstacle {
        done.skipped
            .push(format!("the damaged backup {id} in {name} was not repaired: {obstacle}"));
        return Ok(());
    }
    let listed = catalogue::list_in(&bad.store, archive, id.start()).await?;
    // The damaged backup may be the only one with intact attachments.
    let attached =
        catalogue::read(&good.store, archive, id).await?.manifest.attachments.into_valid();
    attachments::copy(bad, good, archive, id, attached).await?;
    archive::deleting::prune::delete(&bad.store, archive, id).await?;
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

#[cfg(test)]
mod tests;
