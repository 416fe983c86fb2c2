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

mod begin;
mod command;
mod follow;
mod leases;
mod maintenance;
mod members;
mod merge;
mod pack;
mod queue;
mod ship;
mod snapshots;
mod state;
mod tail;
mod users;
mod watcher;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use archive::{layout::ArchivePath, store::Store};
use jiff::SignedDuration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{cluster_info::ClusterInfoSource, config::Members, metrics::LogMetrics};

use leases::Leases;
use maintenance::Maintenance;
use pack::{Event, Packer};
use queue::Queue;
use ship::Shipper;
use users::Users;
use watcher::Watcher;

pub(crate) use command::{FollowArgs, run};
pub(crate) use queue::Limits;
pub(crate) use snapshots::Snapshots;
pub(crate) use state::{LogStatus, State};

/// Answers of etcd that wait to be packed. Each may have 32 MiB, but hardly ever has.
const EVENTS: usize = 8;
/// How long the last piece may take when the process ends.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// What is written, how fast, and for how long it is kept.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// Where etcd is.
    pub(crate) members: Members,
    pub(crate) cluster_info: ClusterInfoSource,
    pub(crate) archive: ArchivePath,
    /// The seconds of changes that may be lost with etcd.
    pub(crate) max_loss: Duration,
    /// How far back every revision can be had.
    pub(crate) keep: SignedDuration,
    /// For how long the store locks what is written.
    pub(crate) lock: Option<SignedDuration>,
    /// How much may wait for the store.
    pub(crate) limits: Limits,
}

/// Reaches the writer of the log. Clones reach the same one.
#[derive(Clone, Debug)]
pub(crate) struct ChangeLog {
    events: mpsc::Sender<Event>,
    pub(crate) state: State,
}

impl ChangeLog {
    /// The log, and the work of writing it, which ends only if it crashes.
    pub(crate) fn new(metrics: LogMetrics) -> (Self, Work) {
        let (events, received) = mpsc::channel(EVENTS);
        let state = State::new(metrics);
        let log = Self { events, state };
        (log.clone(), Work { log, events: received })
    }

    /// Stores what has come so far. Gives the last revision in the store; nothing if that takes longer.
    pub(crate) async fn flush(&self, limit: Duration) -> Option<u64> {
        let (reply, answer) = oneshot::channel();
        let flushed = async {
            self.events.send(Event::Flush(reply)).await.ok()?;
            answer.await.ok()
        };
        timeout(limit, flushed).await.ok().flatten()
    }

    /// To be called before the process ends.
    pub(crate) async fn stop(&self) {
        // It has ended with the archive.
        if self.events.is_closed() {
            return;
        }
        if self.flush(STOP_TIMEOUT).await.is_none() {
            tracing::warn!("the end of the change log is not in the store");
        }
    }
}

/// The stages before they run.
#[derive(Debug)]
pub(crate) struct Work {
    log: ChangeLog,
    events: mpsc::Receiver<Event>,
}

impl Work {
    /// Runs all stages until `stop` is cancelled, or until one of them ends, which none does by itself. Nothing is written
    /// any more when this returns.
    pub(crate) async fn run(
        self,
        settings: Settings,
        store: Arc<dyn Store>,
        snapshots: Snapshots,
        stop: CancellationToken,
    ) {
        let Settings { members, cluster_info, archive, max_loss, keep, lock, limits } = settings;
        let (events, state) = (self.log.events.clone(), self.log.state.clone());
        let folder = folder(&archive).await;
        let (queue, items) = Queue::new(limits, folder.clone(), state.clone());
        let (leases, questions) = Leases::new(events.clone());
        let asked = leases.asked();
        let packer =
            Packer { events: self.events, queue: queue.clone(), pace: max_loss / 2, asked };
        let shipper = Shipper {
            store: store.clone(),
            archive: archive.clone(),
            queue: queue.clone(),
            state: state.clone(),
        };
        let maintenance = Maintenance {
            store: store.clone(),
            archive: archive.clone(),
            state: state.clone(),
            snapshots: snapshots.clone(),
            keep,
            lock,
            manifests: BTreeMap::new(),
        };
        let (watched, member) = watch::channel(None);
        let users = Users {
            store: store.clone(),
            archive: archive.clone(),
            watched: member,
            events: events.clone(),
            snapshots: snapshots.clone(),
        };
        let main = Watcher {
            members,
            cluster_info,
            archive,
            store,
            events,
            leases,
            queue,
            snapshots,
            state,
            watched,
            end: None,
            run: None,
            overload: None,
        };
        let mut stages = JoinSet::new();
        stages.spawn(questions);
        stages.spawn(users.run());
        stages.spawn(async move {
            if let Err(error) = packer.run().await {
                tracing::error!("the change log cannot be packed: {error}");
            }
        });
        stages.spawn(shipper.run(items));
        stages.spawn(maintenance.run());
        stages.spawn(main.run());
        tokio::select! {
            _ = stages.join_next() => {}
            () = stop.cancelled() => {}
        }
        stages.shutdown().await;
        if let Some(folder) = folder {
            drop(tokio::fs::remove_dir_all(folder).await);
        }
    }
}

/// An empty folder for pieces that wait, which only this user can read; nothing if there is no place for files. Its name has
/// the ID of the process: in a container that is always the same, so that what a killed one has left goes.
async fn folder(archive: &ArchivePath) -> Option<PathBuf> {
    let name = format!("etcd-backup-log-{}-{}", archive.uid(), std::process::id());
    let folder = std::env::temp_dir().join(name);
    drop(tokio::fs::remove_dir_all(&folder).await);
    match tokio::fs::DirBuilder::new().mode(0o700).create(&folder).await {
        Ok(()) => Some(folder),
        Err(error) => {
            let folder = folder.display();
            tracing::info!(
                "the change log waits in memory alone, for {folder} cannot be made: {error}"
            );
            None
        }
    }
}

#[cfg(test)]
mod tests;
