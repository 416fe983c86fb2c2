//! Manifests are parsed back to the same values, also with fields of later versions.

use std::path::Path;

use serde_json::json;

use super::extensions::{Extensions, Field};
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

/// Together they have every field of [`Extensions`] but `file`.
const RELEASED: [&str; 4] = [
    "archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json",
    "escrowed/v1/shop/kv/0e1f-77/snapshots/20261230T043845Z/manifest-0000000000000001.json",
    "af83306d/v1/shop/kv/restored/snapshots/20261231T015910Z/manifest-000000003b9aca02.json",
    "28d06b8e/v1/_/kv/restored/snapshots/20270101T024837Z/manifest-000000003b9aca02.json",
];

#[test]
fn extensions_are_written_with_the_bytes_that_releases_stored() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../backup-sidecar/tests/golden");
    for path in RELEASED {
        let stored = std::fs::read(golden.join(path)).unwrap();
        let mut manifest = Manifest::from_bytes(path, &stored).unwrap();
        let extensions = Extensions::of(&manifest);
        assert_eq!(extensions.warnings(path), Vec::<String>::new());

        manifest.unknown.retain(|name, _| name == "mac");
        extensions.add_to(&mut manifest);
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
        let manifest = manifest().with_file(&file);
        assert_eq!(serde_json::to_string(&manifest.unknown["file"]).unwrap(), stored);
        assert_eq!(manifest.file(), Some(file));
    }
}

#[test]
fn an_invalid_field_gets_a_warning_and_is_written_back_unchanged() {
    for name in ["attachments", "authRevision", "encryption", "file", "follows", "lineage"] {
        let mut written = manifest();
        written.unknown.insert(name.to_owned(), json!("plum"));
        let stored = written.to_bytes().unwrap();

        let mut read = Manifest::from_bytes("backup 7", &stored).unwrap();
        let extensions = Extensions::of(&read);
        let warnings = extensions.warnings("backup 7");
        let expected = format!("field {name} in the manifest of backup 7");
        assert!(matches!(&warnings[..], [only] if only.contains(&expected)), "{warnings:?}");

        extensions.add_to(&mut read);
        assert_eq!(read.to_bytes().unwrap(), stored);
    }
}

#[test]
fn only_the_encrypted_format_has_a_key_and_it_needs_a_valid_one() {
    let mut manifest = manifest();
    manifest.unknown.insert("encryption".to_owned(), json!({"key": "0123456789abcdef"}));
    assert!(matches!(Extensions::of(&manifest).encryption, Field::Invalid(_)));
    assert_eq!(manifest.encryption(), None);

    manifest.format = ENCRYPTED_FORMAT;
    assert!(Extensions::of(&manifest).is_encrypted());

    manifest.unknown.insert("encryption".to_owned(), json!({"key": 7}));
    let error = Manifest::from_bytes("x", &manifest.to_bytes().unwrap()).unwrap_err();
    assert_eq!(error.reason(), "Damaged");
}
