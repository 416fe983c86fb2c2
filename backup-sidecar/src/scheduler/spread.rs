//! Delays scheduled backups by a fixed time for each cluster, so that a fleet's do not all start in the same second.

use archive::digest::Digest;
use jiff::{SignedDuration, Timestamp};
use schedule::{Due, Last, Schedule};

/// The default delays nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spread {
    over: SignedDuration,
    /// From 0 to 1.
    share: f64,
}

impl Spread {
    pub(crate) fn new(over: SignedDuration, uid: &str) -> Self {
        let hash = Digest::of(uid.as_bytes()).to_string();
        let number = hash.get(..4).and_then(|hex| u16::from_str_radix(hex, 16).ok());
        Self { over, share: f64::from(number.unwrap_or_default()) / 65536.0 }
    }

    /// When the next backup starts. The first one and an overdue one do not wait, and a restart does not add to the delay.
    pub(super) fn next(self, schedule: &Schedule, last: Option<Last>, now: Timestamp) -> Timestamp {
        let after = |last, now| match schedule.due(last, now) {
            Due::Now => now,
            Due::At(time) => time,
        };
        let Some(before) = last.filter(|_| self.over.is_positive()) else {
            return after(last, now);
        };
        let planned = after(last, before.finished.min(now));
        let period = after(Some(Last { started: planned, finished: planned }), planned)
            .duration_since(planned);
        let delay = self.over.min(period / 2).mul_f64(self.share);
        planned.checked_add(delay).unwrap_or(planned).max(now)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use schedule::Cron;

    use super::*;

    fn at(time: &str) -> Timestamp {
        format!("2026-11-24T{time}Z").parse().unwrap()
    }

    #[test]
    fn each_run_is_delayed_by_the_same_time_also_after_a_restart() {
        let hourly = Schedule::Cron(Cron::new("0 * * * *", "UTC").unwrap());
        let spread = Spread { over: SignedDuration::from_mins(20), share: 0.5 };
        let last = Some(Last { started: at("02:10:00"), finished: at("02:11:00") });
        for now in ["02:11:00", "02:59:59", "03:05:00"] {
            assert_eq!(spread.next(&hourly, last, at(now)), at("03:10:00"), "{now}");
        }
        assert_eq!(spread.next(&hourly, last, at("07:01:00")), at("07:01:00"));
        assert_eq!(spread.next(&hourly, None, at("02:11:00")), at("02:11:00"));
    }

    #[test]
    fn clusters_are_spread_over_half_the_period_at_most() {
        let schedule = Schedule::Interval(SignedDuration::from_mins(20));
        let (now, day) = (at("02:00:00"), SignedDuration::from_hours(24));
        let last = Some(Last { started: now, finished: now });
        let next = |uid: u32| Spread::new(day, &uid.to_string()).next(&schedule, last, now);
        let minutes: BTreeSet<_> =
            (0..200).map(|uid| next(uid).duration_since(now).as_mins()).collect();
        assert_eq!(minutes, (20..30).collect());
    }
}
