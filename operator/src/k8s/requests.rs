//! Limits how many requests the API server gets at a time, watches aside.
//!
//! Each request has a time limit, so the queue always moves.

use std::future::Future;
use std::sync::Arc;

use tokio::sync::Semaphore;

/// Each request needs a connection of its own, because the client speaks HTTP/1.1.
const MOST: usize = 32;
/// Routine work may use only half, so that a slow API server still has room for reactions to events.
const MOST_ROUTINE: usize = MOST / 2;

struct Turns {
    all: Semaphore,
    routine: Semaphore,
}

impl Turns {
    const fn new() -> Self {
        Self { all: Semaphore::const_new(MOST), routine: Semaphore::const_new(MOST_ROUTINE) }
    }

    #[cfg(not(test))]
    fn shared() -> &'static Self {
        static TURNS: Turns = Turns::new();
        &TURNS
    }

    /// `cargo test` runs tests as threads of one process, and they must not wait for each other.
    #[cfg(test)]
    fn shared() -> &'static Self {
        thread_local!(static TURNS: &'static Turns = Box::leak(Box::new(Turns::new())));
        TURNS.with(|turns| *turns)
    }
}

tokio::task_local! {
    static URGENCY: Urgency;
    static CALLS: Arc<()>;
}

/// How long the requests of some work may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// A timer has started it.
    Routine,
    /// The default.
    Event,
    /// Not at all: a Lease that is renewed too late ends the process.
    Lease,
}

impl Urgency {
    /// Runs `work`, whose requests have this urgency.
    pub async fn of<T>(self, work: impl Future<Output = T>) -> T {
        URGENCY.scope(self, work).await
    }
}

/// Tells whether some work is waiting for the API server. Each of its requests holds a clone.
#[derive(Default)]
pub struct Calls(Arc<()>);

impl Calls {
    /// Runs `work`, whose requests are counted.
    pub async fn of<T>(&self, work: impl Future<Output = T>) -> T {
        CALLS.scope(Arc::clone(&self.0), work).await
    }

    /// Whether a request is queued or has no answer yet.
    pub fn are_open(&self) -> bool {
        // Besides this value, the scope of the work holds one.
        Arc::strong_count(&self.0) > 2
    }
}

/// Whether another request would have to wait for its turn.
pub fn are_at_limit() -> bool {
    Turns::shared().all.available_permits() == 0
}

/// Waits for a turn, which lasts until the result is dropped.
pub(super) async fn turn() -> impl Sized {
    let urgency = URGENCY.try_with(|it| *it).unwrap_or(Urgency::Event);
    let counted = CALLS.try_with(Arc::clone).ok();
    let turns = Turns::shared();
    // The semaphores are never closed.
    let routine =
        if urgency == Urgency::Routine { turns.routine.acquire().await.ok() } else { None };
    let any = if urgency == Urgency::Lease { None } else { turns.all.acquire().await.ok() };
    (routine, any, counted)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::time::Duration;

    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::k8s::with_timeout;

    /// How long a request waits while 40 others hang.
    async fn delay(others: Urgency, own: Urgency) -> Duration {
        let hanging =
            (0..40).map(|_| others.of(with_timeout("hanging", pending::<kube::Result<()>>())));
        let asking = async {
            sleep(Duration::from_secs(1)).await;
            let start = Instant::now();
            own.of(with_timeout("asking", ready(Ok(())))).await.unwrap();
            start.elapsed()
        };
        tokio::join!(join_all(hanging), asking).1
    }

    #[tokio::test(start_paused = true)]
    async fn timers_leave_room_for_events_and_the_lease_never_waits() {
        assert_eq!(delay(Urgency::Routine, Urgency::Event).await, Duration::ZERO);
        assert_eq!(delay(Urgency::Event, Urgency::Lease).await, Duration::ZERO);
        // It still succeeds, because its time limit begins when it is sent.
        assert_eq!(delay(Urgency::Routine, Urgency::Routine).await.as_secs(), 19);
        assert_eq!(delay(Urgency::Event, Urgency::Event).await.as_secs(), 9);
    }
}
