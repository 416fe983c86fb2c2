//! Chooses where to look for signs that etcd had authentication enabled at the restored moment.
//!
//! Users and passwords are only in backups, so a backup from before authentication was enabled restores unprotected
//! data. The change log records whether it is enabled, which lets a restore notice that.

use archive::choosing::moment::Moment;
use archive::choosing::timeline::{Choice, Timeline};
use archive::formats::log::Step;
use jiff::{SignedDuration, Timestamp};

/// The log's writer notices within this time that etcd has begun to refuse it for lack of a password.
const LOCKOUT_NOTICED_WITHIN: SignedDuration = SignedDuration::from_secs(2);

/// Returns the pieces whose record of authentication may apply to `choice`. For `latest`, those are all pieces since
/// the chosen backup, because the end of the log decides even if a gap keeps the restore from reaching it. Otherwise
/// they are the pieces that end at the chosen revision: enabling authentication takes no revision, so a later piece may
/// record it at the same one. The restore itself checks the pieces that it applies.
///
/// The log's writer notices authentication only after it was enabled. Normally it then requests a backup, which has the
/// users, and restores of that revision or a later one start from it. But if the writer has no password, etcd
/// refuses it. There is then no such backup, and the writer's last pieces are the only record. So if no backup is newer
/// than the chosen one, all pieces up to shortly after the choice's last piece count too.
pub(super) fn pieces_with_auth_state(
    timeline: &Timeline,
    choice: &Choice<'_>,
    moment: Moment,
) -> Vec<Step> {
    // The pieces of the backup's history that were written since it started, or that have later changes.
    let mut steps = timeline.since(choice.snapshot);
    if moment != Moment::Latest {
        // Backup IDs sort by revision, then by start time. Damaged backups and those of other UIDs count too.
        let is_newest = timeline.snapshots.iter().all(|backup| backup.id <= choice.snapshot.id);
        let choice_end = choice.pieces.last().map(|step| step.piece.time);
        let is_within_notice_time = |time: Timestamp| {
            choice_end.is_some_and(|end| time.duration_since(end) <= LOCKOUT_NOTICED_WITHIN)
        };
        steps.retain(|step| {
            step.piece.last == choice.revision
                || (is_newest && is_within_notice_time(step.piece.time))
        });
    }
    steps
}
