//! Streams a snapshot from etcd into the store. The memory does not depend on the size of the database.
//!
//! ```text
//!            ┌─> check (one thread): structure, digests <────────┐
//! etcd ──────┤                                                   │
//!            └─> gzip (threads, a block each) ── [age] ────┬─────┘
//!                                                          └─> upload
//! ```
//!
//! Every channel is bounded, so the slowest stage or the rate limit determines the speed. Waiting for etcd and waiting
//! for the store have timeouts; the whole has none.
//!
//! Each block is compressed separately into a *chunk*, and the chunks together are a valid gzip file. `age` is the
//! optional encryption.

use std::pin::pin;

use archive::formats::encoding::Encoding;
use archive::stores::{PART, Parts, Upload};
use bytes::Bytes;
use encryption::Encryptor;
use futures::{Stream, TryStreamExt};
use tokio::sync::mpsc;

use super::job::Progress;

mod check;
mod encrypt;
mod rate_limit;
mod streamed;

use check::Check;

pub(crate) use rate_limit::{Rate, RateLimiter};
pub(crate) use streamed::Streamed;

/// How many compressed chunks may wait for the upload. Each has at most 1 MiB.
const CHUNKS_WAITING: usize = 2;

#[derive(Debug, thiserror::Error)]
pub(crate) enum StreamError {
    #[error("{}", describe(.0))]
    Etcd(#[from] etcd::Error),
    #[error("the snapshot that etcd sent is damaged: {0}; check the member's disk")]
    Damaged(#[from] snapshot::Error),
    /// The store or the compression failed.
    #[error("{0}")]
    Store(#[from] archive::Error),
    #[error("the backup was stopped")]
    Stopped,
    /// A bug: a thread ended too early.
    #[error("the snapshot check stopped unexpectedly ({0}); please report this as a bug")]
    Thread(String),
}

fn describe(error: &etcd::Error) -> String {
    match error {
        etcd::Error::AuthRequired(why) => format!(
            "etcd refuses to send a snapshot ({why}); use a user that has permission, which only the role root gives"
        ),
        other => format!("the snapshot is incomplete: {other}"),
    }
}

impl StreamError {
    /// A fixed word for conditions and metrics.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Etcd(error) => error.reason(),
            Self::Damaged(error) => error.reason(),
            Self::Store(error) => error.reason(),
            Self::Stopped => "Stopped",
            Self::Thread(_) => "Internal",
        }
    }

    /// Whether the snapshot of another member may succeed. Missing permissions are the same on all members.
    pub fn is_member_fault(&self) -> bool {
        match self {
            Self::Etcd(error) => !matches!(error, etcd::Error::AuthRequired(_)),
            other => matches!(other, Self::Damaged(_)),
        }
    }

    pub fn store_error(&self) -> Option<&archive::Error> {
        if let Self::Store(error) = self { Some(error) } else { None }
    }
}

/// Streams the whole snapshot into the upload, and returns what the check has found. The caller finishes or aborts the
/// upload. `rate` limits the reading from etcd, and `None` means no limit.
pub(crate) async fn stream(
    snapshot: impl Stream<Item = Result<Bytes, StreamError>>,
    encryptor: Option<Encryptor>,
    upload: &mut Box<dyn Upload>,
    progress: &Progress,
    rate: Option<Rate>,
) -> Result<Streamed, StreamError> {
    let (check, checking) = Check::start();
    let (chunks, waiting) = mpsc::channel(CHUNKS_WAITING);
    // Without an encryptor, the chunks pass unchanged.
    let (to_upload, encrypting) = encrypt::stage(encryptor, waiting);
    let feeding = feed(snapshot, check.clone(), chunks, progress, RateLimiter::new(rate));
    let storing = store(to_upload, check, upload, progress);
    let done = tokio::try_join!(feeding, storing, async { encrypting.await.map_err(Stop::from) });
    // The check ends because its channel is closed by now.
    let checked = checking.await.map_err(|error| StreamError::Thread(error.to_string()))?;
    match (checked, done) {
        (Ok(streamed), Ok(_)) => Ok(streamed),
        // With `Ok`, the check has failed after all bytes were sent. With `NextStageEnded`, the stage that has ended is
        // the check: a failed upload ends `try_join!` with its own error, and the encryption only writes to memory.
        (Err(error), Ok(_) | Err(Stop::NextStageEnded)) => Err(error.into()),
        // A failed stage cuts the check's input short. The check would then report a good snapshot as damaged, so the
        // stage's error comes first.
        (_, Err(Stop::Error(error))) => Err(error),
        (Ok(_), Err(Stop::NextStageEnded)) => {
            Err(StreamError::Thread("without an error".to_owned()))
        }
    }
}

/// Why a stage stopped early.
enum Stop {
    /// The next stage has ended; its error is the cause.
    NextStageEnded,
    Error(StreamError),
}

impl<E: Into<StreamError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Reads from etcd, feeds the check and compresses.
async fn feed(
    snapshot: impl Stream<Item = Result<Bytes, StreamError>>,
    check: Check,
    chunks: mpsc::Sender<Bytes>,
    progress: &Progress,
    mut limiter: RateLimiter,
) -> Result<(), Stop> {
    let mut snapshot = pin!(snapshot);
    let encoding = Encoding::default();
    let mut gzip = encoding.encoder();
    let mut blocks = Parts::default();
    let mut process_block = async |block: Bytes| {
        check.raw(block.clone()).await.map_err(|()| Stop::NextStageEnded)?;
        send_all(gzip.push(block).await?, &chunks).await
    };
    // etcd sends 32 KiB at a time. Larger blocks wake the other threads less often.
    while let Some(mut bytes) = snapshot.try_next().await? {
        let length = bytes.len();
        progress.add_received(u64::try_from(length).unwrap_or(u64::MAX));
        while !bytes.is_empty() {
            // `fill` takes from the front of `bytes`, and returns a block once one is full.
            if let Some(block) = blocks.fill(&mut bytes, encoding.block_size()) {
                process_block(block).await?;
            }
        }
        // The scheduler can lift the rate limit during a backup.
        if !progress.is_hurried() {
            limiter.wait(length).await;
        }
    }
    process_block(blocks.rest()).await?;
    send_all(gzip.finish().await?, &chunks).await
}

async fn send_all(ready: Vec<Bytes>, chunks: &mpsc::Sender<Bytes>) -> Result<(), Stop> {
    for chunk in ready {
        chunks.send(chunk).await.map_err(|_| Stop::NextStageEnded)?;
    }
    Ok(())
}

/// Uploads the chunks, and passes them to the check for the digest of the stored object.
async fn store(
    mut chunks: mpsc::Receiver<Bytes>,
    check: Check,
    upload: &mut Box<dyn Upload>,
    progress: &Progress,
) -> Result<(), Stop> {
    let mut stored = 0_usize;
    while let Some(chunk) = chunks.recv().await {
        stored = stored.saturating_add(chunk.len());
        let length = u64::try_from(chunk.len()).unwrap_or(u64::MAX);
        check.stored(chunk.clone()).await.map_err(|()| Stop::NextStageEnded)?;
        upload.write(chunk).await?;
        progress.add_stored(length);
        // Tests can inject a crash at these points: after any chunk, or after three parts of a multipart upload.
        fault::point("mid-upload");
        if stored > PART.saturating_mul(3) {
            fault::point("after-parts");
        }
    }
    Ok(())
}
