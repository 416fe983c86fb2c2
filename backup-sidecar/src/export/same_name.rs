//! The other clusters of the name: those that share the keys, and newer ones that do not.

use archive::{catalogue, inventory::Listing, layout::ArchivePath, store::Store};

/// The revision of an etcd that has no keys yet.
pub(super) const NEVER_WRITTEN: u64 = 1;

pub(super) struct Namesakes {
    /// The chosen cluster and all that the keys may open, such as one that was rebuilt from it.
    pub related: Vec<ArchivePath>,
    /// Those with another key that took a backup after all related ones, oldest first, with their last revisions.
    newer: Vec<(ArchivePath, u64)>,
}

impl Namesakes {
    /// `store` has the keys of all UIDs.
    pub(super) async fn of(chosen: &ArchivePath, store: &dyn Store, listing: &Listing) -> Self {
        let (mut related, mut foreign) = (Vec::new(), Vec::new());
        for archive in listing.archives.keys() {
            if archive != chosen && has_another_key(archive, store, listing).await {
                foreign.push(archive);
            } else {
                related.push(archive.clone());
            }
        }
        let last_start = |archive: &ArchivePath| {
            let own = listing.backups.iter().filter(|one| one.archive == *archive);
            own.map(|one| one.id.start()).max()
        };
        let end = related.iter().filter_map(last_start).max();
        foreign.retain(|archive| last_start(archive) > end);
        foreign.sort_by_key(|archive| last_start(archive));
        let newer = foreign.into_iter().map(|it| (it.clone(), last_revision(it, listing)));
        Self { related, newer: newer.collect() }
    }

    /// Whether [`Self::notes`] covers this cluster.
    pub(super) fn is_newer(&self, archive: &ArchivePath) -> bool {
        self.newer.iter().any(|(it, _)| it == archive)
    }

    /// Beside a running namesake, kubectl applies only a part of the manifests, and advises a flag that destroys its keys.
    pub(super) fn notes(&self) -> Vec<String> {
        let note = self.newer.last().map(|(archive, _)| {
            format!(
                "a newer cluster of this name exists (UID {}, with another key); if it still runs, delete it first \
                 (docs/runbook.md#if-git-has-created-an-empty-cluster), and do not pass --force-conflicts to kubectl",
                archive.uid()
            )
        });
        let written = self.newer.iter().filter(|(_, revision)| *revision > NEVER_WRITTEN);
        let warnings = written.map(|(archive, revision)| {
            format!(
                "warning: the newer cluster with UID {} is not empty (revision {revision}), and its data is left out; \
                 if you need that data, save its backup key before you delete it",
                archive.uid()
            )
        });
        note.into_iter().chain(warnings).collect()
    }
}

/// Any other failure leaves open whose cluster it is.
async fn has_another_key(archive: &ArchivePath, store: &dyn Store, listing: &Listing) -> bool {
    let Some(newest) = listing.backups.iter().find(|one| one.archive == *archive) else {
        return false;
    };
    let read = catalogue::read(store, archive, newest.id).await;
    read.is_err_and(|error| error.reason() == "KeyMissing")
}

/// Clients may have written since the last backup, so the change log counts too.
fn last_revision(archive: &ArchivePath, listing: &Listing) -> u64 {
    let runs = listing.archives.get(archive).into_iter().flat_map(|contents| &contents.runs);
    let names = runs.flat_map(|stored| &stored.run.pieces).map(|piece| piece.name);
    let logged = names.filter(|name| !name.is_empty()).map(|name| name.last);
    let backups = listing.backups.iter().filter(|one| one.archive == *archive);
    backups.map(|one| one.id.revision()).chain(logged).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_cluster_gets_a_warning_only_if_it_has_data() {
        let notes = |revision| {
            let newer = vec![(ArchivePath::new("shop", "kv", "u-2").unwrap(), revision)];
            Namesakes { related: Vec::new(), newer }.notes().join("\n")
        };
        assert!(notes(1).contains("UID u-2") && !notes(1).contains("warning"), "{}", notes(1));
        assert!(notes(2).starts_with(&notes(1)) && notes(2).contains("\nwarning: "));
    }
}
