//! Puts the judge's verdict into the words of the condition `BackupHealthy`. Pure.

use api::decisions::recoverability::Gap;
use api::names::condition::{self, reason, status};
use api::resources::status::{ClusterStatus, Phase};
use api::sidecar_protocol::store_identity;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::case::deadline;
use crate::k8s::seconds;
use crate::observe::backups::divergence::RUNBOOK;
use crate::sidecar::state::BackupState;
use crate::spec::backup::ValidatedBackup;

/// What the condition says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCondition {
    /// True, False or Unknown.
    pub status: &'static str,
    /// CamelCase.
    pub reason: String,
    /// A sentence. It names times and not ages, so that it changes only when something happens.
    pub message: String,
}

/// The condition names the first problem. `BackupTooOld` takes its place, and names it as the cause.
pub(super) fn of(
    mut problems: Vec<Gap>,
    backup: &ValidatedBackup,
    state: &BackupState,
    cluster: &ClusterStatus,
    now: Timestamp,
) -> BackupCondition {
    let known = cluster.backup_service_status.as_ref();
    let last = known.and_then(|known| known.last_success.as_ref());
    let age = last.map_or_else(
        || "no backup has been stored yet".into(),
        |last| format!("the last good backup is from {}", last.0),
    );
    let is_hibernated = cluster.phase == Some(Phase::Hibernated);
    let too_old = problems
        .extract_if(.., |gap| gap.problem.reason == reason::BACKUP_TOO_OLD)
        .next()
        .map(of_gap);
    let first = problems.into_iter().next().map(|gap| with_way_to_room(of_gap(gap), backup));
    let (status, reason, message) = match (first, too_old) {
        (Some(first), _) if first.reason == reason::HISTORY_DIVERGED => {
            return with_note(
                first,
                Some(&format!("restore the history that you want to keep: see {RUNBOOK}")),
            );
        }
        (Some(first), _) if is_hibernated || state.lasting_error().is_some() => return first,
        (Some(first), Some(old)) => {
            (old.status, reason::BACKUP_TOO_OLD, format!("{}: {}", old.message, first.message))
        }
        // The last backup may not be a good one.
        (Some(first), None) if first.reason == reason::NOT_RECOVERABLE => return first,
        (Some(first), None) => return with_note(first, Some(&age)),
        (None, Some(old)) => return old,
        _ if is_of_another_store(state, backup) => {
            let message = "the store has changed, and the sidecar has not listed the new one yet";
            (status::UNKNOWN, reason::NO_BACKUP_YET, message.into())
        }
        _ if is_hibernated => {
            (status::TRUE, reason::HIBERNATED, format!("no member is running; {age}"))
        }
        _ if backup.policy.suspend => {
            let message =
                format!("spec.backup.suspend is true, so no scheduled backups are taken; {age}");
            (status::TRUE, reason::SUSPENDED, message)
        }
        _ if last.is_none() => {
            (status::UNKNOWN, reason::NO_BACKUP_YET, "waiting for the first backup".into())
        }
        _ if deadline(state, known).is_some_and(|deadline| now > deadline) => {
            let message = format!("waiting for the first backup since the suspension; {age}");
            (status::UNKNOWN, reason::NO_BACKUP_YET, message)
        }
        _ => (status::TRUE, reason::BACKED_UP, age),
    };
    BackupCondition { status, reason: reason.to_owned(), message }
}

/// The last report stays until a sidecar with the new policy answers.
fn is_of_another_store(state: &BackupState, backup: &ValidatedBackup) -> bool {
    state.seen.backups.as_ref().is_some_and(|list| list.store != store_identity(&backup.store))
}

fn of_gap(Gap { problem, .. }: Gap) -> BackupCondition {
    let status =
        if problem.reason == reason::SIDECAR_UNREACHABLE { status::UNKNOWN } else { status::FALSE };
    BackupCondition { status, reason: camel(&problem.reason), message: problem.message }
}

/// A condition's reason has letters and digits only, and the API server refuses others.
fn camel(reason: &str) -> String {
    let word: String = reason.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
    if word.starts_with(|c: char| c.is_ascii_alphabetic()) { word } else { "BackupFailed".into() }
}

/// Adds what makes no present backup worse, such as a volume that cannot grow.
pub(super) fn with_note(health: BackupCondition, note: Option<&str>) -> BackupCondition {
    let Some(note) = note else { return health };
    BackupCondition { message: format!("{}; {note}", health.message), ..health }
}

/// Names the fields that make room in a full store. Only more room always helps, because retention deletes neither
/// kept backups nor what the change log needs.
fn with_way_to_room(why: BackupCondition, backup: &ValidatedBackup) -> BackupCondition {
    if why.reason != "Full" {
        return why;
    }
    let more = match backup.volume {
        Some(_) => "raise spec.backup.pv.volumeSizeInMB or move spec.backup to a bucket",
        None => "raise the bucket's quota",
    };
    let policy = &backup.policy;
    let log = if policy.change_log().is_some() { " and changeLog.keep" } else { "" };
    let copy = match &policy.copy {
        Some(copy) if copy.retention.is_none() => {
            " (set copy.retention first, or the copy loses the same backups)"
        }
        _ => "",
    };
    let advice = format!(
        "to make room, {more}, or lower maxBackups, retention{log}{copy} and set keep: false on Backups that you no \
         longer need"
    );
    with_note(why, Some(&advice))
}

pub(super) fn unhealthy(reason: &str, message: String) -> BackupCondition {
    BackupCondition { status: status::FALSE, reason: reason.to_owned(), message }
}

pub(super) fn condition_of(
    health: BackupCondition,
    before: Option<&Condition>,
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let same = before.filter(|before| before.status == health.status);
    Condition {
        type_: condition::BACKUP_HEALTHY.into(),
        status: health.status.into(),
        reason: health.reason,
        message: health.message,
        observed_generation: generation,
        last_transition_time: same
            .map_or_else(|| seconds(now), |same| same.last_transition_time.clone()),
    }
}
