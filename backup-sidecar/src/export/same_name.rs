//! Sorts the clusters that have had the name into those that share the encryption keys of the cluster that `export` has
//! chosen, and newer clusters that do not. A newer cluster is typically an empty one that Argo CD or Flux has created
//! after the loss.

use archive::formats::layout::ArchivePath;
use archive::listing::{catalogue, inventory::Listing};
use archive::stores::Store;
use archive_reader::Judge;

/// The revision of an etcd that has no keys yet.
pub(super) const NEVER_WRITTEN: u64 = 1;

pub(super) struct SameNameClusters {
    /// The chosen cluster and all that the user's encryption keys may open, such as one that was rebuilt from it.
    /// `export` checks whether one of them is still running.
    pub related: Vec<ArchivePath>,
    /// The undeclined clusters with another key that took a backup after all related clusters, oldest first.
    newer: Vec<NewerCluster>,
}

struct NewerCluster {
    archive: ArchivePath,
    revision: u64,
}

impl SameNameClusters {
    /// Sorts the archives in `listing`. `store` must have every key that the user has supplied or recovered.
    pub(super) async fn of(
        chosen: &ArchivePath,
        store: &dyn Store,
        listing: &Listing,
        judge: &Judge,
    ) -> Self {
        let mut related = Vec::new();
        let mut with_other_key = Vec::new();
        for archive in listing.archives.keys() {
            if archive != chosen && has_another_key(archive, store, listing).await {
                with_other_key.push(archive);
            } else {
                related.push(archive.clone());
            }
        }
        let last_backup_time = |archive: &ArchivePath| {
            let backups = listing.backups.iter().filter(|backup| backup.archive == *archive);
            backups.map(|backup| backup.id.start()).max()
        };
        let last_related_backup = related.iter().filter_map(last_backup_time).max();
        // An older cluster with another key is in neither group. `None`, for no backup, is less than any time.
        with_other_key.retain(|archive| last_backup_time(archive) > last_related_backup);
        with_other_key.sort_by_key(|archive| last_backup_time(archive));
        let newer = with_other_key.into_iter().map(|archive| NewerCluster {
            archive: archive.clone(),
            revision: last_revision(archive, listing),
        });
        let newer = newer.filter(|it| !judge.is_declined(it.archive.uid(), it.revision));
        Self { related, newer: newer.collect() }
    }

    /// Whether this is one of the newer clusters, which [`Self::notes`] reports.
    pub(super) fn is_newer(&self, archive: &ArchivePath) -> bool {
        self.newer.iter().any(|newer| newer.archive == *archive)
    }

    /// The UID of a newer cluster that has data.
    pub(super) fn newer_with_data(&self) -> Option<&str> {
        self.newer.iter().find(|it| it.revision > NEVER_WRITTEN).map(|it| it.archive.uid())
    }

    /// Tells the user to delete the newest cluster first, and warns of each newer cluster that has data.
    ///
    /// While such a Cluster exists, kubectl applies only a part of the exported manifests. It then advises
    /// `--force-conflicts`, which would overwrite that cluster's backup key.
    pub(super) fn notes(&self) -> Vec<String> {
        let note = self.newer.last().map(|NewerCluster { archive, .. }| {
            format!(
                "a newer cluster of this name exists (UID {}, with another key); if it still runs, delete it first \
                 (docs/rebuild.md#rebuild-the-cluster), and do not pass --force-conflicts to kubectl",
                archive.uid()
            )
        });
        let written = self.newer.iter().filter(|newer| newer.revision > NEVER_WRITTEN);
        let warnings = written.map(|NewerCluster { archive, revision }| {
            format!(
                "warning: the newer cluster with UID {} is not empty (revision {revision}), and its data is left out; \
                 if you need that data, save its backup key before you delete it",
                archive.uid()
            )
        });
        note.into_iter().chain(warnings).collect()
    }
}

/// Whether the archive's newest backup needs a key that `store` lacks. Without a backup, or after any other failure,
/// the answer is no, because the cluster may still be related.
async fn has_another_key(archive: &ArchivePath, store: &dyn Store, listing: &Listing) -> bool {
    // Within an archive, the listing has the highest revision first.
    let Some(newest) = listing.backups.iter().find(|backup| backup.archive == *archive) else {
        return false;
    };
    let read = catalogue::read(store, archive, newest.id).await;
    matches!(read, Err(archive::Error::KeyMissing(_)))
}

/// Returns the highest revision in the archive's backups and change log.
fn last_revision(archive: &ArchivePath, listing: &Listing) -> u64 {
    let runs = listing.archives.get(archive).into_iter().flat_map(|contents| &contents.runs);
    let names = runs.flat_map(|stored| &stored.run.pieces).map(|piece| piece.name);
    let logged = names.filter(|name| !name.is_empty()).map(|name| name.last);
    let backups = listing.backups.iter().filter(|backup| backup.archive == *archive);
    backups.map(|backup| backup.id.revision()).chain(logged).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_cluster_gets_a_warning_only_if_it_has_data() {
        let notes = |revision| {
            let newer = vec![NewerCluster {
                archive: ArchivePath::new("shop", "kv", "u-2").unwrap(),
                revision,
            }];
            SameNameClusters { related: Vec::new(), newer }.notes().join("\n")
        };
        assert!(notes(1).contains("UID u-2") && !notes(1).contains("warning"), "{}", notes(1));
        assert!(notes(2).starts_with(&notes(1)) && notes(2).contains("\nwarning: "));
    }
}
