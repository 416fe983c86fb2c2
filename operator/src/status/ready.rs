//! The conditions `Ready`, `Reconciling` and `Stalled`, which `kubectl wait`, Helm and Flux use. They have the
//! meaning that the library kstatus defines, and follow from the other conditions. Pure.

use api::condition::{self, reason, status};
use api::current::ClusterStatus;
use api::v1beta1::{
    Backup, BackupPhase, BackupStatus, EtcdRestore, EtcdRestorePhase, EtcdRestoreStatus, Phase,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::status::conditions::since;

/// Default of `progressDeadlineSeconds` of a Deployment.
const PROGRESS_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// What a condition says about the way to the spec. [`first`] chooses the one that is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    /// Something is missing that may still appear, such as a Secret or room in a quota.
    Waiting,
    /// The operator or Kubernetes works on the change.
    Working,
    /// The user has to change something.
    Stopped,
}

/// Adds the three conditions to the status of a cluster whose spec has this size.
#[must_use]
pub fn with_ready(
    mut after: ClusterStatus,
    before: &ClusterStatus,
    size: i32,
    now: Timestamp,
) -> ClusterStatus {
    let generation = after.observed_generation;
    let is_ready = |it: &Condition| (&*it.type_, &*it.status) == (condition::READY, status::TRUE);
    let was_ready =
        before.conditions.iter().any(|it| is_ready(it) && it.observed_generation == generation);
    let has_size = after.reached_size == size;
    let was_ready = was_ready && after.phase != Some(Phase::Failed);
    let mut derived = derived_conditions(&after.conditions, was_ready, has_size, now);
    let is_asleep =
        |it: &Condition| it.type_ == condition::AVAILABLE && it.reason == reason::HIBERNATED;
    let is_paused_asleep =
        after.phase == Some(Phase::Paused) && after.conditions.iter().any(is_asleep);
    if after.phase == Some(Phase::Hibernated) || is_paused_asleep {
        // Helm and Flux wait for as long as `Ready` is False, and True would say that the cluster serves.
        derived.retain(|(type_, ..)| *type_ != condition::READY);
    }
    let new = derived.into_iter().map(|(type_, status, because)| Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        observed_generation: generation,
        last_transition_time: since(type_, status, &before.conditions, now),
        ..because.clone()
    });
    let new: Vec<Condition> = new.collect();
    after.conditions.extend(new);
    after
}

/// Type and status of a new condition, and the condition that is its reason.
type DerivedCondition<'a> = (&'static str, &'static str, &'a Condition);

/// `was_ready`: the cluster was ready for the same generation of the spec.
fn derived_conditions(
    all: &[Condition],
    was_ready: bool,
    has_size: bool,
    now: Timestamp,
) -> Vec<DerivedCondition<'_>> {
    let find = |type_: &str| all.iter().find(|one| one.type_ == type_);
    let Some(available) = find(condition::AVAILABLE) else { return Vec::new() };
    let is_of_members = |one: &&Condition| one.type_ != condition::BACKUP_HEALTHY;
    let of_members = first(all.iter().filter(is_of_members));
    let serves = available.status == status::TRUE;
    let ready = if serves && has_size && (was_ready || of_members.is_none()) {
        (condition::READY, status::TRUE, available)
    } else {
        let degraded = find(condition::DEGRADED).filter(|it| it.status == status::TRUE);
        let idle = find(condition::PROGRESSING).filter(|it| it.reason != reason::AS_SPECIFIED);
        let because = of_members.map(|(_, one)| one).or(degraded).or(idle).unwrap_or(available);
        (condition::READY, status::FALSE, because)
    };
    let progress = first(all.iter()).map(|(progress, one)| {
        let waited = now.duration_since(one.last_transition_time.0);
        let is_stopped = progress == Progress::Stopped
            || progress == Progress::Waiting && waited >= PROGRESS_DEADLINE;
        let type_ = if is_stopped { condition::STALLED } else { condition::RECONCILING };
        (type_, status::TRUE, one)
    });
    [ready].into_iter().chain(progress).collect()
}

/// A cause that only the user can end outranks any that waits or works. Of those that wait, the oldest stalls first.
fn first<'a>(all: impl Iterator<Item = &'a Condition>) -> Option<(Progress, &'a Condition)> {
    let mut all: Vec<_> = all.filter_map(|one| Some((progress(one)?, one))).collect();
    if all.iter().any(|(progress, one)| *progress == Progress::Stopped && is_lasting(one)) {
        all.retain(|(progress, _)| *progress == Progress::Stopped);
    }
    all.into_iter().min_by_key(|(progress, one)| {
        (*progress, (*progress == Progress::Waiting).then_some(one.last_transition_time.0))
    })
}

