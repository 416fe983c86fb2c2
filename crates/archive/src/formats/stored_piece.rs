//! Lets code that works on a store's raw objects recognize the pieces of a change log, and hand them on.

use bytes::Bytes;
use futures::stream;

use super::{
    keyed::RunObject,
    layout::ArchivePath,
    log::{Step, damage},
};
use crate::{
    base::key::Key,
    stores::{Reading, Timeouts},
};

/// The piece that is stored under this key, encrypted or not. `None` for any other object.
pub fn piece_stored_at(key: &Key) -> Option<Step> {
    let (folder, RunObject::Piece(piece) | RunObject::EncryptedPiece(piece)) =
        RunObject::parse(key)?
    else {
        return None;
    };
    let (_, run) = folder.as_str().rsplit_once('/')?;
    Some(Step { piece, run: run.parse().ok()? })
}

/// The piece that this object records as damaged, and its archive. `None` for any other object.
pub fn damage_recorded_at(key: &Key) -> Option<(ArchivePath, Step)> {
    let archive = ArchivePath::of(key)?;
    let step = damage::parse(&archive, key)?;
    Some((archive, step))
}

/// Presents bytes that were already read as a store's answer for the whole object.
pub fn reading_of(key: &Key, bytes: Bytes) -> Reading {
    let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    Reading::new(key, size, size, Timeouts::default().idle, stream::iter([Ok(bytes)]))
}
