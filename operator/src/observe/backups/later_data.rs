//! Looks for later data than a new cluster has started with, in its stores.
//! Afterwards, a cluster that can be rebuilt keeps looking for data that others store under its name.

use std::sync::Arc;

use api::resources::Cluster;
use api::sidecar_protocol::later_data::{Comparison, Origin};
use api::sidecar_protocol::provenance::{Data, Rival};

use crate::clock::now;
use crate::observe::state::ClusterState;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::comparison::{Answer, Comparisons};
use crate::sidecar::watch::SidecarWatches;
use crate::spec::origin::{self, Start};
use crate::spec::{rebuild, source};

#[derive(Debug, Default)]
pub struct LaterData {
    /// The data that the cluster has started with. `None` if the status no longer says that; the stores are then
    /// compared with no data at all.
    pub origin: Option<Origin>,
    /// What the stores hold; `None` until the sidecar has answered.
    pub stores: Option<Answer>,
    /// What keeps `ifNoBackup` from restoring the running cluster; `None` without an answer.
    pub other_data: Option<Vec<Data>>,
    /// What keeps `export` from choosing it, which includes `other_data`; `None` without an answer.
    pub export_obstacles: Option<Vec<Data>>,
    /// The sidecar has been asked for those two, and this process still awaits its first answer.
    pub is_pending: bool,
}

impl LaterData {
    /// What keeps a rebuild from restoring the running cluster.
    pub fn obstacles(&self, cluster: &Cluster) -> Option<&[Data]> {
        let by_command = source::rebuilds_by_command(cluster);
        if by_command { self.export_obstacles.as_deref() } else { self.other_data.as_deref() }
    }
}

/// Compares the cluster's start while the condition `LaterData` is open, and otherwise its newest backup.
pub async fn find(
    current: &ClusterState,
    watches: &SidecarWatches,
    comparisons: &mut Comparisons,
) -> LaterData {
    let cluster = &current.cluster;
    if !origin::is_comparing(cluster) {
        let Some((newest, sidecar)) = whom_to_ask(cluster, watches) else {
            return of_running(cluster, None);
        };
        let answer = comparisons.other_data(newest, sidecar, now()).await;
        let is_pending = answer.is_none();
        return LaterData { is_pending, ..of_running(cluster, answer.and_then(Result::ok)) };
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
    LaterData { origin, stores, ..LaterData::default() }
}

fn of_running(cluster: &Cluster, rivals: Option<Vec<Rival>>) -> LaterData {
    let other_data = match source::if_no_backup(cluster) {
        Some(_) => rivals.as_ref().map(|all| {
            all.iter().filter(|it| !it.only_for_export).map(|it| it.data.clone()).collect()
        }),
        None => Some(Vec::new()),
    };
    let export_obstacles = rivals.map(|all| all.into_iter().map(|it| it.data).collect());
    LaterData { other_data, export_obstacles, ..LaterData::default() }
}

/// The newest backup and the sidecar, if the cluster needs a forecast and has both.
fn whom_to_ask(
    cluster: &Cluster,
    watches: &SidecarWatches,
) -> Option<(String, Arc<SidecarClient>)> {
    if !rebuild::is_forecast(&cluster.spec) {
        return None;
    }
    let uid = cluster.metadata.uid.as_deref()?;
    let report = watches.report(uid);
    let status = report.status.filter(|_| report.unreachable.is_none())?;
    let newest = status.recent_backup.as_ref()?.id.clone();
    Some((newest, watches.client(uid)?))
}
