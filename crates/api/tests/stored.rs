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

#[test]
fn what_the_conditions_of_0_1_2_remember_is_migrated() {
    let (_, mut stored) = objects().find(|(release, _)| *release == "2170df61").unwrap();
    stored["status"]["records"] = serde_json::json!({});
    let time = "2026-11-24T03:00:00Z";
    let condition = |(type_, status, reason): (&str, &str, &str)| serde_json::json!({"type": type_, "status": status, "reason": reason, "message": "why", "observedGeneration": 7, "lastTransitionTime": time});
    let mut read = |conditions: &[(&str, &str, &str)]| {
        stored["status"]["conditions"] = conditions.iter().copied().map(condition).collect();
        serde_json::from_value::<Cluster>(stored.clone()).unwrap().status.unwrap()
    };
    let well = read(&[
        ("AuthReady", "True", "SecretRead"),
        ("BackupHealthy", "True", "BackedUp"),
        ("Available", "False", "Hibernated"),
    ]);
    let records = well.records();
    assert!(
        well.problems.is_empty()
            && !records.is_authenticated
            && !records.has_diverged
            && !records.is_comparing
    );
    assert!(!read(&[("LaterData", "True", "OtherData")]).records().is_comparing);
    let volumes =
        read(&[("LaterData", "True", "LaterVolumes"), ("Rebuildable", "False", "RebuildAtRisk")]);
    assert!(volumes.records().is_comparing);
    assert_eq!(
        volumes.problems.iter().map(|it| it.reason.name()).collect::<Vec<_>>(),
        ["LaterBackups"]
    );

    let status = read(&[
        ("AuthReady", "True", "AuthEnabled"),
        ("BackupHealthy", "False", "HistoryDiverged"),
        ("LaterData", "True", "LaterBackups"),
        ("Recovering", "True", "Restoring"),
        ("Rebuildable", "True", "SpecFitsBackup"),
        ("Ready", "True", "QuorumHealthy"),
        ("Stalled", "True", "Healing"),
    ]);
    let records = status.records();
    assert!(records.is_authenticated && records.has_diverged && records.is_comparing);
    assert_eq!(records.recovering_since.unwrap().0.to_string(), time);
    assert_eq!((records.ready_generation, records.rebuildable_generation), (Some(7), Some(7)));
    let reasons: Vec<_> = status.problems.iter().map(|it| it.reason.name()).collect();
    assert_eq!(reasons, ["HistoryDiverged", "LaterBackups", "Healing"]);

    let mut current = serde_json::to_value(&status).unwrap();
    current["records"] = serde_json::json!({"lease": "etcd-operator/etcd-operator"});
    current["problems"] = serde_json::json!([]);
    let current: api::resources::status::ClusterStatus = serde_json::from_value(current).unwrap();
    assert!(
        current.problems.is_empty() && !current.records().is_comparing,
        "only an earlier release's status is migrated"
    );
}
