//! Finds the pinned backups in a listing.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::{
    deleting::{keep, prune, retention},
    error::Result,
    formats::layout::BackupId,
    listing::catalogue::Listed,
    stores::Store,
};

/// The pinned backups, see [`retention::pinned`]. Uses the store's clock, because the local clock may be a day ahead.
/// May write an object into the store to read that clock. Renews the markers of backups that are kept indefinitely.
#[deprecated(note = "use `archive_reader::Inventory::decide`")]
pub async fn pinned(
    store: &dyn Store,
    backups: &[Listed],
    now: Timestamp,
) -> Result<BTreeSet<BackupId>> {
    let read = backups.iter().find(|one| one.is_kept || one.wanted.is_some());
    let Some(read) = read else { return Ok(BTreeSet::new()) };
    let now = prune::now(store, read, now).await?;
    for one in backups.iter().filter(|one| one.is_kept) {
        keep::hold(store, one, true, now).await?;
    }
    Ok(retention::pinned(backups, now))
}
