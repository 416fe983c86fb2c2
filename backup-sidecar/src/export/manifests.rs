//! Collects the objects that `export` prints: a Namespace, Secrets and one Cluster.
//!
//! Each object is built anew instead of being copied from the store, so a forged backup cannot add other kinds of
//! objects.

use std::collections::BTreeMap;

use api::names::labels;
use api::sidecar_protocol::attachments;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value, json};

/// Who has created the original of a Secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CreatedBy {
    /// The Secret gets the labels by which the new cluster takes it over.
    Operator,
    User,
}

pub(super) struct Manifests {
    namespace: String,
    cluster: String,
    is_rehearsal: bool,
    /// In the order in which they are applied.
    objects: Vec<Value>,
}

impl Manifests {
    /// Starts with the Namespace.
    pub(super) fn new(namespace: &str, cluster: &str) -> Self {
        Self::with_namespace(namespace, cluster, false)
    }

    /// The same for objects that [`mark`] prepares.
    pub(super) fn of_rehearsal(namespace: &str, cluster: &str) -> Self {
        Self::with_namespace(namespace, cluster, true)
    }

    fn with_namespace(namespace: &str, cluster: &str, is_rehearsal: bool) -> Self {
        let mut object =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}});
        if is_rehearsal {
            mark(&mut object, namespace);
        }
        let (namespace, cluster) = (namespace.to_owned(), cluster.to_owned());
        Self { namespace, cluster, is_rehearsal, objects: vec![object] }
    }

    /// Adds an opaque Secret. `data` has the name and the plain value of each entry.
    pub(super) fn add_secret(&mut self, name: &str, data: &[(&str, String)], creator: CreatedBy) {
        let data = data
            .iter()
            .map(|(key, value)| ((*key).to_owned(), BASE64_STANDARD.encode(value).into()));
        let data: Map<String, Value> = data.collect();
        let metadata = if creator == CreatedBy::Operator {
            json!({"name": name, "labels": attachments::labels_of(&self.cluster)})
        } else {
            json!({"name": name})
        };
        self.add(
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": data}),
        );
    }

    pub(super) fn add_cluster(&mut self, spec: Value, annotations: &BTreeMap<&str, String>) {
        let metadata = if annotations.is_empty() {
            json!({"name": self.cluster})
        } else {
            json!({"name": self.cluster, "annotations": annotations})
        };
        let fields = [
            ("apiVersion", "etcd.coreos.com/v1beta1".into()),
            ("kind", "Cluster".into()),
            ("metadata", metadata),
            ("spec", spec),
        ];
        self.add(fields.into_iter().collect());
    }

    /// Adds an object to the namespace. A spec may name one Secret for several purposes, so a second Secret of the same
    /// name is merged into the first, which keeps its labels. If both have an entry, the second one's value wins.
    pub(super) fn add(&mut self, mut object: Value) {
        if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
            metadata.insert("namespace".to_owned(), self.namespace.as_str().into());
        }
        if self.is_rehearsal {
            mark(&mut object, &self.cluster);
        }
        let Some(existing) = self.objects.iter_mut().find(|other| name(other) == name(&object))
        else {
            return self.objects.push(object);
        };
        if let (Some(Value::Object(data)), Some(Value::Object(more))) =
            (existing.get_mut("data"), object.get_mut("data"))
        {
            data.append(more);
        }
        // A specific type, such as `kubernetes.io/tls`, wins over `Opaque`, because the operator may require it.
        if let (Some(existing_type), Some(new_type)) =
            (existing.get_mut("type"), object.get("type"))
            && *existing_type == "Opaque"
        {
            existing_type.clone_from(new_type);
        }
    }

    /// Returns the [`name`] of each object.
    pub(super) fn names(&self) -> Vec<String> {
        self.objects.iter().map(name).collect()
    }

    pub(super) fn secret_names(&self) -> Vec<String> {
        self.names()
            .iter()
            .filter_map(|name| name.strip_prefix("secret/"))
            .map(str::to_owned)
            .collect()
    }

    /// Returns all objects as one YAML stream. `kube_objects` only serves to convert JSON to YAML.
    pub(super) fn to_yaml(&self) -> anyhow::Result<String> {
        let mut documents = Vec::new();
        for object in &self.objects {
            documents.push(kube_objects::decode(&serde_json::to_vec(object)?)?.to_yaml()?);
        }
        Ok(documents.join("---\n"))
    }
}

/// Gives an object of a rehearsal the label by which it is deleted, and keeps it from replacing an existing object.
///
/// No stored object has the resource version 1, so `kubectl apply` fails with a conflict instead of changing and
/// labelling one. When they create an object, kubectl and server-side apply ignore that field.
fn mark(object: &mut Value, label: &str) {
    let Some(Value::Object(metadata)) = object.get_mut("metadata") else { return };
    metadata.insert("resourceVersion".to_owned(), "1".into());
    if let Value::Object(all) = metadata.entry("labels").or_insert_with(|| json!({})) {
        all.insert(labels::REHEARSAL.to_owned(), label.into());
    }
}

/// Names an object as kubectl does, such as `secret/kv-root`.
fn name(object: &Value) -> String {
    let text = |path| object.pointer(path).and_then(Value::as_str).unwrap_or_default();
    format!("{}/{}", text("/kind").to_lowercase(), text("/metadata/name"))
}
