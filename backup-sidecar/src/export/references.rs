//! The objects that a spec refers to, but that no backup holds.

use std::collections::BTreeSet;

use serde_json::Value;

/// Users choose the keys of these maps, so a key such as `topSecret` is no reference.
const FREE_FORM: [&str; 4] = ["labels", "annotations", "nodeSelector", "matchLabels"];

/// Returns a note that lists the objects that a Cluster's spec refers to, except the exported `secrets`. `None` if
/// there are none.
pub(super) fn missing(spec: &Value, secrets: &[String]) -> Option<String> {
    let mut found = BTreeSet::new();
    collect("", spec, &mut found);
    found.retain(|(kind, name)| {
        *kind != "Secret" || !secrets.iter().any(|exported| exported == name)
    });
    let all: Vec<_> = found.iter().map(|(kind, name)| format!("{kind} {name}")).collect();
    (!all.is_empty()).then(|| {
        format!(
            "the Cluster needs these, and no backup has them, so create any that are missing: {}",
            all.join(", ")
        )
    })
}

/// Adds the kind and the name of each object that `value`, the content of `field`, refers to at any depth. References
/// are recognized by their field names, which also covers the fields of later releases.
fn collect<'a>(field: &str, value: &'a Value, found: &mut BTreeSet<(&'static str, &'a str)>) {
    // A reference is either a string or an object with a `name`.
    let name = value.as_str().or_else(|| value.get("name")?.as_str());
    found.extend(kind(field).zip(name.filter(|name| !name.is_empty())));
    match value {
        Value::Array(items) => {
            for item in items {
                collect(field, item, found);
            }
        }
        Value::Object(fields) if !FREE_FORM.contains(&field) => {
            for (field, value) in fields {
                collect(field, value, found);
            }
        }
        _ => {}
    }
}

/// Returns the kind of object that a field of this name refers to, if any.
fn kind(field: &str) -> Option<&'static str> {
    match field {
        "storageClassName" => Some("StorageClass"),
        "priorityClassName" => Some("PriorityClass"),
        "serviceAccountName" => Some("ServiceAccount"),
        "caConfigMap" | "configMapKeyRef" => Some("ConfigMap"),
        "imagePullSecrets" | "secretKeyRef" => Some("Secret"),
        _ => field.ends_with("Secret").then_some("Secret"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_object_that_is_not_exported_is_named_once() {
        let spec = json!({
            "TLS": {"static": {"member": {"peerSecret": "peers"}, "operatorSecret": "peers"}},
            "auth": {"rootSecret": "admin"},
            "pod": {"imagePullSecrets": [{"name": "pull"}], "labels": {"topSecret": "yes"}},
            "backup": {"pv": {"storageClassName": "fast"}, "serviceAccountName": "backups"},
        });
        let note = missing(&spec, &["admin".to_owned()]).unwrap();
        let all = ": Secret peers, Secret pull, ServiceAccount backups, StorageClass fast";
        assert!(note.ends_with(all), "{note}");
        assert_eq!(missing(&json!({"size": 3}), &[]), None);
    }
}
