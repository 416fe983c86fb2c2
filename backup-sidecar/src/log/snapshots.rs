//! Asks for a backup: without one from its beginning, a run leads nowhere.

use archive::log::RunId;
use tokio::sync::mpsc;

/// The task that takes backups reads the other end.
#[derive(Clone, Debug)]
pub(crate) struct Snapshots(mpsc::Sender<String>);

impl Snapshots {
    /// The end that asks, and the one that brings the ID of each order.
    pub(crate) fn new() -> (Self, mpsc::Receiver<String>) {
        let (send, orders) = mpsc::channel(8);
        (Self(send), orders)
    }

    /// Whether this is the ID of an order of the log.
    pub(crate) fn is_order(id: &str) -> bool {
        id.starts_with("log-")
    }

    /// Orders a backup as soon as possible. The same name again is the same backup.
    pub(super) fn ask(&self, run: RunId) {
        self.order(format!("log-{run}"));
    }

    pub(super) fn order(&self, id: String) {
        // With eight orders waiting a backup comes anyway.
        drop(self.0.try_send(id));
    }
}
