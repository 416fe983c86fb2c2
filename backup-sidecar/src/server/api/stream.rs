//! Streams a backup from the store to the client, with a few pieces in memory. An error closes the connection, so that
//! the client sees that the body is incomplete.

use archive::restoring::download::Download;
use archive::stores::Reading;
use axum::body::Body;
use bytes::Bytes;
use futures::stream;
use tokio::sync::OwnedSemaphorePermit;

use super::{failure::Failure, state::Api};

enum Source {
    Stored(Reading),
    Decoded(Download),
    Whole(Option<Bytes>),
}

impl Source {
    async fn next(&mut self) -> archive::Result<Option<Bytes>> {
        match self {
            Self::Stored(reading) => reading.next().await,
            Self::Decoded(download) => download.next().await,
            Self::Whole(bytes) => Ok(bytes.take()),
        }
    }
}

impl Api {
    /// A permit to stream. Their number is limited because each stream takes memory.
    pub(super) fn permit(&self) -> Result<OwnedSemaphorePermit, Failure> {
        self.streams.clone().try_acquire_owned().map_err(|_| {
            Failure::later("TooManyStreams", "too many backups are being read; retry in a moment")
        })
    }
}

/// The compressed bytes as they are stored.
pub(super) fn stored(reading: Reading, permit: OwnedSemaphorePermit) -> Body {
    body(Source::Stored(reading), permit)
}

/// Bytes that are in memory already.
pub(super) fn whole(bytes: Bytes, permit: OwnedSemaphorePermit) -> Body {
    body(Source::Whole(Some(bytes)), permit)
}

/// The decompressed database.
pub(super) fn decoded(download: Download, permit: OwnedSemaphorePermit) -> Body {
    body(Source::Decoded(download), permit)
}

fn body(source: Source, permit: OwnedSemaphorePermit) -> Body {
    Body::from_stream(stream::try_unfold(
        (source, permit),
        async |(mut source, permit)| match source.next().await {
            Ok(Some(bytes)) => Ok(Some((bytes, (source, permit)))),
            Ok(None) => Ok(None),
            Err(error) => {
                tracing::warn!(reason = error.reason(), "a stream was aborted: {error}");
                Err(error)
            }
        },
    ))
}
