//! Reports backups that have disappeared from the store, and a volume without room.

use std::time::Duration;

use api::sidecar_protocol::{Failing, LostBackups};
use archive::formats::layout::BackupId;
use tokio::time::Instant;

use super::super::failures::Work;
use super::super::presence::Presence;
use super::super::queue::QueuedBackup;
use super::super::running::Running;
use super::super::state::Scheduler;
use crate::cluster_archive::Listing;
use crate::retention::room::Room;

impl Scheduler {
    pub(in crate::scheduler) fn presence_checked(&mut self, presence: Presence) {
        self.proof.is_in_doubt |= presence.is_in_doubt;
        // A listing that fails is already being retried.
        if presence.is_in_doubt && !self.failures.has(Work::List) {
            self.run_after(Work::List, Duration::ZERO);
        }
        // An upload takes room that retention gives back.
        if !self.running.as_ref().is_some_and(Running::is_backup) {
            self.check_room(presence.free);
            let (capacity, backup) = (presence.capacity, self.expected_size());
            let is_short =
                presence.free.is_some_and(|free| Room { free, capacity, backup }.shortage() > 0);
            if self.has_defaults() && (is_short || self.shared.log.is_paused()) {
                self.run_after(Work::Retention, Duration::ZERO);
            }
        }
        // This also shows the checks that have expired.
        self.publish();
    }

    /// Whether anything gives way on a volume that is short of room.
    pub(in crate::scheduler) fn has_defaults(&self) -> bool {
        self.context.retention.is_default || self.shared.log.is_default
    }

    pub(in crate::scheduler) fn expected_size(&self) -> u64 {
        let newest = self.listing.as_ref().and_then(Listing::newest_good);
        self.refused_size.or(newest.map(|it| it.stored.stored_size)).unwrap_or_default()
    }

    /// The newest backup shows how large the next one will be.
    fn check_room(&mut self, free: Option<u64>) {
        let newest = self.listing.as_ref().and_then(Listing::newest_good);
        let needed = newest.map(|newest| newest.stored.stored_size);
        let before = self.no_room.take();
        match free.zip(needed) {
            Some((free, needed)) if free < needed => {
                if before.is_none() {
                    self.run_after(Work::Retention, Duration::ZERO);
                }
                let detail = format!("the volume has no room for another backup of {needed} bytes");
                let error = archive::Error::Full(detail);
                self.no_room = Some(Failing {
                    since: before.as_ref().map_or_else(|| self.context.clock.now(), |it| it.since),
                    attempts: before.map_or(1, |it| it.attempts.saturating_add(1)),
                    reason: error.reason().to_owned(),
                    message: error.to_string(),
                });
            }
            _ if before.is_some() && self.retry.is_some() => self.back_up_after(Duration::ZERO),
            _ => {}
        }
    }

    /// Compares a new listing with what was known. Retention, also that of another process, never deletes the newest
    /// good backup. So only its absence counts as a loss.
    pub(super) fn look_for_loss(&mut self, found: &Listing) {
        let newest = found.newest_good().map(|newest| newest.id);
        let watched = std::mem::replace(&mut self.watched, newest);
        if self.unreplaced.is_some_and(|lost| newest >= Some(lost)) {
            self.loss_replaced();
        }
        let Some((known, watched)) = self.listing.as_ref().zip(watched) else { return };
        // Another sidecar has stored a later backup, and pruned.
        let is_superseded = found.own.iter().any(|one| one.id > watched && !known.has(one.id));
        if !self.takes_backups() || found.has(watched) || !known.has(watched) || is_superseded {
            return;
        }
        let missing = known.own.iter().filter(|one| !found.has(one.id)).count();
        tracing::warn!(missing, "backups have disappeared from the store; check what deletes them");
        let lost = LostBackups {
            noticed: self.context.clock.now(),
            backups: u64::try_from(missing).unwrap_or(u64::MAX),
            is_replaced: newest > Some(watched),
        };
        if !lost.is_replaced {
            self.unreplaced = Some(watched);
        }
        self.shared.status.update_protection(|report| report.lost = Some(lost));
        self.shared.log.backups_changed();
    }

    /// To be called when the store is known to have a current backup.
    pub(super) fn loss_replaced(&mut self) {
        if self.unreplaced.take().is_none() {
            return;
        }
        self.shared.status.update_protection(|report| {
            if let Some(lost) = &mut report.lost {
                lost.is_replaced = true;
            }
        });
        self.shared.log.backups_changed();
    }

    /// The API has deleted a backup, which is no loss. But the cluster must not stay without any.
    pub(in crate::scheduler) fn backup_deleted(&mut self, id: BackupId) {
        // A listing that is under way may still have it.
        if self.is_due(Work::List, Instant::now()) {
            self.running.take_if(|running| running.is_cleanup);
        }
        let Some(listing) = &mut self.listing else { return };
        listing.own.retain(|backup| backup.id != id);
        let newest = listing.newest_good().map(|newest| newest.stored.revision);
        if newest.is_none() {
            self.back_up_after(super::super::presence::INTERVAL);
        }
        let revision = Some(id.revision().cast_signed());
        if revision >= self.proof.reported {
            self.proof.reported = Some(newest.unwrap_or_default());
            self.proof.deleted = self.proof.deleted.max(revision);
            self.check_plan_now();
        }
        self.publish();
    }

    /// Brings the next scheduled backup forward, unless the schedule is suspended.
    pub(super) fn back_up_after(&mut self, wait: Duration) {
        if self.timer.is_some() {
            let not_before = Instant::now() + wait;
            self.retry = Some(QueuedBackup { not_before, ..QueuedBackup::scheduled() });
        }
    }
}
