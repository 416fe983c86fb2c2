//! Computes when backups are due: after an interval, or by a schedule as in a Kubernetes `CronJob`.
//!
//! All functions get the time as an argument. The sidecar uses the schedule; the operator only checks the policy, so
//! that users see errors before the sidecar gets the policy. The next time depends only on the last success. So a
//! restart neither skips nor repeats a backup, and after missed runs one backup is taken.

mod calendar;
mod deadline;
mod error;
mod fields;
#[cfg(test)]
mod tests;

use api::resources::spec::BackupPolicy;
use jiff::{SignedDuration, Timestamp};

pub use calendar::Cron;
pub use deadline::deadline;
pub use error::ScheduleError;

/// The interval in seconds if the policy has neither an interval nor a schedule.
const DEFAULT_INTERVAL: i64 = 1800;

/// When backups are taken.
#[derive(Clone, Debug)]
pub enum Schedule {
    /// A backup is due this long after the last success.
    Interval(SignedDuration),
    /// The times of a cron schedule.
    Cron(Cron),
}

/// The last backup that succeeded, or that found nothing new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Last {
    /// The start, from which a cron schedule is computed.
    pub started: Timestamp,
    /// The end, from which an interval is counted.
    pub finished: Timestamp,
}

/// When the next backup is to be taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// At once.
    Now,
    /// Not before this time.
    At(Timestamp),
}

impl Schedule {
    /// Reads the schedule in a policy.
    pub fn from_policy(policy: &BackupPolicy) -> Result<Self, ScheduleError> {
        let problem = |text: &str| Err(ScheduleError(text.to_owned()));
        // In the API of 2017 zero means "none".
        let interval = policy.backup_interval_in_second.filter(|seconds| *seconds != 0);
        match (&policy.schedule, interval, &policy.time_zone) {
            (Some(_), Some(_), _) => {
                problem("schedule and backupIntervalInSecond cannot both be set; remove one")
            }
            (Some(text), None, zone) => {
                Cron::new(text, zone.as_deref().unwrap_or("UTC")).map(Self::Cron)
            }
            (None, _, Some(_)) => {
                problem("timeZone requires schedule; add schedule, or remove timeZone")
            }
            (None, Some(seconds), None) if seconds < 0 => problem(
                "backupIntervalInSecond must not be negative; set a number of seconds, such as 1800",
            ),
            (None, seconds, None) => {
                let seconds = seconds.unwrap_or(DEFAULT_INTERVAL);
                Ok(Self::Interval(SignedDuration::from_secs(seconds)))
            }
        }
    }

    /// When the next backup is due. The first backup is due at once, whatever the schedule is, because the cluster
    /// has none.
    ///
    /// A last success in the future means that the clock was set back since. An interval then counts from now. The wait
    /// is never longer than one and a half times the interval between two runs.
    pub fn due(&self, last: Option<Last>, now: Timestamp) -> Due {
        let Some(last) = last else { return Due::Now };
        let next = match self {
            Self::Interval(interval) => {
                last.finished.min(now).checked_add(*interval).unwrap_or(Timestamp::MAX)
            }
            Self::Cron(cron) => cron.due(last.started, now).unwrap_or(Timestamp::MAX),
        };
        if next <= now { Due::Now } else { Due::At(next) }
    }
}
