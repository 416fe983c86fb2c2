//! Kubernetes objects in the formats of an API server, with little more than their metadata.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde_json::json;

use super::at_rest;
use crate::ledger::{Data, as_text};

pub const REGISTRY: &str = "/registry/";
pub const CRD_NAME: &str = "widgets.example.com";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Namespace,
    CustomResourceDefinition,
    Deployment,
    ReplicaSet,
    ConfigMap,
    Secret,
    Widget,
}

impl Kind {
    pub const ALL: [Self; 7] = [
        Self::Namespace,
        Self::CustomResourceDefinition,
        Self::Deployment,
        Self::ReplicaSet,
        Self::ConfigMap,
        Self::Secret,
        Self::Widget,
    ];

    /// Where an API server lists the objects of all namespaces.
    pub fn url_path(self) -> String {
        let (version, folder) = self.place();
        let root = if version.contains('/') { "apis" } else { "api" };
        let plural = folder.rsplit('/').next().unwrap_or(folder);
        format!("/{root}/{version}/{plural}")
    }

    /// The API version, and the folder of the keys.
    fn place(self) -> (&'static str, &'static str) {
        match self {
            Self::Namespace => ("v1", "namespaces"),
            Self::CustomResourceDefinition => {
                ("apiextensions.k8s.io/v1", "apiextensions.k8s.io/customresourcedefinitions")
            }
            Self::Deployment => ("apps/v1", "deployments"),
            Self::ReplicaSet => ("apps/v1", "replicasets"),
            Self::ConfigMap => ("v1", "configmaps"),
            Self::Secret => ("v1", "secrets"),
            Self::Widget => ("example.com/v1", "example.com/widgets"),
        }
    }
}

/// Only Namespaces and the CRD reuse their names, so an owner's key stands for its UID.
#[derive(Clone, Debug)]
pub struct ApiObject {
    pub kind: Kind,
    pub namespace: Option<&'static str>,
    pub name: String,
    pub uid: String,
    pub owners: Vec<ApiObject>,
    pub is_terminating: bool,
    pub password: Option<String>,
    /// The provider and the name of the key.
    pub encryption: Option<(&'static str, &'static str)>,
}

pub fn key_of(kind: Kind, namespace: Option<&str>, name: &str) -> String {
    let folder = namespace.map_or_default(|it| format!("{it}/"));
    format!("{REGISTRY}{}/{folder}{name}", kind.place().1)
}

impl ApiObject {
    pub fn key(&self) -> String {
        key_of(self.kind, self.namespace, &self.name)
    }

    /// As kubectl takes it. Without its group, a custom resource would be unknown in data that lacks the CRD.
    pub fn reference(&self) -> String {
        if self.kind == Kind::Widget {
            return format!("{CRD_NAME}/{}", self.name);
        }
        format!("{:?}/{}", self.kind, self.name).to_lowercase()
    }

    /// The keys without which Kubernetes deletes or cannot serve the object.
    pub fn needs(&self) -> Vec<String> {
        let mut keys: Vec<_> = self.owners.iter().map(Self::key).collect();
        keys.extend(self.namespace.map(|name| key_of(Kind::Namespace, None, name)));
        if self.kind == Kind::Widget {
            keys.push(key_of(Kind::CustomResourceDefinition, None, CRD_NAME));
        }
        keys
    }

    fn encode(&self) -> Result<Vec<u8>> {
        let plain = match self.kind {
            Kind::CustomResourceDefinition | Kind::Widget => self.json().into_bytes(),
            _ => self.protobuf(),
        };
        match self.encryption {
            Some((provider, name)) => at_rest::encrypt(provider, name, &self.key(), &plain),
            None => Ok(plain),
        }
    }

