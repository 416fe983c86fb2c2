//! How the API server stores objects: below which keys, and with which encryption.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use archive_reader::{Keyspace, Selection};
use encryption::AtRest;
use kube_objects::{Metadata, Names, Namespaces, Place};
use serde_json::Value;

pub(super) const NAMESPACES: &str = "namespaces";
pub(super) const CLAIMS: &str = "persistentvolumeclaims";
pub(super) const VOLUMES: &str = "persistentvolumes";
pub(super) const DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";

/// Stands for a key or a UID in memory, whatever its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Id(pub u64);

impl Id {
    pub fn of(bytes: impl AsRef<[u8]>) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one(bytes.as_ref()))
    }
}

#[derive(Clone)]
pub(super) struct Kubernetes {
    /// One for each prefix.
    names: Vec<Names>,
    /// The names of the stored CRDs. Other types with a group belong to aggregated API servers.
    definitions: BTreeSet<String>,
    pub at_rest: AtRest,
}

impl Kubernetes {
    pub fn new(prefixes: &[String], at_rest: AtRest) -> anyhow::Result<Self> {
        let names = prefixes.iter().map(|prefix| Names::new(prefix, Namespaces::All));
        Ok(Self { names: names.collect::<Result<_, _>>()?, definitions: BTreeSet::new(), at_rest })
    }

    /// Reads the CRDs. Blocks.
    pub fn learn(&mut self, keyspace: &Keyspace) -> anyhow::Result<()> {
        let selection = Selection::new(Vec::new(), self.starts(DEFINITIONS));
        Ok(keyspace.records(&selection, |record| {
            let name = self.place(&record.key).map(|place| place.name.to_owned());
            self.definitions.extend(name);
            let Ok(plain) = self.at_rest.decrypt(&record.key, &record.value) else { return Ok(()) };
            for names in &mut self.names {
                if record.key.starts_with(names.prefix().as_bytes()) {
                    names.add_definition(&plain);
                }
            }
            Ok(())
        })?)
    }

    pub fn prefixes(&self) -> Vec<Vec<u8>> {
        self.names.iter().map(|names| names.prefix().into()).collect()
    }

    /// `None` for a key that is not below `--etcd-prefix`.
    pub fn place<'a>(&self, key: &'a [u8]) -> Option<Place<'a>> {
        self.names.iter().find_map(|names| names.place(key))
    }

    /// Such as `secrets` or `widgets.example.com`; empty without a [`Self::place`].
    pub fn resource<'a>(&self, key: &'a [u8]) -> Cow<'a, str> {
        self.place(key).map_or_default(|place| place.resource())
    }

    pub fn has_definition(&self, resource: &str) -> bool {
        self.definitions.contains(resource)
    }

    /// The prefixes of all objects of a type, as kubectl names it. Empty if the type is unknown.
    pub fn starts(&self, resource: &str) -> Vec<Vec<u8>> {
        let found = self.names.iter().filter_map(|names| names.resolve(resource).ok());
        found.map(|keys| keys.start().to_vec()).collect()
    }

    /// The keys that an object may have, in this namespace or in none.
    pub fn keys(&self, resource: &str, namespace: Option<&str>, name: &str) -> Vec<Vec<u8>> {
        let namespaced = namespace.map(|namespace| format!("{namespace}/{name}"));
        let ends: Vec<_> = namespaced.as_deref().into_iter().chain([name]).collect();
        let starts = self.starts(resource);
        let keys = starts.iter().flat_map(|start| {
            ends.iter().map(move |end| [start.as_slice(), end.as_bytes()].concat())
        });
        keys.collect()
    }

    /// `None` if the value cannot be decrypted or read.
    pub fn metadata(&self, key: &[u8], value: &[u8]) -> Option<Metadata> {
        Metadata::read(&self.at_rest.decrypt(key, value).ok()?)
    }

    /// What the key tells about an unreadable object, for the kinds that must be written early.
    pub fn metadata_by_key(&self, key: &[u8]) -> Option<Metadata> {
        let place = self.place(key)?;
        let (group, kind) = match &*place.resource() {
            DEFINITIONS => ("apiextensions.k8s.io", "CustomResourceDefinition"),
            NAMESPACES => ("", "Namespace"),
            "serviceaccounts" => ("", "ServiceAccount"),
            "configmaps" => ("", "ConfigMap"),
            _ => return None,
        };
        let mut metadata = Metadata::default();
        metadata.identity.group = group.into();
        metadata.identity.kind = kind.into();
        metadata.identity.name = place.name.into();
        metadata.namespace = place.namespace.unwrap_or_default().into();
        (place.namespace.is_none() || metadata.is_namespace_default()).then_some(metadata)
    }

    /// The whole object; null if it cannot be decrypted or decoded.
    pub fn json(&self, key: &[u8], value: &[u8]) -> Value {
        let plain = self.at_rest.decrypt(key, value).ok();
        let object = plain.and_then(|plain| kube_objects::decode(&plain).ok());
        object.map_or_default(|object| object.json)
    }
}

/// A string in an object; empty if it is missing.
pub(super) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.pointer(pointer).and_then(Value::as_array).map_or_default(Vec::as_slice)
}