/// Whether a stop remains after everything that the cluster waits for or works on.
fn is_lasting(stop: &Condition) -> bool {
    // These may only repeat that a Secret is missing.
    let echoes = [reason::WAITING, reason::AUTH_REQUIRED, reason::QUORUM_LOST];
    // The replacement of a member or the running upgrade may end these.
    let passing = [reason::CORRUPT, reason::VOLUME_GOING, reason::VERSION_CHANGE];
    !echoes.contains(&stop.reason.as_str()) && !passing.contains(&stop.reason.as_str())
}

/// The progress that a condition stands for. `None` if the condition is good, or becomes so without any change.
fn progress(of: &Condition) -> Option<Progress> {
    use condition::{
        AUTH_READY, BACKUP_HEALTHY, DEGRADED, PROGRESSING, STORAGE_READY, TLS_READY, UNRECOVERABLE,
        UNSUPPORTED_FIELD, UNSUPPORTED_VERSION,
    };
    use reason::{
        APPROVAL_REQUIRED, AS_SPECIFIED, CORRUPT, FAILED_CREATE, FREEZE_TIMED_OUT, HIBERNATED,
        INVALID_POLICY, KUBERNETES_REFUSED, LAST_BACKUP_MISSING, NAME_CLASH, NO_BACKUP_POLICY,
        NO_QUORUM, PAUSED, RESTORE_FAILS, RESTORE_STORE_FAILS, VOLUME_GROWING, VOLUME_NOT_KEPT,
        VOLUME_PENDING, VOLUMES_CHANGING,
    };
    let progress = match (&*of.type_, &*of.status, &*of.reason) {
        (PROGRESSING, status::FALSE, AS_SPECIFIED | HIBERNATED | PAUSED | NO_QUORUM) => {
            return None;
        }
        (PROGRESSING, status::FALSE, RESTORE_STORE_FAILS | RESTORE_FAILS)
        | (DEGRADED, status::TRUE, FAILED_CREATE | KUBERNETES_REFUSED)
        | (STORAGE_READY, status::FALSE, VOLUME_PENDING)
        | (TLS_READY | AUTH_READY, status::FALSE, _)
            if of.reason != APPROVAL_REQUIRED =>
        {
            Progress::Waiting
        }
        (PROGRESSING, status::TRUE, _)
        | (STORAGE_READY, status::FALSE, VOLUME_GROWING | VOLUME_NOT_KEPT | VOLUMES_CHANGING) => {
            Progress::Working
        }
        (PROGRESSING | STORAGE_READY | TLS_READY, status::FALSE, _)
        | (UNRECOVERABLE | UNSUPPORTED_FIELD | UNSUPPORTED_VERSION, status::TRUE, _)
        | (
            DEGRADED,
            status::TRUE,
            NAME_CLASH | CORRUPT | FREEZE_TIMED_OUT | NO_BACKUP_POLICY | LAST_BACKUP_MISSING,
        )
        | (BACKUP_HEALTHY, status::FALSE, INVALID_POLICY) => Progress::Stopped,
        _ => return None,
    };
    Some(progress)
}

/// The conditions that follow from the phase of an `EtcdRestore`.
pub fn of_restore(
    request: &EtcdRestore,
    new: &EtcdRestoreStatus,
    now: Timestamp,
) -> Vec<Condition> {
    let before = request.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let phase = new.phase.unwrap_or(EtcdRestorePhase::Pending);
    let derived: &[_] = match phase {
        EtcdRestorePhase::Succeeded => &[(condition::READY, status::TRUE)],
        EtcdRestorePhase::Failed => {
            &[(condition::READY, status::FALSE), (condition::STALLED, status::TRUE)]
        }
        // A GitOps tool must not wait for it, and True would say that data was restored.
        EtcdRestorePhase::Skipped => &[],
        _ => &[(condition::READY, status::FALSE), (condition::RECONCILING, status::TRUE)],
    };
    let condition = |&(type_, status): &(&str, &str)| Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: phase.as_str().to_owned(),
        message: new.message.clone().unwrap_or_default(),
        observed_generation: request.metadata.generation,
        last_transition_time: since(type_, status, before, now),
    };
    derived.iter().map(condition).collect()
}

