//! Notices when the wall clock jumps, by comparing it with the monotonic clock.

use archive::formats::log::{CLOCK_TOLERANCE, Mark};
use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

/// The last reading of both clocks.
#[derive(Debug, Default)]
pub(super) struct Jumps(Option<(Timestamp, Instant)>);

impl Jumps {
    /// How far the clock has jumped since the last call. Negative if it went back.
    pub(super) fn see(&mut self, now: Timestamp) -> Option<SignedDuration> {
        let (before, then) = self.0.replace((now, Instant::now()))?;
        let expected = before.checked_add(then.elapsed()).ok()?;
        Some(now.duration_since(expected)).filter(|by| by.abs() > CLOCK_TOLERANCE)
    }

    /// Takes a mark that has just been answered. After a jump ahead it gets the earlier clock's time as `asked`, so
    /// that it does not claim that etcd was idle in the skipped time.
    pub(super) fn check(&mut self, mut mark: Mark) -> Mark {
        let Some(by) = self.see(mark.answered) else { return mark };
        let direction = if by.is_positive() { "ahead" } else { "back" };
        tracing::warn!(
            revision = mark.revision,
            "the clock jumped {direction} by {} s, so the change log has wrong times before or after this revision; \
             to restore a moment near it, use a revision instead of a time",
            by.abs().as_secs_f64().round()
        );
        if let Ok(by_earlier_clock) = mark.answered.checked_sub(by) {
            mark.asked = mark.asked.min(by_earlier_clock);
        }
        mark
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pause_is_not_a_jump() {
        let mut jumps = Jumps::default();
        for (passed, second, jump) in
            [(0, 0, None), (900, 900, None), (1, 8101, Some(7200)), (1, 902, Some(-7200))]
        {
            tokio::time::advance(Duration::from_secs(passed)).await;
            let seen = jumps.see(Timestamp::from_second(second).unwrap());
            assert_eq!(seen, jump.map(SignedDuration::from_secs), "{second}");
        }
    }
}
