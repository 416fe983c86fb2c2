//! Orders a backup for a gap in the proof that the sidecar cannot see, such as a change of root's password.

use std::time::Duration;

use api::decisions::progress::Progress;
use api::decisions::recoverability::{Facts, Rule, gaps_in_evidence, pause_after};
use api::resources::status::ClusterStatus;
use api::sidecar_protocol::{BackupOrder, Report, StoreState, StoredBackup};
use jiff::{SignedDuration, Timestamp};

use crate::apply::sidecar::BackupContext;
use crate::clock::now;
use crate::error::Error;
use crate::observe::state::ClusterState;
use crate::sidecar::state::{BackupState, DesiredBackup};
use crate::status::backups::{failure, proof::facts};

const PREFIX: &str = "repair-";
/// How long before a gap is reported its backup is ordered. Until then the sidecar may take one for its own reasons, as
/// it does after a restore or in a new store.
const LEAD: SignedDuration = SignedDuration::from_mins(1);
/// The first orders may fail, because the kubelet takes a minute to show the sidecar a new password.
const FIRST_PAUSE: SignedDuration = SignedDuration::from_secs(10);
/// The pause doubles, so these last for days.
const ATTEMPTS: u32 = 16;

/// Orders that backup until it is stored.
pub async fn back_up(
    at: &BackupContext<'_>,
    current: &ClusterState,
    backups: &BackupState,
) -> Result<(), Error> {
    let (DesiredBackup::Valid(backup), Some(status)) = (&backups.wanted, &current.cluster.status)
    else {
        return Ok(());
    };
    let seen = &backups.seen;
    let (Some(report), Some(stored), None) = (&seen.status, &seen.backups, &seen.unreachable)
    else {
        return Ok(());
    };
    let facts = facts(status, backup.policy.suspend);
    let answers = current.etcd.answers.values().filter_map(|answer| answer.status.as_ref().ok());
    let live = current.members().and(answers.map(|status| status.revision).max());
    let name = after_revert(report, &facts, status, live)
        .or_else(|| after_restart(report, &facts, status))
        .or_else(|| due(report, &facts, &stored.backups, now()));
    let Some(name) = name else { return Ok(()) };
    let Some(sidecar) = at.sidecar().await? else { return Ok(()) };
    let order = BackupOrder { reason: "on-demand".into(), ..BackupOrder::default() };
    let what = "ordering a backup that a recovery needs";
    // An order that has ended is not repeated, so each attempt has its own ID.
    for attempt in 0..ATTEMPTS {
        let ordered = sidecar.order(&format!("{name}-{attempt}"), &order, Duration::ZERO).await;
        let request = ordered.map_err(Error::sidecar(what))?;
        let failed = request.failed.map(|time| (time, FIRST_PAUSE.saturating_mul(1 << attempt)));
        let ended = failed.or(request.backup.map(|it| (it.finish_time, pause_after(attempt + 1))));
        if ended.is_none_or(|(time, pause)| now().duration_since(time) < pause) {
            break;
        }
    }
    Ok(())
}

/// The same as [`due`] for an etcd that has gone back. Only a backup shows that to the sidecar, unless a change log
/// has some of the abandoned changes.
///
/// `status` was written before the revision `live` was read, so its backup cannot be ahead for another reason.
fn after_revert(
    report: &Report,
    facts: &Facts,
    status: &ClusterStatus,
    live: Option<i64>,
) -> Option<String> {
    let recent = status.backup_service_status.as_ref()?.recent_backup.as_ref()?;
    // A log that notices it while it reconnects takes its own backup.
    let is_left_to_log =
        report.log.as_ref().is_some_and(|log| log.problem.is_some() || report.running.is_some());
    let is_unnoticed =
        report.store != StoreState::NotReported && report.diverged.is_none() && !is_left_to_log;
    Progress::at(live?).gone_back_from(Progress::at(recent.revision))?;
    let is_due = is_unnoticed && !facts.is_down && !facts.is_suspended;
    is_due.then(|| format!("{PREFIX}below-{}", recent.revision))
}

/// The same for a failure from before the sidecar's restart, unless the sidecar is about to try by itself.
fn after_restart(report: &Report, facts: &Facts, status: &ClusterStatus) -> Option<String> {
    let mut status = status.clone();
    failure::forget_refuted(&mut status, report);
    let since = failure::unrefuted(&status)?.since;
    let is_trying = report.running.is_some() || report.failing.is_some() || report.next? <= now();
    (!is_trying && !facts.is_down && !facts.is_suspended)
        .then(|| format!("{PREFIX}failed-{}", since.as_second()))
}

