//! An operator for one sandbox: `deploy/namespaced`, from any images. The operator that all scenarios share
//! leaves this namespace to it, but takes over soon after it has ended. To kill or stop an operator, use
//! [`OwnOperator`](super::OwnOperator).

use std::path::Path;

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::cluster::away_from;
use super::names::OPERATORS;
use super::operator::{NAME, apply_all, render};
use super::replicas::Replicas;
use super::sandbox::Sandbox;
use super::wait::{Poll, TIMEOUT, request, until};
use crate::localkube::node::FAULTY;
use crate::localkube::workspace;

/// The images of one version of the project.
#[derive(Clone, Debug)]
pub struct Images {
    /// The operator's image.
    pub operator: String,
    /// The image with etcd-restore-init.
    pub init: String,
    /// The backup sidecar's image.
    pub sidecar: String,
}

impl Images {
    /// The project's one image, which has all programs, with this tag.
    pub fn tagged(tag: &str) -> Self {
        let image = format!("localhost/{NAME}:{tag}");
        Self { operator: image.clone(), init: image.clone(), sidecar: image }
    }
}

/// Deploys the operator, or replaces another version, with `more` variables. Waits until it is ready.
pub async fn deploy(sandbox: &Sandbox, images: &Images, more: &[(&str, String)]) -> Result<()> {
    deploy_from(sandbox, &workspace(), images, more).await
}

/// As [`deploy`], with the manifests of the release in this folder.
pub async fn deploy_from(
    sandbox: &Sandbox,
    release: &Path,
    images: &Images,
    more: &[(&str, String)],
) -> Result<()> {
    install(sandbox, release, images, more, &away_from(FAULTY)).await
}

/// Applies the manifests of [`deploy`], and does not wait for the operator.
pub async fn start_rollout(sandbox: &Sandbox, images: &Images) -> Result<()> {
    apply(sandbox, &workspace(), images, &[], &away_from(FAULTY)).await
}

/// Deploys two replicas: the leader on the node that gets faults, and the other one elsewhere.
pub async fn deploy_exposed(sandbox: &Sandbox, release: &Path, images: &Images) -> Result<()> {
    // The label that attracts the leader is gone when the second replica is scheduled.
    let label = format!("tests.etcd.coreos.com/{}", sandbox.namespace());
    let affinity = json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
        {"weight": 100, "preference": {"matchExpressions": [{"key": label, "operator": "Exists"}]}}
    ]}});
    sandbox.kubectl(&["label", "node", FAULTY, &format!("{label}=leader")], "").await?;
    let installed = install(sandbox, release, images, &[], &affinity).await;
    sandbox.kubectl(&["label", "node", FAULTY, &format!("{label}-")], "").await?;
    installed?;
    sandbox.kubectl(&["scale", "deployment", NAME, "--replicas=2"], "").await.map(drop)
}

async fn install(
    sandbox: &Sandbox,
    release: &Path,
    images: &Images,
    more: &[(&str, String)],
    affinity: &Value,
) -> Result<()> {
    apply(sandbox, release, images, more, affinity).await?;
    until("no operator of another version", TIMEOUT, async || {
        let pods =
            request(sandbox.api::<Pod>().list(&ListParams::default().labels(OPERATORS))).await?;
        let mut containers = pods.iter().flat_map(|pod| &pod.spec).flat_map(|it| &it.containers);
        let other = containers.find(|it| it.image.as_ref() != Some(&images.operator));
        Ok(Poll::ready_if(other.is_none(), || format!("{:?}", other.map(|it| &it.image))))
    })
    .await?;
    wait_ready(sandbox).await
}

async fn apply(
    sandbox: &Sandbox,
    release: &Path,
    images: &Images,
    more: &[(&str, String)],
    affinity: &Value,
) -> Result<()> {
    let mut manifests = render(&sandbox.kube, &release.join("deploy/namespaced")).await?;
    for manifest in &mut manifests {
        set_namespace(manifest, sandbox.namespace());
        if manifest.get("kind") == Some(&"Deployment".into()) {
            let container = manifest
                .pointer_mut("/spec/template/spec/containers/0")
                .context("the operator's Deployment has no container")?;
            configure(container, images, more)?;
            let spec = manifest.get_mut("spec").context("the Deployment has no spec")?;
            set(spec, "replicas", json!(1));
            let pod = spec.pointer_mut("/template/spec").context("no pod's spec")?;
            set(pod, "affinity", affinity.clone());
        }
    }
    manifests.extend(node_rights(sandbox).await?);
    apply_all(&sandbox.kube, &manifests).await
}

/// Waits until the operator holds its Lease. Until then the shared operator reconciles the namespace.
pub async fn wait_ready(sandbox: &Sandbox) -> Result<()> {
    leader(sandbox).await.map(drop)
}

/// Waits for a ready replica that holds the Lease, and returns its pod.
pub async fn leader(sandbox: &Sandbox) -> Result<Pod> {
    Replicas::of(&sandbox.client, sandbox.namespace()).leader().await
}

/// Moves an object, and the subjects of a binding, from the namespace of the kustomization.
pub(super) fn set_namespace(manifest: &mut Value, namespace: &str) {
    if let Some(metadata) = manifest.get_mut("metadata") {
        set(metadata, "namespace", json!(namespace));
    }
    let subjects = manifest.get_mut("subjects").and_then(Value::as_array_mut);
    for subject in subjects.into_iter().flatten() {
        set(subject, "namespace", json!(namespace));
    }
}

pub(super) fn configure(
    container: &mut Value,
    images: &Images,
    more: &[(&str, String)],
) -> Result<()> {
    let env = container.get_mut("env").and_then(Value::as_array_mut).context("no variables")?;
    let ours = [
        ("INIT_IMAGE", images.init.clone()),
        ("SIDECAR_IMAGE", images.sidecar.clone()),
        ("WATCH_NODES", "true".to_owned()),
    ];
    let ours: Vec<&(&str, String)> = ours.iter().chain(more).collect();
    let is_ours = |variable: &Value| {
        let name = variable.get("name").and_then(Value::as_str);
        ours.iter().any(|(ours, _)| Some(*ours) == name)
    };
    env.retain(|variable| !is_ours(variable));
    env.extend(ours.iter().map(|(name, value)| json!({"name": name, "value": value})));
    set(container, "image", json!(images.operator));
    set(container, "imagePullPolicy", json!("IfNotPresent"));
    Ok(())
}

pub(super) fn set(object: &mut Value, key: &str, value: Value) {
    if let Some(object) = object.as_object_mut() {
        object.insert(key.to_owned(), value);
    }
}

/// Rights to read nodes and volumes, which the operator needs to recover a cluster without approval and to spread its
/// members. They are deleted with the namespace.
async fn node_rights(sandbox: &Sandbox) -> Result<[Value; 2]> {
    let name = sandbox.namespace();
    let metadata = json!({"name": name, "ownerReferences": [sandbox.owner().await?]});
    let group = "rbac.authorization.k8s.io";
    let role = json!({
        "apiVersion": format!("{group}/v1"), "kind": "ClusterRole", "metadata": metadata,
        "rules": [
            {"apiGroups": [""], "resources": ["nodes"], "verbs": ["get", "list", "watch"]},
            {"apiGroups": [""], "resources": ["persistentvolumes"], "verbs": ["get"]},
            {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get"]},
        ],
    });
    let binding = json!({
        "apiVersion": format!("{group}/v1"), "kind": "ClusterRoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": NAME, "namespace": name}],
    });
    Ok([role, binding])
}
