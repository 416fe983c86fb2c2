//! What all reconciles share, and the regular pass over all clusters.

use std::{collections::HashSet, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use kube::runtime::reflector::ObjectRef;
use kube::{Client, Resource, ResourceExt};
use tokio_util::sync::CancellationToken;

use crate::apply::drill::{self, turns::Turns};
use crate::apply::sidecar::memory;
use crate::certificates::cache;
use crate::clock::now;
use crate::controllers::memory::Memories;
use crate::controllers::other_operator::OtherOperators;
use crate::controllers::progress::Progress;
use crate::controllers::slots::Slots;
use crate::controllers::waiting_pods;
use crate::k8s::events::EventRecorder;
use crate::k8s::watches::Caches;
use crate::metrics::Metrics;
use crate::observe::placement::move_turns::MoveTurns;
use crate::pace::{self, Pace};
use crate::sidecar::watch::SidecarWatches;

pub struct Context {
    pub client: Client,
    pub caches: Caches,
    /// Cancelled once the caches hold the objects that existed at the start. [`Caches::ready`]
    /// cannot replace this, since it wakes only one of several waiting reconciles.
    pub filled: CancellationToken,
    pub init_image: String,
    pub restores_with_etcdutl: bool,
    pub certificates: cache::CertificateCache,
    /// What the backups of all clusters share.
    pub backup: memory::BackupMemory,
    /// Which cluster's restore drill runs next.
    pub drills: Turns,
    /// Which clusters may replace a member in order to spread their members.
    pub moves: MoveTurns,
    /// When this replica started to reconcile.
    pub started: Timestamp,
    pub event_recorder: EventRecorder,
    pub metrics: Metrics,
    pub memories: Memories,
    /// Whether each of the pods that wait for their end may end.
    pub waiting: waiting_pods::WaitingPods,
    /// When a reconcile last ended.
    pub progress: Arc<Progress>,
    /// The Lease of this operator, as `NAMESPACE/NAME`.
    pub lease: String,
    /// Limits the reconciles of Clusters that work at a time.
    pub slots: Slots,
    pub other_operators: OtherOperators,
}

/// The time between two counts of few clusters.
const EACH: SignedDuration = SignedDuration::from_secs(1);

/// Regularly counts the clusters, and wakes those whose drill may start. Doing so in each reconcile would cost the
/// square of their number.
pub async fn count_clusters(ctx: &Context) -> ! {
    ctx.filled.cancelled().await;
    loop {
        forget_deleted(ctx);
        wake_for_drills(&ctx.drills, &ctx.caches, &ctx.backup.watches);
        tokio::time::sleep(Pace::now().stretch(EACH).unsigned_abs()).await;
    }
}

/// In a large fleet, a free turn would otherwise stay unused for minutes, until the next cluster's timer.
fn wake_for_drills(turns: &Turns, caches: &Caches, watches: &SidecarWatches) {
    let next = turns.next(drill::running(caches), now());
    for cluster in caches.clusters.state() {
        if cluster.meta().uid.as_ref().is_some_and(|uid| next.contains(uid)) {
            watches.trigger(&ObjectRef::from_obj(&*cluster));
        }
    }
}

fn forget_deleted(ctx: &Context) {
    let clusters = ctx.caches.clusters.state();
    pace::count(clusters.len());
    let uids: HashSet<String> = clusters.iter().filter_map(|cluster| cluster.uid()).collect();
    ctx.backup.retain(|uid| uids.contains(uid));
    // The operator still connects to members of deleted clusters, to let them end.
    let running: HashSet<String> = ctx.caches.pods.heads(|_, head| {
        head.cluster_uid.as_deref().filter(|uid| !uids.contains(*uid)).map(str::to_owned)
    });
    ctx.certificates.retain(|uid| uids.contains(uid) || running.contains(uid));
    ctx.memories.retain(|uid| uids.contains(uid));
    ctx.other_operators.retain(|uid| uids.contains(uid));
    let there = clusters.iter().map(|cluster| {
        let phase = cluster.0.as_ref().ok().and_then(|cluster| cluster.status.as_ref()?.phase);
        let namespace = cluster.namespace().unwrap_or_default();
        (namespace, cluster.name_any(), phase.map(api::resources::status::Phase::as_str))
    });
    ctx.metrics.clusters(there);
}

#[cfg(test)]
mod tests {
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;

    #[tokio::test]
    async fn only_the_cluster_whose_drill_may_start_is_woken() {
        let (client, _server) = FakeApiServer::default().serve();
        let (clusters, mut writer) = kube::runtime::reflector::store();
        let caches = Caches { clusters, ..Caches::watch(&client, None, false).0 };
        let (turns, (watches, mut woken)) = (Turns::new(1), SidecarWatches::new());
        for (name, due) in [("late", 9), ("early", 1)] {
            let cluster = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                "metadata": {"name": name, "namespace": "shop", "uid": name}, "spec": {"size": 3}});
            writer.apply_watcher_event(&Event::Apply(serde_json::from_value(cluster).unwrap()));
            let running = HashSet::from(["another".to_owned()]);
            assert!(!turns.take(name, Timestamp::from_second(due).unwrap(), running, now()));
        }
        wake_for_drills(&turns, &caches, &watches);
        assert_eq!(woken.try_recv().unwrap().name, "early");
        assert!(woken.is_empty());
    }
}
