//! Applies retention to the archives that `serve --standalone` no longer writes.
//!
//! After a restore the service moves to a new archive, the *current* one. The old one is *retired*, and holds the
//! writes that the restore undid.
//!
//! The service puts a marker into each archive that it writes. A marked archive is retired by the first marker that
//! another archive gets after this one's last write. So an archive that only the commands `follow` or `once` have
//! written never expires here, nor does one that is still written.

use std::collections::{BTreeMap, BTreeSet};

use archive::base::key::Key;
use archive::deleting::{log::Expired, retention::Policy};
use archive::formats::{layout::ArchivePath, lineage::Lineage, log::Step};
use archive::listing::{inventory::Usability, log};
use archive::stores::Store;
use archive::{Error, Result};
use archive_reader::{Decision, Inventory, Rules, Unsettled, last_taken};
use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

use crate::cluster_archive::ClusterArchive;
use crate::retention::{carry_out, or_last_write};

/// The least time that a retired log is kept. It may belong to another cluster with this name, whose backup pod is only
/// being rescheduled.
const SHORTEST_KEEP: SignedDuration = SignedDuration::from_mins(10);
/// The least time that retired backups are kept. They may belong to another cluster that takes one backup a day.
const DAY: SignedDuration = SignedDuration::from_hours(24);

fn marker(archive: &ArchivePath) -> Result<Key> {
    archive.folder()?.join("standalone.json")
}

/// Writes the archive's marker, unless it exists. The marker's modification time says since when the archive is in use.
pub(super) async fn mark(store: &dyn Store, archive: &ArchivePath) -> Result<()> {
    if marked_at(store, archive).await?.is_none() {
        let lock_until = None;
        store.put_if_absent(&marker(archive)?, Bytes::from_static(b"{}\n"), lock_until).await?;
    }
    Ok(())
}

