//! `status.backupServiceStatus` and the condition `BackupHealthy`. Pure.

mod change_log;
mod health;
mod lost;
#[cfg(test)]
mod lost_tests;
pub mod proof;
#[cfg(test)]
mod proof_tests;
pub mod protection;
#[cfg(test)]
pub(crate) mod tests;

use api::condition::{self, reason, status};
use api::current::ClusterStatus;
use api::proof::{Gap, Rule, backup_age};
use api::sidecar::SidecarStatus;
use api::v1beta1::{BackupServiceStatus, Phase, RecentBackupStatus};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

pub(crate) use self::change_log::has_just_returned;
use crate::error::Error;
use crate::k8s::events::ClusterEvent;
use crate::k8s::seconds;
use crate::sidecar::failing::ATTEMPTS;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::sidecar::watch::{SidecarReport, Unreachable};
use crate::spec::backup::ValidatedBackup;
use crate::status::backups::health::{BackupCondition, condition_of, unhealthy};
use crate::status::backups::proof::Verdict;

/// A restarted sidecar is unreachable for seconds, which is not reported.
const SILENCE: SignedDuration = SignedDuration::from_secs(60);
/// The reason of a store without room.
const FULL: &str = "Full";
/// The reason of a backup that has found no member.
const ETCD_UNREACHABLE: &str = "EtcdUnreachable";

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
    let loss = lost::recent(report, now).filter(|_| matches!(seen.wanted, DesiredBackup::Valid(_)));
    let records = after.records_mut();
    (records.backups_lost, records.volume_lost) =
        (loss.map(|loss| seconds(loss.noticed)), seen.volume_lost);
    let health = match &seen.wanted {
        DesiredBackup::Nothing => {
            after.backup_service_status = None;
            after.records_mut().stored_revision = None;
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
                proof::note_stored(&mut after, report);
            }
            let mut facts = proof::facts(&after, backup.policy.suspend);
            facts.known = known_gaps(backup, seen, &after, old, now);
            let verdict = proof::verdict(report, &facts, old, now);
            limit_range(&mut after, known, &verdict);
            let health = judge(backup, seen, &after, verdict, old, now);
            let pending = report.and_then(proof::pending);
            let health = health.map(|health| {
                let is_healthy = health.status == status::TRUE;
                with_note(health, pending.as_deref().filter(|_| is_healthy))
            });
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
    status: Option<&SidecarStatus>,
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
        change_log: status.log.as_ref().map(|log| {
            change_log::status(log, before.and_then(|before| before.change_log.as_ref()))
        }),
        keys: protection::keys(status, before),
        copy: protection::copy(status, before),
        final_backup: before.and_then(|before| before.final_backup.clone()),
    })
}

/// Once a restored cluster has a backup of its own, it needs that of its source no more.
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
}

/// A restarted sidecar has forgotten the attempts that found nothing new. So the time of the last success never goes
/// back while the newest backup is the same.
fn last_success(status: &SidecarStatus, before: Option<&BackupServiceStatus>) -> Option<Time> {
    let last = status.last_success.map(seconds)?;
    let newest = status.recent_backup.as_ref().map(|recent| &recent.id);
    let is_same = |before: &&BackupServiceStatus| {
        newest.is_some() && before.recent_backup.as_ref().map(|recent| &recent.id) == newest
    };
    let known = before.filter(is_same).and_then(|before| before.last_success.clone());
    Some(known.filter(|known| known.0 > last.0).unwrap_or(last))
}

/// Without members there is nothing new to back up, and the sidecar reaches none.
fn hibernated(known: Option<&BackupServiceStatus>) -> BackupCondition {
    let last = known.and_then(|known| known.last_success.as_ref()).map(|time| time.0);
    BackupCondition {
        status: status::TRUE,
        reason: reason::HIBERNATED.into(),
        message: last.map_or_else(
            || "no member is running".into(),
            |last| format!("no member is running; {}", last_good(last)),
        ),
    }
}

