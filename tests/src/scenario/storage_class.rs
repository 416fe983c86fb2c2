//! Storage classes besides the default one.

use anyhow::Result;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::names::MANAGER;
use super::sandbox::Sandbox;
use super::wait::request;
use crate::localkube::layout::PROVISIONER;

/// A class to which members can move. Returns its name.
pub async fn second_class(client: &Client) -> Result<&'static str> {
    create(client, "second", "Immediate").await
}

/// A class whose volumes stay in the zone of their first pod. Returns its name.
pub async fn zonal_class(client: &Client) -> Result<&'static str> {
    create(client, "zonal", "WaitForFirstConsumer").await
}

/// Creates the class that has the name of this namespace, and is deleted with it.
pub async fn own_class(sandbox: &Sandbox) -> Result<()> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": PROVISIONER,
        "metadata": {"name": sandbox.namespace(), "ownerReferences": [sandbox.owner().await?]},
    });
    sandbox.kubectl(&["create", "-f", "-"], &class.to_string()).await.map(drop)
}

/// Creates the class unless it exists. It stays, because it must outlive a lost namespace.
async fn create(client: &Client, name: &'static str, binding: &str) -> Result<&'static str> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {"name": name}, "provisioner": PROVISIONER, "volumeBindingMode": binding,
    });
    let classes: Api<StorageClass> = Api::all(client.clone());
    request(classes.patch(name, &PatchParams::apply(MANAGER), &Patch::Apply(class))).await?;
    Ok(name)
}

/// A `spec.storage` with small volumes of this class.
pub fn storage_of(class: &str) -> Value {
    let resources = json!({"requests": {"storage": "512Mi"}});
    json!({"volumeClaimTemplate": {"spec": {"storageClassName": class, "resources": resources}}})
}
