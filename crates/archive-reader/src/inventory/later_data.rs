//! Answers one question: given some data, does any store hold something later that it lacks?
//!
//! What a manifest records about the other archives decides. Only without that record do clocks decide, and then a
//! higher revision is reason enough for doubt. Nothing here does I/O.

mod backups;
mod branches;
mod compared_archive;
mod finding;
mod held;
mod logs;
mod lower_revisions;

use self::compared_archive::Place;
pub use self::finding::{Later, LaterKind};
pub use self::held::Held;
use crate::base::cluster_name::is_namesake;
use crate::inventory::items::Inventory;

/// Everything in these stores that is, or may be, later than `held`. For each archive it names only the newest of a
/// kind. Of each archive's backups, the inventories need only the newest.
pub fn later(held: &Held, inventories: &[Inventory]) -> Vec<Later> {
    let mut found = Vec::new();
    for inventory in inventories {
        for archive in inventory.archives.keys().filter(|one| is_namesake(one, &held.archive)) {
            found.extend(later_in(&Place { held, inventory, archive }).into_iter().flatten());
        }
    }
    found
}

fn later_in(place: &Place<'_>) -> [Option<Later>; 4] {
    if branches::is_irrelevant(place) {
        return [None, None, logs::unsigned(place), backups::incomplete(place)];
    }
    let backup = backups::newest(place);
    // A later backup stands for its whole archive. A cluster that may be running says nothing about which data is later.
    let is_settled =
        backup.as_ref().is_some_and(|found| !matches!(found.kind, LaterKind::Concurrent(_)));
    let changes = if is_settled {
        None
    } else {
        logs::trusted(place)
            .or_else(|| lower_revisions::find(place))
            .or_else(|| branches::unsuperseded(place))
    };
    [changes, backup, logs::unsigned(place), backups::incomplete(place)]
}

#[cfg(test)]
mod tests;
