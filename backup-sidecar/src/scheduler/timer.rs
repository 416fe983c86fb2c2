//! When the next scheduled backup starts, although the wall clock may jump.
//!
//! The wall clock decides. If it was set back, which the uptime shows, an interval still ends when it would have
//! ended, and the next time of a cron schedule is computed again. If the wall clock was set forward, a backup comes
//! earlier, which does no harm.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use schedule::{Last, Schedule};
use tokio::time::Instant;

use super::spread::Spread;

/// Clocks drift apart by less than this; more is a jump.
const DRIFT: SignedDuration = SignedDuration::from_secs(60);

/// The start of the next scheduled backup.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timer {
    /// By the wall clock.
    time: Timestamp,
    /// By the uptime, if the wall clock does not jump.
    deadline: Instant,
    is_interval: bool,
    spread: Spread,
}

impl Timer {
    /// The timer for the next backup after `last`.
    pub(super) fn new(
        schedule: &Schedule,
        spread: Spread,
        last: Option<Last>,
        now: Timestamp,
    ) -> Self {
        let time = spread.next(schedule, last, now);
        let wait = Duration::try_from(time.duration_since(now)).unwrap_or_default();
        Self {
            time,
            deadline: Instant::now() + wait.min(Duration::from_hours(24 * 366)),
            spread,
            is_interval: matches!(schedule, Schedule::Interval(_)),
        }
    }

    pub(super) fn time(&self) -> Timestamp {
        self.time
    }

    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        now >= self.time
    }

    /// The time left until the backup is due.
    pub(super) fn wait(&self, now: Timestamp) -> Duration {
        Duration::try_from(self.time.duration_since(now)).unwrap_or_default()
    }

    /// The same timer, or a new one if the wall clock was set back since.
    pub(super) fn after_clock_change(
        self,
        schedule: &Schedule,
        last: Option<Last>,
        now: Timestamp,
    ) -> Self {
        let uptime = self.deadline.saturating_duration_since(Instant::now());
        let left = SignedDuration::try_from(uptime).unwrap_or(SignedDuration::MAX);
        if self.time.duration_since(now) <= left.saturating_add(DRIFT) {
            return self;
        }
        if self.is_interval {
            return Self { time: now.checked_add(left).unwrap_or(self.time), ..self };
        }
        Self::new(schedule, self.spread, last, now)
    }
}
