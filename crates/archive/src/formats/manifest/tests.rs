//! Manifests are parsed back to the same values, also with fields of later versions.

use std::path::Path;

use serde_json::json;

use super::*;
use crate::fixture;

fn manifest() -> Manifest {
    fixture::manifest(0x1e240, "2026-11-22T16:49:06Z")
}

#[test]
fn a_manifest_survives_its_bytes() {
    let bytes = manifest().to_bytes().unwrap();
    assert_eq!(Manifest::from_bytes("x", &bytes), Ok(manifest()));
}

#[test]
fn a_manifest_reads_as_the_format_says() {
    let value: Value = serde_json::from_slice(&manifest().to_bytes().unwrap()).unwrap();
    assert_eq!(value["format"], 1);
    assert_eq!(value["id"], "000000000001e240-20261122T164906Z");
    assert_eq!(value["cluster"]["etcdClusterId"], "00000000000cdf81");
    assert_eq!(value["stored"]["encodings"], json!(["gzip"]));
    assert_eq!(value["reason"], "on-demand");
    assert_eq!(value["started"], "2026-11-22T16:49:06Z");
}

#[test]
fn fields_of_later_versions_are_kept_at_every_level() {
    let mut value = serde_json::to_value(manifest()).unwrap();
    for pointer in ["", "/cluster", "/source", "/raw", "/stored", "/counts", "/members/0"] {
        value.pointer_mut(pointer).unwrap()["later"] = json!({"a": [1, 2.5, "x"]});
    }
    let read = Manifest::from_bytes("x", value.to_string().as_bytes()).unwrap();
    let again: Value = serde_json::from_slice(&read.to_bytes().unwrap()).unwrap();
    assert_eq!(again, value);
}

#[test]
fn an_unknown_format_asks_for_a_newer_version_even_when_nothing_else_fits() {
    let error = Manifest::from_bytes("backup 7", br#"{"format": 2}"#).unwrap_err();
    assert_eq!(
        error.to_string(),
        "backup 7 has format 2, which this version does not support; use a newer version"
    );
}

#[test]
fn a_damaged_manifest_says_what_is_wrong() {
    for (bytes, problem) in [
        ("{", "not valid JSON"),
        ("{}", "has no format field"),
        (r#"{"format": 1}"#, "missing field `id`"),
        (r#"{"format": 1, "id": "../.."}"#, "run `list` to see the IDs"),
    ] {
        let error = Manifest::from_bytes("backup 7", bytes.as_bytes()).unwrap_err();
        assert_eq!(error.reason(), "Damaged");
        assert!(error.to_string().contains(problem), "{bytes}: {error}");
    }
}

#[test]
fn a_reason_of_a_later_version_is_read() {
    let mut value = serde_json::to_value(manifest()).unwrap();
    value["reason"] = json!("before-lunch");
    let read = Manifest::from_bytes("x", value.to_string().as_bytes()).unwrap();
    assert_eq!(read.reason, Reason::Other);
}

/// Together they have every [`Field`] but `file`.
const STORED: [&str; 4] = [
    "archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json",
    "escrowed/v1/shop/kv/0e1f-77/snapshots/20261230T043845Z/manifest-0000000000000001.json",
    "af83306d/v1/shop/kv/restored/snapshots/20261231T015910Z/manifest-000000003b9aca02.json",
    "28d06b8e/v1/_/kv/restored/snapshots/20270101T024837Z/manifest-000000003b9aca02.json",
];

#[test]
fn optional_fields_are_written_with_the_bytes_that_are_stored() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../backup-sidecar/tests/golden");
    for path in STORED {
        let stored = std::fs::read(golden.join(path)).unwrap();
        let mut manifest = Manifest::from_bytes(path, &stored).unwrap();
        assert_eq!(manifest.warnings(path), Vec::<String>::new());
        assert!(manifest.unknown.keys().all(|name| name == "mac"), "{path}");

        manifest.ancestry = manifest.ancestry.into_valid().into();
        manifest.attachments = manifest.attachments.into_valid().into();
        manifest.auth_revision = manifest.auth_revision.into_valid().into();
        manifest.encryption = manifest.encryption.into_valid().into();
        manifest.fingerprints = manifest.fingerprints.into_valid().into();
        manifest.follows = manifest.follows.into_valid().into();
        manifest.lineage = manifest.lineage.into_valid().into();
        assert_eq!(manifest.to_bytes().unwrap(), Bytes::from(stored), "{path}");
    }
}

#[test]
fn an_imported_file_is_written_without_its_default_values() {
    let plain = ImportedFile::new("a", true);
    let full = ImportedFile {
        entry: Some("db".to_owned()),
        has_corrupt_alarm: true,
        warnings: vec!["w".to_owned()],
        ..plain.clone()
    };
    for (file, stored) in [
        (plain, r#"{"hasChecksum":true,"name":"a"}"#),
        (
            full,
            r#"{"entry":"db","hasChecksum":true,"hasCorruptAlarm":true,"name":"a","warnings":["w"]}"#,
        ),
    ] {
        assert_eq!(serde_json::to_string(&Field::new(file.clone())).unwrap(), stored);
        assert_eq!(serde_json::from_str::<Field<_>>(stored).unwrap().valid(), Some(&file));
    }
}

/// Reads a manifest with these values, and checks that it is written back with them.
fn read_with(fields: &[(&str, Value)]) -> Result<Manifest> {
    let mut stored = json!(manifest());
    for (name, value) in fields {
        stored[name] = value.clone();
    }
    let read = Manifest::from_bytes("backup 7", stored.to_string().as_bytes())?;
    assert_eq!(serde_json::from_slice::<Value>(&read.to_bytes()?).unwrap(), stored);
    Ok(read)
}

#[test]
fn an_invalid_field_gets_a_warning_and_is_written_back_unchanged() {
    let names = "ancestry attachments authRevision encryption file fingerprints follows lineage";
    for name in names.split(' ') {
        for value in [json!("plum"), json!(-1), Value::Null] {
            let warnings = read_with(&[(name, value)]).unwrap().warnings("backup 7");
            let expected = format!("field {name} in the manifest of backup 7");
            assert!(matches!(&warnings[..], [only] if only.contains(&expected)), "{warnings:?}");
        }
    }
}

#[test]
fn an_optional_field_keeps_what_a_later_version_has_put_into_it() {
    let ancestry = json!({"firstRevision": 7, "later": [1]});
    let read = read_with(&[("ancestry", ancestry)]).unwrap();
    assert_eq!(read.ancestry.valid().unwrap().first_revision, Some(7));
}

#[test]
fn only_the_encrypted_format_has_a_key_and_it_needs_a_valid_one() {
    let read = |format: u64, key: Value| {
        read_with(&[("format", format.into()), ("encryption", json!({"key": key}))])
    };
    let plain = read(FORMAT, json!("0123456789abcdef")).unwrap();
    assert!(!plain.is_encrypted());
    assert!(plain.warnings("x").concat().contains("format 1 is not encrypted"));
    assert!(read(ENCRYPTED_FORMAT, json!("0123456789abcdef")).unwrap().is_encrypted());
    assert_eq!(read(ENCRYPTED_FORMAT, json!(7)).unwrap_err().reason(), "Damaged");
}
