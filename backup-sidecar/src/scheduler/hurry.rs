//! Keeps the rate limit of one backup from delaying an urgent one behind it.

use super::state::Scheduler;
use crate::backup::handling::Handling;

impl Scheduler {
    /// Lifts the rate limit of the running backup while an order waits that has none. Clients are locked out until that
    /// order is done.
    pub(super) fn hurry_for_urgent_order(&self) {
        let Some(backup) = self.running.as_ref().and_then(|it| it.backup.as_ref()) else { return };
        if self.queue.iter().any(|order| !Handling::of(order.job.reason).is_rate_limited) {
            backup.progress.hurry();
        }
    }
}