/// The status of a `Backup` with the conditions that follow from its phase.
pub fn of_backup(backup: &Backup, new: BackupStatus, now: Timestamp) -> BackupStatus {
    let generation = backup.metadata.generation;
    let before = backup.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let phase = new.phase.unwrap_or(BackupPhase::Pending);
    let derived: &[_] = match phase {
        BackupPhase::Stored | BackupPhase::Verified | BackupPhase::Proven => {
            &[(condition::READY, status::TRUE)]
        }
        BackupPhase::Failed if new.conditions.iter().any(|it| it.type_ == condition::LOST) => &[
            (condition::READY, status::FALSE),
            (condition::STALLED, status::TRUE),
            (condition::LOST, status::TRUE),
        ],
        BackupPhase::Failed => {
            &[(condition::READY, status::FALSE), (condition::STALLED, status::TRUE)]
        }
        BackupPhase::Pending | BackupPhase::Uploading | BackupPhase::Unknown => {
            &[(condition::READY, status::FALSE), (condition::RECONCILING, status::TRUE)]
        }
    };
    let conditions = derived.iter().map(|&(type_, status)| Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: phase.as_str().to_owned(),
        message: new.message.clone().unwrap_or_default(),
        observed_generation: generation,
        last_transition_time: since(type_, status, before, now),
    });
    BackupStatus { conditions: conditions.collect(), observed_generation: generation, ..new }
}

