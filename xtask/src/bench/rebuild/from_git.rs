//! What Git and a secret manager hold of a cluster.

use ::tests::opt_out;
use ::tests::scenario::bucket::CREDENTIALS_SECRET;
use ::tests::scenario::request;
use anyhow::{Context, Result};
use api::names::objects;
use api::sidecar_protocol::attachments;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use crate::cluster::{Kubectl, Namespace};

/// The namespace, the Secrets, and the Cluster with `spec.restore.ifNoBackup`.
pub(super) struct Manifests(String);

impl Manifests {
    /// Reads the Secrets of the running cluster.
    pub(super) async fn save(
        namespace: &Namespace,
        cluster: &str,
        mut spec: Value,
    ) -> Result<Self> {
        let home = namespace.name();
        let mut items =
            vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": home}})];
        for name in [
            CREDENTIALS_SECRET.to_owned(),
            objects::backup_key(cluster),
            objects::client_ca(cluster),
            objects::connection(cluster),
        ] {
            let data = request(namespace.all::<Secret>().get(&name)).await?.data;
            let metadata =
                json!({"name": name, "namespace": home, "labels": attachments::labels_of(cluster)});
            items.push(
                json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}),
            );
        }
        let restore =
            json!({"backupClusterName": cluster, "storageType": "S3", "ifNoBackup": "Wait"});
        spec.as_object_mut().context("the spec has no fields")?.insert("restore".into(), restore);
        items.push(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": cluster, "namespace": home}, "spec": opt_out::where_omitted(&spec),
        }));
        Ok(Self(json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string()))
    }

    /// Returns what kubectl prints.
    pub(super) async fn apply(&self, kubectl: &Kubectl, namespace: &Namespace) -> Result<String> {
        let applied = kubectl.run_with_input(&["apply", "--server-side", "-f", "-"], &self.0).await;
        // Also after a failure, so that the namespace can be deleted.
        let claimed = namespace.claim().await;
        let applied = applied?;
        claimed.map(|()| applied)
    }
}
