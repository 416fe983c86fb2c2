//! The operator that all scenarios share: two replicas in the namespace `etcd-operator`, deployed once from
//! `deploy/local`. Nothing here disturbs it: a scenario that kills, stops or scales an operator deploys an
//! [`OwnOperator`](super::OwnOperator).

use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::names::MANAGER;
pub use super::names::NAME;
use super::pod::is_ready;
use super::replicas::{Replicas, summary};
use super::wait::{Poll, TIMEOUT, request, until, within};
use crate::localkube::images::project_folder;
use crate::localkube::node::QUIET;
use crate::localkube::{LocalKube, workspace};

/// The operator's namespace.
pub const NAMESPACE: &str = "etcd-operator";
/// The number of replicas in `deploy/operator`.
const REPLICAS: i32 = 2;
/// The pods' annotation with the build of their image. The image's tag is always the same.
const BUILD: &str = "scenario/build";

/// Deploys `deploy/local` unless the present build runs already, and waits for a ready replica.
pub async fn ensure_deployed(kube: &LocalKube, client: &Client) -> Result<()> {
    if !is_current(client).await? {
        let _lock = lock().await?;
        if !is_current(client).await? {
            apply(kube).await?;
        }
    }
    // A replica of an earlier build is ready until it is deleted.
    let build = build()?;
    let is_current = |pod: &Pod| pod.annotations().get(BUILD) == Some(&build);
    until("a ready operator, all replicas of this build", TIMEOUT, async || {
        let pods = pods(client).await?;
        let is_there = pods.iter().all(is_current) && pods.iter().any(is_ready);
        Ok(Poll::ready_if(is_there, || summary(&pods)))
    })
    .await
}

async fn is_current(client: &Client) -> Result<bool> {
    let deployments: Api<Deployment> = Api::namespaced(client.clone(), NAMESPACE);
    let Some(deployment) = request(deployments.get_opt(NAME)).await? else {
        return Ok(false);
    };
    let spec = deployment.spec.unwrap_or_default();
    let annotations = spec.template.metadata.and_then(|meta| meta.annotations).unwrap_or_default();
    Ok(spec.replicas == Some(REPLICAS) && annotations.get(BUILD) == Some(&build()?))
}

/// The digest of the files in the image.
fn build() -> Result<String> {
    let file = project_folder().join("localhost_etcd-operator_dev.json");
    let text = std::fs::read(&file)
        .with_context(|| format!("{} is missing: run `cargo xtask images`", file.display()))?;
    let record: Value = serde_json::from_slice(&text)?;
    let inputs = record.get("inputs").and_then(Value::as_str).map(str::to_owned);
    inputs.context("the image's record has no inputs")
}

async fn apply(kube: &LocalKube) -> Result<()> {
    let folder = workspace().join("deploy/local");
    let mut manifests = render(kube, &folder).await?;
    let build = build()?;
    let deployment = manifests.iter_mut().find(|one| one.get("kind") == Some(&"Deployment".into()));
    let deployment = deployment.context("deploy/local has no Deployment")?;
    for (part, field, value) in [
        ("metadata", "annotations", json!({BUILD: build})),
        // A leader on the node that has the faults would stall every scenario until its Lease expires.
        ("spec", "nodeSelector", json!({QUIET.0: QUIET.1})),
    ] {
        let fields = deployment.pointer_mut(&format!("/spec/template/{part}"));
        let fields = fields.and_then(Value::as_object_mut).context("no pod template")?;
        fields.insert(field.to_owned(), value);
    }
    apply_all(kube, &manifests).await
}

/// Renders a kustomization.
pub async fn render(kube: &LocalKube, folder: &Path) -> Result<Vec<Value>> {
    let folder = folder.to_str().context("the path of the checkout is not text")?;
    let text = kube.kubectl().run(&["kustomize", folder]).await?;
    Ok(serde_saphyr::from_multiple(&text)?)
}

/// Applies manifests as one list.
pub async fn apply_all(kube: &LocalKube, manifests: &[Value]) -> Result<()> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": manifests}).to_string();
    let manager = format!("--field-manager={MANAGER}");
    let args = ["apply", "--server-side", "--force-conflicts", &manager, "-f", "-"];
    kube.kubectl().run_with_input(&args, &list).await?;
    Ok(())
}

/// Waits for the lock that lets only one scenario deploy the operator. The lock is released when the file is dropped.
async fn lock() -> Result<File> {
    let path = project_folder().with_file_name("operator.lock");
    let open = move || -> Result<File> {
        let file = File::options().create(true).truncate(false).write(true).open(&path)?;
        file.lock()?;
        Ok(file)
    };
    let waiting = tokio::task::spawn_blocking(open);
    within("another scenario's lock on the operator", TIMEOUT, waiting).await??
}

/// The operator's pods. Pods that are being deleted are among them.
pub async fn pods(client: &Client) -> Result<Vec<Pod>> {
    Replicas::of(client, NAMESPACE).pods().await
}

/// Waits for a ready replica that holds the Lease, and returns its pod.
pub async fn leader(client: &Client) -> Result<Pod> {
    Replicas::of(client, NAMESPACE).leader().await
}
