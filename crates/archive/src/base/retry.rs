//! Retries small reads, from a store or from a server.

use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};

use crate::error::{Error, Result};

/// The pauses between attempts that get no bytes: from half a second to 16 seconds.
pub(crate) const PAUSES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(500)).with_max_times(6);

/// Retries a small call, for instance to the server of an [`Origin`](crate::restoring::download::Origin).
/// Returns at once if the error is not retryable, and otherwise after about eight seconds. After a longer outage the
/// whole program is run again.
pub async fn retry<T, F: Future<Output = Result<T>>>(ask: impl FnMut() -> F) -> Result<T> {
    ask.retry(PAUSES.with_max_times(4)).when(Error::is_retryable).await
}
