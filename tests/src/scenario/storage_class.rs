//! A second storage class, to which members can move.

use anyhow::Result;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::names::MANAGER;
use super::wait::request;
use crate::localkube::layout::PROVISIONER;

/// Creates the class unless it exists, and returns its name. It stays, because it must outlive a lost namespace.
pub async fn second_class(client: &Client) -> Result<&'static str> {
    let name = "second";
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {"name": name}, "provisioner": PROVISIONER,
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