/// Whether a `Backup` has this status already, apart from the conditions. An older `CustomResourceDefinition` drops
/// the conditions, and must not cause the same write again and again.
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

    /// Parses conditions in the form `Type=Status/Reason`. They are one minute old, and with `!` eleven minutes.
    fn conditions(text: &str) -> Vec<Condition> {
        let one = |text: &str| {
            let (type_, rest) = text.split_once('=').unwrap();
            let (status, rest) = rest.split_once('/').unwrap();
            let minutes = if rest.ends_with('!') { 11 } else { 1 };
            let since = NOW.parse::<Timestamp>().unwrap() - SignedDuration::from_mins(minutes);
            serde_json::from_value(json!({
                "type": type_, "status": status, "reason": rest.trim_end_matches('!'),
                "message": "why", "lastTransitionTime": since, "observedGeneration": 2,
            }))
            .unwrap()
        };
        text.split_whitespace().map(one).collect()
    }

    fn status_with(generation: i64, reached: i32, conditions: Vec<Condition>) -> ClusterStatus {
        let mut status = ClusterStatus::default();
        status.observed_generation = Some(generation);
        status.reached_size = reached;
        status.conditions = conditions;
        status
    }

    /// The conditions that are added to those in `now`, for a cluster of size 3 that had the conditions `before`.
    fn added(before: &str, reached: i32, now: &str) -> String {
        let status = |conditions| status_with(2, reached, conditions);
        let after = status(conditions(now));
        let known = after.conditions.len();
        let after = with_ready(after, &status(conditions(before)), 3, NOW.parse().unwrap());
        let new = after.conditions[known..].iter();
        let new = new.map(|one| format!("{}={}/{}", one.type_, one.status, one.reason));
        new.collect::<Vec<_>>().join(" ")
    }

    const SERVES: &str = "Available=True/QuorumHealthy";
    const SETTLED: &str = "Progressing=False/AsSpecified Degraded=False/MembersHealthy";
    const READY: &str = "Ready=True/QuorumHealthy";

    #[test]
    fn tools_wait_for_a_cluster_that_serves_as_its_spec_says() {
        let fresh = "Available=False/Creating";
        for (situation, before, reached, now, expected) in [
            (
                "the first member starts",
                "",
                0,
                format!("{fresh} Progressing=True/Creating Degraded=False/Creating"),
                "Ready=False/Creating Reconciling=True/Creating",
            ),
            (
                "one of three serves",
                "",
                0,
                format!("{SERVES} Progressing=True/Creating Degraded=False/MembersHealthy"),
                "Ready=False/Creating Reconciling=True/Creating",
            ),
            ("all serve", "", 3, format!("{SERVES} {SETTLED}"), READY),
            (
                "one is lost",
                READY,
                3,
                format!("{SERVES} Progressing=True/Healing Degraded=True/MemberMissing"),
                "Ready=True/QuorumHealthy Reconciling=True/Healing",
            ),
            (
                "one is lost, and the spec was changed",
                "Ready=False/Healing",
                3,
                format!("{SERVES} Progressing=True/Healing Degraded=True/MemberMissing"),
                "Ready=False/Healing Reconciling=True/Healing",
            ),
            (
                "the quorum does not answer",
                READY,
                3,
                "Available=False/NoQuorum Progressing=False/NoQuorum Degraded=True/NoQuorum".into(),
                "Ready=False/NoQuorum",
            ),
            (
                "the database is full",
                READY,
                3,
                "Available=False/NoSpace Progressing=False/AsSpecified Degraded=True/NoSpace"
                    .into(),
                "Ready=False/NoSpace",
            ),
            (
                "the cluster scales up to three",
                READY,
                1,
                format!("{SERVES} Progressing=True/Scaling Degraded=False/MembersHealthy"),
                "Ready=False/Scaling Reconciling=True/Scaling",
            ),
            ("the cluster is paused", "", 3, format!("{SERVES} Progressing=False/Paused"), READY),
            (
                "the cluster was paused before it had its size",
                "",
                1,
                format!("{SERVES} Progressing=False/Paused"),
                "Ready=False/Paused",
            ),
        ] {
            assert_eq!(added(before, reached, &now), expected, "{situation}");
        }
    }

    #[test]
    fn a_missing_object_stalls_the_cluster_after_a_while_and_a_wrong_spec_at_once() {
        let blocked = "Available=False/Waiting Progressing=False/Waiting Degraded=True/Waiting";
        for (situation, now, expected) in [
            (
                "the Secret comes with the cluster",
                format!("{blocked} TLSReady=False/CertificateMissing"),
                "Ready=False/CertificateMissing Reconciling=True/CertificateMissing",
            ),
            (
                "the Secret never came",
                format!("{blocked} TLSReady=False/CertificateMissing!"),
                "Ready=False/CertificateMissing Stalled=True/CertificateMissing",
            ),
            (
                "a quota is spent",
                "Available=False/Creating Progressing=True/Creating Degraded=True/FailedCreate"
                    .into(),
                "Ready=False/FailedCreate Reconciling=True/FailedCreate",
            ),
            (
                "the version cannot be run",
                format!("{blocked} UnsupportedVersion=True/VersionTooOld"),
                "Ready=False/Waiting Stalled=True/Waiting",
            ),
            (
                "the version cannot be reached",
                format!("{SERVES} {SETTLED} UnsupportedVersion=True/VersionChange"),
                "Ready=False/VersionChange Stalled=True/VersionChange",
            ),
            (
                "another upgrade is finished first",
                format!(
                    "{SERVES} Progressing=True/Upgrading UnsupportedVersion=True/VersionChange"
                ),
                "Ready=False/Upgrading Reconciling=True/Upgrading",
            ),
            (
                "an upgrade stopped",
                format!("{SERVES} Progressing=False/UpgradeStopped"),
                "Ready=False/UpgradeStopped Stalled=True/UpgradeStopped",
            ),
            (
                "nothing is left of the data",
                "Available=False/QuorumLost Progressing=False/QuorumLost Degraded=True/QuorumLost \
                 Unrecoverable=True/NoUsableBackup"
                    .into(),
                "Ready=False/QuorumLost Stalled=True/QuorumLost",
            ),
            (
                "a volume grows",
                format!("{SERVES} {SETTLED} StorageReady=False/VolumeGrowing"),
                "Ready=False/VolumeGrowing Reconciling=True/VolumeGrowing",
            ),
            (
                "the backup policy is invalid, and the cluster serves clients",
                format!("{SERVES} {SETTLED} BackupHealthy=False/InvalidPolicy"),
                "Ready=True/QuorumHealthy Stalled=True/InvalidPolicy",
            ),
            (
                "backups fail",
                format!("{SERVES} {SETTLED} BackupHealthy=False/Denied"),
                "Ready=True/QuorumHealthy",
            ),
        ] {
            assert_eq!(added("", 3, &now), expected, "{situation}");
        }
    }

    #[test]
    fn ready_for_an_earlier_spec_is_not_ready_for_this_one() {
        let status = |generation, text: &str| status_with(generation, 3, conditions(text));
        for (generation, expected) in [(2, "True"), (3, "False")] {
            let now = format!("{SERVES} Progressing=True/Healing");
            let after = status(generation, &now);
            let after = with_ready(after, &status(2, READY), 3, NOW.parse().unwrap());
            let ready = after.conditions.iter().find(|one| one.type_ == condition::READY).unwrap();
            assert_eq!(ready.status, expected);
            assert_eq!(ready.observed_generation, Some(generation));
        }
    }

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

    #[test]
    fn a_cause_that_needs_the_user_outranks_any_that_waits() {
        for waits in [
            "Progressing=True/Healing",
            "TLSReady=False/CertificateMissing",
            "StorageReady=False/VolumeGrowing",
        ] {
            for (cause, reason) in [
                ("Degraded=True/NameClash", "NameClash"),
                ("Degraded=True/LastBackupMissing", "LastBackupMissing"),
                ("Unrecoverable=True/NoUsableBackup", "NoUsableBackup"),
                ("BackupHealthy=False/InvalidPolicy", "InvalidPolicy"),
                ("AuthReady=False/SecretUnusable!", "SecretUnusable"),
            ] {
                let found = added(READY, 3, &format!("{SERVES} {waits} {cause}"));
                assert_eq!(found, format!("{READY} Stalled=True/{reason}"), "{waits}");
            }
        }
    }
}
