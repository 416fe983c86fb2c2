//! Writes the status of a `Cluster`. No other file does.
//!
//! The status is the operator's memory, so a write that is based on an old version must fail. The API server
//! compares the resource version.

use std::sync::Arc;

use api::v1beta1::{Cluster, ClusterStatus};
use kube::Client;

use crate::error::Error;
use crate::k8s::objects::Objects;

/// Replaces the status and returns the changed cluster. Fails with [`Error::Conflict`] if the object has changed
/// since `cluster` was read, and with [`Error::OldDefinition`] if the API server dropped a field that the operator
/// needs later.
pub async fn write(
    client: &Client,
    cluster: &Cluster,
    status: ClusterStatus,
) -> Result<Arc<Cluster>, Error> {
    let changed = Cluster { status: Some(status), ..cluster.clone() };
    let clusters = Objects::in_namespace_of(client, cluster);
    let written = clusters.replace_status(&changed, "writing the status").await?;
    match dropped(&changed, &written) {
        Some(field) => Err(Error::OldDefinition { field }),
        None => Ok(Arc::new(written)),
    }
}

/// The first field that the API server dropped although the next steps depend on it.
fn dropped(sent: &Cluster, written: &Cluster) -> Option<&'static str> {
    type Has = fn(&ClusterStatus) -> bool;
    let needed: [(&str, Has); 8] = [
        ("status.restore", |it| it.restore.is_some()),
        ("status.failedPods", |it| it.failed_pods.is_some()),
        ("status.adoption", |it| it.adoption.is_some()),
        ("status.adoption.timedOut", |it| it.adoption.as_ref().is_some_and(|it| it.timed_out)),
        ("status.upgrade", |it| it.upgrade.is_some()),
        ("status.hibernation", |it| it.hibernation.is_some()),
        ("status.inPlaceRestores", |it| !it.in_place_restores.is_empty()),
        ("status.backupServiceStatus.finalBackup", |it| {
            it.backup_service_status.as_ref().is_some_and(|it| it.final_backup.is_some())
        }),
    ];
    let (sent, written) = (sent.status.as_ref()?, written.status.as_ref());
    needed.into_iter().find(|(_, has)| has(sent) && !written.is_some_and(has)).map(|it| it.0)
}
