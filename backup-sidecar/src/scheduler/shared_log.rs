//! The change log as the scheduler and the API see it.

use jiff::SignedDuration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::change_log::ChangeLog;
use crate::clock::latch::Latch;

/// The handle to the log that the scheduler and the API share.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedLog {
    /// Absent while the log is paused.
    writer: watch::Sender<Option<ChangeLog>>,
    keep: Option<SignedDuration>,
    /// Whether the user has not asked for the log, so that it gives way to backups on a volume.
    pub(crate) is_default: bool,
    paused: watch::Sender<bool>,
    pub(crate) stop: CancellationToken,
    pub(crate) ended: Latch,
}

impl SharedLog {
    /// A log that keeps every revision for this time.
    pub(crate) fn new(log: ChangeLog, keep: SignedDuration) -> Self {
        Self { writer: watch::Sender::new(Some(log)), keep: Some(keep), ..Self::default() }
    }

    pub(crate) fn writer(&self) -> Option<ChangeLog> {
        self.writer.borrow().clone()
    }

    pub(crate) fn replace_writer(&self, writer: Option<ChangeLog>) -> Option<ChangeLog> {
        self.writer.send_replace(writer)
    }

    pub(crate) fn is_paused(&self) -> bool {
        *self.paused.borrow()
    }

    /// Only a default log pauses.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.paused.send_replace(is_paused && self.is_default);
    }

    /// Waits until the log must pause, or with `false` until it may resume.
    pub(crate) async fn wait_for_pause(&self, is_paused: bool) {
        // The wait cannot fail, because `self` holds the sender.
        drop(self.paused.subscribe().wait_for(|it| *it == is_paused).await);
    }

    /// How far back every revision stays restorable.
    pub(crate) fn keep(&self) -> Option<SignedDuration> {
        self.keep
    }

    /// Makes the log find out again since when it can be restored.
    pub(crate) fn backups_changed(&self) {
        if let Some(log) = self.writer() {
            log.state.backup_stored();
        }
    }

    /// Stops the log permanently. Returns after its last write.
    pub(crate) async fn end(&self) {
        self.stop.cancel();
        if self.keep.is_some() {
            self.ended.wait().await;
        }
    }
}
