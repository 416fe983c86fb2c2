//! Looks for later data than a new cluster has started with: in its stores, and on volumes of an earlier cluster.

use api::later::{Comparison, Origin};

use crate::clock::now;
use crate::k8s::watches::Caches;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::observe::state::ClusterState;
use crate::sidecar::comparison::{Answer, Comparisons};
use crate::sidecar::pins::uid_in;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::origin::{self, Start};

/// What was found.
#[derive(Debug, Default)]
pub struct LaterData {
    /// The data that the cluster has started with. `None` if the status no longer says that; the stores are then
    /// compared with no data at all.
    pub origin: Option<Origin>,
    /// What the stores hold; `None` until the sidecar has answered.
    pub stores: Option<Answer>,
    /// The UID of the earlier cluster whose volumes were left beside a restored one, and their names.
    pub volumes: Option<(String, String)>,
}

/// Finds nothing unless the condition `LaterData` is open.
pub async fn find(
    current: &ClusterState,
    caches: &Caches,
    watches: &SidecarWatches,
    comparisons: &mut Comparisons,
) -> LaterData {
    let cluster = &current.cluster;
    if origin::open_condition(cluster).is_none() {
        *comparisons = Comparisons::default();
        return LaterData::default();
    }
    let origin = match origin::start(cluster, uid_in) {
        Start::NotYet => return LaterData::default(),
        Start::With(origin) => Some(*origin),
        Start::Forgotten => None,
    };
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let report = watches.report(uid);
    let has_listed = report.unreachable.is_none() && report.status.is_some_and(|it| !it.unlisted);
    let stores = match watches.client(uid) {
        _ if cluster.spec.backup.is_none() => Some(Ok(Comparison::default())),
        Some(sidecar) if has_listed => {
            comparisons.answer(&origin.clone().unwrap_or_default(), sidecar, now()).await
        }
        _ => None,
    };
    let is_restored = origin.as_ref().is_some_and(|origin| origin.backup.is_some());
    let earlier = is_restored.then(|| EarlierCluster::find(caches, cluster)).flatten();
    LaterData { origin, stores, volumes: earlier.map(|it| (it.uid.clone(), it.names())) }
}
