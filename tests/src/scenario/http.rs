//! Plain HTTP requests to pods.

use std::time::Duration;

use anyhow::{Context, Result};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::wait::within;

const LIMIT: Duration = Duration::from_secs(10);

/// Status code and body of `GET path` at `address` (`IP:port`).
pub async fn get(address: &str, path: &str) -> Result<(u16, String)> {
    let (code, body) = call("GET", address, path, &[]).await?;
    Ok((code, String::from_utf8(body).context("the answer is no text")?))
}

/// Status code and body of any request.
pub(super) async fn call(
    method: &str,
    address: &str,
    path: &str,
    body: &[u8],
) -> Result<(u16, Vec<u8>)> {
    let what = format!("{method} {address}{path}");
    within(&what, LIMIT, Box::pin(ask(method, address, path, body))).await?
}

/// The response ends by its framing, because `SeaweedFS` 4.18 does not always close the connection when asked to.
async fn ask(method: &str, address: &str, path: &str, body: &[u8]) -> Result<(u16, Vec<u8>)> {
    let stream = TcpStream::connect(address).await.with_context(|| address.to_owned())?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // It ends when the request is done or dropped, and its errors reach the request.
    tokio::spawn(connection);
    let request = Request::builder().method(method).uri(path);
    let request = request.header("host", address).header("accept", "application/json");
    let request = request.body(Full::new(Bytes::copy_from_slice(body)))?;
    let (head, body) = sender.send_request(request).await?.into_parts();
    Ok((head.status.as_u16(), body.collect().await?.to_bytes().into()))
}
