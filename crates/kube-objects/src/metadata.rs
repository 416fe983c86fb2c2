//! Reads what identifies an object and its owners. It needs no schema, so it also reads unknown kinds.

use protobuf_wire::Wire;
use serde_json::Value;

use crate::wire::{self, PROTOBUF};

const TOKEN_TYPE: &str = "kubernetes.io/service-account-token";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";

/// Identifies an object within a namespace. What is not stored is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The API group; empty for the core group.
    pub group: String,
    /// Such as `Secret`.
    pub kind: String,
    /// The object's name.
    pub name: String,
    /// The object's UID.
    pub uid: String,
}

/// The part of an object that decides whether Kubernetes keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The object itself.
    pub identity: Identity,
    /// The `apiVersion` in which it is stored, such as `apps/v1`.
    pub api_version: String,
    /// Empty for a cluster-scoped object.
    pub namespace: String,
    /// Its `ownerReferences`. A token Secret also has its `ServiceAccount` here, because it is deleted without it.
    pub owners: Vec<Identity>,
    /// Whether one of the owners is its controller.
    pub has_controller: bool,
    /// Whether it has a `deletionTimestamp`.
    pub is_terminating: bool,
}

impl Identity {
    fn new([api_version, kind, name, uid]: [&str; 4]) -> Self {
        let group = api_version.split_once('/').map_or("", |(group, _)| group);
        let [group, kind, name, uid] = [group, kind, name, uid].map(str::to_owned);
        Self { group, kind, name, uid }
    }

    /// Whether the object has this group and kind.
    pub fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }
}

impl Metadata {
    /// `None` if the value is not an object in protobuf or JSON. An encrypted value must be decrypted first.
    pub fn read(value: &[u8]) -> Option<Self> {
        match value.strip_prefix(PROTOBUF) {
            Some(envelope) => from_protobuf(envelope),
            None => from_json(value),
        }
    }

    /// Whether this is a Namespace.
    pub fn is_namespace(&self) -> bool {
        self.identity.is("", "Namespace")
    }

    /// Whether this is a CRD.
    pub fn is_definition(&self) -> bool {
        self.identity.is("apiextensions.k8s.io", "CustomResourceDefinition")
    }

    /// Whether Kubernetes creates this object in every namespace as soon as it is missing.
    pub fn is_namespace_default(&self) -> bool {
        let is = |kind, name| self.identity.is("", kind) && self.identity.name == name;
        is("ServiceAccount", "default") || is("ConfigMap", "kube-root-ca.crt")
    }

    /// Whether Kubernetes deletes or replaces such objects in normal operation.
    pub fn is_replaceable(&self) -> bool {
        let controlled = [
            ("", "Pod"),
            ("apps", "ControllerRevision"),
            ("apps", "ReplicaSet"),
            ("batch", "Job"),
            ("discovery.k8s.io", "EndpointSlice"),
        ];
        let is_listed = controlled.iter().any(|(group, kind)| self.identity.is(group, kind));
        self.has_controller && is_listed || self.identity.is("", "Event")
    }

    fn add_account(&mut self, secret_type: &str, [name, uid]: [&str; 2]) {
        if self.identity.is("", "Secret") && secret_type == TOKEN_TYPE && !uid.is_empty() {
            self.owners.push(Identity::new(["v1", "ServiceAccount", name, uid]));
        }
    }
}

/// The field numbers are those of `Unknown`, `ObjectMeta` and `OwnerReference` in apimachinery, and of `Secret`.
fn from_protobuf(envelope: &[u8]) -> Option<Metadata> {
    let type_meta = messages(envelope, 1).next()?;
    let object = messages(envelope, 2).next()?;
    let meta = messages(object, 1).next()?;
    let owner = |it| Identity::new([text(it, 5), text(it, 1), text(it, 3), text(it, 4)]);
    let is_controller = |it| wire::fields(it).flatten().any(|field| field == (6, Wire::Varint(1)));
    let identity = [text(type_meta, 1), text(type_meta, 2), text(meta, 1), text(meta, 5)];
    let mut metadata = Metadata {
        identity: Identity::new(identity),
        api_version: text(type_meta, 1).to_owned(),
        namespace: text(meta, 3).to_owned(),
        owners: messages(meta, 13).map(owner).collect(),
        has_controller: messages(meta, 13).any(is_controller),
        is_terminating: messages(meta, 9).any(|time| !time.is_empty()),
    };
    let annotation = |name: &str| {
        messages(meta, 12).find(|entry| text(entry, 1) == name).map_or("", |entry| text(entry, 2))
    };
    metadata.add_account(text(object, 3), [ACCOUNT_NAME, ACCOUNT_UID].map(annotation));
    Some(metadata)
}