/// How the IDs of the orders begin, if a backup is due.
fn due(report: &Report, facts: &Facts, stored: &[StoredBackup], now: Timestamp) -> Option<String> {
    let repairable = |facts: &Facts| {
        let gaps = gaps_in_evidence(report, facts, false, now);
        gaps.into_iter().find(|gap| gap.needs_backup && gap.rule != Rule::Attachments)
    };
    let gap = repairable(facts)?;
    let check = report.store.check()?;
    let is_left_to_sidecar = report.running.is_some()
        || check.is_outdated
        || check.plan.is_none()
        || repairable(&Facts::default()).is_some();
    let mut repairs =
        stored.iter().filter(|it| it.request.as_ref().is_some_and(|id| id.starts_with(PREFIX)));
    let is_too_soon = repairs.any(|it| now.duration_since(it.finish_time) < pause_after(1));
    let reported = gap.due?;
    let is_due = if report.diverged.is_some() {
        // Only the first backup of the restored cluster ends a divergence. A change log orders that itself.
        let is_under_way = report.running.is_some() || check.is_outdated;
        gap.rule == Rule::History && report.log.is_none() && !is_under_way
    } else {
        let is_urgent = gap.rule == Rule::Credentials || reported.duration_since(now) <= LEAD;
        is_urgent && !is_left_to_sidecar && !is_too_soon
    };
    is_due.then(|| format!("{PREFIX}{}", reported.as_second()))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::status::backups::tests::stored;

    #[test]
    fn an_etcd_below_its_backup_is_backed_up_until_the_sidecar_has_noticed() {
        let status =
            from_value(json!({"backupServiceStatus": {"recentBackup": {"revision": 23}}})).unwrap();
        let diverged = json!({"reason": "HistoryDiverged", "message": "why"});
        for (protection, live, expected) in [
            (json!({"evidence": {}}), Some(3), true),
            (json!({"evidence": {}}), Some(23), false),
            (json!({"evidence": {}}), None, false),
            (json!({"evidence": {}, "diverged": diverged}), Some(3), false),
            (json!({}), Some(3), false),
        ] {
            let report = from_value(json!({"protection": protection})).unwrap();
            let order = after_revert(&report, &Facts::default(), &status, live);
            assert_eq!(order.is_some(), expected, "{protection} {live:?}");
        }
    }

    #[test]
    fn a_change_log_that_has_missed_the_abandoned_changes_hides_no_revert() {
        let status =
            from_value(json!({"backupServiceStatus": {"recentBackup": {"revision": 23}}})).unwrap();
        for (problem, running, expected) in [
            (None, None, true),
            (Some("etcd is unreachable"), None, false),
            (None, Some("on-demand"), false),
        ] {
            let report = json!({"protection": {"evidence": {}}, "log": {"problem": problem}, "running": running});
            let order =
                after_revert(&from_value(report).unwrap(), &Facts::default(), &status, Some(3));
            assert_eq!(order.is_some(), expected, "{problem:?} {running:?}");
        }
    }

    #[test]
    fn a_failure_from_before_a_restart_gets_a_backup_unless_backups_are_suspended() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let failure = json!({"reason": "Stalled", "since": at(10), "process": at(0)});
        let status = from_value(json!({"records": {"backupFailure": failure}})).unwrap();
        for (started, last, is_suspended, expected) in [
            (20, 5, false, true),
            (20, 5, true, false),
            (20, 21, false, false),
            (0, 5, false, false),
        ] {
            let checks = json!({"started": at(started), "all": []});
            let report = json!({"lastSuccess": at(last), "next": at(1 << 33), "protection": {"evidence": {"checks": checks}}});
            let facts = Facts { is_suspended, ..Facts::default() };
            assert_eq!(
                after_restart(&from_value(report).unwrap(), &facts, &status).is_some(),
                expected
            );
        }
    }

    #[test]
    fn a_divergence_gets_a_backup_only_after_its_recovery() {
        let now = Timestamp::UNIX_EPOCH;
        for (serving, expected) in [("c1", false), ("c2", true)] {
            let facts = Facts { serving: Some((serving.into(), now)), ..Facts::default() };
            let report = json!({"protection": {
                "evidence": {"store": {"plan": {"etcdClusterId": "c1"}}},
                "diverged": {"reason": "HistoryDiverged", "message": ""},
            }});
            assert_eq!(due(&from_value(report).unwrap(), &facts, &[], now).is_some(), expected);
        }
    }

    #[test]
    fn a_backup_follows_a_gap_that_only_the_operator_sees_at_most_every_five_minutes() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let (mut password, mut restored) = (Facts::default(), Facts::default());
        password.credentials_changed = Some(at(1000));
        restored.serving = Some(("c2".into(), at(1000)));
        let mut suspended = password.clone();
        suspended.is_suspended = true;
        for (facts, started, request, now, expected) in [
            (&password, 990, None, 1000, true),
            (&password, 1001, None, 2000, false),
            (&password, 990, Some("repair-980-0"), 1289, false),
            (&password, 990, Some("repair-980-0"), 1290, true),
            (&suspended, 990, None, 2000, false),
            (&restored, 990, None, 1059, false),
            (&restored, 990, None, 1060, true),
        ] {
            let check = json!({"plan": {"started": at(started), "etcdClusterId": "c1"}});
            let report = from_value(json!({"protection": {"evidence": {"store": check}}})).unwrap();
            let order = due(&report, facts, &[stored(at(started), request)], at(now));
            assert_eq!(order.is_some(), expected, "{facts:?} {request:?} at {now}");
        }
    }
}
