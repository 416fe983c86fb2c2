//! Finds what reading the change log after each backup does not show: a bad `run.json`, and logs that it never reaches.

use archive::listing::inventory::Usability;
use archive_reader::{Inventory, Later, LaterKind};

use crate::reading::opened::OpenStore;
use crate::terminal::output;

/// Prints each problem, and the later data that a restore of `latest` would not use.
pub(super) async fn are_intact(opened: &OpenStore) -> archive::Result<bool> {
    let mut inventory = opened.reader.inventory().await?;
    let mut bad = bad_runs(&inventory);
    if !bad.is_empty() {
        // A run that expires during a listing seems to have lost its `run.json`.
        inventory = opened.reader.inventory().await?;
        let again = bad_runs(&inventory);
        bad.retain(|problem| again.contains(problem));
    }
    let later = inventory.unlisted();
    later.iter().for_each(output::warn);
    bad.iter().for_each(output::warn);
    let is_unread =
        |it: &Later| matches!(it.kind, LaterKind::LogWithoutBackup | LaterKind::UnsignedLog(_));
    Ok(bad.is_empty() && !later.iter().any(is_unread))
}

fn bad_runs(inventory: &Inventory) -> Vec<String> {
    let mut bad = Vec::new();
    for (archive, contents) in &inventory.archives {
        for stored in contents.signed_runs() {
            let problem = match (stored.info_state, stored.usability) {
                (Usability::Usable, Usability::Usable) => continue,
                (Usability::Damaged, _) => {
                    "has a damaged run.json; replace it from a copy, or let the run expire"
                }
                (Usability::Incomplete, _) => {
                    "has lost its run.json; replace it from a copy, or let the run expire"
                }
                _ => "cannot be read; check the key file and the store's permissions",
            };
            bad.push(format!("run {} of the change log of {archive} {problem}", stored.run.id));
        }
    }
    bad
}
