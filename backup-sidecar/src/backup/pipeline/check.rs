//! The thread that checks the snapshot and computes the digests of the raw and the stored bytes.

use archive::digest::Digest;
use bytes::Bytes;
use snapshot::{
    Hasher,
    internal::{sampling_checker, take_key_sample},
};
use tokio::{
    sync::mpsc,
    task::{JoinHandle, spawn_blocking},
};

use super::streamed::Streamed;

/// Each has at most 1 MiB.
const MAX_WAITING: usize = 2;
/// Each one costs two hashes, and three bytes of the manifest.
const SAMPLED_KEYS: usize = 2048;

/// Sends bytes to the thread.
#[derive(Clone)]
pub(super) struct Check {
    passing: mpsc::Sender<Passing>,
}

enum Passing {
    Raw(Bytes),
    Stored(Bytes),
}

impl Check {
    /// Starts the thread. It ends when all clones of the sender are dropped, or at the first error.
    pub(super) fn start() -> (Self, JoinHandle<Result<Streamed, snapshot::Error>>) {
        let (passing, arriving) = mpsc::channel(MAX_WAITING);
        (Self { passing }, spawn_blocking(move || run(arriving)))
    }

    /// Bytes of the database. Fails when the check has ended.
    pub(super) async fn raw(&self, bytes: Bytes) -> Result<(), ()> {
        self.passing.send(Passing::Raw(bytes)).await.map_err(|_| ())
    }

    /// Bytes as they are stored. Fails when the check has ended.
    pub(super) async fn stored(&self, bytes: Bytes) -> Result<(), ()> {
        self.passing.send(Passing::Stored(bytes)).await.map_err(|_| ())
    }
}

fn run(mut arriving: mpsc::Receiver<Passing>) -> Result<Streamed, snapshot::Error> {
    let (mut checker, mut stored_size, mut stored) =
        (sampling_checker(SAMPLED_KEYS), 0_u64, Hasher::new());
    while let Some(passing) = arriving.blocking_recv() {
        match passing {
            Passing::Raw(bytes) => checker.push(&bytes)?,
            Passing::Stored(bytes) => {
                stored.update(&bytes);
                stored_size =
                    stored_size.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
            }
        }
    }
    let key_sample = take_key_sample(&mut checker);
    let (found, details) = checker.finish_with_details()?;
    Ok(Streamed {
        checked: found,
        auth_revision: details.auth_revision,
        key_sample,
        stored_size,
        stored_sha256: Digest::from(stored),
    })
}
