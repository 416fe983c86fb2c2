//! Writes the change log: every change of an etcd cluster, in the store within seconds.
//!
//! ```text
//! watcher: watch and marks ──> packer: pieces ──> queue: memory, disk ──> shipper: four puts ──> store
//!    always reads                8 MiB at most       16 MiB, 1 GiB                                ^
//!                                                     maintenance: merges, deletes, finds holes ───────┘
//! ```
//!
//! Each stage is a task. The watch is always read to its end, so that etcd never waits for the store. `archive::log`
//! describes what is written.

mod backups;
mod follow;
mod interruption;
mod jump;
mod lag;
mod leases;
mod maintenance;
pub(crate) mod members;
mod merge;
mod opener;
mod overload;
mod pack;
mod queue;
mod report;
mod run;
mod ship;
mod snapshots;
mod state;
mod users;
mod watcher;

use std::sync::Arc;
use std::time::Duration;

use archive::formats::layout::ArchivePath;
use archive::stores::Store;
use archive_reader::{Reader, ScratchFolder};
use jiff::SignedDuration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::checks::{Checks, Subject};
use crate::clock::Clock;
use crate::lineage::log_end::resend::DeliveryLimit;
use crate::lineage::log_start::memory::Memory;
use crate::lineage::{Operator, Owner};
use crate::members::EtcdConnection;
use crate::members::cluster_info::ClusterInfoSource;
use crate::metrics::LogMetrics;

use follow::Output;
use jump::Jumps;
use leases::Leases;
use maintenance::Maintenance;
use opener::Opener;
use overload::Overloads;
use pack::{Event, Packer};
use queue::Queue;
use ship::Shipper;
use users::Users;
use watcher::Watcher;

pub(crate) use backups::Backups;
pub(crate) use interruption::Ending;
pub(crate) use maintenance::locks::Locks;
pub(crate) use merge::MERGED_SIZE;
pub(crate) use queue::Limits;
pub(crate) use snapshots::BackupRequests;
pub(crate) use state::{LastPiece, LogStatus, Stage, State};
pub(crate) use users::watch_without_log;

/// Capacity of the channel to the packer.
const EVENTS: usize = 8;
/// Timeout for storing the last piece when the process stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings of the change log.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// Where etcd is.
    pub(crate) members: EtcdConnection,
    pub(crate) cluster_info: ClusterInfoSource,
    pub(crate) archive: ArchivePath,
    /// The longest span of changes that may be lost if etcd is lost.
    pub(crate) max_loss: Duration,
    /// How far back every revision stays restorable.
    pub(crate) keep: SignedDuration,
    /// How long the store locks the written objects.
    pub(crate) lock: Option<SignedDuration>,
    /// Size limits of the queue for the store.
    pub(crate) limits: Limits,
}

/// A handle to the writer of the log. Clones share one writer.
#[derive(Clone, Debug)]
pub(crate) struct ChangeLog {
    events: mpsc::Sender<Event>,
    pub(crate) state: State,
}

impl ChangeLog {
    /// Creates the handle and the [`Work`] that writes the log.
    pub(crate) fn new(metrics: LogMetrics) -> (Self, Work) {
        Self::checked_by(metrics, Checks::default())
    }

    /// The same for a process with a status.
    pub(crate) fn checked_by(metrics: LogMetrics, checks: Checks) -> (Self, Work) {
        for subject in [Subject::Log, Subject::Writers, Subject::Users] {
            checks.begin(subject);
        }
        let (events, received) = mpsc::channel(EVENTS);
        let state = State::new(metrics, checks);
        let log = Self { events, state };
        (log.clone(), Work { log, events: received, owner: None })
    }

    /// Withdraws what a writer that has paused reports. Returns a function that creates its successor.
    pub(crate) fn retire(self) -> impl FnOnce() -> (Self, Work) {
        let State { metrics, checks, .. } = self.state;
        for subject in
            [Subject::Log, Subject::Writers, Subject::Users, Subject::History, Subject::Backlog]
        {
            checks.holds(subject);
        }
        metrics.set_failing(false);
        metrics.set_since(None);
        metrics.set_waiting(0);
        || Self::checked_by(metrics, checks)
    }

    /// Stores the changes received so far. Returns the last stored revision, or `None` after `limit`.
    pub(crate) async fn flush(&self, limit: Duration) -> Option<u64> {
        let (reply, answer) = oneshot::channel();
        let flushed = async {
            self.events.send(Event::Flush(reply)).await.ok()?;
            answer.await.ok()
        };
        timeout(limit, flushed).await.ok().flatten()
    }