/// The gaps for which the operator has its own reasons and limits.
fn known_gaps(
    backup: &ValidatedBackup,
    state: &BackupState,
    after: &ClusterStatus,
    before: Option<&Condition>,
    now: Timestamp,
) -> Vec<Gap> {
    let report = state.seen.status.as_deref();
    let is_hibernated = after.phase == Some(Phase::Hibernated);
    let remedy = if is_hibernated {
        "put it back, or wake the cluster if its members have volumes"
    } else if backup.policy.suspend {
        "backups are suspended, so take one with `kubectl etcd backup`"
    } else {
        "the sidecar is taking another"
    };
    // Without members every backup fails. The store must still be known, because it may have the only copy.
    let is_unlisted = report.is_some_and(|it| it.unlisted);
    let hides_store =
        |why: &BackupCondition| is_unlisted || why.reason == reason::SIDECAR_UNREACHABLE;
    let failed =
        failure(&state.seen, now).filter(|why| !is_hibernated || after.served && hides_store(why));
    // The sidecar has missed nothing while the members were stopped, and needs a moment to find them again.
    let is_stopped = after.hibernation.as_ref().is_some_and(|hibernation| hibernation.ending);
    let was_healthy = before.is_some_and(|condition| condition.status != status::FALSE);
    let is_resuming = was_healthy && (is_stopped || has_just_returned(after, now));
    let failed = failed.filter(|why| !is_resuming || why.reason != ETCD_UNREACHABLE);
    let behind = || {
        let policy = backup.policy.change_log.as_ref().filter(|_| !is_hibernated)?;
        let log = report?.log.as_ref()?;
        let is_excused = is_resuming && !change_log::is_stuck(log);
        change_log::behind(log, policy, now).filter(|_| !is_excused)
    };
    let of_first = refusal(state)
        .or_else(|| failed.map(|why| with_way_to_room(why, backup)))
        .or_else(|| lost::unprotected(report, remedy))
        .or_else(behind);
    let of_copy = report
        .zip(after.backup_service_status.as_ref())
        .and_then(|(report, known)| protection::copy_behind(report, known, now));
    let found = [(Rule::Current, of_first), (Rule::Stores, of_copy)].into_iter();
    found
        .filter_map(|(rule, why)| why.map(|why| Gap::new(rule, &why.reason, why.message)))
        .collect()
}

/// Empties the column RESTORABLE while the proof refutes it.
fn limit_range(after: &mut ClusterStatus, before: Option<&BackupServiceStatus>, verdict: &Verdict) {
    let is_refuted = match verdict {
        Verdict::Holds => false,
        Verdict::Broken(gap) => proof::breaks_range(gap),
        Verdict::Unchanged => {
            before.and_then(|it| it.change_log.as_ref()?.since.as_ref()).is_none()
        }
    };
    let log = after.backup_service_status.as_mut().and_then(|it| it.change_log.as_mut());
    if let Some(log) = log.filter(|_| is_refuted) {
        log.since = None;
    }
}

/// `None` leaves the condition as it is.
fn judge(
    backup: &ValidatedBackup,
    state: &BackupState,
    after: &ClusterStatus,
    verdict: Verdict,
    before: Option<&Condition>,
    now: Timestamp,
) -> Option<BackupCondition> {
    if let Some(error) = state.error.as_ref().filter(|error| is_lasting(error)) {
        return Some(unhealthy(error.reason(), error.message()));
    }
    let why = match verdict {
        Verdict::Holds => None,
        Verdict::Broken(gap) if gap.problem.reason == reason::HISTORY_DIVERGED => {
            return Some(proof::condition(gap));
        }
        Verdict::Broken(gap) => Some(proof::condition(gap)),
        Verdict::Unchanged => return None,
    };
    let known = after.backup_service_status.as_ref();
    if after.phase == Some(Phase::Hibernated) {
        return Some(why.unwrap_or_else(|| hibernated(known)));
    }
    let last = known.and_then(|known| known.last_success.as_ref()).map(|time| time.0);
    let is_old = deadline(state, known).is_some_and(|deadline| now > deadline);
    if let Some(last) = last {
        if is_old && !is_resumed(backup, before, now) {
            let why = why.map_or_else(String::new, |why| format!(": {}", why.message));
            let message = format!("{}, which is too long ago{why}", last_good(last));
            return Some(unhealthy(reason::BACKUP_TOO_OLD, message));
        }
    } else if is_overdue(backup, before, now) {
        let why = why.map_or_else(|| "the first one is overdue".into(), |why| why.message);
        return Some(unhealthy(
            reason::BACKUP_TOO_OLD,
            format!("no backup has been stored yet: {why}"),
        ));
    }
    if let Some(why) = why {
        if why.reason == reason::NOT_RECOVERABLE {
            // The last backup may not be a good one.
            return Some(why);
        }
        let last = last.map_or_else(|| "no backup has been stored yet".into(), last_good);
        return Some(BackupCondition { message: format!("{}; {last}", why.message), ..why });
    }
    match last {
        last if backup.policy.suspend => Some(BackupCondition {
            status: status::TRUE,
            reason: reason::SUSPENDED.into(),
            message: format!(
                "spec.backup.suspend is true, so no scheduled backups are taken; {}",
                last.map_or_else(|| "no backup has been stored yet".into(), last_good)
            ),
        }),
        Some(last) if is_old => Some(BackupCondition {
            status: status::UNKNOWN,
            reason: reason::NO_BACKUP_YET.into(),
            message: format!(
                "waiting for the first backup since the suspension; {}",
                last_good(last)
            ),
        }),
        Some(last) => Some(BackupCondition {
            status: status::TRUE,
            reason: reason::BACKED_UP.into(),
            message: last_good(last),
        }),
        None if state.seen.status.as_ref().is_none_or(|it| it.unlisted) && before.is_some() => None,
        None => Some(BackupCondition {
            status: status::UNKNOWN,
            reason: reason::NO_BACKUP_YET.into(),
            message: "waiting for the first backup".into(),
        }),
    }
}