async fn marked_at(store: &dyn Store, archive: &ArchivePath) -> Result<Option<Timestamp>> {
    match store.head(&marker(archive)?).await {
        Ok(entry) => Ok(Some(entry.modified)),
        Err(Error::NotFound(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// When the archive's newest backup or piece was written, by the store's clock.
pub(super) fn last_write(inventory: &Inventory, archive: &ArchivePath) -> Option<Timestamp> {
    let backups = inventory.backups_of(archive).filter_map(|backup| backup.listed.as_ref());
    let pieces = inventory.runs_of(archive).iter().flat_map(|stored| &stored.run.pieces);
    backups.map(|listed| listed.committed).chain(pieces.map(|piece| piece.modified)).max()
}

/// The retired archives of one cluster name.
#[derive(Debug)]
pub(super) struct RetiredArchives {
    /// When each archive was retired, by the clock of the first store.
    retired_at: BTreeMap<ArchivePath, Timestamp>,
    /// The retired archives that may expire in either store. `unsettled` is derived from the first store, so that must
    /// have a readable backup of the current archive, and one of the retired archive unless that is settled.
    expirable: BTreeSet<ArchivePath>,
    /// The earlier etcds whose data the present etcd may lack. Each keeps its last backup and the log after it.
    unsettled: Vec<Unsettled>,
    /// How long a log stays after its archive was retired.
    keep: SignedDuration,
}

impl RetiredArchives {
    /// Finds the retired archives in `inventory`, which lists the cluster's name in the first store. `first` is the
    /// current archive there. `keep` is the retention of the log, if one is written. Otherwise retired logs stay
    /// for a day.
    pub(super) async fn find(
        first: &ClusterArchive,
        inventory: &Inventory,
        keep: Option<SignedDuration>,
        now: Timestamp,
    ) -> Result<Self> {
        let store = first.keyed();
        let mut marked = BTreeMap::new();
        // The service only uses UIDs that are derived from etcd's cluster ID, which have this prefix.
        for archive in inventory.archives.keys().filter(|it| it.uid().starts_with("etcd-")) {
            marked.extend(marked_at(store, archive).await?.map(|time| (archive, time)));
        }
        // Clusters that ran at the same time under one name do not retire each other. Retention's decision lists them
        // whatever the policy, so the default one will do.
        let concurrent = inventory.decide(&Rules::new(Policy::default(), now)).concurrent;
        let retirement_of = |archive: &ArchivePath| {
            // The copy may keep backups of an archive whose last one has expired here.
            let last = last_write(inventory, archive).or(marked.get(archive).copied())?;
            let others = marked.iter().filter(|(other, _)| **other != archive);
            others.map(|(_, time)| *time).filter(|time| *time >= last).min()
        };
        let earlier = marked.keys().filter(|it| **it != first.path() && !concurrent.contains(**it));
        // `last_taken` is the readable backup that was taken last, even if etcd has gone back to a lower revision.
        let last_backup = last_taken(inventory.backups_of(first.path()));
        let unsettled = last_backup.map_or_default(|backup| inventory.unsettled(backup));
        let retired_at: BTreeMap<_, _> =
            earlier.filter_map(|it| Some(((*it).clone(), retirement_of(it)?))).collect();
        let has_backup = |archive: &ArchivePath| inventory.backups_of(archive).next().is_some();
        let lineage = last_backup.map(|backup| inventory.lineage(backup));
        let expirable = retired_at.keys().filter(|archive| {
            let is_settled = |it: &Lineage| it.unsettled().all(|it| it.uid != archive.uid());
            lineage.as_ref().is_some_and(|it| has_backup(archive) || is_settled(it))
        });
        let expirable = expirable.cloned().collect();
        Ok(Self { retired_at, expirable, unsettled, keep: keep.unwrap_or(DAY).max(SHORTEST_KEEP) })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.retired_at.is_empty()
    }

    /// The archives that were retired at most `keep` ago, so that nothing of them has expired yet.
    pub(super) fn recent(&self, now: Timestamp) -> Vec<&ArchivePath> {
        self.retired_at
            .keys()
            .filter(|archive| !self.is_retired_for(archive, self.keep, now))
            .collect()
    }

    /// Whether the archive was retired more than `age` ago.
    fn is_retired_for(&self, archive: &ArchivePath, age: SignedDuration, now: Timestamp) -> bool {
        self.retired_at.get(archive).is_some_and(|retired| now.duration_since(*retired) > age)
    }

    /// Deletes what has expired in one store, provided that the `current` archive has a good backup there. Until then,
    /// the retired archives are all that this store can restore. Retention keeps the backups that a log in `inventory`
    /// needs, so those of an expired log are deleted only by the next call.
    pub(super) async fn expire(
        &self,
        current: &ClusterArchive,
        inventory: &Inventory,
        mut rules: Rules,
    ) -> Result<()> {
        let has_current_backup =
            inventory.backups_of(current.path()).any(|backup| backup.is_good());
        // Reading the store's clock needs a write, so first check whether anything has expired by the local time, which
        // `Rules::new` has put into `rules.store_time`.
        let (logs, decision) = self.expired(inventory, &rules);
        if !has_current_backup || logs.is_empty() && decision.unwanted().is_empty() {
            return Ok(());
        }
        let store = current.keyed();
        let store_time = log::now(store, current.path(), rules.now).await;
        // If the store is too full for that write, the time of its last write counts. An earlier time deletes less.
        rules.store_time = or_last_write(store_time, inventory)?;
        let (logs, decision) = self.expired(inventory, &rules);
        for (archive, log) in logs {
            log.delete(store, archive).await?;
            tracing::info!(%archive, "the change log from before a restore has expired");
        }
        let pruned = carry_out(store, inventory, &decision).await?;
        pruned.failed.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Returns the expired logs, and retention's decision on those backups that may be deleted by now. The policy
    /// counts the backups of all archives together, as in `prune`.
    fn expired(
        &self,
        inventory: &Inventory,
        rules: &Rules,
    ) -> (Vec<(&ArchivePath, Expired)>, Decision) {
        let now = rules.store_time;
        let old =
            self.expirable.iter().filter(|archive| self.is_retired_for(archive, self.keep, now));
        let logs = old.filter_map(|it| Some((it, self.expired_log(inventory, it, now)?))).collect();
        let mut decision = inventory.decide(rules);
        // Backups stay as long as the log, and at least for `DAY`. Removing a backup's entry from `verdicts` protects
        // it from deletion.
        let age = self.keep.max(DAY);
        decision.verdicts.retain(|(backup, _)| self.expirable.contains(&backup.archive));
        decision.verdicts.retain(|(backup, _)| self.is_retired_for(&backup.archive, age, now));
        let is_unsettled = |id| self.unsettled.iter().any(|earlier| earlier.backup == id);
        decision.verdicts.retain(|(backup, _)| !is_unsettled(backup.id));
        (logs, decision)
    }

    /// Returns what may be deleted of a retired archive's log: everything, or only the pieces before the backup that an
    /// unsettled etcd keeps. `None` if nothing may be deleted.
    fn expired_log(
        &self,
        inventory: &Inventory,
        archive: &ArchivePath,
        now: Timestamp,
    ) -> Option<Expired> {
        let mut log = whole_log(inventory, archive, now)?;
        let unsettled = self.unsettled.iter().filter(|earlier| earlier.archive == *archive);
        let Some(kept) = unsettled.map(|earlier| earlier.backup.revision()).min() else {
            return Some(log);
        };
        // Delete nothing if this store lacks that backup, as the copy may. A restore then needs the earlier pieces.
        inventory
            .backups_of(archive)
            .find(|backup| backup.is_good() && backup.id.revision() == kept)?;
        // A piece that ends at `kept` stays. It may have no changes, and show how long etcd stayed at that revision.
        log.pieces.retain(|step| step.piece.last < kept);
        // Delete no run as a whole, because the later pieces stay.
        log.runs.clear();
        Some(log).filter(|log| !log.pieces.is_empty())
    }
}

/// Returns the archive's whole log for deletion. `None` if there is no log, or if it may still be needed: a restore
/// that has recently read one of the backups may go on to the log, and an unreadable part cannot be judged.
fn whole_log(inventory: &Inventory, archive: &ArchivePath, now: Timestamp) -> Option<Expired> {
    let is_unreadable = |usability| matches!(usability, Usability::Unreadable(_));
    let is_needed = inventory.backups_of(archive).any(|backup| {
        is_unreadable(backup.usability())
            || backup.listed.as_ref().is_some_and(|it| it.is_read(now))
    });
    let contents = inventory.archives.get(archive)?;
    let is_partly_unreadable = !contents.unreadable_folders.is_empty()
        || contents.runs.iter().any(|stored| is_unreadable(stored.usability));
    let mut log = Expired::default();
    // Without encryption keys, `signed_runs` returns every run. With keys it leaves out the unencrypted runs, because
    // the store then deletes only the encrypted objects of a log.
    for run in contents.signed_runs().map(|stored| &stored.run) {
        log.runs.push(run.id);
        log.pieces.extend(run.pieces.iter().map(|it| Step { piece: it.name, run: run.id }));
    }
    (!is_needed && !is_partly_unreadable && !log.runs.is_empty()).then_some(log)
}
