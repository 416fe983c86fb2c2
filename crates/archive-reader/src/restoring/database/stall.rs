//! The timeout for a disk without progress.

use std::time::Duration;

use crate::base::error::{Error, Result};

/// Work without CPU use or I/O for this long is assumed to wait for a hung disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StallTimeout(pub Duration);

impl Default for StallTimeout {
    fn default() -> Self {
        Self(Duration::from_mins(5))
    }
}

impl From<Duration> for StallTimeout {
    fn from(limit: Duration) -> Self {
        Self(limit)
    }
}

impl StallTimeout {
    /// Waits for a thread that uses the disk. The thread itself cannot be stopped.
    pub async fn wait<T>(self, work: impl Future<Output = T>) -> Result<T> {
        tokio::time::timeout(self.0, work).await.map_err(|_| Error::Stalled(self.0.as_secs()))
    }
}
