//! Removes the results of checks, and the pins, that later ones have replaced.
//!
//! Each verification, drill and restore adds an object to its backup's folder. Some backups stay for years, such as the
//! only one of an idle etcd. Readers use only the last object of each kind.

use std::collections::HashMap;
use std::mem::discriminant;

use jiff::{SignedDuration, Timestamp};

use super::log::delete::delete;
use crate::{
    formats::layout::{FOR_GOOD, Kind},
    listing::catalogue::Folder,
    stores::{Entry, Store},
};

/// The records of the last day stay, because a reader may just have listed one of them.
const MARGIN: SignedDuration = SignedDuration::from_hours(24);

/// The records that are over a day older than the last of their kind, both by the store's clock and by their names.
/// Also all markers of the kind [`Kind::Held`], which have no effect.
pub(super) fn find(folder: &Folder) -> Vec<Entry> {
    let records = || {
        let entries = folder.entries.iter();
        entries.filter_map(|(kind, entry)| Some((discriminant(kind), time_in_name(*kind)?, entry)))
    };
    let mut last = HashMap::new();
    for (kind, time, entry) in records() {
        let (named, modified) = last.entry(kind).or_insert((time, entry.modified));
        (*named, *modified) = (time.max(*named), entry.modified.max(*modified));
    }
    let outdated = records().filter(|(kind, time, entry)| {
        last.get(kind).is_some_and(|(named, modified)| {
            named.duration_since(*time) > MARGIN && modified.duration_since(entry.modified) > MARGIN
        })
    });
    let held = folder.entries.iter().filter(|(kind, _)| *kind == Kind::Held);
    outdated.map(|(_, _, entry)| entry).chain(held.map(|(_, entry)| entry)).cloned().collect()
}

/// `None` for an object that no later one replaces.
fn time_in_name(kind: Kind) -> Option<Timestamp> {
    match kind {
        Kind::Verified(time)
        | Kind::Damaged(time)
        | Kind::Proven(time)
        | Kind::Disproven(time)
        | Kind::Dropped(time)
        | Kind::Released(time)
        | Kind::Removing(time) => Some(time),
        Kind::Wanted(time) => (time != FOR_GOOD).then_some(time),
        Kind::Attempt
        | Kind::Data
        | Kind::EscrowedKeys
        | Kind::Attachments
        | Kind::Manifest(_)
        | Kind::Held
        | Kind::Raised(_)
        | Kind::Unknown => None,
    }
}

/// Deletes these records, except locked ones. A failure endangers no backup, so it only causes a warning.
pub(super) async fn remove(store: &dyn Store, records: &[Entry]) {
    let mut oldest_first: Vec<_> = records.iter().collect();
    oldest_first.sort_by_key(|entry| entry.modified);
    let keys: Vec<_> = oldest_first.into_iter().map(|entry| entry.key.clone()).collect();
    if let Err(error) = delete(store, &keys).await {
        tracing::warn!(
            target: "archive::deleting::abandoned",
            "cannot delete the old records of verifications, drills and restores: {error}"
        );
    }
}

#[cfg(test)]
mod tests;
