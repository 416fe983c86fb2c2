//! Carries out what [`Inventory::decide`] has decided, and deletes change logs that nobody writes any more.
//!
//! Deleting must work in a full store, so nothing here depends on a write.

pub(crate) mod key_drop;
pub(crate) mod room;

use std::collections::BTreeSet;

use archive::deleting::keep;
use archive::deleting::prune::{self, Pruned};
use archive::deleting::retention::Fate;
use archive::formats::{keyed::Keyed, layout::ArchivePath, log};
use archive::listing::inventory::Usability;
use archive::stores::Store;
use archive::{Error, Result};
use archive_reader::{Backup, Decision, Hold, Inventory, LogRule, Rules, awaits_choice};
use bytes::Bytes;
use jiff::Timestamp;

/// The error of a command whose [`Decision`] has warnings.
pub(crate) const UNJUDGED: &str = "retention was only partly applied, because some backups or changes cannot be read; see the warnings";

/// The rules with the time of the store, because the local clock may be a day ahead. Reading that time may write an
/// object, so it is read only if a pin or the retention of a log depends on it.
pub(crate) async fn with_store_time(
    store: &dyn Store,
    inventory: &Inventory,
    mut rules: Rules,
) -> Result<Rules> {
    let mut listed = inventory.catalog.backups.iter().filter_map(|backup| backup.listed.as_ref());
    let is_timed = rules.log != LogRule::Stored;
    if let Some(backup) = listed.find(|one| is_timed || one.wanted.is_some()) {
        rules.store_time = or_last_write(prune::now(store, backup, rules.now).await, inventory)?;
    }
    Ok(rules)
}

/// The time of the store. If the store is too full to tell, that of its last write: an earlier time deletes less.
pub(crate) fn or_last_write(time: Result<Timestamp>, inventory: &Inventory) -> Result<Timestamp> {
    match time {
        Err(error @ Error::Full(_)) => inventory.last_write().ok_or(error),
        time => time,
    }
}

/// Writes the markers that later prunes depend on, and deletes the unwanted backups. In a full store the markers come
/// last.
pub(crate) async fn carry_out(
    store: &dyn Store,
    inventory: &Inventory,
    decision: &Decision,
) -> Result<Pruned> {
    let is_marked = match mark(store, inventory, decision).await {
        Ok(()) => true,
        Err(Error::Full(_)) => false,
        Err(error) => return Err(error),
    };
    let pruned = delete_unwanted(store, decision).await;
    if !is_marked && let Err(error) = mark(store, inventory, decision).await {
        tracing::warn!("cannot write the markers of retention: {error}");
    }
    Ok(pruned)
}

/// Deletes the unwanted backups, and logs each with its reason.
pub(crate) async fn delete_unwanted(store: &dyn Store, decision: &Decision) -> Pruned {
    let unwanted = decision.unwanted();
    let is_marked = unwanted.is_empty() || mark_holds(store, decision).await.is_ok();
    let pruned = prune::delete_all(store, &unwanted).await;
    if !is_marked && let Err(error) = mark_holds(store, decision).await {
        tracing::warn!("cannot record the hold of a backup, so it may end early: {error}");
    }
    let deleted: BTreeSet<_> = pruned.deleted.iter().collect();
    for (backup, verdict) in &decision.verdicts {
        if verdict.fate == Fate::Delete && deleted.contains(&backup.id) {
            let (id, why) = (backup.id, &verdict.why);
            tracing::info!(store = %store.name(), archive = %backup.archive, "retention has deleted backup {id}: {why}");
        }
    }
    Pruned { held: decision.holds.len(), ..pruned }
}

/// Records the holds, because the backups left after a prune may no longer show that keys have vanished.
async fn mark_holds(store: &dyn Store, decision: &Decision) -> Result<()> {
    for Hold { backup, since } in &decision.holds {
        if backup.listed.as_ref().is_some_and(|it| it.dropped.is_none()) {
            keep::hold(store, &backup.archive, backup.id, *since).await?;
        }
    }
    Ok(())
}

/// Records concurrent clusters, because the backups left after a prune may no longer show them.
async fn mark(store: &dyn Store, inventory: &Inventory, decision: &Decision) -> Result<()> {
    for (archive, contents) in &inventory.archives {
        if decision.concurrent.contains(archive) && !contents.is_concurrent {
            store.put_if_absent(&archive.concurrent()?, Bytes::from_static(b"{}\n"), None).await?;
        }
    }
    Ok(())
}

/// Ends the message about a backup that a key rejects because it is not encrypted. Empty for all other backups.
pub(crate) fn how_to_retire(backup: &Backup) -> &'static str {
    if backup.usability() != Usability::Unsigned {
        return "";
    }
    ". Unencrypted backups age out, except the last one of each UID; delete its folder when you no longer need it"
}

/// Deletes the change logs that nobody writes any more, a day after their last write, if a usable backup has their last
/// revision: the unencrypted one after encryption was enabled, and the current one unless `is_written`. Nothing is
/// deleted while the user has yet to choose between two etcds, because the backups of one lack the changes of the other.
pub(crate) async fn delete_discontinued_logs(
    store: &Keyed,
    archive: &ArchivePath,
    inventory: &Inventory,
    is_written: bool,
    now: Timestamp,
) -> Result<()> {
    let Some(contents) = inventory.archives.get(archive) else { return Ok(()) };
    if awaits_choice(inventory, archive) {
        return Ok(());
    }
    if !is_written {
        delete_discontinued(store, archive, &contents.listed_runs(), inventory, now).await?;
    }
    if contents.runs.iter().any(|stored| stored.usability == Usability::Unsigned) {
        // Only the store without keys can read and delete these runs.
        let store = &**store.inner();
        let runs = archive::listing::log::list(store, archive).await?;
        delete_discontinued(store, archive, &runs, inventory, now).await?;
    }
    Ok(())
}

async fn delete_discontinued(
    store: &dyn Store,
    archive: &ArchivePath,
    runs: &[log::Run],
    inventory: &Inventory,
    now: Timestamp,
) -> Result<()> {
    if runs.is_empty() {
        return Ok(());
    }
    let now = or_last_write(archive::listing::log::now(store, archive, now).await, inventory)?;
    archive::deleting::log::discontinued(runs, &inventory.bases(archive, now), now)
        .delete(store, archive)
        .await
}

#[cfg(test)]
mod tests;