    /// Neither kind that is stored as JSON has owners here.
    fn json(&self) -> String {
        let mut object = json!({
            "apiVersion": self.kind.place().0,
            "kind": format!("{:?}", self.kind),
            "metadata": {"name": self.name, "uid": self.uid},
        });
        if let Some(namespace) = self.namespace {
            object["metadata"]["namespace"] = namespace.into();
        }
        if self.is_terminating {
            object["metadata"]["deletionTimestamp"] = "2020-01-01T00:00:00Z".into();
        }
        if self.kind == Kind::CustomResourceDefinition {
            let schema = json!({"openAPIV3Schema": {"type": "object"}});
            object["spec"] = json!({
                "group": "example.com",
                "names": {"kind": "Widget", "plural": "widgets", "singular": "widget"},
                "scope": "Namespaced",
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            });
        }
        object.to_string()
    }

    /// The numbers are those of `generated.proto` in k8s.io/apimachinery and k8s.io/api.
    fn protobuf(&self) -> Vec<u8> {
        let mut metadata = field(1, &self.name);
        metadata.extend(field(3, self.namespace.unwrap_or_default()));
        metadata.extend(field(5, &self.uid));
        if self.is_terminating {
            metadata.extend(field(9, [varint(1 << 3), varint(1_577_836_800)].concat()));
        }
        for owner in &self.owners {
            let kind = field(1, format!("{:?}", owner.kind));
            let version = field(5, owner.kind.place().0);
            let reference = [kind, field(3, &owner.name), field(4, &owner.uid), version];
            metadata.extend(field(13, reference.concat()));
        }
        let mut object = field(1, metadata);
        if let Some(password) = &self.password {
            object.extend(field(2, [field(1, "password"), field(2, password)].concat()));
        }
        let kind = [field(1, self.kind.place().0), field(2, format!("{:?}", self.kind))];
        [b"k8s\0".to_vec(), field(1, kind.concat()), field(2, object)].concat()
    }
}

fn field(number: usize, content: impl AsRef<[u8]>) -> Vec<u8> {
    let content = content.as_ref();
    [varint((number << 3) | 2), varint(content.len()), content.to_vec()].concat()
}

fn varint(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
    bytes
}

/// The objects of a state, by their keys.
pub type ApiObjects = BTreeMap<String, ApiObject>;

/// Every object that was written, by its stored value.
#[derive(Default)]
pub struct Registry(BTreeMap<String, ApiObject>);

impl Registry {
    /// Remembers an object, and returns its value.
    pub fn add(&mut self, object: &ApiObject) -> Result<Vec<u8>> {
        let value = object.encode()?;
        self.0.insert(as_text(&value), object.clone());
        Ok(value)
    }

    pub fn read(&self, data: &Data) -> ApiObjects {
        let objects = data.values().filter_map(|it| self.0.get(&it.value));
        objects.map(|it| (it.key(), it.clone())).collect()
    }
}

/// A key, and the keys of all objects that need it, directly or not.
pub fn with_dependents(objects: &ApiObjects, key: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::from([key.to_owned()]);
    loop {
        let count = found.len();
        for (key, object) in objects {
            if object.needs().iter().any(|it| found.contains(it)) {
                found.insert(key.clone());
            }
        }
        if found.len() == count {
            return found;
        }
    }
}

/// The keys of the objects that Kubernetes would delete: they or their owners are terminating, or lack what they need.
pub fn doomed(objects: &ApiObjects) -> BTreeSet<String> {
    let is_dying = |it: &&ApiObject| {
        it.is_terminating || it.needs().iter().any(|it| !objects.contains_key(it))
    };
    objects.values().filter(is_dying).flat_map(|it| with_dependents(objects, &it.key())).collect()
}

/// The keys of all objects that are linked to this one by owner references, in either direction.
pub fn family(objects: &ApiObjects, key: &str) -> BTreeSet<String> {
    let mut links = Vec::new();
    for (key, object) in objects {
        links.extend(object.owners.iter().map(|owner| [key.clone(), owner.key()]));
    }
    let mut found = BTreeSet::from([key.to_owned()]);
    while let Some(index) = links.iter().position(|link| link.iter().any(|it| found.contains(it))) {
        found.extend(links.swap_remove(index));
    }
    found
}
