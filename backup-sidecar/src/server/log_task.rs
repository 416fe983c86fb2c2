//! Runs the change log beside the scheduler, if the policy has one.
//!
//! The scheduler takes the backups that the log requests, keeps the backups that the log starts from, and stops the log
//! before the archive is deleted.

use std::future::pending;
use std::time::Duration;

use api::sidecar::BackupOrder;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use crate::change_log::{Settings, Snapshots, Work};
use crate::scheduler::{Command, SharedState};

/// How often to check whether the scheduler has opened the store.
const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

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
