//! Gives the judge what only the operator knows, and what a restarted sidecar has forgotten. Pure.

use api::decisions::recoverability::{
    Case, Gap, LOG_DELAY, Members, Recoverability, Rule, Writer, judge,
};
use api::names::condition::{BACKUP_HEALTHY, status::FALSE};
use api::names::reason::Reason;
use api::resources::spec::BackupPolicy;
use api::resources::status::{BackupServiceStatus, ClusterStatus, Phase, Problem};
use api::sidecar_protocol::Report;
use jiff::{SignedDuration, Timestamp};

use super::change_log::has_just_returned;
use super::{failure, proof};
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::spec::store_names;

/// A restarted sidecar is unreachable for seconds, which is not reported.
const SILENCE: SignedDuration = SignedDuration::from_secs(60);

pub(super) fn verdict(
    policy: &BackupPolicy,
    state: &BackupState,
    after: &ClusterStatus,
    before: &ClusterStatus,
    now: Timestamp,
) -> Recoverability {
    let known = after.backup_service_status.as_ref();
    let mut report =
        state.seen.status.as_deref().cloned().unwrap_or_else(Report::before_first_answer);
    report.failing = failure::across_restarts(after, report.failing);
    if let Some(copy) = &mut report.copy {
        copy.behind_since = known.and_then(|it| Some(it.copy.as_ref()?.behind_since.as_ref()?.0));
    }
    let old = before.problem_of(BACKUP_HEALTHY);
    let members = members(after, old, now);
    let mut facts = proof::facts(after, policy.suspend);
    facts.known = obstacles(state, members, now);
    if let Some(why) = policy.copy.as_ref().and_then(|copy| store_names::check_copy(copy).err()) {
        let mut gap = Gap::new(Rule::Stores, Reason::InvalidPolicy.name(), why);
        gap.is_reported = true;
        facts.known.push(gap);
    }
    let last_success = known.and_then(|known| known.last_success.as_ref()).map(|time| time.0);
    let is_due = !policy.suspend && !matches!(members, Members::Hibernated { .. });
    let since = last_success.max(awaited_since(before, now)).filter(|_| is_due);
    let deadline = since.and_then(|since| schedule::deadline(policy, since, state.spread));
    // A valid policy is all the evidence that `InvalidPolicy` needs.
    let problem =
        old.filter(|old| ![Reason::NoBackupYet, Reason::InvalidPolicy].contains(&old.reason));
    let (writer, before) = (Writer::Sidecar(members), problem.map(|old| old.reason.name()));
    judge(Case { report: &report, policy, facts, writer, last_success, deadline, before }, now)
}

/// From when on the newest backup is too old. Never while backups are suspended.
pub fn deadline(state: &BackupState, known: Option<&BackupServiceStatus>) -> Option<Timestamp> {
    let DesiredBackup::Valid(backup) = &state.wanted else { return None };
    let last = known.filter(|known| !known.suspended)?.last_success.as_ref()?;
    schedule::deadline(&backup.policy, last.0, state.spread)
}

/// The first backup, and the first after a suspension, get as much time as any other.
fn awaited_since(before: &ClusterStatus, now: Timestamp) -> Option<Timestamp> {
    let was_suspended = before.backup_service_status.as_ref().is_some_and(|it| it.suspended);
    match before.problem_of(BACKUP_HEALTHY).map(|it| it.reason) {
        _ if before.problem(Reason::BackupTooOld).is_some() => Some(Timestamp::UNIX_EPOCH),
        None | Some(Reason::NoBackupYet) if was_suspended => Some(now),
        Some(Reason::NoBackupYet) => before.changed(BACKUP_HEALTHY),
        _ => None,
    }
}

fn members(cluster: &ClusterStatus, old: Option<&Problem>, now: Timestamp) -> Members {
    if cluster.phase == Some(Phase::Hibernated) {
        return Members::Hibernated { has_data: cluster.served };
    }
    // A restore ends the hibernation before the cluster counts as available again.
    let is_restored = cluster
        .last_restore
        .as_ref()
        .is_some_and(|last| now.duration_since(last.time.0).abs() < LOG_DELAY);
    let is_given_up = cluster.restore.is_none()
        && cluster.problem(Reason::Restoring).is_some_and(Problem::stops_etcd);
    let is_stopped = is_given_up
        || is_restored
        || cluster.hibernation.as_ref().is_some_and(|it| it.ending || cluster.restore.is_some());
    let was_healthy = old.is_none_or(|problem| problem.status() != FALSE);
    if was_healthy && (is_stopped || has_just_returned(cluster, now)) {
        Members::Returning
    } else {
        Members::Running
    }
}

/// What keeps the operator from running the sidecar, or from hearing from it.
fn obstacles(state: &BackupState, members: Members, now: Timestamp) -> Vec<Gap> {
    let gap = |reason, message, is_reported| {
        let mut gap = Gap::new(Rule::Current, reason, message);
        gap.is_reported = is_reported;
        gap
    };
    let error = state
        .error
        .as_ref()
        .map(|it| gap(it.reason(), it.message(), state.lasting_error().is_some()));
    let refusal = state.refusal.as_ref().map(|words| {
        let message =
            format!("Kubernetes refuses to create the pod of the backup sidecar: {words}");
        gap(Reason::SidecarNotCreated.name(), message, true)
    });
    let is_needed = members != Members::Hibernated { has_data: false };
    let silence = state.seen.unreachable.as_ref().filter(|_| is_needed).map(|it| {
        let advice = state.stranded.as_deref().unwrap_or("check its pod");
        let message = format!(
            "the backup sidecar has not answered since {:.0} ({}); {advice}",
            it.since, it.why
        );
        let is_reported = state.stranded.is_some() || now.duration_since(it.since) > SILENCE;
        gap(Reason::SidecarUnreachable.name(), message, is_reported)
    });
    [error, refusal, silence].into_iter().flatten().collect()
}
