//! The conditions of a `Backup` and of an `EtcdRestore`, which follow from their phases. Pure.

use api::decisions::render::{condition, stamp};
use api::names::condition::status::{FALSE, TRUE};
use api::names::condition::{LOST, READY, RECONCILING, STALLED};
use api::resources::{
    Backup, BackupPhase, BackupStatus, EtcdRestore, EtcdRestorePhase, EtcdRestoreStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The conditions that follow from the phase of an `EtcdRestore`.
pub fn of_restore(
    request: &EtcdRestore,
    new: &EtcdRestoreStatus,
    now: Timestamp,
) -> Vec<Condition> {
    let before = request.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let phase = new.phase.unwrap_or(EtcdRestorePhase::Pending);
    let derived: &[_] = match phase {
        EtcdRestorePhase::Succeeded => &[(READY, TRUE)],
        EtcdRestorePhase::Failed => &[(READY, FALSE), (STALLED, TRUE)],
        // A GitOps tool must not wait for it, and True would say that data was restored.
        EtcdRestorePhase::Skipped => &[],
        _ => &[(READY, FALSE), (RECONCILING, TRUE)],
    };
    let message = new.message.as_deref().unwrap_or_default();
    let all =
        derived.iter().map(|(type_, status)| condition(type_, status, phase.as_str(), message));
    all.map(|it| stamp(it, before, request.metadata.generation, now)).collect()
}

/// The status of a `Backup` with the conditions that follow from its phase.
pub fn of_backup(backup: &Backup, new: BackupStatus, now: Timestamp) -> BackupStatus {
    let generation = backup.metadata.generation;
    let before = backup.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let phase = new.phase.unwrap_or(BackupPhase::Pending);
    let derived: &[_] = match phase {
        BackupPhase::Stored | BackupPhase::Verified | BackupPhase::Proven => &[(READY, TRUE)],
        BackupPhase::Failed if new.conditions.iter().any(|it| it.type_ == LOST) => {
            &[(READY, FALSE), (STALLED, TRUE), (LOST, TRUE)]
        }
        BackupPhase::Failed => &[(READY, FALSE), (STALLED, TRUE)],
        BackupPhase::Pending | BackupPhase::Uploading | BackupPhase::Unknown => {
            &[(READY, FALSE), (RECONCILING, TRUE)]
        }
    };
    let message = new.message.as_deref().unwrap_or_default();
    let all =
        derived.iter().map(|(type_, status)| condition(type_, status, phase.as_str(), message));
    let conditions = all.map(|it| stamp(it, before, generation, now)).collect();
    BackupStatus { conditions, observed_generation: generation, ..new }
}

/// Whether a `Backup` has this status already, apart from the conditions. They are derived from the rest when the
/// status is written.
pub fn has_status(backup: &Backup, status: &BackupStatus) -> bool {
    let bare = |status: &BackupStatus| BackupStatus {
        conditions: Vec::new(),
        observed_generation: None,
        ..status.clone()
    };
    backup.status.as_ref().is_some_and(|before| bare(before) == bare(status))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW: &str = "2026-11-24T03:00:00Z";

    #[test]
    fn a_backup_is_ready_once_it_is_stored_and_its_conditions_need_no_second_write() {
        let backup = |phase: &str| -> Backup {
            serde_json::from_value(json!({
                "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup",
                "metadata": {"name": "now", "generation": 1}, "spec": {"clusterName": "orders"},
                "status": {"phase": phase, "message": "why"},
            }))
            .unwrap()
        };
        for (phase, expected) in [
            ("Pending", "Ready=False Reconciling=True"),
            ("Uploading", "Ready=False Reconciling=True"),
            ("Stored", "Ready=True"),
            ("Failed", "Ready=False Stalled=True"),
        ] {
            let before = backup(phase);
            let status = before.status.clone().unwrap();
            let after = of_backup(&before, status.clone(), NOW.parse().unwrap());
            let all = after.conditions.iter().map(|it| format!("{}={}", it.type_, it.status));
            assert_eq!(all.collect::<Vec<_>>().join(" "), expected);
            assert_eq!(after.observed_generation, Some(1));
            assert!(has_status(&Backup { status: Some(after), ..before }, &status));
        }
    }
}
