//! Finds the archives whose data lives on in a later one, so that retention need not keep their last backups.

use std::collections::BTreeSet;

use archive::formats::layout::ArchivePath;
use archive::formats::lineage::{Earlier, Verdict};

use super::{ancestry::branch::Branch, items::Inventory};

impl Inventory {
    /// The archives that a restore has replaced, and that have had no backup since. Only good backups count as evidence.
    pub(super) fn restored_archives(&self) -> BTreeSet<ArchivePath> {
        let good = || self.catalog.backups.iter().filter(|backup| backup.is_good());
        let Some(newest) = good().next() else { return BTreeSet::new() };
        // `--accept-uid` also settles a history, but leaves its backups as the last copy of its data.
        let markers = self.archives.values().flat_map(|contents| &contents.markers);
        let accepted = markers.filter(|it| it.verdict == Verdict::Accepted);
        let accepted = accepted.map(|marker| marker.began.start()).max();
        let mut replaced: Vec<Earlier> = good().flat_map(|it| self.lineage(it).earlier).collect();
        replaced.retain(|it| {
            it.verdict == Some(Verdict::Restored)
                || it.is_settled && accepted < Some(it.backup.start())
        });
        // The backups of a Cluster record its origin as an ancestry instead.
        let branches = Branch::all(&self.catalog.backups, &[self]);
        let heir = branches.iter().find(|branch| branch.uid == newest.archive.uid());
        let unsettled = self.unsettled(newest);
        let mut archives = self.catalog.archives();
        archives.retain(|archive| {
            let (uid, last) =
                (archive.uid(), self.backups_of(archive).map(|it| it.id.start()).max());
            let is_ancestor =
                newest.ancestry.as_ref().is_some_and(|it| it.ancestors.get(uid).is_some())
                    && branches
                        .iter()
                        .any(|it| it.uid == uid && heir.is_some_and(|heir| heir.supersedes(it)));
            (is_ancestor
                || replaced.iter().any(|it| it.uid == uid && Some(it.backup.start()) >= last))
                && *archive != newest.archive
                && unsettled.iter().all(|it| it.archive != *archive)
        });
        archives
    }
}
