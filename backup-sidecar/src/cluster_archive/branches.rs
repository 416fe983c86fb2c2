//! Compares the clusters of one name by their ancestry, across both stores.

use api::internal::provenance::Data;
use archive::Result;
use archive_reader::internal::{Branch, BranchChoice};
use archive_reader::{Catalog, Inventory};

use super::both::Stores;

/// Keeps a message short if a name had many clusters.
const MOST_NAMED: usize = 5;

/// The branches in two stores. The copy may lag, so the first store's records count.
pub(crate) fn of_stores(first: &Inventory, copy: &Inventory) -> Vec<Branch> {
    Branch::all(first.catalog.backups.iter().chain(&copy.catalog.backups), &[first, copy])
}

/// The data of other clusters that this cluster's backups do not supersede. An empty answer needs both stores.
pub(crate) async fn other_data(stores: Stores<'_>) -> Result<Vec<Data>> {
    let listing_copy = async {
        match stores.copy {
            Some(copy) => copy.open()?.overview().await,
            None => Ok(Inventory::default()),
        }
    };
    let (first, copy) = tokio::join!(Box::pin(stores.first.overview()), Box::pin(listing_copy));
    let branches = of_stores(&first?, copy.as_ref().unwrap_or(&Inventory::default()));
    let own = branches.iter().find(|branch| branch.uid == stores.first.path().uid());
    let Some(mut own) = own.cloned() else { return Ok(Vec::new()) };
    // The next backup of a cluster from an earlier release will have this record.
    own.ancestry.get_or_insert_default();
    let lacking = branches.into_iter().filter(|other| own.lacks(other));
    let found: Vec<_> =
        lacking.map(|Branch { uid, revision, .. }| Data { uid, revision }).collect();
    if found.is_empty() { copy.map(|_| found) } else { Ok(found) }
}

/// The backups among which a rebuild selects: those of the cluster that lacks nothing, and those that no record covers.
/// The error says why the user must choose.
pub(super) fn candidates(
    catalog: &Catalog,
    stores: &[&Inventory],
) -> std::result::Result<Catalog, String> {
    let branches = Branch::all(&catalog.backups, stores);
    let mut candidates = catalog.clone();
    match Branch::choose(&branches) {
        BranchChoice::Unrecorded => {}
        BranchChoice::Complete(chosen) => {
            for other in branches.iter().filter(|it| *it != chosen && chosen.supersedes(it)) {
                candidates.backups.retain(|backup| backup.archive.uid() != other.uid);
            }
        }
        BranchChoice::Conflict(all) => {
            let named: Vec<_> =
                all.iter().take(MOST_NAMED).map(|it| describe(it, catalog)).collect();
            return Err(format!(
                "several clusters have written under this name, as in a rehearsed rebuild, and none has all of the \
                 data: {}",
                named.join(" and ")
            ));
        }
    }
    Ok(candidates)
}

fn describe(branch: &Branch, catalog: &Catalog) -> String {
    let mut facts = vec![format!("revision {}", branch.revision)];
    let newest = catalog.backups.iter().find(|backup| backup.archive.uid() == branch.uid);
    facts.extend(newest.map(|backup| format!("last backup at {}", backup.id.start())));
    // Each restore raises the revision, so the last ancestor has the highest one.
    let ancestors = branch.ancestry.iter().flat_map(|ancestry| ancestry.ancestors.entries());
    let parent = ancestors.max_by_key(|(_, revision)| *revision);
    facts.extend(parent.map(|(uid, revision)| format!("began from revision {revision} of {uid}")));
    format!("UID {} ({})", branch.uid, facts.join(", "))
}
