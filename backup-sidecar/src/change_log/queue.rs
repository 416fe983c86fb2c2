//! Pieces that wait for the store: in memory, then on disk. When both are full, the watch is closed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use archive::formats::log::PieceName;
use bytes::Bytes;
use encryption::Keys;
use jiff::Timestamp;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::{run::Run, state::State};

/// Size limits of the queue, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) memory: u64,
    pub(crate) disk: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { memory: 16 << 20, disk: 1 << 30 }
    }
}

/// A compressed piece.
#[derive(Debug)]
pub(super) struct QueuedPiece {
    pub(super) run: Arc<Run>,
    pub(super) name: PieceName,
    /// The time of its last mark.
    pub(super) until: Timestamp,
    /// When its first change arrived.
    pub(super) changed: Option<Instant>,
    pub(super) bytes: Bytes,
}

#[derive(Debug)]
pub(super) enum Item {
    /// A run begins.
    Begin(Arc<Run>),
    Piece(QueuedPiece),
    /// A piece whose bytes are in this file.
    Spilled(QueuedPiece, PathBuf),
    /// Replies with the last stored revision once all earlier items are stored.
    Flush(oneshot::Sender<u64>),
}

impl Item {
    pub(super) fn run(&self) -> Option<&Arc<Run>> {
        match self {
            Self::Begin(run) => Some(run),
            Self::Piece(piece) | Self::Spilled(piece, _) => Some(&piece.run),
            Self::Flush(_) => None,
        }
    }
}

/// The number of queued bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Waiting {
    memory: u64,
    disk: u64,
}

/// The sending end of the queue. Clones share one queue.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    items: mpsc::UnboundedSender<Item>,
    waiting: Arc<watch::Sender<Waiting>>,
    limits: Limits,
    /// The folder for pieces that do not fit in memory. `None`: the disk is not used.
    folder: Option<PathBuf>,
    /// With keys, the pieces on disk are encrypted.
    keys: Keys,
    state: State,
}

impl Queue {
    /// Creates the queue and its receiving end.
    pub(super) fn new(
        limits: Limits,
        folder: Option<PathBuf>,
        state: State,
    ) -> (Self, mpsc::UnboundedReceiver<Item>) {
        let (items, out) = mpsc::unbounded_channel();
        (Self { items, waiting: Arc::default(), limits, folder, keys: Keys::default(), state }, out)
    }

    pub(super) fn with_keys(self, keys: Keys) -> Self {
        Self { keys, ..self }
    }

    /// The piece in the file of an [`Item::Spilled`].
    pub(super) async fn read_spilled(&self, file: &Path) -> io::Result<Bytes> {
        let bytes = tokio::fs::read(file).await?;
        if self.keys.is_empty() {
            return Ok(bytes.into());
        }
        self.keys
            .decrypt(&file.to_string_lossy(), &bytes)
            .map(Bytes::from)
            .map_err(io::Error::other)
    }

    async fn write_spilled(&self, file: &Path, bytes: &Bytes) -> io::Result<()> {
        match self.keys.current() {
            Some(id) => {
                tokio::fs::write(file, self.keys.encrypt(id, &file.to_string_lossy(), bytes)?).await
            }
            None => tokio::fs::write(file, bytes).await,
        }
    }

    /// Adds a piece, even if the queue is full. The watcher closes the watch when [`Self::full`] returns.
    pub(super) async fn push(&self, piece: QueuedPiece) {
        self.state.lag().pieces.push_back(piece.changed);
        let length = length(&piece.bytes);
        let is_over = self.waiting.borrow().memory.saturating_add(length) > self.limits.memory;
        let file = match &self.folder {
            Some(folder) if is_over => self.spill(folder.clone(), &piece).await,
            _ => None,
        };
        let item = if let Some(file) = file {
            self.count(|waiting| waiting.disk = waiting.disk.saturating_add(length));
            Item::Spilled(QueuedPiece { bytes: Bytes::new(), ..piece }, file)
        } else {
            self.count(|waiting| waiting.memory = waiting.memory.saturating_add(length));
            Item::Piece(piece)
        };
        // Sending fails only when the process is stopping.
        drop(self.items.send(item));
    }

    /// Writes the piece to a file. No sync is needed: after a crash the next run starts at the end of the stored log.
    async fn spill(&self, folder: PathBuf, piece: &QueuedPiece) -> Option<PathBuf> {
        let file = folder.join(format!("{}-{}", piece.run.info.run, piece.name));
        match self.write_spilled(&file, &piece.bytes).await {
            Ok(()) => Some(file),
            Err(error) => {
                let file = file.display();
                tracing::warn!(
                    "cannot write {file}, so the change log is queued in memory: {error}"
                );
                None
            }
        }
    }

    pub(super) fn begin(&self, run: Arc<Run>) {
        drop(self.items.send(Item::Begin(run)));
    }

    pub(super) fn flush(&self, reply: oneshot::Sender<u64>) {
        drop(self.items.send(Item::Flush(reply)));
    }

    /// Frees the queue space of a piece that is now stored.
    pub(super) fn release(&self, length: u64, is_on_disk: bool) {
        self.count(|waiting| {
            let bytes = if is_on_disk { &mut waiting.disk } else { &mut waiting.memory };
            *bytes = bytes.saturating_sub(length);
        });
    }

    fn count(&self, change: impl FnOnce(&mut Waiting)) {
        self.waiting.send_modify(change);
        let Waiting { memory, disk } = *self.waiting.borrow();
        self.state.set_waiting(memory.saturating_add(disk));
    }

    /// Waits until the queue exceeds a limit.
    pub(super) async fn full(&self) {
        let limits = self.limits;
        self.wait(|waiting| waiting.memory > limits.memory || waiting.disk > limits.disk).await;
    }

    /// Waits until all queued pieces are stored.
    pub(super) async fn empty(&self) {
        self.wait(|waiting| *waiting == Waiting::default()).await;
    }

    async fn wait(&self, is_meant: impl FnMut(&Waiting) -> bool) {
        // The wait cannot fail, because `self` holds the sender.
        drop(self.waiting.subscribe().wait_for(is_meant).await);
    }
}

pub(super) fn length(bytes: &Bytes) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}
