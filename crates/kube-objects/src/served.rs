//! The conversions and defaults that the API server applies whenever it reads an object.

use serde_json::{Map, Value};

/// A CRD with more versions stays as it is stored.
const MAX_VERSIONS: usize = 64;

/// Turns a stored object into the one that clients get.
pub(crate) fn convert(object: &mut Value) {
    let text = |name| object.get(name).and_then(Value::as_str).unwrap_or_default();
    match (text("apiVersion"), text("kind")) {
        ("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition") => definition(object),
        ("apps/v1", "StatefulSet") => stateful_set(object),
        ("batch/v1", "Job") => job(object),
        ("v1", "PersistentVolumeClaim") => claim(object),
        ("v1", "Service") => service(object),
        _ => {}
    }
}

/// CRDs are still stored as v1beta1, which no API server has served since 1.22. See
/// `pkg/apis/apiextensions/v1/conversion.go` in k8s.io/apiextensions-apiserver.
fn definition(object: &mut Value) {
    // Each version gets a copy of the shared schema, so a long list would multiply the memory.
    if object.pointer(&format!("/spec/versions/{MAX_VERSIONS}")).is_some() {
        return;
    }
    if let Some(version) = object.get_mut("apiVersion") {
        *version = "apiextensions.k8s.io/v1".into();
    }
    let Some(Value::Object(spec)) = object.get_mut("spec") else { return };
    spec.remove("version");
    if spec.get("preserveUnknownFields") == Some(&Value::Bool(false)) {
        spec.remove("preserveUnknownFields");
    }
    if let Some(Value::Object(conversion)) = spec.get_mut("conversion") {
        rename(conversion, "webhookClientConfig", "clientConfig");
        let webhook = take(conversion, &["clientConfig", "conversionReviewVersions"]);
        if !webhook.is_empty() {
            conversion.insert("webhook".to_owned(), webhook.into());
        }
    }
    rename(spec, "validation", "schema");
    let shared =
        take(spec, &["schema", "subresources", "additionalPrinterColumns", "selectableFields"]);
    for version in items(spec.get_mut("versions")) {
        version.extend(shared.clone());
        for column in items(version.get_mut("additionalPrinterColumns")) {
            rename(column, "JSONPath", "jsonPath");
        }
    }
}

/// Protobuf has no place for the kind of a nested object: <https://issue.k8s.io/87583>.
fn stateful_set(object: &mut Value) {
    for template in items(object.pointer_mut("/spec/volumeClaimTemplates")) {
        template.insert("apiVersion".to_owned(), "v1".into());
        template.insert("kind".to_owned(), "PersistentVolumeClaim".into());
    }
}

/// The default of a Job's labels is applied on reading, because the labels of its pods are generated after defaulting.
fn job(object: &mut Value) {
    if let Some(labels) = object.pointer("/spec/template/metadata/labels").cloned()
        && let Some(Value::Object(metadata)) = object.get_mut("metadata")
    {
        metadata.entry("labels").or_insert(labels);
    }
}

/// A new claim is stored with an empty status.
fn claim(object: &mut Value) {
    if let Some(Value::Object(status)) = object.get_mut("status") {
        status.entry("phase").or_insert("Pending".into());
    }
}

/// Earlier API servers stored this default, although it does not apply.
fn service(object: &mut Value) {
    if let Some(Value::Object(spec)) = object.get_mut("spec")
        && spec.get("type").is_some_and(|it| it == "ExternalName")
    {
        spec.remove("internalTrafficPolicy");
    }
}

fn rename(fields: &mut Map<String, Value>, old: &str, new: &str) {
    if let Some(value) = fields.remove(old) {
        fields.insert(new.to_owned(), value);
    }
}

fn take(fields: &mut Map<String, Value>, names: &[&str]) -> Map<String, Value> {
    names.iter().filter_map(|name| fields.remove_entry(*name)).collect()
}

fn items(list: Option<&mut Value>) -> impl Iterator<Item = &mut Map<String, Value>> {
    list.and_then(Value::as_array_mut).into_iter().flatten().filter_map(Value::as_object_mut)
}
