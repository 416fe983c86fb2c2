//! Limits how fast a snapshot is read from etcd.
//!
//! While etcd sends as fast as it can, clients wait several times as long for their writes. With a small HTTP/2 window
//! ([`etcd::Window::Small`]) etcd sends little ahead of what is read, so reading slowly makes etcd work slowly. During
//! a snapshot of an otherwise idle etcd, the 99th percentile of puts was 31 ms without a limit, and 9 to 13 ms at 50 to
//! 200 MB/s.

use std::num::NonZeroU64;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// After a delay the reader may catch up this much. More would be the kind of burst that the limit prevents; less would
/// make the rate too low, because timers are only precise to a millisecond.
const CATCH_UP: Duration = Duration::from_millis(10);

/// Bytes per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate(NonZeroU64);

impl Rate {
    /// From MB per second; 0 means no limit.
    pub(crate) fn from_megabytes(megabytes: u32) -> Option<Self> {
        NonZeroU64::new(u64::from(megabytes).saturating_mul(1_000_000)).map(Self)
    }

    fn time_of(self, bytes: usize) -> Duration {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / self.0)
    }
}

#[derive(Debug)]
pub(crate) struct RateLimiter {
    rate: Option<Rate>,
    /// When the next chunk of the snapshot may be read.
    next: Instant,
}

impl RateLimiter {
    pub(crate) fn new(rate: Option<Rate>) -> Self {
        Self { rate, next: Instant::now() }
    }

    /// Waits after a chunk of this size until the next chunk may be read.
    pub(crate) async fn wait(&mut self, bytes: usize) {
        let Some(rate) = self.rate else { return };
        let now = Instant::now();
        let earliest = now.checked_sub(CATCH_UP).unwrap_or(now);
        // The `max` keeps a long delay from building up more credit than `CATCH_UP`.
        self.next = self.next.max(earliest) + rate.time_of(bytes);
        sleep_until(self.next).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIECE: usize = 32 << 10;
    const TEN: u64 = 10_000_000;

    async fn take(limiter: &mut RateLimiter, bytes: u64) -> Duration {
        let start = Instant::now();
        for _ in 0..bytes / u64::try_from(PIECE).unwrap() {
            limiter.wait(PIECE).await;
        }
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_is_precise_to_a_hundredth() {
        let took = take(&mut RateLimiter::new(Rate::from_megabytes(100)), 100 * TEN).await;
        assert!((9_900..10_100).contains(&took.as_millis()), "{took:?}");
        let took = take(&mut RateLimiter::new(Rate::from_megabytes(0)), 100 * TEN).await;
        assert_eq!(took, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_delay_is_followed_by_no_burst() {
        let mut limiter = RateLimiter::new(Rate::from_megabytes(10));
        take(&mut limiter, TEN).await;
        tokio::time::advance(Duration::from_mins(1)).await;
        let took = take(&mut limiter, TEN).await;
        assert!((980..1_010).contains(&took.as_millis()), "{took:?}");
    }
}
