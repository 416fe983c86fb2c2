//! `status.backupServiceStatus` and the condition `BackupHealthy`. Pure.

mod case;
mod change_log;
pub mod failure;
mod health;
pub mod key_drop;
mod lost;
#[cfg(test)]
mod lost_tests;
pub mod proof;
#[cfg(test)]
mod proof_tests;
pub mod protection;
#[cfg(test)]
mod restart_tests;
#[cfg(test)]
pub(crate) mod tests;

use api::decisions::recoverability::{Recoverability, recent_loss};
use api::names::condition::{self, reason, status};
use api::resources::status::{BackupServiceStatus, ClusterStatus, Phase, RecentBackupStatus};
use api::sidecar_protocol::Report;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

pub use self::case::deadline;
pub(crate) use self::change_log::has_just_returned;
use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::status::backups::health::{condition_of, unhealthy, with_note};

/// This status with what is known of the backups.
#[must_use]
pub fn with_backups(
    mut after: ClusterStatus,
    before: &ClusterStatus,
    seen: &BackupState,
    now: Timestamp,
) -> ClusterStatus {
    let known = before.backup_service_status.as_ref();
    let old = before.conditions.iter().find(|other| other.type_ == condition::BACKUP_HEALTHY);
    let report = seen.seen.status.as_deref();
    let loss = report
        .and_then(|report| recent_loss(report, now))
        .filter(|_| matches!(seen.wanted, DesiredBackup::Valid(_)));
    let records = after.records_mut();
    (records.backups_lost, records.volume_lost) =
        (loss.map(|loss| seconds(loss.noticed)), seen.volume_lost);
    let health = match &seen.wanted {
        DesiredBackup::Nothing => {
            after.backup_service_status = None;
            after.records_mut().stored_revision = None;
            after.records_mut().backup_failure = None;
            return after;
        }
        DesiredBackup::Invalid(message) => {
            after.backup_service_status = known.cloned();
            Some(unhealthy(reason::INVALID_POLICY, message.clone()))
        }
        DesiredBackup::Valid(backup) => {
            let is_hibernated = after.phase == Some(Phase::Hibernated);
            let suspended = backup.policy.suspend || is_hibernated;
            after.backup_service_status = service(report, known).map(|status| {
                protection::only_wanted(backup, BackupServiceStatus { suspended, ..status })
            });
            note_first(&mut after);
            if let Some(report) = report {
                if let Some(key_drop) = &report.key_drop {
                    after.records_mut().key_drop = Some(key_drop.later.id.clone());
                }
                proof::note_stored(&mut after, report);
                failure::forget_refuted(&mut after, report);
            }
            let verdict = case::verdict(&backup.policy, seen, &after, old, now);
            if let Some(report) = report {
                failure::remember(&mut after, report, &verdict);
            }
            limit_range(&mut after, known, &verdict);
            let health = (!verdict.is_undecided)
                .then(|| health::of(verdict.problems, backup, seen, &after, now));
            let pending = report.and_then(proof::pending);
            let queued = report.and_then(|it| change_log::queue_note(it.log.as_ref()?));
            let health = health.map(|health| {
                let is_healthy = health.status == status::TRUE;
                with_note(health, if is_healthy { pending.as_deref() } else { queued })
            });
            let paused = report.is_some_and(|it| it.is_log_paused).then_some(change_log::PAUSED);
            let health = health.map(|health| with_note(health, paused));
            let health = health.map(|health| with_note(health, loss.map(lost::note).as_deref()));
            health.map(|health| with_note(health, seen.shortage.as_deref()))
        }
    };
    if health.is_none() {
        // They belong to the message that stays.
        let (old, new) = (before.records(), after.records_mut());
        (new.backups_lost, new.volume_lost) = (old.backups_lost, old.volume_lost);
    }
    let generation = after.observed_generation;
    after.conditions.extend(match health {
        Some(health) => Some(condition_of(health, old, generation, now)),
        None => old.cloned(),
    });
    after
}

