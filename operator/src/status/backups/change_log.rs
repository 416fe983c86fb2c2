//! How far the change log is, in the status. Pure.

use api::decisions::recoverability::LOG_DELAY;
use api::names::{condition::AVAILABLE, condition::status::TRUE};
use api::resources::status::{ChangeLogStatus, ClusterStatus, LogHoleStatus};
use api::sidecar_protocol::{ChangeLogReport, LogHole};
use jiff::Timestamp;

use crate::k8s::seconds;

pub(super) const PAUSED: &str = "the change log is paused, because the next backup needs all the room on the volume; \
                                 to resume it, raise spec.backup.pv.volumeSizeInMB";

/// The report in the form of the status. A restarted sidecar does not know where the log ends until it stores a piece.
pub(super) fn status(
    report: &ChangeLogReport,
    before: Option<&ChangeLogStatus>,
) -> ChangeLogStatus {
    let since = report.since.map(seconds);
    let until = report.until.map(seconds).or_else(|| before?.until.clone());
    let until = until.filter(|_| report.problem.is_some());
    ChangeLogStatus {
        since,
        restorable: None,
        until,
        holes: report.holes.iter().map(hole).collect(),
    }
}

/// A warning for a user whose repair would replace the sidecar's pod.
pub(super) fn queue_note(report: &ChangeLogReport) -> Option<&'static str> {
    let note = "keep the sidecar's pod and spec.backup as they are, or queued changes may be lost";
    (report.waiting > 0 && report.problem.is_some()).then_some(note)
}

fn hole(hole: &LogHole) -> LogHoleStatus {
    let signed = |revision: u64| i64::try_from(revision).unwrap_or(i64::MAX);
    LogHoleStatus {
        first: signed(hole.first),
        last: signed(hole.last),
        from: seconds(hole.from),
        to: seconds(hole.to),
    }
}

/// Whether etcd has served for so short a time that no change can be late yet, as after a hibernation.
pub(crate) fn has_just_returned(status: &ClusterStatus, now: Timestamp) -> bool {
    // In a draft, the condition is still the last one.
    let was_down = status.conditions.iter().any(|it| it.type_ == AVAILABLE && it.status != TRUE);
    status.serves()
        && (was_down
            || status.changed(AVAILABLE).is_some_and(|it| now.duration_since(it).abs() < LOG_DELAY))
}
