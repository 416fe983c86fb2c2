//! The wait before a retry.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};

/// A store that works again is noticed after five minutes at most.
const LONGEST: Duration = Duration::from_mins(5);

/// Up to a second after the first failure, and twice as long after each further one. The upper half of the wait is
/// random, so that sidecars whose store has failed do not all retry in the same second.
pub(super) fn backoff(failures: u32) -> Duration {
    let waits = ExponentialBuilder::new()
        .with_min_delay(Duration::from_millis(500))
        .with_max_delay(LONGEST / 2)
        .with_jitter()
        // The tenth wait is the longest.
        .with_max_times(usize::try_from(failures).unwrap_or(usize::MAX).clamp(1, 10));
    waits.build().last().unwrap_or(LONGEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_five_minutes() {
        for (failures, seconds) in
            [(0, 1), (1, 1), (2, 2), (3, 4), (9, 256), (10, 300), (u32::MAX, 300)]
        {
            let (wait, most) = (backoff(failures), Duration::from_secs(seconds));
            assert!((most / 2..=most).contains(&wait), "{wait:?} after {failures}");
        }
        assert!((0..10).any(|_| backoff(10) != backoff(10)));
    }
}
