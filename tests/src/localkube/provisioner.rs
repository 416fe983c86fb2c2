//! Creates and deletes the volumes of `PersistentVolumeClaim`s. The volumes have the type `local`, so the kubelet gives
//! their folders to a pod's `fsGroup`, as with ordinary storage. (The folders of Kubernetes' own host-path provisioner
//! stay root's.)
//!
//! Every node sees the folders, as it would see network storage. With a class that waits for the first consumer, a
//! volume is bound to that pod's zone, like a cloud's disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{DeleteParams, PostParams};
use kube::runtime::{Controller, controller::Action, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use super::layout::{PROVISIONER, Paths};
use super::node::{ZONE, zone_of};

/// Kubernetes sets this annotation on a `PersistentVolumeClaim` to name its provisioner.
const PROVISIONER_ANNOTATION: &str = "volume.kubernetes.io/storage-provisioner";
/// This annotation on a volume names the provisioner that created the volume and deletes it.
const MADE_BY: &str = "pv.kubernetes.io/provisioned-by";
/// The scheduler sets this annotation on a `PersistentVolumeClaim` that has waited for its first consumer.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
const AGAIN: Duration = Duration::from_secs(1);

/// Why a volume was not made or removed.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("Kubernetes refused: {0}")]
    Kubernetes(#[from] kube::Error),
    #[error("the folder: {0}")]
    Folder(#[from] std::io::Error),
    #[error("the volume: {0}")]
    Volume(#[from] serde_json::Error),
}

struct Context {
    client: Client,
    folder: PathBuf,
}

/// Works until the process is ended.
pub async fn run(client: Client) {
    let context = Arc::new(Context { client: client.clone(), folder: Paths::machine().volumes() });
    let claims = Controller::new(
        Api::<PersistentVolumeClaim>::all(client.clone()),
        watcher::Config::default(),
    );
    let volumes = Controller::new(Api::<PersistentVolume>::all(client), watcher::Config::default());
    let making = claims.run(make, again, Arc::clone(&context)).for_each(report);
    let removing = volumes.run(remove, again, context).for_each(report);
    futures::future::join(making, removing).await;
}

async fn report<T, E: std::fmt::Display>(done: Result<T, E>) {
    if let Err(error) = done {
        eprintln!("{error}");
    }
}

fn again<K>(_object: Arc<K>, _problem: &Problem, _context: Arc<Context>) -> Action {
    Action::requeue(AGAIN)
}

async fn make(claim: Arc<PersistentVolumeClaim>, context: Arc<Context>) -> Result<Action, Problem> {
    let spec = claim.spec.clone().unwrap_or_default();
    let is_wanted =
        claim.annotations().get(PROVISIONER_ANNOTATION).is_some_and(|name| name == PROVISIONER);
    if !is_wanted || spec.volume_name.is_some() || claim.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let classes: Api<StorageClass> = Api::all(context.client.clone());
    let class_name = spec.storage_class_name.unwrap_or_default();
    let class = classes.get(&class_name).await?;
    let name = format!("pvc-{}", claim.uid().unwrap_or_default());
    let folder = context.folder.join(&name);
    std::fs::create_dir_all(&folder)?;
    let nodes = match claim.annotations().get(SELECTED_NODE) {
        Some(node) => json!({"key": ZONE, "operator": "In", "values": [zone_of(node)]}),
        // Kubernetes requires a node affinity. This one matches all nodes.
        None => json!({"key": "kubernetes.io/hostname", "operator": "Exists"}),
    };
    let volume = json!({
        "metadata": {"name": name, "annotations": {MADE_BY: PROVISIONER}},
        "spec": {
            "capacity": spec.resources.and_then(|resources| resources.requests),
            "accessModes": spec.access_modes,
            "storageClassName": class_name,
            "persistentVolumeReclaimPolicy": class.reclaim_policy,
            "claimRef": {
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "namespace": claim.namespace(), "name": claim.name_any(), "uid": claim.uid(),
            },
            "local": {"path": folder},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [nodes]}]}},
        },
    });
    let volumes: Api<PersistentVolume> = Api::all(context.client.clone());
    match volumes.create(&PostParams::default(), &serde_json::from_value(volume)?).await {
        Err(kube::Error::Api(status)) if status.is_already_exists() => {}
        made => drop(made?),
    }
    Ok(Action::await_change())
}

async fn remove(volume: Arc<PersistentVolume>, context: Arc<Context>) -> Result<Action, Problem> {
    let is_ours = volume.annotations().get(MADE_BY).is_some_and(|name| name == PROVISIONER);
    let is_released =
        volume.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Released");
    let policy =
        volume.spec.as_ref().and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref());
    if !is_ours || !is_released || policy != Some("Delete") {
        return Ok(Action::await_change());
    }
    match std::fs::remove_dir_all(context.folder.join(volume.name_any())) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    let volumes: Api<PersistentVolume> = Api::all(context.client.clone());
    match volumes.delete(&volume.name_any(), &DeleteParams::default()).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => {}
        gone => drop(gone?),
    }
    Ok(Action::await_change())
}
