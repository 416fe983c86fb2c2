//! A value that Kubernetes has stored.

use kube_objects::{Metadata, Names, Namespaces, decode, display, is_being_deleted};
use serde_json::Value;

pub(super) fn run(input: &[u8]) {
    let (shown, is_marked) = (display(input), is_being_deleted(input));
    Names::new("/registry", Namespaces::All).unwrap().add_definition(input);
    let metadata = Metadata::read(input);
    assert!(metadata.is_none() || input.starts_with(b"k8s\0") || input.starts_with(b"{"));
    let Ok(mut object) = decode(input) else {
        assert!(shown.starts_with("# ") && shown.lines().count() == 1, "not a note: {shown}");
        return;
    };
    let deletion = object.json.pointer("/metadata/deletionTimestamp");
    // Go writes no escapes into the name of that field.
    let has_escapes = input.windows(2).any(|it| it == br"\u");
    assert!(is_marked == deletion.is_some_and(Value::is_string) || has_escapes);
    // Protobuf may have a field twice, and the two parsers may then pick different ones.
    if let Some(metadata) = metadata.filter(|_| input.starts_with(b"{")) {
        let text = |pointer| object.json.pointer(pointer).and_then(Value::as_str);
        assert_eq!(metadata.identity.uid, text("/metadata/uid").unwrap_or_default());
        assert_eq!(metadata.namespace, text("/metadata/namespace").unwrap_or_default());
    }
    object.set_revision(7);
    let yaml = object.to_yaml().unwrap();
    let comments = yaml.lines().take_while(|line| line.starts_with("# unknown field "));
    assert_eq!(comments.count(), object.unknown.len());
    if is_comparable(&object.json, 0) {
        let read: Value = serde_saphyr::from_str(&yaml).unwrap();
        assert_eq!(read, object.json, "the YAML means something else:\n{yaml}");
    }
    object.prepare_for_apply();
    assert_eq!(object.json.pointer("/metadata/deletionTimestamp"), None);
    let place = object.place_for_apply();
    object.remove_token();
    assert_eq!(object.place_for_apply(), place);
}

/// The YAML parser limits the depth, and reads `1.0` as an integer.
fn is_comparable(value: &Value, depth: usize) -> bool {
    let inner = |value| is_comparable(value, depth + 1);
    match value {
        _ if depth > 32 => false,
        Value::Array(values) => values.iter().all(inner),
        Value::Object(fields) => fields.values().all(inner),
        other => !other.is_f64(),
    }
}
