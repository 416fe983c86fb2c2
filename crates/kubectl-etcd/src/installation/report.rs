//! Reads the status of `serve --standalone`. It serves that only to loopback clients, and a forwarded port is one.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::sidecar_protocol::standalone::{STATUS_PATH, StandaloneStatus};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::sidecar::Sidecar;
use crate::streams;

const TIMEOUT: Duration = Duration::from_secs(30);
const BUFFER: usize = 64 << 10;
const MAX_SIZE: u64 = 4 << 20;

pub(super) async fn read(sidecar: &Sidecar<'_>, port: u16) -> Result<StandaloneStatus> {
    let connection = sidecar.forward(port).await?;
    let (ours, theirs) = tokio::io::duplex(BUFFER);
    // It ends when either side closes.
    drop(tokio::spawn(streams::forward(connection, theirs)));
    let body = tokio::time::timeout(TIMEOUT, get(ours)).await;
    let body = body.context("the pod did not answer within 30 s")??;
    serde_json::from_slice(&body).context("invalid answer; use the plugin of the chart's release")
}

async fn get(mut stream: DuplexStream) -> Result<Vec<u8>> {
    // HTTP/1.0 has no chunks.
    let request = format!("GET {STATUS_PATH} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut reader = BufReader::new(stream.take(MAX_SIZE));
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head).await? == 0 {
            bail!("the pod closed the connection");
        }
    }
    if head.split(' ').nth(1) != Some("200") {
        bail!("the pod answered {}", head.lines().next().unwrap_or_default());
    }
    // Container runtimes close the connection only a second after the server.
    head.make_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = Vec::new();
    reader.take(length.unwrap_or(MAX_SIZE)).read_to_end(&mut body).await?;
    Ok(body)
}
