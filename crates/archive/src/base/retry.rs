//! Retries small reads, from a store or from a server.

use std::time::Duration;

use crate::error::Result;

/// The pauses between attempts that get no bytes.
pub(crate) const PAUSES: [Duration; 6] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(8),
    Duration::from_secs(16),
];

/// How many of the pauses a small call uses. After a longer outage the whole program is run again.
pub(crate) const CALL_PAUSES: usize = 4;

/// Retries a small call, for instance to the server of an [`Origin`](crate::download::Origin).
/// Returns at once if the error is not retryable.
pub async fn retry<T, F: Future<Output = Result<T>>>(mut ask: impl FnMut() -> F) -> Result<T> {
    for pause in PAUSES.into_iter().take(CALL_PAUSES) {
        match ask().await {
            Err(error) if error.is_retryable() => tokio::time::sleep(pause).await,
            answer => return answer,
        }
    }
    ask().await
}
