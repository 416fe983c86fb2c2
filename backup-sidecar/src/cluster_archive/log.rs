//! Reads the change log of this cluster, or with a `uid`, that of an earlier cluster of the same name.

use archive::Result;
use archive::formats::log::{MAX_PIECE_SIZE, PieceName, Run, RunId};
use archive::listing::log;
use archive::stores::{Reading, Span};

use super::{ClusterArchive, LIST_TIMEOUT, with_timeout};

impl ClusterArchive {
    /// Lists the runs with their pieces, oldest first.
    pub(crate) async fn log(&self, uid: Option<&str>) -> Result<Vec<Run>> {
        let archive = self.archive_of(uid)?;
        with_timeout(LIST_TIMEOUT, "listing the change log", log::list(&*self.store, &archive))
            .await
    }

    /// Streams one piece. It is decrypted, but still compressed. This needs no overall timeout, because a `Reading`
    /// fails if no bytes arrive for too long.
    pub(crate) async fn log_piece(
        &self,
        run: RunId,
        piece: &PieceName,
        uid: Option<&str>,
    ) -> Result<Reading> {
        let key = run.piece(&self.archive_of(uid)?, piece)?;
        self.store.get(&key, Span::ALL).await?.at_most(MAX_PIECE_SIZE)
    }
}
