//! Chooses the folder of a new backup within its archive.
//!
//! A folder is named after the second in which its backup starts, or the next free second. So backups in quick
//! succession get folders that are ahead of the clock, and retention can delete such a folder before its second is
//! over. That name must not be used again: a slower prune or a retried request may still delete the same objects, and
//! with them the new backup's data. So a new folder comes after the backup with the latest start, which retention
//! keeps.

use std::sync::Arc;
use std::time::Duration;

use archive::Result;
use archive::formats::layout::ArchivePath;
use archive::stores::Store;
use archive::writing::attempt::Attempt;
use jiff::{SignedDuration, Timestamp};

use crate::clock::now;
use crate::lineage::earlier::BackgroundListing;

/// How long to wait for the list of backups. If the store is slower, so are backups, and their folders do not get ahead
/// of the clock.
const LISTING_TIMEOUT: Duration = Duration::from_secs(2);
/// How far a folder can be ahead of the clock. A later one comes from a wrong clock, and is ignored.
const MAX_LEAD: SignedDuration = SignedDuration::from_mins(1);

/// Reserves the first free folder that is neither in the past nor before a recent backup of this archive. If the
/// listing fails or is late, the search starts at the present second.
pub(super) async fn reserve(
    store: &Arc<dyn Store>,
    archive: &ArchivePath,
    listing: &mut BackgroundListing,
) -> Result<Attempt> {
    let listing = listing.wait(LISTING_TIMEOUT).await;
    let backups = listing.map_or_default(|listing| listing.backups.as_slice());
    let of_archive = backups.iter().filter(|backup| backup.archive == *archive);
    let start = earliest_start(of_archive.map(|backup| backup.id.start()), now());
    Attempt::begin(store.clone(), archive.clone(), start).await
}

/// Returns one second after the latest of the existing `starts`, or `now` if that is later.
fn earliest_start(starts: impl Iterator<Item = Timestamp>, now: Timestamp) -> Timestamp {
    starts
        .filter(|start| start.duration_since(now) <= MAX_LEAD)
        .filter_map(|start| start.checked_add(SignedDuration::from_secs(1)).ok())
        .fold(now, Timestamp::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_starts_after_the_recent_ones_but_ignores_a_wrong_clock() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let cases: [(&[i64], i64); 6] = [
            (&[], 100),
            (&[40, 99], 100),
            (&[100], 101),
            (&[103, 102], 104),
            (&[161], 100),
            (&[700, 102], 103),
        ];
        for (starts, expected) in cases {
            let start = earliest_start(starts.iter().copied().map(at), at(100));
            assert_eq!(start, at(expected), "{starts:?}");
        }
    }
}