/// From when on the newest backup is too old. Never while backups are suspended.
pub fn deadline(state: &BackupState, known: Option<&BackupServiceStatus>) -> Option<Timestamp> {
    let DesiredBackup::Valid(backup) = &state.wanted else { return None };
    let known = known.filter(|known| !known.suspended)?;
    let last = known.last_success.as_ref()?.0;
    backup_age::deadline(&backup.policy, last, known.next.as_ref().map(|time| time.0))
}

/// Adds what makes no present backup worse, such as a volume that cannot grow.
fn with_note(health: BackupCondition, note: Option<&str>) -> BackupCondition {
    let Some(note) = note else { return health };
    BackupCondition { message: format!("{}; {note}", health.message), ..health }
}

/// Names the fields that make room in a full store. Only more room always helps, because retention deletes neither
/// kept backups nor what the change log needs.
fn with_way_to_room(why: BackupCondition, backup: &ValidatedBackup) -> BackupCondition {
    if why.reason != FULL {
        return why;
    }
    let more = match backup.volume {
        Some(_) => "raise spec.backup.pv.volumeSizeInMB or move spec.backup to a bucket",
        None => "raise the bucket's quota",
    };
    let policy = &backup.policy;
    let log = if policy.change_log.is_some() { " and changeLog.keep" } else { "" };
    let copy = match &policy.copy {
        Some(copy) if copy.retention.is_none() => {
            " (set copy.retention first, or the copy loses the same backups)"
        }
        _ => "",
    };
    let advice = format!(
        "to make room, {more}, or lower maxBackups, retention{log}{copy} and unset keep on Backups that you no \
         longer need"
    );
    with_note(why, Some(&advice))
}

fn last_good(last: Timestamp) -> String {
    format!("the last good backup is from {}", seconds(last).0)
}

/// Whether the next reconcile does not solve it by itself.
fn is_lasting(error: &Error) -> bool {
    !matches!(error, Error::Conflict { .. } | Error::Timeout { .. })
}

/// No pod of the sidecar can be created.
fn refusal(state: &BackupState) -> Option<BackupCondition> {
    let words = state.refusal.as_ref()?;
    let message = format!("Kubernetes refuses to create the pod of the backup sidecar: {words}");
    Some(unhealthy(reason::FAILED_CREATE, message))
}

/// What is wrong at the moment. Until the sidecar has been unreachable for long, its last report counts.
fn failure(seen: &SidecarReport, now: Timestamp) -> Option<BackupCondition> {
    let is_long = |it: &&Unreachable| now.duration_since(it.since) > SILENCE;
    if let Some(unreachable) = seen.unreachable.as_ref().filter(is_long) {
        return Some(BackupCondition {
            status: status::UNKNOWN,
            reason: reason::SIDECAR_UNREACHABLE.into(),
            message: format!(
                "the backup sidecar has not answered since {} ({}); check its pod",
                seconds(unreachable.since).0,
                unreachable.why
            ),
        });
    }
    let failing = seen.status.as_ref()?.failing.as_ref()?;
    let is_row = failing.attempts >= ATTEMPTS;
    is_row.then(|| {
        let since = seconds(failing.since).0;
        unhealthy(
            &camel(&failing.reason),
            format!("backups have been failing since {since}: {}", failing.message),
        )
    })
}

/// A condition's reason has letters and digits only, and the API server refuses others.
fn camel(reason: &str) -> String {
    let word: String = reason.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
    if word.starts_with(|c: char| c.is_ascii_alphabetic()) { word } else { "BackupFailed".into() }
}

/// Whether the backup that is due at the end of a suspension is still awaited.
fn is_resumed(backup: &ValidatedBackup, before: Option<&Condition>, now: Timestamp) -> bool {
    let is_awaited = |before: &Condition| {
        matches!(before.reason.as_str(), reason::SUSPENDED | reason::HIBERNATED)
            || before.reason == reason::NO_BACKUP_YET && !is_overdue(backup, Some(before), now)
    };
    before.is_some_and(is_awaited)
}

/// Whether the first backup is awaited for longer than any may be old.
fn is_overdue(backup: &ValidatedBackup, before: Option<&Condition>, now: Timestamp) -> bool {
    let Some(before) = before.filter(|_| !backup.policy.suspend) else { return false };
    if before.reason == reason::BACKUP_TOO_OLD {
        return true;
    }
    let since = before.last_transition_time.0;
    before.reason == reason::NO_BACKUP_YET
        && backup_age::limit(&backup.policy).is_some_and(|limit| now.duration_since(since) > limit)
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
