//! Retries an async closure.

use crate::{base::retry::PAUSES, error::Result};

/// Like [`retry`](crate::download::retry), for an async closure. The compiler cannot prove that its future is `Send`.
pub async fn persist<T>(mut ask: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    for pause in backon::BackoffBuilder::build(PAUSES).take(4) {
        match ask().await {
            Err(error) if error.is_retryable() => tokio::time::sleep(pause).await,
            answer => return answer,
        }
    }
    ask().await
}
