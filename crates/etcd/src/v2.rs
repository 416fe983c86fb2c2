//! Finds keys in the v2 store of etcd 3.4 and 3.5, which no snapshot contains.

use std::{sync::Arc, time::Duration};

use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::{
    client::MemberClient,
    connection::Window,
    endpoint::{Endpoint, Timeouts},
    refusal::dial,
    tls::Tls,
    user::User,
};

/// With HTTP/1.0 the answer has no chunks, and ends with the connection.
const REQUEST: &[u8] = b"GET /v2/keys/?recursive=true HTTP/1.0\r\nHost: localhost\r\n\r\n";
/// About 10,000 empty folders fit into this. A larger store counts as having keys.
const MAX_ANSWER: u64 = 1 << 20;

enum Answer {
    HasKeys(bool),
    /// With `--listen-client-http-urls`, the client port serves only gRPC.
    NotHttp,
}

/// Whether the member serves keys through the v2 API. `None` if it does not answer within `limit`.
pub async fn has_v2_keys(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<bool> {
    match ask(endpoint, tls, limit).await? {
        Answer::HasKeys(has_keys) => Some(has_keys),
        Answer::NotHttp => None,
    }
}

/// Like [`has_v2_keys`] for a cluster, whose members may serve HTTP on another port. `limit` applies to each request.
pub async fn find_v2_keys(
    endpoints: &[Endpoint],
    tls: Option<&Tls>,
    user: Option<&User>,
    limit: Duration,
) -> Option<bool> {
    let mut without_http = Vec::new();
    for endpoint in endpoints {
        match ask(endpoint, tls, limit).await {
            Some(Answer::HasKeys(has_keys)) => return Some(has_keys),
            Some(Answer::NotHttp) => without_http.push(endpoint),
            None => {}
        }
    }
    for endpoint in without_http {
        if let Some(has_keys) = Box::pin(at_advertised_urls(endpoint, tls, user, limit)).await {
            return Some(has_keys);
        }
    }
    None
}

/// etcd names its HTTP port nowhere else. So if the member answers and none of these URLs does, no keys are found.
async fn at_advertised_urls(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
    user: Option<&User>,
    limit: Duration,
) -> Option<bool> {
    let timeouts = Timeouts { connect: limit, read: limit, ..Timeouts::default() };
    let client =
        Box::pin(MemberClient::open(endpoint, tls, user, Window::Large, &timeouts)).await.ok()?;
    let list = client.member_list_serializable().await.ok()?;
    let own = list.members.iter().find(|member| member.id == list.answered_by)?;
    for url in &own.client_urls {
        let other = Endpoint { url: url.clone(), server_name: endpoint.server_name.clone() };
        let tls = tls.filter(|_| url.starts_with("https:"));
        if let Some(has_keys) = has_v2_keys(&other, tls, limit).await {
            return Some(has_keys);
        }
    }
    Some(false)
}

async fn ask(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<Answer> {
    let asking = async {
        let (name, stream) = dial(endpoint).await?;
        let Some(tls) = tls else { return exchange(stream).await };
        let mut config = ClientConfig::clone(&tls.config());
        config.alpn_protocols.clear();
        exchange(TlsConnector::from(Arc::new(config)).connect(name, stream).await.ok()?).await
    };
    timeout(limit, Box::pin(asking)).await.ok()?
}

async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<Answer> {
    // A gRPC server may close or reset the connection at any point.
    if stream.write_all(REQUEST).await.is_err() || stream.flush().await.is_err() {
        return Some(Answer::NotHttp);
    }
    let (mut stream, mut answer) = (stream.take(MAX_ANSWER), Vec::new());
    let read = stream.read_to_end(&mut answer).await;
    let answer = String::from_utf8_lossy(&answer);
    if !answer.starts_with("HTTP/") {
        return Some(Answer::NotHttp);
    }
    // Folders have no value. Error 110 asks for a v2 user, which exists only where that store is in use.
    let has_keys = answer.contains(r#""value":"#)
        || answer.contains(r#""errorCode":110"#)
        || stream.limit() == 0;
    (has_keys || read.is_ok()).then_some(Answer::HasKeys(has_keys))
}
