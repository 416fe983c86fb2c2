//! Uploads pieces to the store, a few at a time, and retries each upload until it succeeds.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use archive::Error;
use archive::formats::{layout::ArchivePath, log::Step};
use archive::stores::retried::with_last_failure;
use archive::stores::{Put, Store};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream::FuturesOrdered};
use jiff::{SignedDuration, Timestamp};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{
    merge::MERGED_SIZE,
    queue::{Item, Queue, QueuedPiece, length},
    run::{CHECK_INTERVAL, Run, lock_until},
    state::{Stage, State},
};

/// Pieces that are written concurrently.
const PUTS: usize = 4;
/// The same while small pieces are queued and uploads are quick. Each takes three round trips, whatever the link's speed.
const CATCH_UP_PUTS: usize = 12;
const SMALL_PIECE: u64 = 512 << 10;
/// Of these, pieces that are read from disk. Each is in memory twice, because the store reads it back.
const SPILLED_PUTS: usize = 2;
/// If a request takes this long, and three times as long as recent uploads, a second one is sent in parallel. On a slow
/// link, that would only halve the speed.
const HANGS: Duration = Duration::from_secs(2);
/// A parallel request is not abandoned while it could still be sending this many bytes a second.
const SLOWEST_RATE: u64 = 256 << 10;
/// An attempt that takes this long counts as a problem. The store's own timeout is a minute or more.
const SLOW: Duration = Duration::from_secs(20);
/// Encryption adds at least this many bytes: the header of age, a nonce and a tag. age pads its header at random.
const AGE_OVERHEAD: u64 = 280;
/// The pauses between attempts.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// The bounds of [`retry_interval`].
const SHORTEST_INTERVAL: Duration = Duration::from_secs(4);
const LONGEST_INTERVAL: Duration = Duration::from_mins(1);

/// Ships until the queue has ended and is empty.
#[derive(Clone, Debug)]
pub(super) struct Shipper {
    pub(super) store: Arc<dyn Store>,
    pub(super) archive: ArchivePath,
    pub(super) queue: Queue,
    pub(super) state: State,
    /// How long the store locks objects.
    pub(super) lock: Option<SignedDuration>,
    /// How long uploads have taken lately. It falls slowly, because small pieces are quick on any link.
    pub(super) upload_time: watch::Sender<Duration>,
}

/// What was shipped.
enum Shipped {
    Run,
    Piece { step: Step, until: Timestamp, bytes: u64, is_on_disk: bool },
    Flush(oneshot::Sender<u64>),
}

impl Shipper {
    pub(super) async fn run(self, mut items: mpsc::UnboundedReceiver<Item>) {
        let spilled = Semaphore::new(SPILLED_PUTS);
        let (mut sending, mut revision, mut is_open) = (FuturesOrdered::new(), 0, true);
        let (mut latest_run, mut puts) = (None, PUTS);
        let overhead = if self.store.keys().is_empty() { 0 } else { AGE_OVERHEAD };
        while is_open || !sending.is_empty() {
            tokio::select! {
                item = items.recv(), if is_open && sending.len() < puts => match item {
                    Some(item) => {
                        latest_run = item.run().cloned().or(latest_run);
                        sending.push_back(self.clone().ship(item, latest_run.clone(), &spilled));
                    }
                    None => is_open = false,
                },
                Some(shipped) = sending.next() => {
                    self.state.works(Stage::Store);
                    match shipped {
                        Shipped::Piece { step, until, bytes, is_on_disk } => {
                            fault::point("after-piece");
                            revision = step.piece.last;
                            tracing::debug!(stored = revision, bytes, "a piece is in the store");
                            self.state.stored(step.run, revision, until, bytes);
                            self.state.set_last_piece(step);
                            self.state.remember_size(step, bytes + overhead);
                            self.queue.release(bytes, is_on_disk);
                            let is_quick = bytes < SMALL_PIECE && *self.upload_time.borrow() < HANGS;
                            let is_catching_up = is_quick && !items.is_empty();
                            puts = if is_catching_up { CATCH_UP_PUTS.min(puts + 1) } else { PUTS };
                        }
                        Shipped::Run => {}
                        // The caller may have ended its request.
                        Shipped::Flush(reply) => drop(reply.send(revision)),
                    }
                }
            }
        }
    }

