//! Delays scheduled backups by a fixed time for each cluster, so that a fleet's do not all start in the same second.

use archive::base::digest::Digest;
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

    /// When the next backup starts. A cron schedule is read from a clock that is late by the delay, so the gaps between
    /// backups stay the same. An interval counts from each cluster's last backup, and a delay would lengthen it.
    pub(super) fn next(self, schedule: &Schedule, last: Option<Last>, now: Timestamp) -> Timestamp {
        let delay = self.delay(schedule);
        let late = |time: Timestamp| time.checked_sub(delay).unwrap_or(time);
        let last = last.map(|it| Last { started: late(it.started), finished: late(it.finished) });
        match schedule.due(last, late(now)) {
            Due::Now => now,
            Due::At(time) => time.checked_add(delay).unwrap_or(time),
        }
    }

    fn delay(self, schedule: &Schedule) -> SignedDuration {
        if !self.over.is_positive() || matches!(schedule, Schedule::Interval(_)) {
            return SignedDuration::ZERO;
        }
        let after = |time| match schedule.due(Some(Last { started: time, finished: time }), time) {
            Due::Now => time,
            Due::At(next) => next,
        };
        // Always the same two runs: a delay that grew with an uneven schedule would repeat a run.
        let first = after(Timestamp::UNIX_EPOCH);
        self.over.min(after(first).duration_since(first) / 2).mul_f64(self.share)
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
    fn no_gap_between_backups_grows() {
        let spread = Spread { over: SignedDuration::from_mins(20), share: 0.5 };
        let now = at("03:01:00");
        let on_demand = Some(Last { started: now, finished: now });
        let hourly = Schedule::Cron(Cron::new("0 * * * *", "UTC").unwrap());
        assert_eq!(spread.next(&hourly, on_demand, now), at("03:10:00"));
        let interval = Schedule::Interval(SignedDuration::from_mins(30));
        assert_eq!(spread.next(&interval, on_demand, now), at("03:31:00"));
    }

    #[test]
    fn clusters_are_spread_over_half_the_period_at_most() {
        let schedule = Schedule::Cron(Cron::new("*/20 * * * *", "UTC").unwrap());
        let (now, day) = (at("02:10:00"), SignedDuration::from_hours(24));
        let last = Some(Last { started: now, finished: now });
        let next = |uid: u32| Spread::new(day, &uid.to_string()).next(&schedule, last, now);
        let minutes: BTreeSet<_> =
            (0..200).map(|uid| next(uid).duration_since(now).as_mins()).collect();
        assert_eq!(minutes, (10..20).collect());
    }
}