    /// Stores the last changes. Call this before the process exits. Returns whether all received changes are stored.
    pub(crate) async fn stop(&self) -> bool {
        // The writer has already stopped, together with the archive.
        if self.events.is_closed() {
            return true;
        }
        let is_stored = self.flush(STOP_TIMEOUT).await.is_some();
        if !is_stored {
            tracing::warn!(
                "the end of the change log was not stored; the next process reads it again, if etcd still has it"
            );
        }
        is_stored
    }
}

/// The stages before they run.
#[derive(Debug)]
pub(crate) struct Work {
    log: ChangeLog,
    events: mpsc::Receiver<Event>,
    owner: Option<Owner>,
}

impl Work {
    /// Says how the UID was chosen. With a derived one, the log ends if etcd needs another archive.
    pub(crate) fn owned_by(self, owner: Owner) -> Self {
        Self { owner: Some(owner), ..self }
    }

    /// Runs all stages until `stop` is cancelled or the log ends. Nothing is written after this returns.
    pub(crate) async fn run(
        self,
        settings: Settings,
        store: Arc<dyn Store>,
        snapshots: BackupRequests,
        stop: CancellationToken,
    ) -> Ending {
        let Settings { members, cluster_info, archive, max_loss, keep, lock, limits } = settings;
        let (events, state) = (self.log.events.clone(), self.log.state.clone());
        let folder = queue_folder();
        let path = folder.as_ref().map(|folder| folder.path().to_owned());
        let (queue, items) = Queue::new(limits, path, state.clone());
        let queue = queue.with_keys(store.keys());
        let (watched, member) = watch::channel(None);
        let leases = Leases::new(member.clone());
        let (pace, is_locked) = (max_loss / 2, lock.is_some());
        let packer = Packer { events: self.events, queue: queue.clone(), pace, leases, is_locked };
        let shipper = Shipper {
            store: store.clone(),
            archive: archive.clone(),
            queue: queue.clone(),
            state: state.clone(),
            lock,
            upload_time: watch::Sender::default(),
        };
        let maintenance = Maintenance {
            whole: tokio::sync::Mutex::default(),
            store: store.clone(),
            archive: archive.clone(),
            state: state.clone(),
            snapshots: snapshots.clone(),
            keep,
            lock,
            reader: Reader::of_archive(store.clone(), &archive),
        };
        let users = Users {
            store: store.clone(),
            archive: archive.clone(),
            watched: member,
            state: state.clone(),
            events: events.clone(),
            snapshots: snapshots.clone(),
        };
        let opener = Opener {
            operator: Operator::of(&cluster_info, &archive),
            owner: self.owner.unwrap_or_else(|| Owner::Known(archive.clone())),
            archive,
            store,
            output: Output { events, state: state.clone(), jumps: Jumps::default() },
            snapshots,
            memory: Memory::default(),
            overloads: Overloads::default(),
            allowed_lag: lag::allowed(max_loss),
            delivery_limit: DeliveryLimit::default(),
        };
        let mut main = Watcher { members, cluster_info, opener, queue, watched };
        let mut stages = JoinSet::new();
        stages.spawn(users.run());
        stages.spawn(async move {
            if let Err(error) = packer.run().await {
                tracing::error!("cannot encode the change log: {error}");
            }
        });
        stages.spawn(shipper.run(items));
        stages.spawn(maintenance.run());
        stages.spawn(report::run(state, max_loss, Clock::system()));
        let (end, ended) = oneshot::channel();
        stages.spawn(async move {
            drop(end.send(main.run().await));
            // Other stages end when the watcher is dropped, which would look like a crash.
            std::future::pending::<()>().await;
        });
        let ending = tokio::select! {
            ending = ended => ending.unwrap_or(Ending::Crashed),
            _ = stages.join_next() => Ending::Crashed,
            () = stop.cancelled() => Ending::Stopped,
        };
        stages.shutdown().await;
        ending
    }
}

/// Creates a folder for queued pieces that only this user can read. Returns `None` if that fails.
fn queue_folder() -> Option<ScratchFolder> {
    let parent = std::env::temp_dir();
    let created = ScratchFolder::new(&parent, "etcd-backup-log-");
    if let Err(error) = &created {
        let parent = parent.display();
        tracing::info!(
            "cannot create a folder in {parent}, so the change log is queued only in memory: {error}"
        );
    }
    created.ok()
}

#[cfg(test)]
mod tests;
