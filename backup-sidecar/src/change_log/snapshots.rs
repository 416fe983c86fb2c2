//! Requests backups. A run can only be restored on top of a backup from its start.

use archive::formats::log::RunId;
use tokio::sync::mpsc;

use crate::backup::job::BackupJob;
use crate::clock::now;

/// Sends orders to the task that takes backups.
#[derive(Clone, Debug)]
pub(crate) struct BackupRequests(mpsc::Sender<String>);

impl BackupRequests {
    /// Creates the sender and the receiver of order IDs.
    pub(crate) fn new() -> (Self, mpsc::Receiver<String>) {
        let (send, orders) = mpsc::channel(8);
        (Self(send), orders)
    }

    /// Orders a backup as soon as possible. Repeated orders for one run result in one backup.
    pub(super) fn ask(&self, run: RunId) {
        self.order(format!("{}{run}", BackupJob::LOG_ORDER));
    }

    /// Orders a backup under a new ID that contains `cause`.
    pub(super) fn order_now(&self, cause: &str) {
        self.order(order_id(cause));
    }

    pub(super) fn order(&self, id: String) {
        // A full channel drops the order. The eight queued orders cause a backup anyway.
        drop(self.0.try_send(id));
    }
}

/// An order ID that contains `cause` and the time.
pub(super) fn order_id(cause: &str) -> String {
    format!("{}{cause}-{:x}", BackupJob::LOG_ORDER, now().as_second())
}
