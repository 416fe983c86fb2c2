//! The commands of the API: order a backup, back up now, delete the archive.

use std::time::Duration;

use api::sidecar_protocol::{BackupOrder, BackupRequest, RequestState, StoredBackup};
use etcd::ClusterId;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::failures::Work;
use super::messages::{Command, MAX_ORDERS, NowReply, Refusal};
use super::queue::{Origin, QueuedBackup, lacks_read_back, order_status};
use super::restored::{first_of, is_of};
use super::running::Running;
use super::state::Scheduler;
use crate::error::BackupError;

impl Scheduler {
    /// Answers the command or queues a backup. A reply that cannot be sent is dropped: the caller has stopped waiting.
    pub(super) fn handle_command(&mut self, command: Command) {
        match command {
            Command::Order { id, order, needed_for, reply } => {
                drop(reply.send(self.order(&id, &order, needed_for)));
            }
            Command::Announce { announcement, reply } => {
                drop(reply.send(self.announce(&announcement)));
            }
            Command::BackupNow { reply } => self.backup_now(reply),
            Command::DeleteArchive { reply } => self.begin_archive_deletion(reply),
            Command::BackupsChanged => {
                self.run_after(Work::List, Duration::ZERO);
            }
            Command::BackupDeleted { id } => self.backup_deleted(id),
            Command::BackupDue => {
                self.retry.get_or_insert_with(QueuedBackup::scheduled);
            }
        }
    }

    fn check_may_order(&self) -> Result<(), Refusal> {
        if self.context.runner.is_none() {
            return Err(Refusal::ReadOnly);
        }
        if self.is_deleted {
            return Err(Refusal::ArchiveDeleted);
        }
        if self.stop.is_cancelled() {
            return Err(Refusal::Stopping);
        }
        if self.queue.len() >= MAX_ORDERS { Err(Refusal::TooMany) } else { Ok(()) }
    }

    fn order(
        &mut self,
        id: &str,
        order: &BackupOrder,
        needed_for: Option<ClusterId>,
    ) -> Result<BackupRequest, Refusal> {
        if let Some(known) = self.shared.status.order(id) {
            return Ok(known);
        }
        if let Some(stored) = self.find_stored_order(id) {
            return Ok(stored);
        }
        let mut backup = QueuedBackup::ordered(id, order)?;
        backup.needed_for = backup.job.cluster.or(needed_for);
        if let Some(cluster) = first_of(id) {
            backup.not_before = self.first_backup_at(cluster);
        }
        self.check_may_order()?;
        let status = order_status(id, RequestState::Pending, None);
        self.shared.status.set_order(status.clone(), None);
        self.queue.push_back(backup);
        Ok(status)
    }

    /// Finds the backup of an order that an earlier process has completed.
    fn find_stored_order(&self, id: &str) -> Option<BackupRequest> {
        let own = &self.listing.as_ref()?.own;
        let fulfills = |backup: &StoredBackup| match first_of(id) {
            Some(cluster) => is_of(backup, cluster),
            None => backup.request.as_deref() == Some(id),
        };
        let known = own.iter().find(|known| {
            let backup = &known.stored;
            let is_complete = backup.damaged.is_none() && !lacks_read_back(backup);
            fulfills(backup) && is_complete
        })?;
        let status = order_status(id, RequestState::Stored, None);
        Some(BackupRequest { backup: Some(known.stored.clone()), ..status })
    }

    /// Removes orders from the queue whose backups are stored.
    pub(super) fn remove_stored_orders(&mut self) {
        let ids = self.queue.iter().filter_map(|backup| backup.job.request.clone());
        let stored: Vec<_> = ids.filter_map(|id| self.find_stored_order(&id)).collect();
        for status in stored {
            self.queue.retain(|backup| backup.job.request.as_deref() != Some(&status.id));
            self.shared.status.set_order(status, None);
        }
    }

    /// All callers that ask while a backup waits in the queue get that backup.
    fn backup_now(&mut self, reply: NowReply) {
        let waiting = self.queue.iter_mut().find_map(|backup| match &mut backup.origin {
            Origin::Now(replies) => Some(replies),
            Origin::Schedule | Origin::Order(_) => None,
        });
        if let Some(replies) = waiting {
            replies.push(reply);
            return;
        }
        match self.check_may_order() {
            Ok(()) => self.queue.push_back(QueuedBackup::now(reply)),
            Err(refusal) => drop(reply.send(Err(refusal))),
        }
    }

    /// Aborts a running backup: it would be deleted at once.
    fn begin_archive_deletion(&mut self, reply: oneshot::Sender<Result<(), Refusal>>) {
        if self.context.runner.is_none() {
            drop(reply.send(Err(Refusal::ReadOnly)));
            return;
        }
        self.is_deleted = true;
        self.deletion_replies.push(reply);
        self.timer = None;
        self.retry = None;
        self.refuse_queue(&Refusal::ArchiveDeleted);
        let is_backup = self.running.as_ref().is_some_and(Running::is_backup);
        if let Some(running) = self.running.take_if(|_| is_backup) {
            self.publish_no_backup_runs();
            if let Some(running) = running.backup {
                self.refuse(running.queued, &Refusal::ArchiveDeleted);
            }
        }
    }

    /// At the end of the process, answers the callers that wait for a backup now. Orders stay pending: the operator
    /// repeats them, and the next process takes those backups.
    pub(super) fn refuse_waiting(&mut self) {
        self.queue.retain(|backup| matches!(backup.origin, Origin::Now(_)));
        self.refuse_queue(&Refusal::Stopping);
    }

    fn refuse_queue(&mut self, refusal: &Refusal) {
        for backup in std::mem::take(&mut self.queue) {
            self.refuse(backup, refusal);
        }
    }

    pub(super) fn refuse(&self, backup: QueuedBackup, refusal: &Refusal) {
        match backup.origin {
            Origin::Schedule => {}
            Origin::Order(id) => {
                let message = Some(refusal.to_string());
                let status = order_status(&id, RequestState::Failed, message);
                let failed = Some(self.context.clock.now());
                self.shared.status.set_order(BackupRequest { failed, ..status }, None);
            }
            Origin::Now(replies) => {
                for reply in replies {
                    drop(reply.send(Err(refusal.clone())));
                }
            }
        }
    }

    /// Fails the orders that have waited for too long. Those of the change log stay, because time does not end its need.
    pub(super) fn expire_orders(&mut self) {
        let now = Instant::now();
        while let Some(place) = self.queue.iter().position(|backup| backup.expires <= now) {
            let Some(backup) = self.queue.remove(place) else { return };
            let is_last = !self.queue.iter().any(|other| other.can_replace(&backup));
            if backup.job.is_for_log() && is_last {
                self.queue.push_back(backup.extended());
                continue;
            }
            let order = backup.job.request.as_ref().and_then(|id| self.shared.status.order(id));
            let why = order.and_then(|order| order.message);
            let why = why.unwrap_or_else(|| "it timed out behind other backups".to_owned());
            self.refuse(backup, &Refusal::Failed(BackupError::new("Timeout", why)));
        }
    }
}
