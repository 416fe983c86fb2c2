//! Finds stored data that is later than the data of a restore, so that no restore silently leaves writes behind.
//!
//! The [`Held`] data is compared with each archive of its cluster name. What its writer has [seen](crate#terms) decides
//! what is later. Without that record the clocks decide, and because they may be wrong, a higher revision is reported
//! too.

mod backups;
mod branches;
mod compared_archive;
mod finding;
mod held;
mod logs;
mod lower_revisions;

use std::slice;

use self::compared_archive::ComparedArchive;
pub use self::finding::{Later, LaterKind};
pub use self::held::Held;
use crate::base::cluster_name::has_same_name;
use crate::inventory::ancestry::judge::{BranchChoice, Judge};
use crate::inventory::items::Inventory;

/// Finds the data in these stores that is, or may be, later than `held`. One finding may stand for several: a later
/// backup also covers its archive's change log, and each archive of a store has only the newest finding of a
/// [`LaterKind`]. So an [overview](crate::Reader::overview), which omits most older backups, is enough.
pub fn later(held: &Held, inventories: &[Inventory]) -> Vec<Later> {
    let mut findings = Vec::new();
    for inventory in inventories {
        for archive in
            inventory.archives.keys().filter(|archive| has_same_name(archive, &held.archive))
        {
            findings.extend(later_in(&ComparedArchive { held, inventory, archive }));
        }
    }
    findings
}

impl Inventory {
    /// Like [`later`], without the data that any cluster has declined. There is always a finding if the judge prefers
    /// another cluster to the last one.
    pub(crate) fn later_undeclined(&self, held: &Held, judge: &Judge) -> Vec<Later> {
        let mut found = later(held, slice::from_ref(self));
        found.retain(|data| {
            // The revision of an unfinished backup is unknown, so it is not known to be declined.
            data.archive == held.archive
                || matches!(data.kind, LaterKind::Incomplete(_))
                || !judge.is_declined(data.archive.uid(), data.revision)
        });
        // Without an ancestry, the held data cannot tell that another cluster has replaced it.
        if held.ancestry.is_none()
            && let BranchChoice::Complete(chosen) = judge.choice()
            && let Some(archive) = self
                .archives
                .keys()
                .find(|it| it.uid() == chosen.uid && has_same_name(it, &held.archive))
            && *archive != held.archive
            && found
                .iter()
                .all(|it| it.archive != *archive || matches!(it.kind, LaterKind::Concurrent(_)))
        {
            let compared = ComparedArchive { held, inventory: self, archive };
            found.push(compared.finding(LaterKind::OtherBranch, chosen.revision));
        }
        found
    }
}

/// The findings in one archive of one store.
fn later_in(compared: &ComparedArchive<'_>) -> Vec<Later> {
    let mut findings = Vec::new();
    // An archive is irrelevant if the user has given up its data, or if no client wrote to its cluster.
    if !branches::is_irrelevant(compared) {
        let backup = backups::later_backup(compared);
        // A later backup already points the user to this archive. But `Concurrent` only says that its cluster may still
        // be running, and not that it has later data.
        let is_archive_reported = backup
            .as_ref()
            .is_some_and(|finding| !matches!(finding.kind, LaterKind::Concurrent(_)));
        if !is_archive_reported {
            // Report the first of these: later changes in a log that a restore would accept; later data that does not
            // raise the archive's highest revision, because its etcd was emptied or restored; writes that the held
            // cluster has not inherited and the user has not given up.
            let changes = logs::later_trusted_changes(compared)
                .or_else(|| lower_revisions::find(compared))
                .or_else(|| branches::missing_writes(compared));
            findings.extend(changes);
        }
        findings.extend(backup);
    }
    // `is_irrelevant` considers neither unsigned changes nor backups without a manifest. So these are reported for
    // every archive.
    findings.extend(logs::later_unsigned_changes(compared));
    findings.extend(backups::later_incomplete_backup(compared));
    findings
}

#[cfg(test)]
mod tests;
