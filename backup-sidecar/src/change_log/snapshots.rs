//! Requests backups. A run can only be restored on top of a backup from its start.

use archive::log::RunId;
use tokio::sync::mpsc;

use crate::backup::job::BackupJob;

/// Sends orders to the task that takes backups.
#[derive(Clone, Debug)]
pub(crate) struct Snapshots(mpsc::Sender<String>);

impl Snapshots {
    /// Creates the sender and the receiver of order IDs.
    pub(crate) fn new() -> (Self, mpsc::Receiver<String>) {
        let (send, orders) = mpsc::channel(8);
        (Self(send), orders)
    }

    /// Orders a backup as soon as possible. Repeated orders for one run result in one backup.
    pub(super) fn ask(&self, run: RunId) {
        self.order(format!("{}{run}", BackupJob::LOG_ORDER));
    }

    pub(super) fn order(&self, id: String) {
        // A full channel drops the order. The eight queued orders cause a backup anyway.
        drop(self.0.try_send(id));
    }
}
