//! Where a change log is read: a store, or a server that reads one.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};

use super::list::list;
use crate::{
    error::Result,
    formats::{
        layout::ArchivePath,
        log::{MAX_PIECE_SIZE, Run, Step},
    },
    stores::{Reading, Span, Store},
};

/// The change log of one archive.
#[async_trait]
pub trait Source: Send + Sync {
    /// All its runs, oldest first.
    async fn runs(&self) -> Result<Vec<Run>>;
    /// The bytes of a piece, still compressed. The stream must fail if no bytes arrive for too long, as a store's
    /// `Reading` does. A piece of more than [`MAX_PIECE_SIZE`] is refused as damaged.
    async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>>;
}

/// A change log in its store.
#[derive(Clone, Debug)]
pub struct StoredLog {
    /// The store.
    pub store: Arc<dyn Store>,
    /// The archive with the log.
    pub archive: ArchivePath,
}

#[async_trait]
impl Source for StoredLog {
    async fn runs(&self) -> Result<Vec<Run>> {
        list(&*self.store, &self.archive).await
    }

    async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
        let key = step.run.piece(&self.archive, &step.piece)?;
        let reading = self.store.get(&key, Span::ALL).await?.at_most(MAX_PIECE_SIZE)?;
        let next = |mut reading: Reading| async {
            Ok(reading.next().await?.map(|bytes| (bytes, reading)))
        };
        Ok(stream::try_unfold(reading, next).boxed())
    }
}

/// All bytes of a piece.
pub(crate) async fn whole(source: &dyn Source, step: &Step) -> Result<Vec<u8>> {
    let stream = source.piece(step).await?;
    stream
        .try_fold(Vec::new(), |mut whole, bytes| async move {
            whole.extend_from_slice(&bytes);
            Ok(whole)
        })
        .await
}
