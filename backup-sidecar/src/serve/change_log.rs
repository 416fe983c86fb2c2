//! Runs the change log beside the scheduler, if the policy has one.
//!
//! The scheduler takes the backups that the log requests, keeps the backups that the log starts from, and stops the log
//! before the archive is deleted.

use std::future::pending;
use std::time::Duration;

use api::sidecar::{BackupOrder, SidecarConfig};
use archive::layout::ArchivePath;
use jiff::SignedDuration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::options::ServeArgs;
use super::scheduler::{Command, SharedState};
use super::settings::ChangeLogPolicy;
use crate::cluster_info::ClusterInfoSource;
use crate::config::Members;
use crate::log::{ChangeLog, Limits, Settings, Snapshots, Work};

/// How often to check whether the scheduler has opened the store.
const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The handle to the log that the scheduler and the API share.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedLog {
    writer: Option<(ChangeLog, SignedDuration)>,
    stop: CancellationToken,
    ended: CancellationToken,
}

impl SharedLog {
    /// A log that keeps every revision for this time.
    pub(crate) fn new(log: ChangeLog, keep: SignedDuration) -> Self {
        Self { writer: Some((log, keep)), ..Self::default() }
    }

    pub(crate) fn writer(&self) -> Option<&ChangeLog> {
        self.writer.as_ref().map(|(log, _)| log)
    }

    /// How far back every revision stays restorable.
    pub(crate) fn keep(&self) -> Option<SignedDuration> {
        self.writer.as_ref().map(|(_, keep)| *keep)
    }

    /// Stops the log permanently. Returns after its last write.
    pub(crate) async fn end(&self) {
        self.stop.cancel();
        if self.writer.is_some() {
            self.ended.cancelled().await;
        }
    }
}

/// Builds the settings of the log from the configuration.
pub(super) fn settings(
    args: &ServeArgs,
    config: &SidecarConfig,
    archive: &ArchivePath,
    policy: ChangeLogPolicy,
) -> anyhow::Result<Settings> {
    Ok(Settings {
        members: Members::of_sidecar(config, args.user.clone().try_into()?),
        cluster_info: ClusterInfoSource::ConfigFile {
            path: args.config.clone(),
            initial: config.into(),
        },
        archive: archive.clone(),
        max_loss: policy.max_loss,
        keep: policy.keep,
        lock: crate::config::location(&config.store)?.lock(),
        limits: Limits::default(),
    })
}

/// Waits until the store is open, then writes the log. Returns only if the log crashes.
pub(super) async fn run(
    work: Work,
    settings: Settings,
    shared: SharedState,
    commands: mpsc::Sender<Command>,
) {
    let (stop, ended) = (shared.log.stop.clone(), shared.log.ended.clone());
    let writing = async {
        let store = loop {
            if let Some(archive) = shared.archive.get() {
                break archive.store().clone();
            }
            sleep(STORE_CHECK_INTERVAL).await;
        };
        let (snapshots, orders) = Snapshots::new();
        let writing = work.run(settings, store, snapshots, stop.clone());
        tokio::join!(writing, order(orders, commands));
    };
    writing.await;
    if stop.is_cancelled() {
        ended.cancel();
        pending::<()>().await;
    }
}

/// Orders the backups that the log asks for. The scheduler repeats those that fail.
async fn order(mut orders: mpsc::Receiver<String>, commands: mpsc::Sender<Command>) {
    while let Some(id) = orders.recv().await {
        let order = BackupOrder { reason: "on-demand".to_owned(), ..BackupOrder::default() };
        let (reply, answer) = oneshot::channel();
        if commands.send(Command::Order { id, order, reply }).await.is_err() {
            return;
        }
        if let Ok(Err(refusal)) = answer.await {
            tracing::warn!("the backup that the change log needs is not taken: {refusal}");
        }
    }
}
