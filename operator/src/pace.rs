//! Slows timers down as the number of clusters grows, so that together they cost about the same for any number.
//!
//! Events never wait for a timer. What only etcd or a Secret can tell is noticed later in a large fleet.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use jiff::SignedDuration;

/// The pause between two reconciles of a cluster at rest, with few clusters.
const AT_REST: Duration = Duration::from_secs(15);
/// The timers of clusters at rest start at most one reconcile in this time. With the 18 ms of CPU time that
/// `cargo xtask bench fleet` measures for one, they stay below a tenth of a core.
const EACH_AT_REST: Duration = Duration::from_millis(180);
/// The same for clusters that wait for something.
const EACH_WAITING: Duration = Duration::from_millis(20);
/// The same for the first reconciles after a start.
const EACH_AT_START: Duration = Duration::from_millis(90);
/// The pause after an error while clients are locked out, with few clusters.
const DURING_OUTAGE: Duration = Duration::from_secs(1);
/// With more clusters than this, reads of Secrets and new connections to sidecars become rarer for each.
const AT_FULL_RATE: u32 = 200;
/// So many clusters are all reconciled at once after a start.
const AT_ONCE: u32 = 10;

static CLUSTERS: AtomicU32 = AtomicU32::new(0);
static WAITING: AtomicU32 = AtomicU32::new(0);

/// The numbers on which all timers depend.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    pub clusters: u32,
    /// The clusters that are not at rest.
    pub waiting: u32,
}

/// Counts a cluster as waiting, as long as this exists.
#[derive(Debug)]
pub struct Waiting;

impl Pace {
    pub fn now() -> Self {
        Self {
            clusters: CLUSTERS.load(Ordering::Relaxed),
            waiting: WAITING.load(Ordering::Relaxed),
        }
    }

    pub fn at_rest(self) -> Duration {
        AT_REST.max(EACH_AT_REST * self.clusters)
    }

    pub fn while_waiting(self) -> Duration {
        EACH_WAITING * self.waiting
    }

    /// The pause after an error while clients are locked out. All clusters may have that error at once.
    pub fn during_outage(self) -> Duration {
        DURING_OUTAGE.max(EACH_WAITING * self.clusters)
    }

    /// The time over which the first reconciles of clusters at rest are spread.
    pub fn start(self) -> Duration {
        EACH_AT_START * self.clusters.saturating_sub(AT_ONCE)
    }

    /// A period for few clusters, made longer in proportion to their number.
    pub fn stretch(self, period: SignedDuration) -> SignedDuration {
        period.mul_f64(f64::from(self.clusters.max(AT_FULL_RATE)) / f64::from(AT_FULL_RATE))
    }
}

pub fn count(clusters: usize) {
    CLUSTERS.store(u32::try_from(clusters).unwrap_or(u32::MAX), Ordering::Relaxed);
}

impl Waiting {
    pub fn begin() -> Self {
        WAITING.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        WAITING.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_changes_for_a_few_clusters_and_many_share_a_budget() {
        let minute = SignedDuration::from_mins(1);
        let few = Pace { clusters: 10, waiting: 10 };
        assert_eq!(
            (few.at_rest(), few.start(), few.stretch(minute)),
            (AT_REST, Duration::ZERO, minute)
        );
        assert_eq!(few.while_waiting(), Duration::from_millis(200));
        assert_eq!(Pace { clusters: 83, ..few }.at_rest(), AT_REST);
        let many = Pace { clusters: 1000, waiting: 100 };
        assert_eq!((many.at_rest().as_secs(), many.while_waiting().as_secs()), (180, 2));
        assert_eq!(many.stretch(minute), minute * 5);
    }
}
