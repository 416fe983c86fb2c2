//! Waits for a sidecar's next status, for a caller that does so with a thousand sidecars at once.
//!
//! A waiting call through reqwest holds about 55 kB, mostly in buffers and a channel of hyper that cannot be made
//! smaller. Here it holds little more than the TLS session.

use std::io;
use std::time::Duration;

use api::sidecar_protocol::SidecarStatus;
use reqwest::{StatusCode, Url};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::calls::{SLACK, WAIT, waiting_path};
use crate::connection::{self, CONNECT, LARGEST, SidecarClient};
use crate::error::SidecarError;

/// No sidecar waits longer.
const LONGEST_WAIT: Duration = Duration::from_mins(1);
/// A sidecar sends three.
const HEADERS: usize = 32;

/// The connection of the last call, if that call has succeeded.
#[derive(Debug, Default)]
pub struct StatusPoll(Option<Box<Connection>>);

#[derive(Debug)]
struct Connection {
    stream: TlsStream<TcpStream>,
    opened: Instant,
}

impl StatusPoll {
    /// Like [`SidecarClient::status`] with `after`. Uses the last call's connection if that is younger than `keep`, so
    /// another client needs a new `StatusPoll`. A longer `keep` also lengthens the wait, up to a minute.
    pub async fn next(
        &mut self,
        client: &SidecarClient,
        after: u64,
        keep: Duration,
    ) -> Result<SidecarStatus, SidecarError> {
        let wait = keep.clamp(WAIT, LONGEST_WAIT);
        let (path, kept) = (waiting_path(after, wait), self.0.take());
        let asking = async {
            // The sidecar may have closed a kept connection.
            if let Some(mut kept) = kept.filter(|kept| kept.opened.elapsed() < keep)
                && let Ok(answer) = kept.get(client, &path).await
            {
                return Ok((kept, answer));
            }
            let connecting = Box::pin(timeout(CONNECT, Connection::open(client))).await;
            let connected = connecting.map_err(|_| connection::no_connection())?;
            let mut new = connected.map_err(|error| SidecarError::unreachable(&error))?;
            let answer = new.get(client, &path).await;
            Ok((new, answer.map_err(|error| SidecarError::unreachable(&error))?))
        };
        let (used, (status, body)) = connection::within(wait + SLACK, asking).await?;
        if !status.is_success() {
            return Err(connection::refusal(status, &body, &path));
        }
        self.0 = Some(used);
        serde_json::from_slice(&body).map_err(|error| SidecarError::Unreadable(error.to_string()))
    }
}

impl Connection {
    async fn open(client: &SidecarClient) -> io::Result<Box<Self>> {
        let url = Url::parse(client.url()).map_err(io::Error::other)?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let stream = match client.address {
            Some(address) => TcpStream::connect(address).await?,
            None => TcpStream::connect((host, url.port().unwrap_or(443))).await?,
        };
        stream.set_nodelay(true)?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let stream = TlsConnector::from(client.tls.clone()).connect(name, stream).await?;
        Ok(Box::new(Self { stream, opened: Instant::now() }))
    }

    async fn get(
        &mut self,
        client: &SidecarClient,
        path: &str,
    ) -> io::Result<(StatusCode, Vec<u8>)> {
        let host = client.url().trim_start_matches("https://");
        self.stream
            .write_all(format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n\r\n").as_bytes())
            .await?;
        self.stream.flush().await?;
        read_answer(&mut self.stream).await
    }
}

async fn read_answer(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(StatusCode, Vec<u8>)> {
    let mut bytes = Vec::new();
    loop {
        if stream.read_buf(&mut bytes).await? == 0 {
            return Err(io::Error::other("the connection was closed before the answer"));
        }
        match head(&bytes)? {
            Some((status, start, length)) if length <= LARGEST => {
                if let Some(body) = bytes.get(start..start + length) {
                    return Ok((status, body.to_vec()));
                }
            }
            None if bytes.len() <= LARGEST => {}
            _ => return Err(io::Error::other(format!("the answer has more than {LARGEST} bytes"))),
        }
    }
}

/// The status, and where the body starts and how long it is. `None` until all headers are there. The sidecars of all
/// releases send the length of a status.
fn head(bytes: &[u8]) -> io::Result<Option<(StatusCode, usize, usize)>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS];
    let mut answer = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(start) = answer.parse(bytes).map_err(io::Error::other)? else {
        return Ok(None);
    };
    let status = StatusCode::from_u16(answer.code.unwrap_or_default()).map_err(io::Error::other)?;
    let length = answer.headers.iter().find(|it| it.name.eq_ignore_ascii_case("content-length"));
    let length = length.and_then(|it| str::from_utf8(it.value).ok()?.parse().ok());
    let length = length.ok_or_else(|| io::Error::other("the answer has no Content-Length"))?;
    Ok(Some((status, start, length)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_is_read_however_it_is_split_and_never_in_part() {
        let whole = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
        for at in 0..whole.len() {
            let (mut first, second) = whole.split_at(at);
            let answer = read_answer(&mut first.chain(second)).await.unwrap();
            assert_eq!(answer, (StatusCode::OK, b"{}".to_vec()));
            assert!(read_answer(&mut first).await.is_err(), "{at}");
        }
    }

    #[tokio::test]
    async fn an_answer_without_a_usable_length_is_refused() {
        for (header, words) in [
            ("transfer-encoding: chunked", "no Content-Length"),
            ("content-length: 18446744073709551615", "more than"),
        ] {
            let answer = format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\n{{}}");
            let error = read_answer(&mut answer.as_bytes()).await.unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
