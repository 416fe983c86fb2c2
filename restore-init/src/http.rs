//! One HTTP/1 request on its own connection.

use http_body_util::{BodyExt, Empty, Limited};
use hyper::{Request, StatusCode, body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpError {
    #[error("no HTTP response: {0}")]
    Http(#[from] hyper::Error),
    #[error("it responded with {0}")]
    Status(StatusCode),
    #[error("its response was truncated or larger than {0} bytes: {1}")]
    Body(usize, Box<dyn std::error::Error + Send + Sync>),
    #[error("the request could not be made: {0}")]
    Request(#[from] hyper::http::Error),
}

/// Gives the body. Fails for other statuses than 200, and if the body has more than `max_size` bytes.
pub(crate) async fn get<S>(
    stream: S,
    host: &str,
    path: &str,
    max_size: usize,
) -> Result<Bytes, HttpError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let request = Request::get(path)
        .header("Host", host)
        .header("Connection", "close")
        .body(Empty::<Bytes>::new())?;
    let answering = async {
        let answer = sender.send_request(request).await?;
        if answer.status() != StatusCode::OK {
            return Err(HttpError::Status(answer.status()));
        }
        let body = Limited::new(answer.into_body(), max_size).collect().await;
        Ok(body.map_err(|error| HttpError::Body(max_size, error))?.to_bytes())
    };
    // The connection runs in this future and not in a task, so that it is closed if the future is dropped.
    tokio::pin!(answering);
    let mut connection = std::pin::pin!(connection);
    tokio::select! {
        biased;
        answer = &mut answering => answer,
        ended = &mut connection => {
            ended?;
            answering.await
        }
    }
}
