//! Why a moment cannot be restored, and the nearest alternatives.

use jiff::Timestamp;

use crate::formats::layout::BackupId;

/// Why a moment cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// There is nothing to choose from.
    #[error("there is no undamaged backup")]
    Nothing,
    /// Neither a backup nor the change log can restore the revision.
    #[error("revision {wanted} cannot be restored; {}", nearest(*before, *after))]
    Revision {
        /// The requested revision.
        wanted: u64,
        /// The nearest earlier revision that can be restored.
        before: Option<u64>,
        /// The nearest later revision that can be restored.
        after: Option<u64>,
    },
    /// All backups are newer than the requested time.
    #[error("there is no backup from {wanted} or earlier; the first is from {first}")]
    Time {
        /// The requested time.
        wanted: Timestamp,
        /// When the first backup was taken.
        first: Timestamp,
    },
    /// The change log has a hole at the requested time, ended earlier, or has no undamaged backup to start from.
    #[error("the change log does not reach {wanted}; the last time before it is {last}")]
    NoMark {
        /// The requested time.
        wanted: Timestamp,
        /// The last earlier time that can be restored.
        last: Timestamp,
    },
    /// The revision is in several histories, for example before and after a restore that kept revisions.
    #[error(
        "revision {wanted} was written twice, in different timelines; choose one with --backup {one} or --backup \
         {other}"
    )]
    Histories {
        /// The requested revision.
        wanted: u64,
        /// The backup of one history.
        one: BackupId,
        /// The backup of another history.
        other: BackupId,
    },
}

/// Ends the message of [`Refusal::Revision`] with the nearest revisions that can be restored.
fn nearest(before: Option<u64>, after: Option<u64>) -> String {
    match (before, after) {
        (Some(before), Some(after)) => format!("the nearest are {before} and {after}"),
        (Some(one), None) | (None, Some(one)) => format!("the nearest is {one}"),
        (None, None) => "nor can any other".to_owned(),
    }
}
