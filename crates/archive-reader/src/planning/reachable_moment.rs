//! Decides whether a plan goes to the requested moment, falls back to an earlier one, or is refused.

use archive::choosing::moment::Moment;
use archive::choosing::refusal::Refusal;
use archive::choosing::timeline::{Choice, Timeline};

use crate::base::error::{Error, Result};
use crate::base::time::{now, seconds};
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::caveats::inexact;
use crate::planning::restore_plan::{Target, missing_after};
use crate::planning::unlogged::period_at;

/// Revisions in this range are probably Unix times: they span the years 2020 to 2033.
const UNIX_TIMES: std::ops::Range<u64> = 1_577_836_800..2_000_000_000;

/// A moment that the stored data can restore.
pub(super) struct Reached<'a> {
    /// The backup and the part of the log that lead to `moment`.
    pub choice: Choice<'a>,
    pub moment: Moment,
    pub fit: Fit,
}

/// Whether the reached moment is the requested one.
pub(super) enum Fit {
    AsRequested,
    Fallback { why: String },
}

/// Chooses the data for `moment`, or for a fallback if that cannot be restored.
///
/// A time in the future always falls back to the latest state. A revision or a time that the stored data lacks falls
/// back to the last one before it, but only with [`Target::or_earlier`]. Any fallback marks the plan as inexact, so the
/// caller can still refuse it.
pub(super) fn reach(
    timeline: &Timeline,
    target: Target,
    moment: Moment,
) -> Result<Reached<'_>, Refusal> {
    let choice = timeline.choose(moment);
    // Whether the chosen data is known to have been etcd's state at `time`.
    let is_covered = |time| {
        choice.as_ref().is_ok_and(|choice| inexact::last_seen(timeline, choice, time).is_exact)
    };
    let (fallback, why) = match (moment, &choice) {
        // The log's clock may be ahead of the local one, so a time that the log covers is never in the future.
        (Moment::Time(time), _) if time > now() && !is_covered(time) => {
            let (time, now) = (seconds(time), seconds(now()));
            (Moment::Latest, format!("{time} is in the future; it is {now} now"))
        }
        (_, Err(Refusal::Revision { wanted, before: Some(before), .. })) if target.or_earlier => {
            let why = format!("no backup or change log has revision {wanted}");
            (Moment::Revision(*before), missing_after(*before, &why))
        }
        // The log has a hole at the wanted time, or ends before it. `last` is the last earlier time that can be restored.
        (_, Err(Refusal::NoMark { wanted, last })) if target.or_earlier => {
            (Moment::Time(*last), inexact::uncovered_message(*wanted, *last))
        }
        _ => return Ok(Reached { choice: choice?, moment, fit: Fit::AsRequested }),
    };
    Ok(Reached { choice: timeline.choose(fallback)?, moment: fallback, fit: Fit::Fallback { why } })
}

impl Reader {
    /// Turns a refusal into the error for users. Adds a hint if the revision is beyond all stored data and looks like a
    /// Unix time, and names the revisions of a time at which the log was not running.
    pub(super) async fn refusal_error(
        &self,
        refusal: &Refusal,
        timeline: &Timeline,
        catalog: &Catalog,
    ) -> Error {
        if let Refusal::NoMark { wanted, .. } = refusal {
            for archive in catalog.archives() {
                if let Some(period) = period_at(self, &archive, timeline, *wanted).await {
                    let (name, time) = (self.source.name(), seconds(*wanted));
                    return Error::NoBackup(format!(
                        "{name}: no change log covers {time}: {period}"
                    ));
                }
            }
        }
        let hint = match refusal {
            Refusal::Revision { wanted, after: None, .. } if UNIX_TIMES.contains(wanted) => {
                format!(" (for a Unix time, write @{wanted})")
            }
            _ => String::new(),
        };
        Error::NoBackup(format!("{}{hint}: {refusal}", self.source.name()))
    }
}
