//! Follows a restore, which replaces the etcd cluster, and sees to it that the new cluster gets one backup.
//!
//! The change log needs a backup that starts after its new run. That one also serves the schedule and the operator, so
//! their backups wait for it.

use std::time::Duration;

use api::sidecar_protocol::{Announcement, BackupOrder, RequestState, StoredBackup};
use etcd::ClusterId;
use tokio::time::Instant;

use super::failures::Work;
use super::messages::Refusal;
use super::queue::{Origin, QueuedBackup, check_member_url, order_status, parse_cluster_id};
use super::running::Running;
use super::state::Scheduler;
use crate::error::BackupError;
use crate::members::announced_cluster::AnnouncedCluster;

/// The log usually orders its backup within milliseconds.
const WAIT_FOR_LOG: Duration = Duration::from_secs(30);
/// The same for a new archive, where the wait delays the only protection if the log cannot start.
const WAIT_FOR_NEW_LOG: Duration = Duration::from_secs(5);

impl Scheduler {
    /// A cluster that was created from a backup already serves when its sidecar starts, so the schedule would come first.
    pub(super) fn leave_first_backup_to_log(&mut self) {
        let is_empty = self.listing.as_ref().is_some_and(|listing| listing.own.is_empty());
        let is_due = self.timer.is_some_and(|timer| timer.is_due(self.context.clock.now()));
        if is_empty && is_due && self.shared.log.writer().is_some() {
            let not_before = Instant::now() + WAIT_FOR_NEW_LOG;
            self.retry.get_or_insert(QueuedBackup { not_before, ..QueuedBackup::scheduled() });
        }
    }

    pub(super) fn announce(&mut self, announcement: &Announcement) -> Result<(), Refusal> {
        let id = parse_cluster_id(&announcement.etcd_cluster_id)?;
        let endpoints = announcement.endpoints.iter().map(|url| check_member_url(url));
        let endpoints = endpoints.collect::<Result<_, _>>()?;
        if self.shared.announced.set(AnnouncedCluster { id, endpoints }) {
            tracing::info!(%id, "following the restored etcd cluster");
            self.interrupt_search();
            self.refuse_orders_of_others(id);
            self.start_over(id);
        }
        Ok(())
    }

    /// Queues the running backup again if it has received nothing yet: it may be waiting for the old members.
    pub(super) fn interrupt_search(&mut self) {
        let is_searching = |running: &mut Running| {
            running.backup.as_ref().is_some_and(|backup| backup.progress.total() == 0)
        };
        let Some(backup) = self.running.take_if(is_searching).and_then(|it| it.backup) else {
            return;
        };
        self.publish_no_backup_runs();
        if let Origin::Order(id) = &backup.queued.origin {
            self.shared.status.set_order(order_status(id, RequestState::Pending, None), None);
        }
        if matches!(backup.queued.origin, Origin::Schedule) {
            self.retry = Some(backup.queued);
        } else {
            self.queue.push_front(backup.queued);
        }
    }

    fn refuse_orders_of_others(&mut self, cluster: ClusterId) {
        let problem = BackupError::new("OtherCluster", "a restore has replaced that etcd cluster");
        let refusal = Refusal::Failed(problem);
        for backup in std::mem::take(&mut self.queue) {
            if backup.needed_for.is_some_and(|named| named != cluster) {
                self.refuse(backup, &refusal);
            } else {
                self.queue.push_back(backup);
            }
        }
    }

    /// The attempts that failed while etcd was down say nothing about the new cluster.
    fn start_over(&mut self, cluster: ClusterId) {
        let now = Instant::now();
        let after_log = self.first_backup_at(cluster);
        for backup in self.queue.iter_mut().chain(&mut self.retry) {
            backup.failures = 0;
            backup.not_before = if can_share(backup) { after_log } else { now };
        }
        if self.failures.clear(Work::Backup) && !self.failures.has(Work::List) {
            self.context.metrics.recovered();
        }
        self.publish();
    }

    /// When a backup may start that the change log's first backup of this cluster would make unnecessary.
    pub(super) fn first_backup_at(&self, cluster: ClusterId) -> Instant {
        let mut own = self.listing.iter().flat_map(|listing| &listing.own);
        let has_backup = own.any(|known| is_of(&known.stored, cluster));
        let waits = self.shared.log.writer().is_some() && !has_backup;
        if waits { Instant::now() + WAIT_FOR_LOG } else { Instant::now() }
    }
}

fn can_share(backup: &QueuedBackup) -> bool {
    match &backup.origin {
        Origin::Schedule => true,
        Origin::Order(id) => first_of(id).is_some(),
        Origin::Now(_) => false,
    }
}

/// The etcd cluster of which any backup fulfills the order with this ID.
pub(super) fn first_of(order: &str) -> Option<ClusterId> {
    parse_cluster_id(order.strip_prefix(BackupOrder::FIRST_OF)?).ok()
}

pub(super) fn is_of(backup: &StoredBackup, cluster: ClusterId) -> bool {
    backup.etcd_cluster_id.as_deref().and_then(|id| parse_cluster_id(id).ok()) == Some(cluster)
}
