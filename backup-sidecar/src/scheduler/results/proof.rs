//! Publishes what a recovery would find in the store, and takes a backup if that closes a gap.

use std::time::Duration;

use api::decisions::recoverability::{Facts, Gap, gaps_in_stores};
use api::sidecar_protocol::evidence::{Plan, StoreCheck};
use api::sidecar_protocol::{Report, StoreState};
use archive::formats::manifest::Reason;
use futures::FutureExt;
use tokio::time::sleep;

use super::super::backoff::backoff;
use super::super::failures::Work;
use super::super::recovery_plan::RecoveryPlan;
use super::super::running::Running;
use super::super::state::Scheduler;
use crate::change_log::State;
use crate::checks::Subject;
use crate::cluster_archive::Listing;

/// A log that gets changes is listed this often.
const INTERVAL: Duration = Duration::from_mins(1);

impl Scheduler {
    /// Replaces the check that is under way, whose result may be outdated.
    pub(super) fn check_plan_now(&mut self) {
        self.check_plan(Duration::ZERO, None);
    }

    fn check_plan(&mut self, wait: Duration, previous: Option<RecoveryPlan>) {
        let Some((archive, listing)) = self.shared.archive.get().zip(self.listing.as_ref()) else {
            return;
        };
        let (archive, backups) = (archive.clone(), listing.own.clone());
        let log = self.shared.log.writer().map(|log| log.state.clone());
        // A recovery also reads a log that is no longer written.
        let log = log.or_else(|| self.proof.may_use_log.then(State::default));
        let checking = async move {
            if !wait.is_zero() {
                sleep(wait).await;
            }
            RecoveryPlan::find(&archive, backups, log.as_ref(), previous).await
        };
        self.proof.check = checking.boxed();
    }

    /// To be called before a new listing replaces the known one. Returns whether the plan must be checked again.
    pub(super) fn note_listed(&mut self, found: &Listing) -> bool {
        // A backup that is damaged at the start was once reported by an earlier process.
        let is_first = self.listing.is_none();
        let newest = found.own.iter().find(|it| it.is_good() || is_first && it.has_manifest());
        self.proof.reported = self.proof.reported.max(newest.map(|it| it.stored.revision));
        let was_failing = self.failures.has(Work::List);
        if was_failing {
            // The time for a repair begins when the store is back.
            let now = self.context.clock.now();
            self.change_check(|check| check.since = now);
            self.shared.checks.begin(Subject::Plan);
        }
        let latest = |listing: &Listing| listing.latest().map(|it| (it.id, it.is_good()));
        std::mem::take(&mut self.proof.is_in_doubt)
            || was_failing
            || self.listing.as_ref().map(latest) != Some(latest(found))
    }

    /// The store has what etcd has, so whatever it has lost before no longer counts.
    pub(super) fn note_backed_up(&mut self, is_stored: bool) {
        let newest = self.listing.as_ref().and_then(Listing::newest_good);
        self.proof.reported = newest.map(|it| it.stored.revision).or(self.proof.reported);
        self.proof.repairs.backup_succeeded();
        if is_stored {
            self.proof.deleted = None;
        }
        if is_stored || self.proof.has_gap {
            // A new backup would hide from the next check that the earlier ones are gone.
            self.run_after(Work::List, Duration::ZERO);
            self.check_plan_now();
        }
    }

    pub(super) fn change_check(&self, change: impl FnOnce(&mut StoreCheck)) {
        self.shared.status.update(|status| {
            let evidence = status.protection.as_mut().and_then(|it| it.evidence.as_mut());
            if let Some(check) = evidence.and_then(|it| it.store.as_mut()) {
                change(check);
            }
        });
    }

    pub(in crate::scheduler) fn plan_checked(&mut self, found: archive::Result<RecoveryPlan>) {
        match found {
            Ok(plan) => {
                self.proof.failures = 0;
                self.publish_plan(&plan);
                self.shared.checks.holds(Subject::Plan);
                self.proof.may_use_log = plan.uses_log();
                self.check_plan(INTERVAL, Some(plan));
            }
            Err(error) => {
                self.shared.checks.cannot_tell(Subject::Plan, &error);
                self.proof.failures = self.proof.failures.saturating_add(1);
                self.check_plan(backoff(self.proof.failures).min(INTERVAL), None);
            }
        }
    }

    fn publish_plan(&mut self, plan: &RecoveryPlan) {
        let now = self.context.clock.now();
        let mut check = self.evidence_of(plan);
        let mut report = Report::from(self.shared.status.current());
        let previous_since = report.store.check().map(|previous| previous.since);
        report.store = StoreState::Checked(check.clone());
        // Only these gaps are repaired here. Changed attachments and users have their own limits for backups.
        let gaps = gaps_in_stores(&report, &Facts::default());
        let new_gap = gaps.first().filter(|_| !self.proof.has_gap);
        // A new gap may have opened right after the last check, so the time for its repair counts from then.
        let since = if new_gap.is_some() { self.proof.checked } else { previous_since };
        check.since = since.unwrap_or(now);
        if let Some(Gap { problem, .. }) = new_gap {
            tracing::info!("{}", problem.message);
            // The status must not keep naming a backup that is gone.
            self.run_after(Work::List, Duration::ZERO);
        }
        if gaps.is_empty() && !self.proof.has_gap {
            self.shared.status.advance_plan(&check);
        }
        (self.proof.has_gap, self.proof.checked) = (!gaps.is_empty(), Some(now));
        self.shared.status.update_evidence(|evidence| evidence.store = Some(check));
        let has_diverged = report.diverged.is_some();
        if self.unreplaced.is_some() || gaps.iter().any(|gap| gap.needs_backup) && !has_diverged {
            // A scheduled backup would store nothing if the newest one is still listed and equals etcd.
            self.repair(if plan.missing.is_some() { Reason::OnDemand } else { Reason::Scheduled });
        }
    }

    fn evidence_of(&self, found: &RecoveryPlan) -> StoreCheck {
        let mut check = StoreCheck {
            reported_revision: self.proof.reported,
            deleted_revision: self.proof.deleted,
            ..StoreCheck::default()
        };
        let Some(backup) = &found.backup else { return check };
        check.reported_revision = self.proof.reported.max(found.logged.map(u64::cast_signed));
        check.unreadable.clone_from(&backup.stored.damaged);
        check.missing_object = found.missing.as_ref().map(ToString::to_string);
        check.unexportable.clone_from(&found.export.problem);
        check.plan = found.revision.map(|revision| Plan {
            backup: backup.id.to_string(),
            started: backup.stored.start_time,
            etcd_cluster_id: backup.stored.etcd_cluster_id.clone().unwrap_or_default(),
            revision: revision.cast_signed(),
        });
        check
    }

    /// A backup that is running or waiting closes the gap as well.
    fn repair(&mut self, reason: Reason) {
        let is_coming = self.running.as_ref().is_some_and(Running::is_backup)
            || self.retry.is_some()
            || !self.queue.is_empty();
        if !is_coming && self.proof.repairs.begin() {
            self.back_up_after(Duration::ZERO);
            if let Some(backup) = &mut self.retry {
                backup.job.reason = reason;
            }
        }
    }
}
