//! For tests and benchmarks whose specs name everything that they use.

use serde_json::{Value, json};

/// What is on by default: the path of the parent in the spec, and the field.
pub const DEFAULTS: [(&str, &str); 3] = [("", "TLS"), ("", "storage"), ("/backup", "changeLog")];

/// The spec with `enabled: false` for each of `TLS`, `storage` and `backup.changeLog` that it omits. Release 0.1.2 does
/// not know that field, and would take all three for turned on.
pub fn where_omitted(spec: &Value) -> Value {
    let mut spec = spec.clone();
    for (parent, field) in DEFAULTS {
        if let Some(fields) = spec.pointer_mut(parent).and_then(Value::as_object_mut) {
            let value = fields.entry(field).or_insert(Value::Null);
            if value.is_null() {
                *value = json!({"enabled": false});
            }
        }
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_omitted_is_turned_off_and_no_backups_are_added() {
        let off = json!({"enabled": false});
        assert_eq!(where_omitted(&json!({"TLS": {}})), json!({"TLS": {}, "storage": off}));
        let expected = json!({"TLS": off, "storage": off, "backup": {"changeLog": off}});
        assert_eq!(where_omitted(&json!({"backup": {}})), expected);
    }
}
