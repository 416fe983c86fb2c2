//! Turns the judge's verdict into problems, or else into the condition `BackupHealthy`. Pure.

use api::decisions::recoverability::Gap;
use api::decisions::render::Draft;
use api::names::condition::{BACKUP_HEALTHY, status::TRUE};
use api::names::reason::{Need, Reason};
use api::resources::status::{Phase, Problem};
use api::sidecar_protocol::{Report, store_identity};
use jiff::Timestamp;

use super::case::deadline;
use super::{change_log, proof};
use crate::observe::backups::divergence::REPAIR;
use crate::sidecar::state::BackupState;
use crate::spec::backup::{Credentials, ValidatedBackup};

/// The first gap is the cause, because whatever fails usually stops the rest too. Messages name times and not ages, so
/// that they change only when something happens.
pub(super) fn find(
    draft: &mut Draft,
    gaps: Vec<Gap>,
    backup: &ValidatedBackup,
    state: &BackupState,
    now: Timestamp,
) {
    let problems = gaps.into_iter().map(|Gap { problem, .. }| {
        Problem::new(
            Reason::find(&problem.reason, BACKUP_HEALTHY).unwrap_or(Reason::BackupFailed),
            problem.message,
        )
    });
    let (too_old, mut all): (Vec<_>, Vec<_>) =
        problems.partition(|it| it.reason == Reason::BackupTooOld);
    let report = state.seen.status.as_deref();
    if let Some(cause) = all.first_mut() {
        let queued = report.and_then(|it| change_log::queue_note(it.log.as_ref()?));
        let remedy = remedy(cause.reason, backup);
        cause.message =
            joined([Some(&cause.message), remedy.as_deref(), queued, state.shortage.as_deref()]);
        if cause.reason == Reason::SidecarUnreachable {
            // The others are from its last report.
            all.truncate(1);
        }
    }
    draft.add(
        all.into_iter()
            .chain(too_old)
            .enumerate()
            .map(|(index, it)| Problem { follows: index > 0, ..it }),
    );
    if draft.status.problem_of(BACKUP_HEALTHY).is_some() {
        return;
    }
    let (status, known) = (&draft.status, draft.status.backup_service_status.as_ref());
    let last = known.and_then(|known| known.last_success.as_ref());
    let age = last.map_or_default(|last| format!("the last good backup is from {}", last.0));
    let is_hibernated = status.phase == Some(Phase::Hibernated);
    // The last report stays until a sidecar with the new policy answers.
    let is_moved =
        state.seen.backups.as_ref().is_some_and(|list| list.store != store_identity(&backup.store));
    let (reason, message) = match last {
        _ if is_moved => (
            Reason::NoBackupYet,
            "the store has changed, and the sidecar has not listed the new one yet".into(),
        ),
        None if is_hibernated && !status.served => {
            (Reason::Hibernated, "there is no data to back up yet".into())
        }
        None if status.served && (is_hibernated || backup.policy.suspend) => {
            let message = "no backup is stored, and none is scheduled: take one with `kubectl etcd backup` while the members run";
            return draft
                .add([Problem::new(Reason::NoBackupYet, message).needing(Need::Attention)]);
        }
        None => (Reason::NoBackupYet, "waiting for the first backup".into()),
        _ if is_hibernated => (Reason::Hibernated, format!("no member is running; {age}")),
        _ if backup.policy.suspend => (
            Reason::Suspended,
            format!("spec.backup.suspend is true, so no scheduled backups are taken; {age}"),
        ),
        _ if deadline(state, known).is_some_and(|deadline| now > deadline) => (
            Reason::NoBackupYet,
            format!("waiting for the first backup since the suspension; {age}"),
        ),
        _ => (Reason::BackedUp, age),
    };
    let paused = report.is_some_and(|it: &Report| it.is_log_paused).then_some(change_log::PAUSED);
    let message = joined([
        Some(message.as_str()),
        report.and_then(proof::pending).as_deref(),
        paused,
        state.shortage.as_deref(),
    ]);
    let has_users =
        draft.status.records().is_authenticated && !backup.policy.suspend && !is_hibernated;
    let declared = report.filter(|_| has_users).and_then(proof::pending_spec);
    let unsaved = report.and_then(proof::pending).or(declared);
    draft.add(
        unsaved.map(|it| Problem::new(Reason::UsersUnsaved, format!("{it}; a backup is due"))),
    );
    draft.add((reason == Reason::NoBackupYet).then(|| Problem::new(reason, &message)));
    draft.state(BACKUP_HEALTHY, TRUE, reason, message);
}

fn joined(parts: [Option<&str>; 4]) -> String {
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// What the sidecar cannot know. Of the ways to make room, only more room always helps, because retention deletes
/// neither kept backups nor what the change log needs.
fn remedy(reason: Reason, backup: &ValidatedBackup) -> Option<String> {
    match (reason, &backup.credentials, &backup.volume) {
        (Reason::Credentials | Reason::Denied, Credentials::Own { secret, .. }, _) => {
            Some(format!("check the key in Secret {secret}"))
        }
        (Reason::Full, _, Some(_)) => Some(
            "raise spec.backup.pv.volumeSizeInMB, or see docs/runbook.md#the-store-is-full".into(),
        ),
        (Reason::Full, _, None) => {
            Some("raise the bucket's quota, or see docs/runbook.md#the-store-is-full".into())
        }
        (Reason::HistoryDiverged, ..) => {
            Some(format!("restore the timeline that you want to keep: see {REPAIR}"))
        }
        _ => None,
    }
}
