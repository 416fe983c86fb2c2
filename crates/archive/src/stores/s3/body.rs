//! The body of an upload, sent in small pieces to measure its progress.
//!
//! A slow upload may take as long as it needs, but one without progress is aborted. The SDK itself only has
//! timeouts for the whole call.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use aws_sdk_s3::primitives::{ByteStream, SdkBody};
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};

use crate::{
    error::{Error, Result},
    stores::moved::Moved,
};

/// Bytes that the connection gets at a time.
const PIECE: usize = 64 << 10;

/// Counts the sent bytes: of this body, and of all bodies of its upload.
#[derive(Clone, Debug, Default)]
pub(super) struct Sent {
    own: Moved,
    all: Moved,
}

impl Sent {
    pub(super) fn with_total(all: &Moved) -> Self {
        Self { own: Moved::default(), all: all.clone() }
    }

    /// A body that the SDK can send again for each attempt.
    pub(super) fn body(&self, bytes: &[Bytes]) -> ByteStream {
        let bytes: VecDeque<_> = bytes.iter().filter(|it| !it.is_empty()).cloned().collect();
        let sent = self.clone();
        let body = SdkBody::retryable(move || {
            SdkBody::from_body_1_x(Pieces { left: bytes.clone(), sent: sent.clone() })
        });
        ByteStream::new(body)
    }

    /// Aborts a call that sends nothing for `idle`.
    pub(super) async fn with_idle_timeout<T>(
        &self,
        idle: Duration,
        what: impl Fn() -> String,
        call: impl Future<Output = T>,
    ) -> Result<T> {
        let mut call = pin!(call);
        let mut seen = self.own.count();
        loop {
            if let Ok(answer) = tokio::time::timeout(idle, call.as_mut()).await {
                return Ok(answer);
            }
            let now = self.own.count();
            if now == seen {
                return Err(Error::Timeout(format!("{} (no progress for {idle:?})", what())));
            }
            seen = now;
        }
    }
}

struct Pieces {
    /// None of them is empty.
    left: VecDeque<Bytes>,
    sent: Sent,
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        let Some(buffer) = self.left.front_mut() else { return Poll::Ready(None) };
        let length = PIECE.min(buffer.len());
        let piece = buffer.split_to(length);
        if buffer.is_empty() {
            self.left.pop_front();
        }
        self.sent.own.add(length);
        self.sent.all.add(length);
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.left.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        let length: usize = self.left.iter().map(Bytes::len).sum();
        SizeHint::with_exact(u64::try_from(length).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_body_is_sent_whole_and_counted() {
        let all = Moved::default();
        for times in 1..3 {
            let (sent, bytes) = (Sent::with_total(&all), Bytes::from(vec![7; PIECE * 2 + 1]));
            let buffers = [bytes.slice(..5), Bytes::new(), bytes.slice(5..)];
            let length = sent.body(&buffers).collect().await.unwrap().into_bytes().len();
            let count = u64::try_from(length).unwrap();
            assert_eq!((length, sent.own.count()), (bytes.len(), count));
            assert_eq!(all.count(), times * count);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_moves_may_take_long_and_one_that_does_not_may_not() {
        let (sent, idle) = (Sent::default(), Duration::from_mins(1));
        let slow = async {
            for _ in 0..100 {
                tokio::time::sleep(Duration::from_secs(50)).await;
                sent.own.add(1);
            }
        };
        sent.with_idle_timeout(idle, String::new, slow).await.unwrap();
        let still = sent.with_idle_timeout(idle, String::new, std::future::pending::<()>());
        assert_eq!(still.await.unwrap_err().reason(), "Timeout");
    }
}
