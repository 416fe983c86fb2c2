//! Uploads pieces to the store, a few at a time, and retries each upload until it succeeds.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use archive::{
    Error,
    layout::ArchivePath,
    log::RunId,
    store::{Put, Store},
};
use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    future::{Either, select, select_ok},
    stream::FuturesOrdered,
};
use jiff::Timestamp;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::{
    queue::{Item, Queue, QueuedPiece, Run, length},
    state::State,
};

/// Pieces that are written concurrently.
const PUTS: usize = 4;
/// If a request takes this long, a second one is sent in parallel.
const HANGS: Duration = Duration::from_secs(2);
/// The pauses between attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Ships until the queue has ended and is empty.
#[derive(Clone, Debug)]
pub(super) struct Shipper {
    pub(super) store: Arc<dyn Store>,
    pub(super) archive: ArchivePath,
    pub(super) queue: Queue,
    pub(super) state: State,
}

/// What was shipped.
enum Shipped {
    Run,
    Piece { run: RunId, revision: u64, until: Timestamp, bytes: u64, is_on_disk: bool },
    Flush(oneshot::Sender<u64>),
}

impl Shipper {
    pub(super) async fn run(self, mut items: mpsc::UnboundedReceiver<Item>) {
        let (mut sending, mut revision, mut is_open) = (FuturesOrdered::new(), 0, true);
        while is_open || !sending.is_empty() {
            tokio::select! {
                item = items.recv(), if is_open && sending.len() < PUTS => match item {
                    Some(item) => sending.push_back(self.clone().ship(item)),
                    None => is_open = false,
                },
                Some(shipped) = sending.next() => match shipped {
                    Shipped::Piece { run, revision: last, until, bytes, is_on_disk } => {
                        fault::point("after-piece");
                        tracing::debug!(stored = last, bytes, "a piece is in the store");
                        revision = last;
                        self.state.stored(run, last, until, bytes);
                        self.queue.release(bytes, is_on_disk);
                    }
                    Shipped::Run => {}
                    // The caller may have ended its request.
                    Shipped::Flush(reply) => drop(reply.send(revision)),
                },
            }
        }
    }

    /// Uploads one item, and retries until the store accepts it.
    async fn ship(self, item: Item) -> Shipped {
        let mut pause = FIRST_PAUSE;
        let bytes = loop {
            match self.attempt(&item).await {
                Ok(bytes) => break bytes,
                Err(error) => {
                    tracing::warn!(reason = error.reason(), "the change log waits: {error}");
                    self.state.fails(error.to_string());
                }
            }
            sleep(pause.mul_f64(0.5 + fastrand::f64() / 2.0)).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        };
        let (QueuedPiece { run, name, until, .. }, is_on_disk) = match item {
            Item::Begin(_) => return Shipped::Run,
            Item::Flush(reply) => return Shipped::Flush(reply),
            Item::Piece(piece) => (piece, false),
            Item::Spilled(piece, file) => {
                // Ignore errors: a leftover file only wastes space.
                drop(tokio::fs::remove_file(file).await);
                (piece, true)
            }
        };
        Shipped::Piece { run: run.info.run, revision: name.last, until, bytes, is_on_disk }
    }

    /// Sends the item, and sends it again in parallel after [`HANGS`]. A single request can hang until the store's
    /// timeout, or be retried with growing pauses. Writing the same bytes to the same key twice is harmless.
    async fn attempt(&self, item: &Item) -> archive::Result<u64> {
        match select(self.send(item).boxed(), sleep(HANGS).boxed()).await {
            Either::Left((done, _)) => done,
            Either::Right(((), first)) => {
                select_ok([first, self.send(item).boxed()]).await.map(|(bytes, _)| bytes)
            }
        }
    }

    async fn send(&self, item: &Item) -> archive::Result<u64> {
        match item {
            Item::Begin(run) => self.begin(run).await.map(|()| 0),
            Item::Flush(_) => Ok(0),
            Item::Piece(piece) => self.put(piece, None).await,
            Item::Spilled(piece, file) => self.put(piece, Some(file)).await,
        }
    }

    /// Writes the `RunInfo`, unless it is already stored.
    async fn begin(&self, run: &Run) -> archive::Result<()> {
        if !run.is_stored.load(Ordering::Relaxed) {
            run.info.write(&*self.store, &self.archive).await?;
            run.is_stored.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Uploads a piece and returns its size in bytes.
    async fn put(&self, piece: &QueuedPiece, file: Option<&PathBuf>) -> archive::Result<u64> {
        let QueuedPiece { run, name, bytes, .. } = piece;
        self.begin(run).await?;
        let bytes = match file {
            Some(file) => tokio::fs::read(file).await.map(Bytes::from).map_err(|error| {
                let what = format!("reading {}", file.display());
                Error::Other { what, detail: error.to_string() }
            })?,
            None => bytes.clone(),
        };
        let key = run.info.run.piece(&self.archive, name)?;
        let length = length(&bytes);
        if self.store.put_if_absent(&key, bytes, None).await? == Put::AlreadyThere {
            // No other writer uses this run ID, so the existing piece has the same changes.
            tracing::warn!(%key, "the piece is in the store already, with other bytes");
        }
        Ok(length)
    }
}
