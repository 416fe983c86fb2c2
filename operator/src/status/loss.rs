//! What a restore has lost although nobody asked for the past. Pure.
//!
//! Every revision here is a lower bound, so nothing ever claims that there was no loss.

use std::cmp::Ordering;

use api::init_protocol::restore_report::RestoreReport;
use api::names::annotations::ACKNOWLEDGE_LOSS;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{
    ClusterStatus, DroppedChanges, LostChanges, Problem, Records, SeenRevision,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;

use crate::observe::backups::restore_kind::RestoreKind;
use crate::spec::question;

/// Releases up to 0.1.2 asked for no acknowledgement, and ended their warning after this time.
const EARLIER_WARNING: SignedDuration = SignedDuration::from_hours(24);

/// What is known to be missing from the restored data.
pub struct Loss<'a> {
    /// The last revision that was restored.
    restored: i64,
    /// A higher revision that was reported as stored.
    stored: Option<i64>,
    /// A higher revision that a member has reported.
    seen: Option<SeenRevision>,
    /// Why a part of the change log was not applied.
    log_refused: Option<&'a String>,
    /// Newer backups that are damaged.
    skipped: &'a [String],
    /// Whether users or roles were changed after the backup.
    lacks_users: bool,
}

/// What a restore says if [`compare_users`] finds a difference.
pub const OTHER_USERS: &str = "users or roles had changed since this backup: those in spec.auth.users are as declared, \
                               and all others are as in the backup";

/// Compares the revision of the restored users with the last one that was seen before the restore.
pub fn compare_users(before: &ClusterStatus, report: &RestoreReport) -> Option<Ordering> {
    Some(report.auth_revision?.cast_signed().cmp(&before.records().auth_revision?))
}

impl<'a> Loss<'a> {
    /// Compares a restore up to `restored` with the status from before it. `None` if the user has chosen the data.
    pub fn of(
        before: &ClusterStatus,
        kind: RestoreKind<'_>,
        restored: i64,
        report: &'a RestoreReport,
        skipped: &'a [String],
    ) -> Option<Self> {
        match kind {
            RestoreKind::Requested | RestoreKind::Copy | RestoreKind::InPlace(_) => return None,
            RestoreKind::Recovery
            | RestoreKind::Repeat(_)
            | RestoreKind::Waking
            | RestoreKind::GivenUp(_) => {}
        }
        // A restore raises the revision without changing a key, so repeating it loses only what was written since.
        let repeated = before.last_restore.as_ref().filter(|last| last.up_to <= Some(restored));
        let covered = repeated.map_or(restored, |last| last.revision.max(restored));
        let records = before.records();
        Some(Self {
            restored,
            stored: records.stored_revision.filter(|stored| *stored > restored),
            seen: records.seen_revision.filter(|seen| seen.revision > covered),
            log_refused: report.log_refused.as_ref(),
            skipped,
            lacks_users: compare_users(before, report) == Some(Ordering::Less),
        })
    }

