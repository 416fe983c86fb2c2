//! Looks for later data than a new cluster has started with: in its stores, and on volumes of an earlier cluster.
//! Afterwards, a cluster with `ifNoBackup` keeps looking for data that others store under its name.

use api::cluster::Cluster;
use api::internal::provenance::Data;
use api::later::{Comparison, Origin};

use crate::clock::now;
use crate::k8s::watches::Caches;
use crate::observe::earlier_cluster::EarlierCluster;
use crate::observe::state::ClusterState;
use crate::sidecar::comparison::{Answer, Comparisons};
use crate::sidecar::watch::SidecarWatches;
use crate::spec::if_no_backup;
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
    /// What the backups of the running cluster do not supersede; `None` without an answer.
    pub other_data: Option<Vec<Data>>,
}

/// Compares the cluster's start while the condition `LaterData` is open, and otherwise its newest backup.
pub async fn find(
    current: &ClusterState,
    caches: &Caches,
    watches: &SidecarWatches,
    comparisons: &mut Comparisons,
) -> LaterData {
    let cluster = &current.cluster;
    if origin::open_condition(cluster).is_none() {
        let other_data = other_data(cluster, watches, comparisons).await;
        return LaterData { other_data, ..LaterData::default() };
    }
    let origin = match origin::start(cluster) {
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
            comparisons.later_data(origin.clone().unwrap_or_default(), sidecar, now()).await
        }
        _ => None,
    };
    let is_restored = origin.as_ref().is_some_and(|origin| origin.backup.is_some());
    let earlier = is_restored.then(|| EarlierCluster::find(caches, cluster)).flatten();
    LaterData {
        origin,
        stores,
        volumes: earlier.map(|it| (it.uid.clone(), it.names())),
        other_data: None,
    }
}

async fn other_data(
    cluster: &Cluster,
    watches: &SidecarWatches,
    comparisons: &mut Comparisons,
) -> Option<Vec<Data>> {
    if if_no_backup::policy(cluster).is_none() {
        return Some(Vec::new());
    }
    let uid = cluster.metadata.uid.as_deref()?;
    let report = watches.report(uid);
    let status = report.status.filter(|_| report.unreachable.is_none())?;
    let newest = status.recent_backup.as_ref()?.id.clone();
    comparisons.other_data(newest, watches.client(uid)?, now()).await?.ok()
}