fn messages(message: &[u8], number: u64) -> impl Iterator<Item = &[u8]> {
    let fields = wire::fields(message).flatten().filter(move |field| field.0 == number);
    fields.filter_map(|(_, content)| wire::bytes_of(Some(content)).ok())
}

fn text(message: &[u8], number: u64) -> &str {
    let bytes = messages(message, number).next().unwrap_or_default();
    str::from_utf8(bytes).unwrap_or_default()
}

fn from_json(value: &[u8]) -> Option<Metadata> {
    // The JSON of other applications is not parsed.
    if !value.starts_with(b"{") || !str::from_utf8(value).ok()?.contains(r#""apiVersion""#) {
        return None;
    }
    let object: Value = serde_json::from_slice(value).ok()?;
    let api_version = object.get("apiVersion")?.as_str()?;
    let kind = object.get("kind")?.as_str()?;
    let meta = object.get("metadata")?;
    let references = meta.get("ownerReferences").and_then(Value::as_array);
    let references = references.map_or_default(Vec::as_slice);
    let owner = |it| Identity::new(["apiVersion", "kind", "name", "uid"].map(|name| of(it, name)));
    let is_controller = |it: &Value| it.get("controller") == Some(&Value::Bool(true));
    let mut metadata = Metadata {
        identity: Identity::new([api_version, kind, of(meta, "name"), of(meta, "uid")]),
        api_version: api_version.to_owned(),
        namespace: of(meta, "namespace").to_owned(),
        owners: references.iter().map(owner).collect(),
        has_controller: references.iter().any(is_controller),
        is_terminating: !of(meta, "deletionTimestamp").is_empty(),
    };
    let annotation = |name| meta.get("annotations").map_or("", |all| of(all, name));
    metadata.add_account(of(&object, "type"), [ACCOUNT_NAME, ACCOUNT_UID].map(annotation));
    Some(metadata)
}

fn of<'a>(object: &'a Value, name: &str) -> &'a str {
    object.get(name).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(fields: &[(u8, &[u8])]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (number, content) in fields {
            let length = u16::try_from(content.len()).unwrap();
            // A varint may be longer than necessary.
            bytes.extend([number << 3 | 2, length.to_le_bytes()[0] | 0x80]);
            bytes.push((length >> 7).to_le_bytes()[0]);
            bytes.extend(*content);
        }
        bytes
    }

    #[test]
    fn protobuf_gives_the_same_as_the_decoded_object() {
        let owner = message(&[(1, b"StatefulSet"), (3, b"db"), (4, b"u1"), (5, b"apps/v1")]);
        let owner = [owner, vec![6 << 3, 1]].concat();
        let name = message(&[(1, ACCOUNT_NAME.as_bytes()), (2, b"robot")]);
        let uid = message(&[(1, ACCOUNT_UID.as_bytes()), (2, b"u2")]);
        let meta = message(&[
            (1, b"token"),
            (3, b"shop"),
            (5, b"u3"),
            (9, &[8, 1]),
            (12, &name),
            (12, &uid),
            (13, &owner),
        ]);
        let secret = message(&[(1, &meta), (3, TOKEN_TYPE.as_bytes())]);
        let type_meta = message(&[(1, b"v1"), (2, b"Secret")]);
        let value = [PROTOBUF, &message(&[(1, &type_meta), (2, &secret)])].concat();
        let expected = Metadata {
            identity: Identity::new(["v1", "Secret", "token", "u3"]),
            api_version: "v1".into(),
            namespace: "shop".into(),
            owners: vec![
                Identity::new(["apps/v1", "StatefulSet", "db", "u1"]),
                Identity::new(["v1", "ServiceAccount", "robot", "u2"]),
            ],
            has_controller: true,
            is_terminating: true,
        };
        let json = crate::decode(&value).unwrap().json.to_string();
        assert_eq!(Metadata::read(&value).as_ref(), Some(&expected));
        assert_eq!(Metadata::read(json.as_bytes()), Some(expected));
    }

    #[test]
    fn other_values_have_no_metadata() {
        for value in ["", "fig", "k8s\0", "k8s:enc:kms:v2:a:b", r#"{"apiVersion":"1","kind":"a"}"#]
        {
            assert_eq!(Metadata::read(value.as_bytes()), None, "{value}");
        }
    }
}
