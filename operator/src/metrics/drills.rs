//! The metrics of restore drills.

use std::sync::atomic::AtomicU64;

use api::init_protocol::drill::{COPY, DrillResult, FIRST};
use api::resources::status::DrillStatus;
use jiff::Timestamp;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

/// Clones share their values.
#[derive(Clone, Default)]
pub struct DrillMetrics {
    last_proven: Family<StoreLabels, Gauge<f64, AtomicU64>>,
    duration: Family<StoreLabels, Gauge<f64, AtomicU64>>,
    ended: Family<ResultLabels, Counter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StoreLabels {
    namespace: String,
    name: String,
    store: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabels {
    store: String,
    result: String,
}

impl DrillMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Unix time of the last drill that restored the data from this store";
        registry.register_with_unit(
            "cluster_last_proven_timestamp",
            help,
            Unit::Seconds,
            metrics.last_proven.clone(),
        );
        let help = "How long the last proven drill took from the start of the restore to etcd's first write";
        registry.register_with_unit(
            "cluster_restore_duration",
            help,
            Unit::Seconds,
            metrics.duration.clone(),
        );
        registry.register(
            "drills",
            "Restore drills that have ended, by result",
            metrics.ended.clone(),
        );
        // `increase()` misses the first event of a series that starts at 1.
        for store in [FIRST, COPY] {
            for result in [
                DrillResult::Proven,
                DrillResult::TooSlow,
                DrillResult::Disproven,
                DrillResult::Undecided,
            ] {
                let labels = ResultLabels { store: store.into(), result: result.as_str().into() };
                metrics.ended.get_or_create(&labels).inc_by(0);
            }
        }
        metrics
    }

    /// Records the drills of one cluster. The series of a store without a proof end.
    pub fn set(&self, namespace: &str, name: &str, rows: &[DrillStatus]) {
        for store in [FIRST, COPY] {
            let labels = StoreLabels { namespace: namespace.into(), name: name.into(), store };
            let row = rows.iter().find(|row| row.store == store);
            if let Some((time, seconds)) =
                row.and_then(|row| row.last_proven.as_ref().zip(row.restore_seconds))
            {
                self.last_proven
                    .get_or_create(&labels)
                    .set(time.0.duration_since(Timestamp::UNIX_EPOCH).as_secs_f64());
                self.duration.get_or_create(&labels).set(seconds);
            } else {
                self.last_proven.remove(&labels);
                self.duration.remove(&labels);
            }
        }
    }

    pub fn count(&self, row: &DrillStatus) {
        self.ended
            .get_or_create(&ResultLabels { store: row.store.clone(), result: row.result.clone() })
            .inc();
    }
}
