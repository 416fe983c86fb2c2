//! The change log as the scheduler and the API see it.

use jiff::SignedDuration;
use tokio_util::sync::CancellationToken;

use crate::change_log::ChangeLog;
use crate::clock::latch::Latch;

/// The handle to the log that the scheduler and the API share.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedLog {
    writer: Option<(ChangeLog, SignedDuration)>,
    pub(crate) stop: CancellationToken,
    pub(crate) ended: Latch,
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

    /// Makes the log find out again since when it can be restored.
    pub(crate) fn backups_changed(&self) {
        if let Some(log) = self.writer() {
            log.state.backup_stored();
        }
    }

    /// Stops the log permanently. Returns after its last write.
    pub(crate) async fn end(&self) {
        self.stop.cancel();
        if self.writer.is_some() {
            self.ended.wait().await;
        }
    }
}
