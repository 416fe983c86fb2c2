//! Uploads the data of one backup.

use archive::writing::attempt::Attempt;
use bytes::Bytes;
use futures::Stream;
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::job::Progress;
use super::pipeline::{self, Rate, StreamError, Streamed};

/// Streams `snapshot` into the folder that `attempt` has reserved. On success the data object is complete, and the
/// store locks it until `lock_until`. After an error the reserved folder is left, and the caller must remove it with
/// `Attempt::give_up`. `rate` limits the bytes per second.
pub(super) async fn run(
    attempt: &Attempt,
    snapshot: impl Stream<Item = Result<Bytes, StreamError>>,
    lock_until: Option<Timestamp>,
    progress: &Progress,
    rate: Option<Rate>,
    stop: &CancellationToken,
) -> Result<Streamed, StreamError> {
    let encryptor = attempt.encryptor()?;
    let mut upload = attempt.upload(lock_until).await?;
    if let Some(bytes) = progress.remaining() {
        // Knowing how much etcd will send, the upload may use smaller parts and less memory.
        upload.expect_bytes(bytes);
    }
    // Count the bytes that the upload sends as progress.
    progress.watch(upload.moved());
    let streamed = tokio::select! {
        streamed = pipeline::stream(snapshot, encryptor, &mut upload, progress, rate) => streamed,
        () = stop.cancelled() => Err(StreamError::Stopped),
    };
    match streamed {
        Ok(streamed) => {
            // Tests can inject a crash here.
            fault::point("before-data");
            // Another writer may have reserved or removed the folder meanwhile. Returning drops the upload, which tries
            // to remove what it has stored.
            if !attempt.is_ours().await? {
                let folder_is_taken = attempt.taken();
                return Err(folder_is_taken.into());
            }
            // Show the scheduler that the backup is not stuck.
            progress.next_stage();
            upload.finish().await?;
            Ok(streamed)
        }
        Err(error) => {
            if let Err(left) = upload.abort().await {
                tracing::warn!(%left, "cannot remove the failed upload now; it will be removed after a day");
            }
            Err(error)
        }
    }
}
