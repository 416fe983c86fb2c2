//! Finds later changes in change logs.

use archive::{inventory::Usability, log::PieceName};

use super::{
    compared_archive::Place,
    finding::{Later, LaterKind},
};
use crate::inventory::items::last_piece;

/// Later changes in the runs that a restore would accept.
pub(super) fn trusted(place: &Place<'_>) -> Option<Later> {
    let last = last_piece(place.runs(), false).filter(|piece| is_later(place, *piece))?;
    let is_unrecorded = !place.is_own() && place.seen().is_none();
    let is_dated_earlier = Some(last.time) <= place.held.time;
    let kind = match place.newest() {
        Some(newest) if is_unrecorded && is_dated_earlier => LaterKind::Unordered(newest.id),
        Some(_) => LaterKind::Log,
        None => LaterKind::LogWithoutBackup,
    };
    Some(place.found(kind, last.last))
}

/// Later changes in unencrypted runs, which a restore with keys ignores.
pub(super) fn unsigned(place: &Place<'_>) -> Option<Later> {
    let last = last_piece(place.runs(), true)?;
    // The writer lists the store while it takes the snapshot, so it may have seen changes that the backup lacks.
    let is_lacking =
        if place.is_own() { last.last > place.held.revision } else { is_later(place, last) };
    let mut backups = place.inventory.backups_of(place.archive);
    let start = backups.find(|backup| backup.usability() == Usability::Unsigned);
    let kind = LaterKind::UnsignedLog(start.map(|backup| backup.id));
    is_lacking.then(|| place.found(kind, last.last))
}

fn is_later(place: &Place<'_>, piece: PieceName) -> bool {
    let is_higher = piece.last > place.held.revision;
    let is_dated_later = Some(piece.time) > place.held.time;
    let Some(seen) = place.seen() else {
        // Between two archives neither revisions nor clocks are reliable, so either is a reason for doubt.
        return if place.is_own() {
            is_higher && is_dated_later
        } else {
            is_higher || is_dated_later
        };
    };
    if piece.last <= seen.revision {
        return false;
    }
    if place.is_own() {
        return is_higher;
    }
    if seen.is_log_unknown {
        // The piece may have been there all along. A history that was left behind is expected to be higher.
        let is_after_listing =
            seen.log.is_some() && place.held.backup.is_some_and(|id| piece.time > id.start());
        return is_dated_later || is_after_listing || (is_higher && !place.is_earlier_history());
    }
    true
}
