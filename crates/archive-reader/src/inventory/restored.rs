//! Finds the archives whose data lives on in a later one, so that retention need not keep their last backups.

use std::collections::BTreeSet;

use archive::formats::layout::ArchivePath;
use archive::formats::lineage::{Earlier, Lineage, Verdict};

use super::items::Inventory;
use crate::base::revision_jump::has_jumped;

impl Inventory {
    /// The archives that a restore has replaced, and that have had no backup since. Only good backups count as evidence.
    pub(super) fn restored_archives(&self) -> BTreeSet<ArchivePath> {
        let good = || self.catalog.backups.iter().filter(|backup| backup.is_good());
        let Some(newest) = good().next() else { return BTreeSet::new() };
        let lineages: Vec<_> = good().map(|it| (it.archive.uid(), self.lineage(it))).collect();
        let is_restored = |earlier: &Earlier| earlier.verdict == Some(Verdict::Restored);
        let began_by_restore = |uid: &str| {
            lineages
                .iter()
                .any(|(of, lineage)| *of == uid && lineage.earlier.iter().any(is_restored))
        };
        let mut replaced = Vec::new();
        for (_, Lineage { began, earlier, .. }) in &lineages {
            let Some(source) = earlier.iter().rposition(is_restored) else { continue };
            // Restoring an older history undoes the restores in between. An unrelated etcd has data of its own.
            let undone = earlier
                .iter()
                .take(source + 1)
                .filter(|it| is_restored(it) || it.is_settled && began_by_restore(&it.uid));
            // A reverted disk gets the same verdict as a restore, but only a restore raises the revision.
            replaced.extend(undone.filter(|it| has_jumped(it.backup.revision(), began.revision())));
        }
        let unsettled = self.unsettled(newest);
        let mut archives = self.catalog.archives();
        archives.retain(|archive| {
            let (uid, last) =
                (archive.uid(), self.backups_of(archive).map(|it| it.id.start()).max());
            replaced.iter().any(|it| it.uid == uid && Some(it.backup.start()) >= last)
                && *archive != newest.archive
                && unsettled.iter().all(|it| it.archive != *archive)
        });
        archives
    }
}
