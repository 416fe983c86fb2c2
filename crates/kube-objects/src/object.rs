//! Recognizes the format of a stored value, and decodes it.
//!
//! The API server stores built-in kinds as protobuf in an envelope, and CRDs, `APIService`s and custom resources as
//! JSON: <https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding>.

use serde_json::{Map, Value};

use crate::error::Error;
use crate::metadata::Metadata;
use crate::protobuf::{self, UnknownField};
use crate::schema::{MESSAGES, Role};
use crate::wire::{self, PROTOBUF, bytes_of, numbered, text_of};
use crate::{manifest, served};

const ENCRYPTED: &[u8] = b"k8s:enc:";
/// The tag of self-described CBOR, in which an alpha feature stores custom resources.
const CBOR: &[u8] = b"\xd9\xd9\xf7";

const DELETION: &str = "/metadata/deletionTimestamp";
/// The same in protobuf: the envelope's object, its metadata, and the time.
const DELETION_FIELDS: [u64; 3] = [2, 1, 9];

/// A Kubernetes object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// As the API server returns it, in the API version in which it is stored.
    pub json: Value,
    /// What is stored, but missing from [`Self::json`].
    pub unknown: Vec<UnknownField>,
}

/// Decodes a value of etcd. It has no `resourceVersion`; see [`Object::set_revision`].
pub fn decode(value: &[u8]) -> Result<Object, Error> {
    if let Some(rest) = value.strip_prefix(ENCRYPTED) {
        let provider = rest.iter().take(16).take_while(|byte| byte.is_ascii_alphanumeric());
        return Err(Error::Encrypted(provider.copied().map(char::from).collect()));
    }
    if value.starts_with(CBOR) {
        return Err(Error::UnknownEncoding("CBOR".to_owned()));
    }
    let (json, unknown) = match value.strip_prefix(PROTOBUF) {
        Some(envelope) => from_protobuf(envelope)?,
        None => (from_json(value)?, Vec::new()),
    };
    let mut json = Value::Object(json);
    served::convert(&mut json);
    Ok(Object { json, unknown })
}

/// Any value as text for people: YAML without `metadata.managedFields`, or one comment line that says why the value
/// cannot be shown. Unknown fields are comments above the YAML. The text is not escaped for a terminal or for HTML.
pub fn display(value: &[u8]) -> String {
    let yaml = decode(value).and_then(|mut object| {
        manifest::remove(&mut object.json, "/metadata", &["managedFields"]);
        object.to_yaml()
    });
    yaml.unwrap_or_else(|error| format!("# {error}\n"))
}

/// Whether an API server has stored the value, even if it is encrypted or cannot be decoded.
pub fn is_object(value: &[u8]) -> bool {
    [PROTOBUF, ENCRYPTED, CBOR].iter().any(|start| value.starts_with(start))
        || Metadata::read(value).is_some()
}

/// Whether the value is an object with a `deletionTimestamp`. Much faster than [`decode`].
pub fn is_being_deleted(value: &[u8]) -> bool {
    let Some(envelope) = value.strip_prefix(PROTOBUF) else {
        let is_marked = |it: Object| it.json.pointer(DELETION).is_some_and(Value::is_string);
        return str::from_utf8(value).is_ok_and(|text| text.contains("deletionTimestamp"))
            && decode(value).is_ok_and(is_marked);
    };
    let field = |bytes, wanted: &u64| {
        let found = wire::fields(bytes).flatten().find(|(number, _)| number == wanted);
        bytes_of(Some(found?.1)).ok()
    };
    DELETION_FIELDS.iter().try_fold(envelope, field).is_some_and(|time| !time.is_empty())
}

impl Object {
    /// Sets `metadata.resourceVersion`, which is the revision of the key's last change.
    pub fn set_revision(&mut self, revision: u64) {
        if let Some(Value::Object(metadata)) = self.json.get_mut("metadata") {
            metadata.insert("resourceVersion".to_owned(), revision.to_string().into());
        }
    }

    /// Whether the object has `metadata.ownerReferences`.
    pub fn has_owners(&self) -> bool {
        self.json.pointer("/metadata/ownerReferences/0").is_some()
    }

    /// Removes what Kubernetes has set, including the owners, so that `kubectl apply` can create the object again.
    pub fn prepare_for_apply(&mut self) {
        manifest::prepare(&mut self.json);
    }

    /// One YAML document, with a comment for each unknown field.
    pub fn to_yaml(&self) -> Result<String, Error> {
        let options = serde_saphyr::ser_options! {
            // Folded lines would make a small change look like a large one.
            folded_wrap_chars: usize::MAX,
            prefer_block_scalars: !has_leading_tab(&self.json),
        };
        let yaml = serde_saphyr::to_string_with_options(&self.json, options)
            .map_err(|error| Error::Yaml(error.to_string()))?;
        let comments = self.unknown.iter().map(|field| format!("# {field}: {}\n", field.content));
        Ok(comments.chain([yaml]).collect())
    }
}

/// kubectl refuses a YAML block whose first line starts with a tab.
fn has_leading_tab(value: &Value) -> bool {
    match value {
        Value::String(text) => text.trim_start_matches('\n').starts_with('\t'),
        Value::Array(items) => items.iter().any(has_leading_tab),
        Value::Object(fields) => fields.values().any(has_leading_tab),
        _ => false,
    }
}

fn from_protobuf(envelope: &[u8]) -> Result<(Map<String, Value>, Vec<UnknownField>), Error> {
    let [type_meta, raw, encoding, content_type] = numbered(envelope)?;
    let [api_version, kind] = numbered(bytes_of(type_meta)?)?;
    let (api_version, kind) = (text_of(api_version)?, text_of(kind)?);
    for encoding in [text_of(encoding)?, text_of(content_type)?] {
        if !matches!(&*encoding, "" | "application/vnd.kubernetes.protobuf") {
            return Err(Error::UnknownEncoding(encoding));
        }
    }
    if kind.is_empty() {
        return Err(Error::malformed("it names no kind"));
    }
    let name = format!("{api_version}.{kind}");
    if MESSAGES.get(&*name).is_none_or(|message| message.role == Role::Part) {
        return Err(Error::UnknownKind(format!("{api_version} {kind}")));
    }
    let (mut json, unknown) = protobuf::to_json(&name, bytes_of(raw)?)?;
    json.insert("apiVersion".to_owned(), api_version.into());
    json.insert("kind".to_owned(), kind.into());
    Ok((json, unknown))
}

fn from_json(value: &[u8]) -> Result<Map<String, Value>, Error> {
    // Go sorts the keys of a custom resource, and writes the kind of a struct first.
    let starts = [&br#"{"apiVersion":"#[..], br#"{"kind":"#];
    match serde_json::from_slice::<Map<String, Value>>(value) {
        Ok(json) => {
            let has = |name| json.get(name).is_some_and(Value::is_string);
            if has("apiVersion") && has("kind") { Ok(json) } else { Err(Error::NotAnObject) }
        }
        Err(error) if starts.iter().any(|start| value.starts_with(start)) => {
            Err(Error::Malformed(format!("it has invalid JSON ({error})")))
        }
        Err(_) => Err(Error::NotAnObject),
    }
}
