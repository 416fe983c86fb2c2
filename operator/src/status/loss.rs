//! What a restore has lost although nobody asked for the past. Pure.
//!
//! Every revision here is a lower bound, so nothing ever claims that there was no loss.

use api::init_protocol::restore_report::RestoreReport;
use api::resources::status::{ClusterStatus, DroppedChanges, LostChanges, Records, SeenRevision};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::observe::restore_kind::RestoreKind;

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
        [changes, self.log_refused.cloned(), skipped].into_iter().flatten().collect()
    }

    /// Records what needs attention. Without a change log, the loss of changes since the last backup is expected.
    pub fn record(self, records: &mut Records, has_change_log: bool, time: &Time) {
        if self.stored.is_some() || self.log_refused.is_some() {
            let dropped = DroppedChanges {
                time: Some(time.clone()),
                restored: self.restored,
                stored: self.stored,
            };
            records.dropped_changes = Some(dropped);
        }
        if let Some(seen) = self.seen.filter(|_| has_change_log) {
            let lost = LostChanges {
                time: Some(time.clone()),
                restored: self.restored,
                seen: seen.revision,
                seen_time: seen.time,
            };
            records.lost_changes = Some(lost);
        }
    }
}
