//! The scheduler's loop.

use std::future::pending;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep_until};

use super::presence::{self, Presence};
use super::running::{Running, WorkResult};
use super::state::Scheduler;

/// How often the wall clock is read: it may have jumped.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// The stall timeout after a stop signal.
const STALL_TIMEOUT_AT_STOP: Duration = Duration::from_mins(1);

impl Scheduler {
    /// Works until `stop` is cancelled. A backup that runs at that time is finished first.
    pub(crate) async fn run(mut self) {
        let mut is_stopping = false;
        let mut check = self.next_check();
        let mut results = self.shared.checks.subscribe();
        loop {
            if !is_stopping && self.stop.is_cancelled() {
                is_stopping = true;
                self.begin_to_stop();
            }
            if self.running.is_none() {
                if is_stopping {
                    break;
                }
                self.start_next();
            }
            self.hurry_for_urgent_order();
            let wake = self.wake_at();
            let stop = self.stop.clone();
            let takes_backups = self.takes_backups();
            tokio::select! {
                () = stop.cancelled(), if !is_stopping => {}
                Some(command) = self.commands.recv() => self.handle_command(command),
                result = result_of(&mut self.running) => self.handle_result(result),
                found = &mut self.proof.check, if takes_backups => self.plan_checked(found),
                presence = &mut check, if takes_backups => {
                    self.presence_checked(presence);
                    check = self.next_check();
                }
                _ = results.changed(), if takes_backups => self.publish(),
                () = sleep_until(wake) => {}
            }
            self.check_times();
        }
        self.refuse_waiting();
    }

    fn next_check(&self) -> BoxFuture<'static, Presence> {
        Box::pin(presence::next(self.shared.clone(), self.context.url.clone()))
    }

    fn begin_to_stop(&mut self) {
        match &mut self.running {
            Some(running) if running.is_backup() => {
                tracing::info!("a backup is running; the sidecar will stop when it finishes");
                running.set_stall_timeout(STALL_TIMEOUT_AT_STOP);
            }
            _ => self.running = None,
        }
    }

    /// Handles clock changes, stalled backups, and orders that have expired or become due.
    fn check_times(&mut self) {
        let now = self.context.clock.now();
        if let Some(timer) = self.timer {
            self.set_timer(timer.after_clock_change(&self.context.schedule, self.last, now));
        }
        if self.running.as_mut().is_some_and(Running::is_stalled) {
            self.abort_stalled_backup();
        }
        self.expire_orders();
        self.interrupt_cleanup();
        self.make_way_for_survivor();
    }

    /// When to check the times again if nothing else happens.
    fn wake_at(&self) -> Instant {
        let now = Instant::now();
        let mut wake = now + CLOCK_CHECK_INTERVAL;
        if let Some(running) = &self.running {
            return wake.min(running.check_at(&self.queue));
        }
        if self.listing.is_none() {
            return wake.min(self.store_retry_at);
        }
        let orders = self.queue.iter().flat_map(|order| [order.not_before, order.expires]);
        for time in orders.chain(self.scheduled_at()).chain(self.next_task_at()) {
            wake = wake.min(time);
        }
        // Two clocks never agree to the nanosecond.
        wake.max(now + Duration::from_millis(1))
    }
}

/// Waits for the result of the running work; for ever while nothing runs.
async fn result_of(running: &mut Option<Running>) -> WorkResult {
    match running {
        Some(running) => running.result().await,
        None => pending().await,
    }
}
