//! Limits how many reconciles work at a time, because each takes about 1 MB.
//!
//! kube's own limit would count a reconcile that waits for a hung member, and so let one cluster delay another (safety
//! rule 9). Here such a reconcile gives its slot back and goes on without one.

use std::future::{Future, pending};
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::k8s::requests::{self, Calls};

/// As many as may call the API server at a time.
const SLOTS: usize = 32;
const TICK: Duration = Duration::from_millis(50);
/// A reconcile keeps its slot for this many ticks, and as long as it or others wait for the API server: when that is
/// slow, more reconciles would only take more memory.
const TICKS: u32 = 6;

pub struct Slots(Semaphore);

impl Default for Slots {
    fn default() -> Self {
        Self(Semaphore::new(SLOTS))
    }
}

impl Slots {
    pub async fn run<F: Future>(&self, start: impl FnOnce() -> F) -> F::Output {
        // The semaphore is never closed.
        let (slot, calls) = (self.0.acquire().await.ok(), Calls::default());
        let give_back = async {
            let mut ticks = 0;
            while ticks < TICKS {
                tokio::time::sleep(TICK).await;
                ticks += u32::from(!calls.are_open() && !requests::are_at_limit());
            }
            drop(slot);
            pending().await
        };
        tokio::select! {
            done = calls.of(start()) => done,
            never = give_back => never,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt;
    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::k8s::with_timeout;

    /// How long a reconcile waits behind 100 others that each do this.
    async fn delay<F: Future>(other: impl Fn() -> F) -> Duration {
        let (slots, start) = (Slots::default(), Instant::now());
        let others = join_all((0..100).map(|_| slots.run(&other)));
        let last = async {
            sleep(Duration::from_millis(1)).await;
            slots.run(async || start.elapsed()).await
        };
        tokio::join!(others, last).1
    }

    #[tokio::test(start_paused = true)]
    async fn hung_members_give_their_slots_back_and_calls_to_the_api_server_do_not() {
        let slow = || sleep(Duration::from_secs(9));
        assert_eq!(delay(slow).await, Duration::from_millis(900));
        let call = || with_timeout("slow", slow().map(Ok));
        assert_eq!(delay(call).await.as_secs(), 27);
    }

    #[tokio::test(start_paused = true)]
    async fn reconciles_that_wait_for_a_lost_member_do_not_pile_up_before_the_api_server() {
        let (slots, open, most) = (Slots::default(), Cell::new(0), Cell::new(0));
        let reconcile = async || {
            open.set(open.get() + 1);
            most.set(most.get().max(open.get()));
            sleep(Duration::from_millis(400)).await;
            with_timeout("slow", sleep(Duration::from_secs(5)).map(Ok)).await.unwrap();
            open.set(open.get() - 1);
        };
        join_all((0..500).map(|_| slots.run(&reconcile))).await;
        assert!(most.get() <= 3 * SLOTS, "{} at a time", most.get());
    }
}
