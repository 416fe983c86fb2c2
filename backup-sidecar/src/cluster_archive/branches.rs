//! Reads what the [`Judge`] needs from the first store and its copy.

use api::sidecar_protocol::provenance::Rival;
use archive::Result;
use archive_reader::{Branch, Catalog, Inventory, Judge, rivals};

use super::both::{Stores, merge_catalogs};

/// Returns the branches in the first store and its copy. The copy may lag, so its backups are passed last:
/// [`Branch::all`] takes the first complete ancestry that it finds for each UID.
pub(crate) fn of_stores(first: &Inventory, copy: &Inventory) -> Vec<Branch> {
    // The backups determine the branches, and the two inventories supply their change logs.
    Branch::all(first.catalog.backups.iter().chain(&copy.catalog.backups), &[first, copy])
}

/// Judges the backups in `catalog`. As in [`Stores::log`], a copy that fails is left out, and not awaited again.
pub(crate) async fn judge(stores: Stores<'_>, catalog: &Catalog) -> Result<Judge> {
    let copy = stores.copy.filter(|copy| !copy.has_failed());
    let (first, copy) = overviews(Stores { copy, ..stores }).await;
    Ok(Judge::of(&catalog.backups, &[&first?, &copy.unwrap_or_default()]))
}

/// Returns the clusters that keep a rebuild from restoring this one, or nothing if it has no backup yet.
///
/// A copy that cannot be listed might hold one, so that is an error unless the first store has a rival for `ifNoBackup`.
pub(crate) async fn other_data(stores: Stores<'_>) -> Result<Vec<Rival>> {
    let (first, copy) = overviews(stores).await;
    let (first, nothing) = (first?, Inventory::default());
    let in_copy = copy.as_ref().unwrap_or(&nothing);
    // A rebuild sorts the backups of both stores together, so do the same. A rival may exist only in the copy, such as
    // a cluster that was rebuilt as a test and has our copy as its first store.
    let catalog = merge_catalogs(first.catalog.clone(), Ok(in_copy.catalog.clone()))?;
    let found = rivals(stores.first.path().uid(), &catalog, &[&first, in_copy]);
    match (found, copy) {
        (Some(found), Err(error)) if found.iter().all(|rival| rival.only_for_export) => Err(error),
        (found, _) => Ok(found.unwrap_or_default()),
    }
}

async fn overviews(stores: Stores<'_>) -> (Result<Inventory>, Result<Inventory>) {
    let listing_copy = async {
        match stores.copy {
            Some(copy) => copy.open()?.overview().await,
            None => Ok(Inventory::default()),
        }
    };
    tokio::join!(Box::pin(stores.first.overview()), Box::pin(listing_copy))
}
