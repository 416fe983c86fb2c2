//! The thread that checks the snapshot and computes the digests of the raw and the stored bytes.

use archive::base::digest::Digest;
use bytes::Bytes;
use snapshot::{Hasher, sampling_checker, take_key_sample};
use tokio::{
    sync::mpsc,
    task::{JoinHandle, spawn_blocking},
};

use super::streamed::Streamed;

/// How many chunks may wait for the thread. Each has at most 1 MiB.
const MAX_WAITING: usize = 2;
/// How many of etcd's keys are sampled, so that the next backup can recognize this etcd. Each key costs two hashes, and
/// three bytes of the manifest.
const SAMPLED_KEYS: usize = 2048;

/// Sends bytes to the thread.
#[derive(Clone)]
pub(super) struct Check {
    sender: mpsc::Sender<Chunk>,
}

enum Chunk {
    Raw(Bytes),
    Stored(Bytes),
}

impl Check {
    /// Starts the thread. It ends when all clones of the sender are dropped, or at the first error.
    pub(super) fn start() -> (Self, JoinHandle<Result<Streamed, snapshot::Error>>) {
        let (sender, arriving) = mpsc::channel(MAX_WAITING);
        (Self { sender }, spawn_blocking(move || run(arriving)))
    }

    /// Bytes of the database. Fails when the check has ended.
    pub(super) async fn raw(&self, bytes: Bytes) -> Result<(), ()> {
        self.sender.send(Chunk::Raw(bytes)).await.map_err(|_| ())
    }

    /// Bytes as they are stored. Fails when the check has ended.
    pub(super) async fn stored(&self, bytes: Bytes) -> Result<(), ()> {
        self.sender.send(Chunk::Stored(bytes)).await.map_err(|_| ())
    }
}

fn run(mut arriving: mpsc::Receiver<Chunk>) -> Result<Streamed, snapshot::Error> {
    let mut checker = sampling_checker(SAMPLED_KEYS);
    let mut stored_size = 0_u64;
    let mut stored = Hasher::new();
    while let Some(chunk) = arriving.blocking_recv() {
        match chunk {
            Chunk::Raw(bytes) => checker.push(&bytes)?,
            Chunk::Stored(bytes) => {
                stored.update(&bytes);
                stored_size =
                    stored_size.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
            }
        }
    }
    let key_sample = take_key_sample(&mut checker);
    let (database, details) = checker.finish_with_details()?;
    Ok(Streamed {
        checked: database,
        // The revision of etcd's users and roles, which is counted apart from that of the keys.
        auth_revision: details.auth_revision,
        key_sample,
        stored_size,
        stored_sha256: Digest::from(stored),
    })
}
