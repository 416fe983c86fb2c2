//! Asks a member's client port for what etcd serves only by HTTP.

use std::{sync::Arc, time::Duration};

use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::{endpoint::Endpoint, refusal::dial, tls::Tls};

const MAX_ANSWER: u64 = 1 << 20;

/// What the member has sent.
pub(crate) struct Response {
    /// The head and the body. Empty if the member did not accept the request.
    pub(crate) text: String,
    /// Only the first MiB was read.
    pub(crate) is_too_long: bool,
    /// The connection broke before the end.
    pub(crate) is_broken: bool,
}

/// `None` if there is no connection, or no end within `limit`.
pub(crate) async fn get(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
    path: &str,
    limit: Duration,
) -> Option<Response> {
    let asking = async {
        let (name, stream) = dial(endpoint).await?;
        let Some(tls) = tls else { return Some(exchange(stream, path).await) };
        let mut config = ClientConfig::clone(&tls.config());
        config.alpn_protocols.clear();
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.ok()?;
        Some(exchange(stream, path).await)
    };
    timeout(limit, Box::pin(asking)).await.ok()?
}

async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, path: &str) -> Response {
    // With HTTP/1.0 the answer has no chunks, and ends with the connection.
    let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    // A gRPC server may close or reset the connection at any point.
    if stream.write_all(request.as_bytes()).await.is_err() || stream.flush().await.is_err() {
        return Response { text: String::new(), is_too_long: false, is_broken: true };
    }
    let (mut stream, mut answer) = (stream.take(MAX_ANSWER), Vec::new());
    let is_broken = stream.read_to_end(&mut answer).await.is_err();
    let text = String::from_utf8_lossy(&answer).into_owned();
    Response { text, is_too_long: stream.limit() == 0, is_broken }
}
