//! Finds out which of the clusters that have had one name holds all the data.
//!
//! A [`Branch`] is the data of one cluster UID. Its backups record its *ancestry*: the clusters from which it was
//! restored, and the data that the user has declined. A branch *supersedes* another if choosing it loses nothing that
//! the user still wants. It *lacks* another if the records show that choosing it would lose such data. Backups from
//! earlier releases have no ancestry, so for their branches neither may be known.
//!
//! A *rebuild* creates a lost Cluster again from its backups. The *copy* is the optional second store.

use api::internal::provenance::Data;
use archive::Result;
use archive_reader::internal::{Branch, BranchChoice};
use archive_reader::{Catalog, Inventory};

use super::both::{Stores, merge_catalogs};

/// Keeps a message short if a name had many clusters.
const MAX_CLUSTERS_IN_MESSAGE: usize = 5;

/// Returns the branches in the first store and its copy. The copy may lag, so its backups are passed last:
/// [`Branch::all`] takes the first complete ancestry that it finds for each UID.
pub(crate) fn of_stores(first: &Inventory, copy: &Inventory) -> Vec<Branch> {
    // The backups determine the branches, and the two inventories supply their change logs.
    Branch::all(first.catalog.backups.iter().chain(&copy.catalog.backups), &[first, copy])
}

/// Returns the UID and the last revision of each *rival*, a branch that keeps a rebuild from restoring this cluster:
/// the rebuild would restore that branch instead, or wait for the user's choice. Returns nothing if the stores have no
/// branch of this cluster yet.
///
/// A copy that cannot be listed is an error only if the first store has this cluster's branch and no rival, because the
/// copy might hold one.
pub(crate) async fn other_data(stores: Stores<'_>) -> Result<Vec<Data>> {
    // An `overview` is a cheap inventory, which normally has only the newest backup of each UID.
    let listing_copy = async {
        match stores.copy {
            Some(copy) => copy.open()?.overview().await,
            None => Ok(Inventory::default()),
        }
    };
    let (first, copy) = tokio::join!(Box::pin(stores.first.overview()), Box::pin(listing_copy));
    let (first, nothing) = (first?, Inventory::default());
    let in_copy = copy.as_ref().unwrap_or(&nothing);
    // A rebuild sorts the backups of both stores together, so do the same. A rival may exist only in the copy, such as
    // a cluster that was rebuilt as a test and has our copy as its first store.
    let catalog = merge_catalogs(first.catalog.clone(), Ok(in_copy.catalog.clone()))?;
    let branches = Branch::all(&catalog.backups, &[&first, in_copy]);
    let this_cluster = branches.iter().find(|branch| branch.uid == stores.first.path().uid());
    let Some(mut this_cluster) = this_cluster.cloned() else { return Ok(Vec::new()) };
    // Without an ancestry, `lacks` is always false. The next backup of a cluster from an earlier release will record an
    // empty ancestry, so compare as if it had.
    this_cluster.ancestry.get_or_insert_default();
    let to_data = |rival: &Branch| Data { uid: rival.uid.clone(), revision: rival.revision };
    let rivals: Vec<_> = this_cluster.rivals(&branches).into_iter().map(to_data).collect();
    if rivals.is_empty()
        && let Err(error) = copy
    {
        return Err(error);
    }
    Ok(rivals)
}

/// Narrows `catalog` to the backups from which a new cluster of this name may be restored: it finds the branch that
/// lacks nothing, and removes the branches that it supersedes. If several lack nothing, the one that was backed up last
/// wins. `stores` supply the change logs.
///
/// If every branch lacks something, the user must choose, and the error is the message that says so.
pub(super) fn candidates(
    catalog: &Catalog,
    stores: &[&Inventory],
) -> std::result::Result<Catalog, String> {
    let branches = Branch::all(&catalog.backups, stores);
    let mut candidates = catalog.clone();
    match Branch::choose(&branches) {
        // The branch that was backed up last has no ancestry, so no backup can be ruled out.
        BranchChoice::Unrecorded => {}
        BranchChoice::Complete(chosen) => {
            // A branch may supersede itself, so `chosen` is exempt.
            for other in
                branches.iter().filter(|branch| *branch != chosen && chosen.supersedes(branch))
            {
                candidates.backups.retain(|backup| backup.archive.uid() != other.uid);
            }
        }
        BranchChoice::Conflict(all) => {
            let named: Vec<_> = all
                .iter()
                .take(MAX_CLUSTERS_IN_MESSAGE)
                .map(|branch| describe(branch, catalog))
                .collect();
            return Err(format!(
                "several clusters have written under this name, as in a rehearsed rebuild, and none has all of the \
                 data: {}",
                named.join(" and ")
            ));
        }
    }
    Ok(candidates)
}

/// Describes a branch for the user who must choose.
fn describe(branch: &Branch, catalog: &Catalog) -> String {
    let mut facts = vec![format!("revision {}", branch.revision)];
    let newest = catalog.backups.iter().find(|backup| backup.archive.uid() == branch.uid);
    facts.extend(newest.map(|backup| format!("last backup at {}", backup.id.start())));
    // Each restore raises the revision, so the direct parent is the ancestor with the highest one.
    let ancestors = branch.ancestry.iter().flat_map(|ancestry| ancestry.ancestors.entries());
    let parent = ancestors.max_by_key(|(_, revision)| *revision);
    facts.extend(parent.map(|(uid, revision)| format!("began from revision {revision} of {uid}")));
    format!("UID {} ({})", branch.uid, facts.join(", "))
}