    /// Uploads one item, and retries until the store accepts it. `run` is the run that is being written.
    async fn ship(self, item: Item, run: Option<Arc<Run>>, spilled: &Semaphore) -> Shipped {
        let _permit = match item {
            Item::Spilled(..) => spilled.acquire().await.ok(),
            _ => None,
        };
        let (start, mut pause) = (Instant::now(), FIRST_PAUSE);
        let bytes = loop {
            let (failures, last_failure) = watch::channel(None);
            let attempt = tokio::select! {
                attempt = with_last_failure(failures, Box::pin(self.attempt(&item, run.as_deref(), start))) => attempt,
                never = self.report_slow(last_failure) => never,
            };
            match attempt {
                Ok(bytes) => break bytes,
                Err(error) => {
                    let reason = error.reason();
                    if self.state.is_new_cause(Stage::Store, reason) {
                        tracing::warn!(reason, "the change log is waiting for the store: {error}");
                    }
                    self.state.fails(Stage::Store, error.to_string());
                }
            }
            sleep(pause.mul_f64(0.5 + fastrand::f64() / 2.0)).await;
            pause = LONGEST_PAUSE.min(retry_interval(start.elapsed())).min(pause * 2);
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
        Shipped::Piece { step: Step { piece: name, run: run.info.run }, until, bytes, is_on_disk }
    }

    /// Never returns. The store's client retries an answer such as 503 for longer than [`SLOW`].
    async fn report_slow<T>(&self, last_failure: watch::Receiver<Option<String>>) -> T {
        sleep(SLOW).await;
        let (store, seconds) = (self.store.name(), SLOW.as_secs());
        let failure = last_failure.borrow().clone();
        let problem = match failure {
            Some(why) => format!(
                "a write to {store} has been failing for {seconds} s ({why}); check the store"
            ),
            None => format!(
                "a write to {store} is taking more than {seconds} s; check the connection to the store"
            ),
        };
        self.state.fails(Stage::Store, problem);
        pending().await
    }

    /// Sends the item, and keeps resending it in parallel after [`HANGS`]. A single request can hang until the store's
    /// timeout, or be retried with growing pauses, long after the store is back. Writing the same bytes to the same key
    /// twice is harmless. `first_attempt` is when the item was first sent. Returns the size of the piece in bytes.
    async fn attempt(
        &self,
        item: &Item,
        run: Option<&Run>,
        first_attempt: Instant,
    ) -> archive::Result<u64> {
        let bytes = match item {
            Item::Begin(_) | Item::Flush(_) => Bytes::new(),
            Item::Piece(piece) => piece.bytes.clone(),
            Item::Spilled(_, file) => self.queue.read_spilled(file).await.map_err(|error| {
                let what = format!("reading {}", file.display());
                Error::Other { what, detail: error.to_string() }
            })?,
        };
        let send = || {
            let (start, sending) = (Instant::now(), self.send(item, run, bytes.clone()));
            sending.map(move |sent| sent.map(|()| start.elapsed())).boxed()
        };
        let patience = HANGS.max(self.upload_time.borrow().saturating_mul(3));
        let needed = patience.max(Duration::from_secs(length(&bytes) / SLOWEST_RATE));
        let resending = async {
            sleep(patience).await;
            loop {
                let due = Instant::now() + needed.max(retry_interval(first_attempt.elapsed()));
                match timeout_at(due, send()).await {
                    Ok(Ok(took)) => break took,
                    // The first request reports the error.
                    _ => sleep_until(due).await,
                }
            }
        };
        let took = tokio::select! {
            biased;
            took = resending => took,
            done = send() => done?,
        };
        if !bytes.is_empty() {
            self.upload_time.send_modify(|recent| *recent = took.max(recent.mul_f64(0.8)));
        }
        Ok(length(&bytes))
    }

    /// No piece is written before its `run.json`, and a flush always checks that file.
    async fn send(&self, item: &Item, run: Option<&Run>, bytes: Bytes) -> archive::Result<()> {
        if let Some(run) = run {
            let max_age =
                if matches!(item, Item::Flush(_)) { Duration::ZERO } else { CHECK_INTERVAL };
            if run.ensure_stored(&*self.store, &self.archive, self.lock, max_age).await? {
                self.state.objects_deleted();
            }
        }
        let (Item::Piece(piece) | Item::Spilled(piece, _)) = item else { return Ok(()) };
        let step = Step { piece: piece.name, run: piece.run.info.run };
        // Smaller pieces get their lock when they are merged.
        let until = lock_until(self.lock.filter(|_| length(&bytes) >= MERGED_SIZE));
        let put =
            archive::formats::log::write_piece(&*self.store, &self.archive, &step, bytes, until);
        if put.await? == Put::AlreadyThere {
            let key = step.run.piece(&self.archive, &step.piece)?;
            // No other writer uses this run ID, so the existing piece has the same changes.
            tracing::warn!(%key, "the piece is already in the store, with different bytes");
        }
        Ok(())
    }
}

/// How soon an item that has waited this long is sent again. The end of a short outage is noticed within seconds, and a
/// long one causes few requests.
fn retry_interval(waited: Duration) -> Duration {
    (waited / 16).clamp(SHORTEST_INTERVAL, LONGEST_INTERVAL)
}

#[cfg(test)]
mod tests;
