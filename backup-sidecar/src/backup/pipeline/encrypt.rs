//! Encrypts the compressed bytes, on its own thread.

use std::io;

use bytes::Bytes;
use encryption::Encryptor;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::spawn_blocking;

/// Returns the bytes to store, and a future that fails if encrypting them has failed. Without an encryptor, the bytes
/// of `plain` pass unchanged.
pub(super) fn stage(
    encryptor: Option<Encryptor>,
    plain: Receiver<Bytes>,
) -> (Receiver<Bytes>, impl Future<Output = archive::Result<()>>) {
    let (stored, thread) = match encryptor {
        None => (plain, None),
        Some(encryptor) => {
            let (send, stored) = channel(1);
            (stored, Some(spawn_blocking(move || run(encryptor, plain, &send))))
        }
    };
    let ended = async {
        let Some(thread) = thread else { return Ok(()) };
        let ended = thread.await.unwrap_or_else(|crash| Err(io::Error::other(crash)));
        ended.map_err(|error| archive::Error::encrypting("the backup", &error))
    };
    (stored, ended)
}

/// Encrypts all bytes from `plain` into `stored`. A closed `stored` is no error here, because the upload reports why it
/// has ended.
fn run(
    mut encryptor: Encryptor,
    mut plain: Receiver<Bytes>,
    stored: &Sender<Bytes>,
) -> io::Result<()> {
    while let Some(bytes) = plain.blocking_recv() {
        let bytes = encryptor.push(&bytes)?;
        if !bytes.is_empty() && stored.blocking_send(bytes.into()).is_err() {
            return Ok(());
        }
    }
    // `plain` also closes if an earlier stage has failed. That stage's error then keeps the upload from being finished.
    drop(stored.blocking_send(encryptor.finish()?.into()));
    Ok(())
}
