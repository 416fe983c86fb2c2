//! Reports since when the copy has been behind, in the status and in the metric.
//!
//! A lag may be older than this process. Until a round is complete, only the stores can tell its start.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use archive_reader::Inventory;
use jiff::Timestamp;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use tokio::time::timeout;

use crate::clock::Clock;
use crate::cluster_archive::{ClusterArchive, both::CopyArchive, needed};
use crate::scheduler::SharedState;

/// For listing both stores. The next report tries again.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Clones share their state.
#[derive(Clone)]
pub(super) struct Lag {
    shared: SharedState,
    copy: Arc<CopyArchive>,
    clock: Clock,
    pub(super) gauge: Gauge<f64, AtomicU64>,
    start: Arc<Mutex<Start>>,
}

#[derive(Clone, Copy)]
struct Start {
    /// The copy has everything from before this time, if `is_known`. Otherwise this is the start of the process.
    time: Timestamp,
    is_known: bool,
}

impl Lag {
    pub(super) fn new(
        shared: SharedState,
        copy: Arc<CopyArchive>,
        registry: Option<&mut Registry>,
        clock: Clock,
    ) -> Self {
        let gauge = Gauge::<f64, AtomicU64>::default();
        // With 0, each restart would resolve the alert.
        gauge.set(f64::INFINITY);
        if let Some(registry) = registry {
            let help = "For how long the copy has not been up to date; 0 while it is keeping up; +Inf if that is \
                        unknown, as after a start";
            registry.register_with_unit("copy_lag", help, Unit::Seconds, gauge.clone());
        }
        let start = Arc::new(Mutex::new(Start { time: clock.now(), is_known: false }));
        Self { shared, copy, clock, gauge, start }
    }

    /// Notes that the copy has everything from before this time.
    pub(super) fn complete_until(&self, time: Timestamp) {
        *self.start() = Start { time, is_known: true };
    }

    /// Reports that the copy is behind. Without a `problem`, the last one stays.
    pub(super) fn report(&self, problem: Option<String>) {
        let Start { time, is_known } = *self.start();
        let seconds = self.clock.now().duration_since(time).as_secs_f64();
        self.gauge.set(if is_known { seconds } else { f64::INFINITY });
        self.shared.status.update_protection(|report| {
            let copy = report.copy.get_or_insert_default();
            (copy.behind_since, copy.is_start_unknown) = (Some(time), !is_known);
            copy.problem = problem.or(copy.problem.take());
        });
    }

    /// Looks for an unknown start in the stores, and reports it. Call this after [`Self::report`], which must not wait
    /// for a store.
    pub(super) async fn find_start(&self, first: &ClusterArchive) {
        if self.start().is_known {
            return;
        }
        let search = async {
            let copied = self.copy.open().ok()?.inventory().await.ok()?;
            oldest_missing(first, &copied).await
        };
        if let Ok(Some(missing)) = timeout(SEARCH_TIMEOUT, Box::pin(search)).await {
            let process_start = self.start().time;
            self.complete_until(missing.min(process_start));
            self.report(None);
        }
    }

    fn start(&self) -> MutexGuard<'_, Start> {
        self.start.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The time of the oldest backup or change that the first store has, and that follows the newest data in the copy.
///
/// `None` if the stores do not show the start of the lag. A copy without backups may have been added a moment ago, or
/// emptied a month ago. One that lacks nothing may have been unreadable for as long.
async fn oldest_missing(first: &ClusterArchive, copied: &Inventory) -> Option<Timestamp> {
    let newest = copied.catalog.backups.iter().find(|one| one.is_good())?;
    let stored = first.inventory().await.ok()?;
    let backups = stored.catalog.backups.iter().filter(|one| one.is_good() && one.id > newest.id);
    let steps = |inventory: &Inventory| needed::sizes(inventory, first.path()).into_keys();
    let copied_until =
        steps(copied).map(|step| step.piece.time).fold(newest.stored.start_time, Timestamp::max);
    // A piece's time is its end, and a merged piece may be long.
    let changes = steps(&stored)
        .filter(|step| step.piece.time > copied_until)
        .map(|step| step.run.start().max(copied_until));
    backups.map(|one| one.stored.finish_time).chain(changes).min()
}
