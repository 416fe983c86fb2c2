//! Resumes reading after a broken connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backon::BackoffBuilder;
use bytes::Bytes;
use futures::TryStreamExt;
use tokio::sync::mpsc::Sender;

use super::origin::Origin;
use crate::{
    base::retry::PAUSES,
    error::{Error, Result},
};

/// Sends `size` bytes of the origin, or the error of the last attempt. `received` counts the bytes.
pub(super) async fn read(
    what: String,
    origin: Arc<dyn Origin>,
    size: u64,
    received: Arc<AtomicU64>,
    out: Sender<Result<Bytes>>,
) {
    let mut pauses = PAUSES.build();
    loop {
        let before = received.load(Ordering::Relaxed);
        let error = match pass_on(&*origin, &received, &out).await {
            Ok(()) if received.load(Ordering::Relaxed) >= size => return,
            Ok(()) => Error::Unavailable(format!("reading {what} ended before the last byte")),
            Err(error) => error,
        };
        if received.load(Ordering::Relaxed) > before {
            pauses = PAUSES.build();
        }
        match pauses.next() {
            Some(pause) if error.is_retryable() => tokio::time::sleep(pause).await,
            _ => {
                // Fails if the download was dropped.
                let _dropped = out.send(Err(error)).await;
                return;
            }
        }
    }
}

async fn pass_on(
    origin: &dyn Origin,
    received: &AtomicU64,
    out: &Sender<Result<Bytes>>,
) -> Result<()> {
    let mut stream = origin.read(received.load(Ordering::Relaxed)).await?;
    while let Some(bytes) = stream.try_next().await? {
        received.fetch_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX), Ordering::Relaxed);
        let dropped = |_| Error::Unsupported("a download that was dropped".to_owned());
        out.send(Ok(bytes)).await.map_err(dropped)?;
    }
    Ok(())
}
