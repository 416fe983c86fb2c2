//! Hands the fields of a rebuilt Cluster from kubectl to Helm or Git, which could otherwise neither change nor remove
//! them.
//!
//! The rebuild command cannot apply as that tool. It would remove whatever the tool has already set in the same objects.

use api::decisions::export_command::TOOLS;
use api::names::annotations::HAND_OVER_TO;
use api::resources::Cluster;
use api::sidecar_protocol::attachments::SavedSecret;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::error::Error;
use crate::k8s::objects::Objects;

/// The default field manager of `kubectl apply --server-side`.
const KUBECTL: &str = "kubectl";

/// Does what the annotation asks for, and removes it.
pub async fn follow_annotation(client: &Client, cached: &Cluster) -> Result<(), Error> {
    if tool(cached).is_none() {
        return Ok(());
    }
    // The cache has no `managedFields`.
    let clusters = Objects::<Cluster>::in_namespace_of(client, cached);
    let stored = clusters.get(&cached.name_any(), "reading the field managers").await?;
    let Some(cluster) = &stored else { return Ok(()) };
    let Some(tool) = tool(cluster) else { return Ok(()) };
    // The chart `etcd` creates this Secret too.
    let secrets = Objects::<Secret>::in_namespace_of(client, cluster);
    if let Some(name) = SavedSecret::Root.name(&cluster.name_any(), &cluster.spec)
        && let Some(secret) = secrets.get(&name, "reading the field managers").await?
    {
        let managers = handed_over(secret.managed_fields().to_vec(), tool);
        let change = json!({"metadata": {"managedFields": managers}});
        secrets.patch_unchanged(&secret, change, "handing over kubectl's fields").await?;
    }
    let managers = handed_over(cluster.managed_fields().to_vec(), tool);
    let change =
        json!({"metadata": {"annotations": {HAND_OVER_TO: null}, "managedFields": managers}});
    clusters.patch_unchanged(cluster, change, "handing over kubectl's fields").await.map(drop)
}

fn tool(cluster: &Cluster) -> Option<&str> {
    cluster.annotations().get(HAND_OVER_TO).map(String::as_str).filter(|it| TOOLS.contains(it))
}

/// A tool that has already applied the object keeps just its own fields. The others then stay, without a manager.
fn handed_over(mut entries: Vec<ManagedFieldsEntry>, tool: &str) -> Vec<ManagedFieldsEntry> {
    let is_applied_by = |entry: &ManagedFieldsEntry, manager: &str| {
        entry.manager.as_deref() == Some(manager) && entry.operation.as_deref() == Some("Apply")
    };
    if entries.iter().any(|entry| is_applied_by(entry, tool)) {
        entries.retain(|entry| !is_applied_by(entry, KUBECTL));
    }
    for entry in entries.iter_mut().filter(|entry| is_applied_by(entry, KUBECTL)) {
        entry.manager = Some(tool.to_owned());
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each entry is a manager, its operation, and a word that stands for its fields.
    fn entries(all: &[[&str; 3]]) -> Vec<ManagedFieldsEntry> {
        let all = all.iter().map(|[manager, operation, fields]| {
            json!({"manager": manager, "operation": operation, "fieldsV1": {*fields: {}}})
        });
        serde_json::from_value(all.collect()).unwrap()
    }

    #[test]
    fn the_tool_inherits_the_applied_fields_unless_it_has_its_own() {
        let (rebuilt, patched) = (["kubectl", "Apply", "saved"], ["kubectl", "Update", "paused"]);
        let (inherited, own) = (["helm", "Apply", "saved"], ["helm", "Apply", "values"]);
        assert_eq!(
            handed_over(entries(&[rebuilt, patched]), "helm"),
            entries(&[inherited, patched])
        );
        assert_eq!(
            handed_over(entries(&[own, rebuilt, patched]), "helm"),
            entries(&[own, patched])
        );
    }
}
