//! Finds keys in the v2 store of etcd 3.4 and 3.5, which no snapshot contains.

use std::{sync::Arc, time::Duration};

use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::{endpoint::Endpoint, refusal::dial, tls::Tls};

/// The headers and the start of the first key fit into this.
const MAX_ANSWER: u64 = 4096;

/// Whether the member serves keys through the v2 API. `None` if it does not answer within `limit`.
pub async fn has_v2_keys(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<bool> {
    let asking = async {
        let (name, stream) = dial(endpoint).await?;
        let Some(tls) = tls else { return ask(stream).await };
        let mut config = ClientConfig::clone(&tls.config());
        config.alpn_protocols.clear();
        ask(TlsConnector::from(Arc::new(config)).connect(name, stream).await.ok()?).await
    };
    timeout(limit, Box::pin(asking)).await.ok()?
}

/// With HTTP/1.0 the answer has no chunks, and ends with the connection.
async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<bool> {
    stream.write_all(b"GET /v2/keys/ HTTP/1.0\r\nHost: localhost\r\n\r\n").await.ok()?;
    stream.flush().await.ok()?;
    let mut answer = Vec::new();
    stream.take(MAX_ANSWER).read_to_end(&mut answer).await.ok()?;
    let answer = String::from_utf8_lossy(&answer);
    // Error 110 asks for a v2 user, which exists only where that store is in use.
    let has_keys = answer.contains(r#""nodes":[{"#) || answer.contains(r#""errorCode":110"#);
    answer.starts_with("HTTP/").then_some(has_keys)
}
