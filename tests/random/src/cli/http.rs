//! Plain HTTP requests to the servers of a run.

use std::net::SocketAddr;

use anyhow::{Context, Result};
use serde_json::Value;
use testbed::TIMEOUT;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

pub async fn json(address: SocketAddr, request: &str) -> Result<Value> {
    Ok(serde_json::from_str(&text(address, request).await?)?)
}

/// Sends a request such as `GET /status`, and returns the body of the answer.
pub async fn text(address: SocketAddr, request: &str) -> Result<String> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        // With this version, the answer has no chunks and ends with the connection.
        let request = format!("{request} HTTP/1.0\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        let (_, body) = answer.split_once("\r\n\r\n").context("the answer has no body")?;
        anyhow::Ok(body.to_owned())
    };
    tokio::time::timeout(TIMEOUT, exchange).await?
}
