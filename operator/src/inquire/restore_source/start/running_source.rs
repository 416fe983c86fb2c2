//! Tells from the stores whether the cluster that a new one replaces is still running. Makes no calls.
//!
//! A running cluster with a change log writes to the store at least every minute. Its *silence* is the time since the
//! last such write. After [`STOPPED_AFTER`] it counts as stopped.

use api::resources::status::StartRecord;
use api::sidecar_protocol::survey::{STOPPED_AFTER, Survey};
use fault::Timer;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::record::restore::whole_seconds;

/// The sidecar of a lost cluster may write for this long while its pod terminates.
const TERMINATION_GRACE: SignedDuration = SignedDuration::from_mins(2);

/// The silence after which a source counts as stopped.
pub(super) fn stopped_after() -> SignedDuration {
    Timer::SourceSilence.length(STOPPED_AFTER)
}

/// Updates the status's record of whether a source is still running.
///
/// `first_listed` is the time of the first survey that showed recent writes. A source that writes more than
/// [`TERMINATION_GRACE`] after that becomes the `running_source`, which blocks the restore until the user confirms that
/// the source is stopped. Later silence does not clear that field, because the source may only be cut off from the
/// store. Only the final backup of the source's deletion clears it.
pub(super) fn track_running_source(
    mut record: StartRecord,
    survey: &Survey,
    now: Timestamp,
) -> StartRecord {
    record.running_source.take_if(|uid| is_deleted(survey, uid));
    let Some((silence, uid)) = last_writer(survey) else { return record };
    match &record.first_listed {
        None if silence < stopped_after() => record.first_listed = Some(Time(whole_seconds(now))),
        None => {}
        Some(Time(first_listed)) => {
            let kept_writing_for = now.duration_since(*first_listed).saturating_sub(silence);
            if kept_writing_for > TERMINATION_GRACE {
                record.running_source.get_or_insert_with(|| uid.to_owned());
            }
        }
    }
    record
}

/// Returns the silence and the UID of the cluster that has written last. Every cluster of the name counts, since one
/// that was rebuilt from the source has the same clients. A cluster is skipped if it has no change log, or if it ended
/// with a final backup.
pub(super) fn last_writer(survey: &Survey) -> Option<(SignedDuration, &str)> {
    let all = survey.clusters.iter();
    all.filter_map(|cluster| {
        Some((SignedDuration::from_secs(cluster.silent_seconds?), &*cluster.uid))
    })
    .min()
}

/// Whether the cluster with this UID has ended with the final backup of its deletion.
pub(super) fn is_deleted(survey: &Survey, uid: &str) -> bool {
    survey.clusters.iter().any(|cluster| cluster.uid == uid && cluster.is_deleted)
}