/// The sidecar's report in the form of the status. Without a report the status stays.
fn service(
    status: Option<&Report>,
    before: Option<&BackupServiceStatus>,
) -> Option<BackupServiceStatus> {
    let Some(status) = status.filter(|status| !status.unlisted) else { return before.cloned() };
    let count = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    let recent = status.recent_backup.as_ref().map(|recent| RecentBackupStatus {
        creation_time: recent.creation_time.clone(),
        size: recent.size,
        version: recent.version.clone(),
        time_took_in_second: count(recent.time_took_in_second),
        id: recent.id.clone(),
        revision: recent.revision,
    });
    Some(BackupServiceStatus {
        recent_backup: recent,
        backups: count(status.backups),
        backup_size: status.backup_size,
        last_success: last_success(status, before),
        next: status.next.map(seconds),
        suspended: false,
        earlier_backups: count(status.earlier_backups),
        change_log: status
            .log
            .as_ref()
            .map(|log| change_log::status(log, before.and_then(|it| it.change_log.as_ref()))),
        keys: protection::keys(status, before),
        copy: protection::copy(status, before),
        final_backup: before.and_then(|before| before.final_backup.clone()),
    })
}

/// Records the first backup. Once a restored cluster has one, it no longer needs that of its source.
fn note_first(after: &mut ClusterStatus) {
    let service = after.backup_service_status.as_ref();
    let is_stored = match crate::spec::in_place::undone(after) {
        Some(undone) => {
            let recent = service.and_then(|it| it.recent_backup.as_ref());
            recent.is_some_and(|recent| recent.revision > undone)
        }
        None => service.is_some_and(|it| it.recent_backup.is_some() || it.backups > 0),
    };
    if let Some(last) = after.last_restore.as_mut().filter(|_| is_stored) {
        last.backed_up = true;
    }
    if let Some(id) = service.and_then(|it| Some(it.recent_backup.as_ref()?.id.clone())) {
        after.records_mut().first_backup.get_or_insert(id);
    }
}

/// A restarted sidecar has forgotten the attempts that found nothing new. So the time of the last success never goes
/// back while the newest backup is the same.
fn last_success(status: &Report, before: Option<&BackupServiceStatus>) -> Option<Time> {
    let last = status.last_success.map(seconds)?;
    let newest = status.recent_backup.as_ref().map(|recent| &recent.id);
    let is_same = |before: &&BackupServiceStatus| {
        newest.is_some() && before.recent_backup.as_ref().map(|recent| &recent.id) == newest
    };
    let known = before.filter(is_same).and_then(|before| before.last_success.clone());
    Some(known.filter(|known| known.0 > last.0).unwrap_or(last))
}

/// Empties the column RESTORABLE while a problem refutes it.
fn limit_range(
    after: &mut ClusterStatus,
    before: Option<&BackupServiceStatus>,
    verdict: &Recoverability,
) {
    let was_empty = before.and_then(|it| it.change_log.as_ref()?.since.as_ref()).is_none();
    let is_refuted =
        verdict.problems.iter().any(proof::breaks_range) || verdict.is_undecided && was_empty;
    let log = after.backup_service_status.as_mut().and_then(|it| it.change_log.as_mut());
    if let Some(log) = log.filter(|_| is_refuted) {
        log.since = None;
    }
}

/// The Event for a change of the condition.
pub fn event(before: &ClusterStatus, after: &ClusterStatus) -> Option<ClusterEvent> {
    let find = |status: &ClusterStatus| {
        let mut all = status.conditions.iter();
        all.find(|condition| condition.type_ == condition::BACKUP_HEALTHY).cloned()
    };
    let (old, new) = (before.records(), after.records());
    let is_new_loss = new.backups_lost.is_some() && new.backups_lost != old.backups_lost
        || new.volume_lost && !old.volume_lost;
    let (before, after) = (find(before), find(after)?);
    let is_new = before.as_ref().is_none_or(|before| before.status != after.status);
    let new_event =
        |warning, reason| ClusterEvent { warning, reason, note: after.message.clone(), pod: None };
    if is_new_loss {
        return Some(new_event(true, reason::BACKUPS_LOST));
    }
    match after.status.as_str() {
        status::FALSE if is_new => Some(new_event(true, "BackupUnhealthy")),
        status::TRUE if is_new && before.is_some() => Some(new_event(false, "BackupHealthy")),
        _ => None,
    }
}
