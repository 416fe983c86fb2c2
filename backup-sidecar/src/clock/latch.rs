//! A flag that tells other tasks that something has happened once.

use tokio_util::sync::CancellationToken;

/// Starts as not done, and stays done once it is marked. Clones share the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latch(CancellationToken);

impl Latch {
    /// Wakes all tasks that wait. Further calls have no effect.
    pub(crate) fn mark_done(&self) {
        self.0.cancel();
    }

    pub(crate) fn is_done(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits for [`Self::mark_done`], or returns at once if that was already called.
    pub(crate) async fn wait(&self) {
        self.0.cancelled().await;
    }
}
