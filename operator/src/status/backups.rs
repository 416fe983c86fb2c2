//! `status.backupServiceStatus` and the condition `BackupHealthy`. Pure.

mod case;
mod change_log;
pub mod failure;
mod health;
pub mod key_drop;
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
use api::decisions::render::Draft;
use api::names::condition::BACKUP_HEALTHY;
use api::names::reason::Reason;
use api::resources::status::{
    BackupServiceStatus, ClusterStatus, Phase, Problem, RecentBackupStatus,
};
use api::sidecar_protocol::{LostBackups, Report};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

pub use self::case::deadline;
pub(crate) use self::change_log::has_just_returned;
use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::sidecar::state::{BackupState, DesiredBackup};

/// Adds what is known of the backups.
pub fn find(draft: &mut Draft, before: &ClusterStatus, seen: &BackupState, now: Timestamp) {
    let (after, known) = (&mut draft.status, before.backup_service_status.as_ref());
    let report = seen.seen.status.as_deref();
    let backup = match &seen.wanted {
        DesiredBackup::Valid(backup) => backup,
        DesiredBackup::Invalid(message) => {
            return draft.add([Problem::new(Reason::InvalidPolicy, message)]);
        }
        DesiredBackup::Nothing => {
            after.backup_service_status = None;
            let records = after.records_mut();
            (records.stored_revision, records.backup_failure, records.backups_lost) =
                (None, None, None);
            (records.has_diverged, records.volume_lost) = (false, seen.volume_lost);
            records.auth_revision = None;
            return;
        }
    };
    let suspended = backup.policy.suspend || after.phase == Some(Phase::Hibernated);
    after.backup_service_status = service(report, known)
        .map(|status| protection::only_wanted(backup, BackupServiceStatus { suspended, ..status }));
    note_first(after);
    if let Some(report) = report {
        if let Some(key_drop) = &report.key_drop {
            after.records_mut().key_drop = Some(key_drop.later.id.clone());
        }
        if !report.unlisted {
            after.records_mut().has_diverged = report.diverged.is_some();
        }
        proof::note_stored(after, report);
        let seen = report.seen_users.as_ref();
        if let Some(seen) = seen.filter(|it| Some(&it.etcd_cluster_id) == after.cluster_id.as_ref())
        {
            after.records_mut().auth_revision = Some(seen.revision);
        }
        failure::forget_refuted(after, report);
    }
    let verdict = case::verdict(&backup.policy, seen, after, before, now);
    if let Some(report) = report {
        failure::remember(after, report, &verdict);
    }
    limit_range(after, known, &verdict);
    if !verdict.is_undecided {
        after.records_mut().volume_lost = seen.volume_lost;
    }
    if let Some(report) = report.filter(|_| !verdict.is_undecided) {
        let loss = recent_loss(report, now);
        after.records_mut().backups_lost = loss.map(|loss| seconds(loss.noticed));
        draft.add(loss.map(disappeared));
    } else {
        draft.add(
            before
                .problem(Reason::BackupsDisappeared)
                .map(|it| Problem::new(it.reason, &it.message)),
        );
    }
    if verdict.is_undecided {
        draft.keep(before, BACKUP_HEALTHY);
    } else {
        health::find(draft, verdict.problems, backup, seen, now);
    }
    let is_healthy = draft.status.problem_of(BACKUP_HEALTHY).is_none();
    if let Some(log) =
        draft.status.backup_service_status.as_mut().and_then(|it| it.change_log.as_mut())
    {
        log.restorable = log.since.clone().filter(|_| is_healthy);
    }
}

fn disappeared(lost: &LostBackups) -> Problem {
    let backups =
        if lost.backups == 1 { "1 backup".to_owned() } else { format!("{} backups", lost.backups) };
    let message = format!(
        "{backups} disappeared from the store shortly before {}: find out what deletes them, such as a lifecycle rule, by \
         docs/rare.md#the-backups-were-deleted",
        seconds(lost.noticed).0
    );
    Problem::new(Reason::BackupsDisappeared, message)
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
        site: before.and_then(|before| before.site),
        copy_site: before.and_then(|before| before.copy_site),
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

/// Removes the start of the restorable range while a problem refutes it.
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

/// The Event for backups that are lost, or healthy again.
pub fn event(before: &ClusterStatus, after: &ClusterStatus) -> Option<ClusterEvent> {
    let (old, new) = (before.records(), after.records());
    let is_new_loss = new.backups_lost.is_some() && new.backups_lost != old.backups_lost
        || new.volume_lost && !old.volume_lost;
    let health = after.conditions.iter().find(|it| it.type_ == BACKUP_HEALTHY)?;
    let note =
        after.problem(Reason::BackupsDisappeared).map_or(&health.message, |it| &it.message).clone();
    let has_recovered =
        before.problem_of(BACKUP_HEALTHY).is_some() && after.problem_of(BACKUP_HEALTHY).is_none();
    let reason = if is_new_loss { Reason::BackupsLost.name() } else { BACKUP_HEALTHY };
    (is_new_loss || has_recovered).then_some(ClusterEvent {
        warning: is_new_loss,
        reason,
        note,
        pod: None,
    })
}
