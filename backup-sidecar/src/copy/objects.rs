//! Writes small objects into the target of a copy.

use archive::base::key::Key;
use archive::formats::stored_piece::piece_stored_at;
use archive::stores::Span;
use archive::{Error, Result};
use bytes::Bytes;
use jiff::Timestamp;

use super::side::Side;

/// Writes a small object under its stored name, and reads it back. Keeps the same bytes from another process or an
/// interrupted round, and removes any others.
pub(super) async fn put(to: &Side, key: &Key, bytes: Bytes, lock: Option<Timestamp>) -> Result<()> {
    let store = to.store.inner();
    let writing = async {
        let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if piece_stored_at(key).is_some() {
            store.put_idempotent(key, bytes.clone(), lock).await?;
        } else {
            store.put_if_absent(key, bytes.clone(), lock).await?;
        }
        let there = store.get(key, Span::ALL).await?;
        if there.size() == size && there.bytes(size).await? == bytes {
            return Ok(());
        }
        store.delete(key).await?;
        Err(Error::damaged(key, "other bytes were read back than were written"))
    };
    writing.await.map_err(in_target)
}

/// An error of the target must not be taken for a damaged, deleted or locked source.
pub(super) fn in_target(error: Error) -> Error {
    match error {
        Error::Damaged { .. } | Error::NotFound(_) | Error::Locked(_) => {
            Error::Other { what: "writing the copy".to_owned(), detail: error.to_string() }
        }
        error => error,
    }
}
