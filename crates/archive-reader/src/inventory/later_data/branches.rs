//! Finds writes of another cluster that the held data lacks, even if they are older than the held backup.

use super::{
    compared_archive::ComparedArchive,
    finding::{Later, LaterKind},
};
use crate::inventory::ancestry::branch::Branch;

/// Reports the archive if it has writes that the held cluster has neither inherited nor declined.
pub(super) fn missing_writes(compared: &ComparedArchive<'_>) -> Option<Later> {
    let (held, other) = held_and_other(compared)?;
    // `lacks` is false if it cannot tell: the other cluster records no ancestry, and the held one's does not name it.
    held.lacks(&other).then(|| compared.finding(LaterKind::OtherBranch, other.revision))
}

/// Whether later backups and changes in the archive need no warning, because the user has declined its data, or no
/// client wrote to its cluster. An ancestor whose writes were all inherited stays relevant, because it may still be
/// running.
pub(super) fn is_irrelevant(compared: &ComparedArchive<'_>) -> bool {
    let Some((held, other)) = held_and_other(compared) else { return false };
    let inherited = held.ancestry.as_ref().and_then(|ancestry| ancestry.ancestors.get(&other.uid));
    let is_fully_inherited = inherited.is_some_and(|revision| revision >= other.revision);
    // `supersedes` means that choosing the held data loses no wanted write: the other cluster was declined, was never
    // written to, or is a fully inherited ancestor.
    held.supersedes(&other) && !is_fully_inherited
}

/// The branches of the held data and of the compared archive. `None` if both are of the same archive, if the held
/// backup records no ancestry, or if the archive has no trusted backup. A backup is not trusted if it is
/// unencrypted although keys are in use.
fn held_and_other(compared: &ComparedArchive<'_>) -> Option<(Branch, Branch)> {
    let ComparedArchive { held, inventory, archive } = *compared;
    let ancestry = held.ancestry.clone().filter(|_| !compared.is_held_archive())?;
    // The backups of one archive make at most one branch. The second argument supplies the change log.
    let other = Branch::all(inventory.backups_of(archive), &[inventory]).pop()?;
    Some((Branch::new(held.archive.uid(), held.revision, Some(ancestry)), other))
}
