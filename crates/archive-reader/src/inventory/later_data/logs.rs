//! Finds changes in a change log that are later than the held data.

use archive::formats::log::PieceName;
use archive::listing::inventory::Usability;

use super::{
    compared_archive::ComparedArchive,
    finding::{Later, LaterKind},
};
use crate::inventory::items::{last_trusted_piece, last_unsigned_piece};

/// Later changes in the runs that a restore would accept.
pub(super) fn later_trusted_changes(compared: &ComparedArchive<'_>) -> Option<Later> {
    // The last piece and the newest backup have the highest revision. Pieces without changes do not count.
    let piece = last_trusted_piece(compared.runs()).filter(|piece| is_later(compared, *piece))?;
    let is_unrecorded = !compared.is_held_archive() && compared.seen_by_held().is_none();
    let is_dated_later = compared.held.is_dated_before(piece.time);
    let kind = match compared.newest_backup() {
        // The piece's revision is higher but its time is not later, and no record says which of them to believe.
        Some(newest) if is_unrecorded && !is_dated_later => LaterKind::Unordered(newest.id),
        Some(_) => LaterKind::Log,
        None => LaterKind::LogWithoutBackup,
    };
    Some(compared.finding(kind, piece.last))
}

/// Later changes in unencrypted runs, which a restore with keys ignores.
pub(super) fn later_unsigned_changes(compared: &ComparedArchive<'_>) -> Option<Later> {
    let piece = last_unsigned_piece(compared.runs())?;
    // In the held archive, the revision alone decides. The backup's writer lists the store while it takes the snapshot,
    // so it may have seen changes that the backup lacks, and a restore never replays unsigned ones.
    let is_lacking = if compared.is_held_archive() {
        piece.last > compared.held.revision
    } else {
        is_later(compared, piece)
    };
    let mut backups = compared.inventory.backups_of(compared.archive);
    // The finding names the newest unencrypted backup, if any, as the one to restore these changes from.
    let replay_from = backups.find(|backup| backup.usability() == Usability::Unsigned);
    let kind = LaterKind::UnsignedLog(replay_from.map(|backup| backup.id));
    is_lacking.then(|| compared.finding(kind, piece.last))
}

/// Whether this piece of the compared archive may have changes that were made after the held data.
fn is_later(compared: &ComparedArchive<'_>, piece: PieceName) -> bool {
    let is_higher = piece.last > compared.held.revision;
    // This compares with when the held data was last known to be etcd's state. It is true if that time is unknown.
    let is_dated_later = compared.held.is_dated_before(piece.time);
    let Some(seen) = compared.seen_by_held() else {
        // The held backup records nothing about this archive, which leaves two signs: the revision and the date.
        // In the held archive both signs are needed: a higher piece may be from before a restore,
        // and a piece with a later date may only lag behind the backup. Between two archives neither sign is reliable,
        // so either is enough.
        return if compared.is_held_archive() {
            is_higher && is_dated_later
        } else {
            is_higher || is_dated_later
        };
    };
    // The held backup's writer has seen this revision, so the piece is not later even if it is higher. In the held
    // archive, such a piece is from before a restore, or was stored during the snapshot and is replayed with it.
    if piece.last <= seen.revision {
        return false;
    }
    if compared.is_held_archive() {
        // The log has grown since the backup began, but the held data may include those changes.
        return is_higher;
    }
    if seen.is_log_unknown {
        // The held backup's writer lists the logs of the first store, to which it writes, but not those of the second
        // store, the copy. So the piece may have been there all along, and another sign is needed.
        let was_log_in_first_store = seen.log.is_some();
        // If the writer has listed a part of the log, a piece dated after that listing shows that the log has grown.
        // `is_dated_later` can miss that: it compares with the end of the held data, not with the backup's start.
        let is_after_listing = was_log_in_first_store
            && compared.held.backup.is_some_and(|id| piece.time > id.start());
        // An etcd that the held one is known to have replaced is expected to have higher revisions.
        let is_unexpectedly_higher = is_higher && !compared.is_earlier_history();
        return is_dated_later || is_after_listing || is_unexpectedly_higher;
    }
    // The other cluster's log has grown since the held backup began.
    true
}
