//! Reads and writes whole pieces in a store.

use bytes::Bytes;
use jiff::Timestamp;

use super::{constants::MAX_PIECE_SIZE, path::Step};
use crate::{
    error::Result,
    formats::layout::ArchivePath,
    stores::{Put, Span, Store},
};

/// The stored bytes of a piece, for [`super::PieceReader`].
pub async fn read_piece(store: &dyn Store, archive: &ArchivePath, step: &Step) -> Result<Bytes> {
    store.get(&step.run.piece(archive, &step.piece)?, Span::ALL).await?.bytes(MAX_PIECE_SIZE).await
}

/// Stores the result of [`super::compress`]. Never replaces a piece that was stored before this call.
///
/// Writes can overlap: after a retry, or when two processes merge the same run. They then have the same changes,
/// because the name has the run and the revisions, and only one process adds changes to a run.
pub async fn write_piece(
    store: &dyn Store,
    archive: &ArchivePath,
    step: &Step,
    bytes: Bytes,
    lock_until: Option<Timestamp>,
) -> Result<Put> {
    store.put_idempotent(&step.run.piece(archive, &step.piece)?, bytes, lock_until).await
}
