//! When a cluster is reconciled again.
//!
//! While something is under way, the cluster is reconciled often at first and then less and less,
//! so that a pod that cannot be scheduled for hours costs little. This is not a series of retries, as
//! backon makes them: each interval depends on the plan and on the load of the whole operator.

use std::time::Duration;

use api::resources::{Cluster, status::Phase};
use planner::Requeue;

use crate::error::Error;
use crate::observe::old_cluster::copy_source::frozen;
use crate::pace::{Pace, Waiting};
use crate::spec::in_place;

const SOON: Duration = Duration::from_millis(200);
const LATER: Duration = Duration::from_secs(3);
const SLOWEST_LATER: Duration = Duration::from_secs(15);
/// The interval grows by this factor with each reconcile that changes nothing: from 200 ms to 5 s
/// within about a minute, from 3 to 15 seconds within some minutes.
const GROWTH: f64 = 1.08;
const SLOWEST: Duration = Duration::from_secs(5);
const AT_ONCE: Duration = Duration::from_millis(10);

/// The number of reconciles since something last changed.
#[derive(Debug, Default)]
pub struct Backoff {
    pub(crate) unchanged: i32,
    waiting: Option<Waiting>,
}

impl Backoff {
    /// The time until the next reconcile. Up to a fifth of it is added by chance, so that many
    /// clusters are not reconciled in step.
    pub fn next(&mut self, requeue: Requeue, has_changed: bool) -> Duration {
        self.waiting = None;
        let pace = Pace::now();
        self.waiting = (requeue != Requeue::AtRest).then(Waiting::begin);
        if has_changed {
            self.unchanged = 0;
            return AT_ONCE;
        }
        self.unchanged =
            if requeue == Requeue::AtRest { 0 } else { self.unchanged.saturating_add(1) };
        let growth = GROWTH.powi((self.unchanged - 20).clamp(0, 60));
        let base = match requeue {
            Requeue::Soon => SOON.mul_f64(growth).min(SLOWEST).max(pace.while_waiting()),
            Requeue::Later => LATER.mul_f64(growth).min(SLOWEST_LATER).max(pace.while_waiting()),
            Requeue::AtRest => pace.at_rest(),
        };
        spread(base)
    }
}

pub fn after_error(error: &Error, cluster: Option<&Cluster>) -> Duration {
    let usual = error.retry_after();
    let is_urgent = cluster.is_some_and(locks_clients_out);
    spread(if is_urgent { usual.min(Pace::now().during_outage()) } else { usual })
}

/// Whether clients cannot write until the operator has finished its work.
fn locks_clients_out(cluster: &Cluster) -> bool {
    let Some(status) = &cluster.status else { return false };
    matches!(status.phase, Some(Phase::NoQuorum | Phase::Recovering))
        || status.restore.is_some()
        || in_place::running(cluster).is_some()
        || !status.served && frozen(cluster).is_some()
}

fn spread(pause: Duration) -> Duration {
    pause.mul_f64(1.0 + fastrand::f64() / 5.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::state::fixture::state;

    const AT_REST: Duration = Duration::from_secs(15);

    #[test]
    fn a_cluster_that_waits_long_is_reconciled_rarely() {
        let mut backoff = Backoff::default();
        let waits: Vec<Duration> = (0..200).map(|_| backoff.next(Requeue::Soon, false)).collect();
        assert!(waits[0] < Duration::from_millis(300), "{:?}", waits[0]);
        assert!(waits[199] >= SLOWEST, "{:?}", waits[199]);
        let later = Backoff::default().next(Requeue::Later, false);
        assert!((LATER..LATER * 2).contains(&later), "{later:?}");
        assert!(backoff.next(Requeue::Later, false) >= AT_REST);
    }

    #[test]
    fn a_step_starts_the_short_interval_again() {
        let mut backoff = Backoff::default();
        for _ in 0..200 {
            backoff.next(Requeue::Soon, false);
        }
        backoff.next(Requeue::Soon, true);
        assert!(backoff.next(Requeue::Soon, false) < Duration::from_millis(300));
    }

    #[test]
    fn clusters_that_wait_share_a_budget_until_they_rest() {
        let mut all: Vec<_> = (0..101).map(|_| Backoff::default()).collect();
        let waits: Vec<_> = all.iter_mut().map(|it| it.next(Requeue::Soon, false)).collect();
        assert!(
            waits[9] < Duration::from_millis(300) && waits[100] >= Duration::from_secs(2),
            "{waits:?}"
        );
        assert_eq!(all[0].next(Requeue::Soon, true), AT_ONCE, "a step is followed at once");
        all.truncate(50);
        for backoff in &mut all {
            backoff.next(Requeue::AtRest, false);
        }
        assert!(all[0].next(Requeue::Soon, false) < Duration::from_millis(300));
    }

    #[test]
    fn an_error_is_retried_sooner_while_clients_are_locked_out() {
        let error = Error::Clash { kind: "Pod", name: "kv-0003".into() };
        let pause = |phase: &str| {
            let current = state(&json!({"size": 3}), &json!({"served": true, "phase": phase}));
            after_error(&error, Some(&current.cluster))
        };
        assert!(pause("Healing") >= error.retry_after());
        assert!(pause("Recovering") < error.retry_after() / 2);
    }

    #[test]
    fn clusters_at_rest_spread_out() {
        let mut backoff = Backoff::default();
        let waits: Vec<Duration> = (0..50).map(|_| backoff.next(Requeue::AtRest, false)).collect();
        let (least, most) = (waits.iter().min().unwrap(), waits.iter().max().unwrap());
        assert!(*least >= AT_REST && *most > *least);
    }
}
