//! Judges another archive by the ancestry of the held backup, if that records one.

use super::{
    compared_archive::Place,
    finding::{Later, LaterKind},
};
use crate::inventory::ancestry::branch::Branch;

/// Finds writes that the held backup's writer may have seen in the store, but that its cluster did not begin from.
pub(super) fn unsuperseded(place: &Place<'_>) -> Option<Later> {
    let (held, other) = both_branches(place)?;
    held.lacks(&other).then(|| place.found(LaterKind::OtherBranch, other.revision))
}

/// Whether the user has declined the archive, or nobody wrote to it. An ancestor stays relevant, because it may still be
/// running.
pub(super) fn is_irrelevant(place: &Place<'_>) -> bool {
    let Some((held, other)) = both_branches(place) else { return false };
    let inherited = held.ancestry.as_ref().and_then(|ancestry| ancestry.ancestors.get(&other.uid));
    held.supersedes(&other) && inherited < Some(other.revision)
}

fn both_branches(place: &Place<'_>) -> Option<(Branch, Branch)> {
    let Place { held, inventory, archive } = *place;
    let ancestry = held.ancestry.clone().filter(|_| !place.is_own())?;
    let other = Branch::all(inventory.backups_of(archive), &[inventory]).pop()?;
    Some((Branch::new(held.archive.uid(), held.revision, Some(ancestry)), other))
}
