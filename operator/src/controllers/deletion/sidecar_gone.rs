//! Whether the sidecar was deleted before its cluster. Kubernetes does so with `--cascade=foreground` and when the
//! namespace is deleted. The operator creates no sidecar for a cluster that is being deleted.

use api::names::{labels, objects};
use api::resources::Cluster;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::error::Error;
use crate::k8s::containers::is_finished;
use crate::k8s::with_timeout;

/// Whether no sidecar of this cluster runs or will run. A pod that is being deleted may still finish a backup. The
/// watches may lag, so this asks the API server.
pub async fn is_gone(client: &Client, cluster: &Cluster) -> Result<bool, Error> {
    let (name, uid) = (cluster.name_any(), cluster.uid().unwrap_or_default());
    let namespace = cluster.namespace().unwrap_or_default();
    let deployments: Api<Deployment> = Api::namespaced(client.clone(), &namespace);
    let sidecar = objects::backup_sidecar(&name);
    let deployment = with_timeout("reading a Deployment", deployments.get_opt(&sidecar)).await?;
    if deployment.is_some_and(|it| it.metadata.deletion_timestamp.is_none()) {
        return Ok(false);
    }
    let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
    let ours = ListParams::default().labels(&labels::sidecar_selector_text(&name, &uid)).limit(10);
    let pods = with_timeout("listing the sidecar's pods", pods.list(&ours)).await?;
    Ok(pods.items.iter().all(is_finished))
}
