//! Reads a piece of the change log from the first store, or from the copy if that has a better one.

use archive::Result;
use archive::listing::inventory::Usability;
use bytes::Bytes;

use super::preference::is_absent;

/// A piece as one of the stores has it.
pub(super) struct Piece {
    pub bytes: Bytes,
    /// Whether it is the copy's because the first store returned damaged bytes. False if that store returned an error.
    pub replaces_damaged: bool,
}

/// Returns the first store's piece if it is intact. If it is missing, damaged or unreadable, returns the copy's, which
/// was checked when it was copied.
pub(super) async fn read<Check: Future<Output = bool>>(
    from_first: impl Future<Output = Result<Bytes>>,
    is_intact: impl FnOnce(Bytes) -> Check,
    from_copy: impl Future<Output = Result<Bytes>>,
) -> Result<Piece> {
    let of_first_store = |bytes| Piece { bytes, replaces_damaged: false };
    let first = match from_first.await {
        Ok(bytes) if is_intact(bytes.clone()).await => return Ok(of_first_store(bytes)),
        // `is_absent` means that the piece or its bucket does not exist. Any other error without a `Usability` means
        // that the whole store fails. The copy does not stand in then: it may lack the later pieces, which the restore
        // needs too.
        Err(error) if !is_absent(&error) && Usability::of(&error).is_none() => return Err(error),
        first => first,
    };
    match (first, from_copy.await) {
        (first, Ok(bytes)) => Ok(Piece { bytes, replaces_damaged: first.is_ok() }),
        // The reader reports the damage, and can still restore the revisions before it.
        (Ok(damaged), Err(_)) => Ok(of_first_store(damaged)),
        // The first store's error tells the user more than the copy's "not found".
        (Err(error), Err(of_copy)) if is_absent(&of_copy) && !is_absent(&error) => Err(error),
        (Err(_), Err(of_copy)) => Err(of_copy),
    }
}
