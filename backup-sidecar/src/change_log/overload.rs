//! Limits how often an overloaded etcd causes a backup, as when it writes more than a watch can follow and the log restarts.

use std::time::Duration;

use tokio::time::Instant;

/// This many restarts in a row happen at once.
const IMMEDIATE: u32 = 2;
/// The time from one restart to the next doubles from the first to the longest.
const FIRST_GAP: Duration = Duration::from_mins(1);
const LONGEST_GAP: Duration = Duration::from_mins(10);
/// After this time without a restart, the next one is the first again.
const RESET_AFTER: Duration = Duration::from_mins(20);

/// The recent restarts.
#[derive(Debug, Default)]
pub(super) struct Overloads {
    count: u32,
    last: Option<Instant>,
}

impl Overloads {
    /// How long the next restart must wait.
    pub(super) fn pause(&self) -> Option<Duration> {
        let doublings = self.count.checked_sub(IMMEDIATE)?;
        let gap = FIRST_GAP.saturating_mul(2_u32.saturating_pow(doublings)).min(LONGEST_GAP);
        gap.checked_sub(self.last?.elapsed()).filter(|pause| !pause.is_zero())
    }

    pub(super) fn record(&mut self) {
        let is_in_a_row = self.last.is_some_and(|last| last.elapsed() < RESET_AFTER);
        self.count = if is_in_a_row { self.count.saturating_add(1) } else { 1 };
        self.last = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_overload_pauses_the_log() {
        let mut overloads = Overloads::default();
        for _ in 0..2 {
            for minutes in [0, 0, 1, 2, 4, 8, 10, 10] {
                let pause = overloads.pause().unwrap_or_default();
                assert_eq!(pause, Duration::from_mins(minutes));
                advance(pause).await;
                assert_eq!(overloads.pause(), None);
                overloads.record();
            }
            advance(RESET_AFTER).await;
        }
    }
}