    /// These open the restore's message, whose end few people read.
    pub fn sentences(&self) -> Vec<String> {
        let end = match &self.seen {
            Some(SeenRevision { revision, time: Some(time), .. })
                if Some(*revision) >= self.stored =>
            {
                Some(format!("{revision}, which etcd had at {}", time.0))
            }
            _ => self.stored.map(|stored| stored.to_string()),
        };
        let changes = end.map(|end| {
            format!("lost the changes after revision {}, up to at least {end}", self.restored)
        });
        let skipped = (!self.skipped.is_empty())
            .then(|| format!("skipped as damaged: {}", self.skipped.join(", ")));
        [changes, self.log_refused.cloned(), skipped, self.lacks_users.then(|| OTHER_USERS.into())]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Records what needs attention.
    pub fn record(self, records: &mut Records, time: &Time) {
        if self.stored.is_some() || self.log_refused.is_some() {
            let dropped = DroppedChanges {
                time: Some(time.clone()),
                restored: self.restored,
                stored: self.stored,
            };
            (records.dropped_changes, records.loss_unacknowledged) = (Some(dropped), true);
        }
        if self.lacks_users {
            (records.lost_users, records.loss_unacknowledged) = (Some(time.clone()), true);
        }
        if let Some(seen) = self.seen {
            let lost = LostChanges {
                time: Some(time.clone()),
                restored: self.restored,
                seen: seen.revision,
                seen_time: seen.time,
            };
            (records.lost_changes, records.loss_unacknowledged) = (Some(lost), true);
        }
    }
}

/// Adds the recorded loss as a problem until it is acknowledged, and then forgets the loss.
pub fn ask_to_acknowledge(status: &mut ClusterStatus, cluster: &Cluster, now: Timestamp) {
    let records = status.records_mut();
    let Some((time, problem)) = describe(records) else { return };
    let choice = question::choice(
        ACKNOWLEDGE_LOSS,
        format!("{}:{time}", cluster.uid().unwrap_or_default()),
        "the loss no longer needs attention; the data does not change".into(),
        "the warning about the lost writes".into(),
    );
    let command = question::command(cluster);
    let message = format!("{problem}; check what your applications have lost, then run {command}");
    let asked = question::question(problem, vec![choice]);
    let is_open = records.loss_unacknowledged || now.duration_since(time) < EARLIER_WARNING;
    records.loss_unacknowledged = is_open && !asked.is_answered(cluster.annotations());
    if !records.loss_unacknowledged {
        (records.lost_changes, records.dropped_changes, records.lost_users) = (None, None, None);
        return;
    }
    status.problems.push(Problem::new(Reason::LossUnacknowledged, message).asking(Some(asked)));
}

/// The time of the last recovery with a loss, and what is lost.
fn describe(records: &Records) -> Option<(Timestamp, String)> {
    let lost = records.lost_changes.iter().map(|it| (&it.time, it.restored, Some(it.seen)));
    let dropped = records.dropped_changes.iter().map(|it| (&it.time, it.restored, it.stored));
    let changes = lost.chain(dropped).max().and_then(|(time, restored, end)| {
        let end = end.map_or_default(|end| format!(", up to at least {end}"));
        Some((time.as_ref()?.0, format!("lost the changes after revision {restored}{end}")))
    });
    let users = records
        .lost_users
        .as_ref()
        .map(|time| (time.0, "reverted the users that were made by hand".into()));
    let (times, parts): (Vec<_>, Vec<String>) = changes.into_iter().chain(users).unzip();
    let time = times.into_iter().max()?;
    Some((time, format!("the recovery at {time} {}", parts.join(", and "))))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    const RECOVERED: &str = "2026-11-24T03:00:00Z";

    /// The status after a reconcile so many hours after the recovery.
    fn after(records: &Value, answer: &str, hours: i64) -> ClusterStatus {
        let metadata =
            json!({"name": "kv", "uid": "u-1", "annotations": {ACKNOWLEDGE_LOSS: answer}});
        let cluster = from_value(json!({"metadata": metadata, "spec": {"size": 1}})).unwrap();
        let mut status: ClusterStatus = from_value(json!({"records": records})).unwrap();
        let now = RECOVERED.parse::<Timestamp>().unwrap() + SignedDuration::from_hours(hours);
        ask_to_acknowledge(&mut status, &cluster, now);
        status
    }

    fn lost(is_unacknowledged: bool) -> Value {
        json!({
            "lostChanges": {"time": RECOVERED, "restored": 2, "seen": 40},
            "droppedChanges": {"time": RECOVERED, "restored": 2, "stored": 27},
            "lossUnacknowledged": is_unacknowledged,
        })
    }

    #[test]
    fn a_loss_needs_attention_until_this_very_loss_is_acknowledged() {
        assert!(after(&json!({}), "", 0).problems.is_empty());
        for other in ["", "u-1", "u-0:2026-11-24T03:00:00Z", "u-1:2026-11-20T03:00:00Z"] {
            let message = &after(&lost(true), other, 1_000).problems[0].message;
            assert!(message.contains("after revision 2, up to at least 40"), "{message}");
        }
        let asked = after(&lost(true), "", 1).problems.remove(0).question.unwrap();
        let answered = after(&lost(true), &asked.choices[0].annotations[ACKNOWLEDGE_LOSS], 1);
        assert!(answered.problems.is_empty());
        let without_annotation = after(&json!(answered.records()), "", 2);
        assert!(without_annotation.problems.is_empty());
    }

    #[test]
    fn a_recovery_that_goes_behind_a_change_of_users_needs_attention() {
        for (restored, is_lost) in
            [(Some(6), true), (Some(7), false), (Some(8), false), (None, false)]
        {
            let mut status: ClusterStatus =
                from_value(json!({"records": {"authRevision": 7}})).unwrap();
            let report = RestoreReport { auth_revision: restored, ..RestoreReport::default() };
            let loss = Loss::of(&status, RestoreKind::Recovery, 5, &report, &[]).unwrap();
            assert_eq!(loss.sentences() == [OTHER_USERS], is_lost);
            loss.record(status.records_mut(), &Time(RECOVERED.parse().unwrap()));
            let records = json!(status.records());
            assert_eq!(after(&records, "", 100).problems.len(), usize::from(is_lost));
            assert!(
                after(&records, &format!("u-1:{RECOVERED}"), 100).records().lost_users.is_none()
            );
        }
    }

    #[test]
    fn a_loss_from_before_the_upgrade_is_asked_about_only_if_its_warning_had_not_ended() {
        assert!(after(&lost(false), "", 24).problems.is_empty());
        let upgraded = after(&lost(false), "", 23);
        assert_eq!(after(&json!(upgraded.records()), "", 1_000).problems.len(), 1);
    }
}
