//! Chooses the pieces of the change log whose record of etcd's passwords may apply to a plan.

use archive::log::Step;
use archive::timeline::{Choice, Moment, Timeline};
use jiff::{SignedDuration, Timestamp};

/// A log notices within this time that it is locked out.
const NOTICED: SignedDuration = SignedDuration::from_secs(2);

/// The log learns of passwords after the fact. It then orders a backup, which later plans prefer. A log that the
/// passwords have locked out gets no such backup, and its last pieces are the only record.
pub(super) fn with_users(timeline: &Timeline, choice: &Choice<'_>, moment: Moment) -> Vec<Step> {
    let mut steps = timeline.since(choice.snapshot);
    if moment != Moment::Latest {
        let is_newest = timeline.snapshots.iter().all(|it| it.id <= choice.snapshot.id);
        let written = choice.pieces.last().filter(|_| is_newest).map(|step| step.piece.time);
        let is_soon =
            |time: Timestamp| written.is_some_and(|it| time.duration_since(it) <= NOTICED);
        steps.retain(|step| step.piece.last == choice.revision || is_soon(step.piece.time));
    }
    steps
}
