//! The objects of a run's namespace, as JSON, so that the tester does not depend on the product's types.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    Client, ResourceExt,
    api::{DeleteParams, GetParams, ListParams, Patch, PatchParams},
    core::Request,
};
use serde_json::{Value, json};
use tests::scenario::{MANAGER, MEMBERS, Sandbox, request};

/// The name of the first cluster.
pub const NAME: &str = "kv";
/// The field manager of the Clusters, so that a rebuild has to hand them back.
pub const FLUX: &str = "kustomize-controller";
pub const PROTECTION: &str = "etcd.coreos.com/deletion-protection";

/// The API version, the kind and its plural.
#[derive(Clone, Copy)]
pub struct Kind(&'static str, &'static str, &'static str);

const OURS: &str = "etcd.coreos.com/v1beta1";
pub const CLUSTER: Kind = Kind(OURS, "Cluster", "clusters");
pub const BACKUP: Kind = Kind(OURS, "Backup", "backups");
pub const RESTORE: Kind = Kind(OURS, "EtcdRestore", "etcdrestores");
pub const POD: Kind = Kind("v1", "Pod", "pods");
pub const SERVICE: Kind = Kind("v1", "Service", "services");
pub const SECRET: Kind = Kind("v1", "Secret", "secrets");
pub const CLAIM: Kind = Kind("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
pub const EVENT: Kind = Kind("v1", "Event", "events");
pub const QUOTA: Kind = Kind("v1", "ResourceQuota", "resourcequotas");
pub const ENDPOINTS: Kind = Kind("discovery.k8s.io/v1", "EndpointSlice", "endpointslices");

#[derive(Clone)]
pub struct Objects {
    client: Client,
    namespace: String,
    /// The name of the Cluster that clients use. Only `--defaults` changes it.
    pub cluster: String,
}

impl Objects {
    pub fn of(sandbox: &Sandbox) -> Self {
        Self {
            client: sandbox.client.clone(),
            namespace: sandbox.namespace().to_owned(),
            cluster: NAME.to_owned(),
        }
    }

    fn path(&self, Kind(version, _, plural): Kind) -> Request {
        let root = if version.contains('/') { "apis" } else { "api" };
        Request::new(format!("/{root}/{version}/namespaces/{}/{plural}", self.namespace))
    }

    /// Null if there is no such object.
    pub async fn get(&self, kind: Kind, name: &str) -> Result<Value> {
        let get = self.path(kind).get(name, &GetParams::default())?;
        request(or_null(self.client.request(get))).await
    }

    pub async fn list(&self, kind: Kind, labels: &str) -> Result<Vec<Value>> {
        let list = self.path(kind).list(&ListParams::default().labels(labels))?;
        let mut list: Value = request(self.client.request(list)).await?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    /// Creates the object, or replaces the fields that the tester has applied before.
    pub async fn apply(&self, kind: Kind, name: &str, mut object: Value) -> Result<Value> {
        object["apiVersion"] = json!(kind.0);
        object["kind"] = json!(kind.1);
        object["metadata"]["name"] = json!(name);
        let manager = if kind.1 == CLUSTER.1 { FLUX } else { MANAGER };
        let params = PatchParams::apply(manager).force().validation_strict();
        let apply = self.path(kind).patch(name, &params, &Patch::Apply(object))?;
        request(self.client.request(apply)).await.with_context(|| format!("applying {name}"))
    }

    pub async fn merge(&self, kind: Kind, name: &str, fields: Value) -> Result<()> {
        let merge = self.path(kind).patch(name, &PatchParams::default(), &Patch::Merge(fields))?;
        request(or_null(self.client.request(merge))).await.map(drop)
    }

    /// Deletes without a grace period. Returns whether the object existed.
    pub async fn delete(&self, kind: Kind, name: &str) -> Result<bool> {
        let delete = self.path(kind).delete(name, &DeleteParams::background().grace_period(0))?;
        Ok(!request(or_null(self.client.request(delete))).await?.is_null())
    }

    /// The operator is deleted with its namespace, and may leave the Cluster's finalizer behind.
    pub async fn let_go(&self) -> Result<()> {
        for cluster in self.list(CLUSTER, "").await? {
            let name = text(&cluster["metadata"]["name"]);
            self.merge(CLUSTER, name, json!({"metadata": {"annotations": {PROTECTION: null}}}))
                .await?;
            self.delete(CLUSTER, name).await?;
            self.merge(CLUSTER, name, json!({"metadata": {"finalizers": null}})).await?;
        }
        Ok(())
    }

    /// The content of the connection Secret.
    pub async fn connection(&self) -> Result<BTreeMap<String, String>> {
        self.secret(&format!("{}-connection", self.cluster)).await
    }

    /// Empty if there is no such Secret.
    pub async fn secret(&self, name: &str) -> Result<BTreeMap<String, String>> {
        let secret: Option<Secret> = serde_json::from_value(self.get(SECRET, name).await?)?;
        let data = secret.and_then(|it| it.data).unwrap_or_default();
        data.into_iter().map(|(key, value)| Ok((key, String::from_utf8(value.0)?))).collect()
    }

    /// The pods of the members of the cluster with this UID.
    pub async fn members(&self, uid: &str) -> Result<Vec<Pod>> {
        // The pod that pulls a new image has a member's labels, but runs no member.
        let labels = format!("{MEMBERS},app.kubernetes.io/component!=image-trial");
        let mut pods: Vec<Pod> = serde_json::from_value(self.list(POD, &labels).await?.into())?;
        pods.retain(|pod| pod.owner_references().iter().any(|owner| owner.uid == uid));
        Ok(pods)
    }
}

async fn or_null(answer: impl Future<Output = kube::Result<Value>>) -> kube::Result<Value> {
    match answer.await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(Value::Null),
        answer => answer,
    }
}

/// The text of a field, or none.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items of a field, or none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Whether a spec has the field at this JSON pointer, without `enabled: false`.
pub fn is_on(spec: &Value, field: &str) -> bool {
    spec.pointer(field).is_some_and(|it| it["enabled"] != false)
}

/// Sets a field. Null removes it.
pub fn set(object: &mut Value, field: &str, value: Value) {
    if !value.is_null() {
        object[field] = value;
    } else if let Some(fields) = object.as_object_mut() {
        fields.remove(field);
    }
}
