//! What each release has stored in Clusters, Backups and `EtcdRestores` is read, and written back without loss.
//!
//! The samples in `stored` were generated from the CRDs of the commit in their name, and not taken from a running
//! cluster. Each has the fields and enum values that its release added, and those that its schema required beside them.
//! They cover each status, and the spec of Backups and `EtcdRestores`. The values are made up, and their combination need
//! not make sense. Never edit a sample.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test stops where it fails"
)]

use api::resources::{Backup, Cluster, EtcdRestore};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

const SAMPLES: [(&str, &str); 7] = [
    ("dbf227e", include_str!("stored/dbf227e.jsonl")),
    // Migrations and hibernations.
    ("eb27553c", include_str!("stored/eb27553c.jsonl")),
    // Drills and EtcdRestores.
    ("dfdbd306", include_str!("stored/dfdbd306.jsonl")),
    // `status.records`.
    ("28d06b8e", include_str!("stored/28d06b8e.jsonl")),
    // Members' modes.
    ("23fa460c", include_str!("stored/23fa460c.jsonl")),
    // Recoveries and lost changes.
    ("eb67677e", include_str!("stored/eb67677e.jsonl")),
    // Questions and failed joins.
    ("2170df61", include_str!("stored/2170df61.jsonl")),
];

/// Each sample, with its release.
fn objects() -> impl Iterator<Item = (&'static str, Value)> {
    SAMPLES.into_iter().flat_map(|(release, text)| {
        text.lines().map(move |line| (release, serde_json::from_str(line).unwrap()))
    })
}

fn rewritten<T: Serialize + DeserializeOwned>(stored: &Value) -> serde_json::Result<Value> {
    serde_json::to_value(T::deserialize(stored)?)
}

/// The paths at which `written` lacks what `stored` has. It may have defaults besides.
fn losses(path: &str, stored: &Value, written: &Value) -> Vec<String> {
    match stored {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, value)| losses(&format!("{path}.{name}"), value, &written[name]))
            .collect(),
        Value::Array(items) => (0..items.len())
            .flat_map(|index| losses(&format!("{path}[{index}]"), &items[index], &written[index]))
            .collect(),
        _ if stored == written => Vec::new(),
        _ => vec![format!("{path}: {stored} became {written}")],
    }
}

#[test]
fn every_stored_field_is_written_back() {
    for (release, stored) in objects() {
        let written = match stored["kind"].as_str().unwrap() {
            "Cluster" => rewritten::<Cluster>(&stored),
            "Backup" => rewritten::<Backup>(&stored),
            "EtcdRestore" => rewritten::<EtcdRestore>(&stored),
            other => panic!("{release} has the unknown kind {other}"),
        };
        let written = written.unwrap_or_else(|error| panic!("{release}: {error}: {stored}"));
        assert_eq!(losses("", &stored, &written), [""; 0], "{release}");
    }
}
