//! Reads and writes whole pieces in a store.

use bytes::Bytes;
use jiff::Timestamp;

use super::path::Step;
use crate::{
    error::Result,
    layout::ArchivePath,
    store::{Put, Span, Store},
};

/// A piece is closed at 16 MiB, and its last revision has at most 32 MiB.
const LARGEST: u64 = 64 << 20;

/// The stored bytes of a piece, for [`super::PieceReader`].
pub async fn read_piece(store: &dyn Store, archive: &ArchivePath, step: &Step) -> Result<Bytes> {
    store.get(&step.run.piece(archive, &step.piece)?, Span::ALL).await?.bytes(LARGEST).await
}

/// Stores the result of [`super::compress`]. Never replaces a piece.
pub async fn write_piece(
    store: &dyn Store,
    archive: &ArchivePath,
    step: &Step,
    bytes: Bytes,
    lock_until: Option<Timestamp>,
) -> Result<Put> {
    store.put_if_absent(&step.run.piece(archive, &step.piece)?, bytes, lock_until).await
}
