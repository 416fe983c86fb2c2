//! A port on loopback that leads to a member.
//!
//! With `--cluster`, etcdctl also dials the members by names that only Kubernetes resolves. So the same port acts as
//! its HTTPS proxy, which gRPC uses with and without TLS, and which leads only to this cluster's pods.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::ports;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use kube::client::Connection;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::member::Members;
use crate::kubernetes::Kubernetes;
use crate::{output, streams};

const MAX_CONNECTIONS: usize = 256;
const MAX_REQUEST: u64 = 4096;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Tunnel<'a> {
    kubernetes: &'a Kubernetes,
    members: &'a Members,
    listener: TcpListener,
    pub address: SocketAddr,
}

impl<'a> Tunnel<'a> {
    pub async fn open(kubernetes: &'a Kubernetes, members: &'a Members) -> Result<Self> {
        let listening = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listening.context("cannot listen on 127.0.0.1")?;
        let tunnel = Self { kubernetes, members, address: listener.local_addr()?, listener };
        // A missing right shows here, and not as a timeout of etcdctl.
        drop(Box::pin(tunnel.connect(&members.chosen.name)).await?);
        Ok(tunnel)
    }

    /// Returns only if the port fails.
    pub async fn serve(&self) -> anyhow::Error {
        let mut relays = FuturesUnordered::new();
        loop {
            let has_room = relays.len() < MAX_CONNECTIONS;
            tokio::select! {
                accepted = self.listener.accept(), if has_room => match accepted {
                    Ok((local, _)) => relays.push(Box::pin(self.relay(local))),
                    Err(error) => return anyhow::Error::new(error).context("the forwarded port failed"),
                },
                Some(()) = relays.next() => {}
            }
        }
    }

    async fn relay(&self, local: TcpStream) {
        let mut local = BufReader::new(local);
        match Box::pin(self.destination(&mut local)).await {
            // etcdctl reports a connection that breaks.
            Ok(pod) => drop(Box::pin(streams::forward(pod, local)).await),
            Err(error) => output::warn(&format!("{error:#}")),
        }
    }

    async fn destination(&self, local: &mut BufReader<TcpStream>) -> Result<Connection> {
        local.get_ref().set_nodelay(true)?;
        let request = tokio::time::timeout(REQUEST_TIMEOUT, requested_host(local)).await;
        let Some(host) = request.context("etcdctl has connected, but sends nothing")?? else {
            return self.connect(&self.members.chosen.name).await;
        };
        let label = host.split('.').next().unwrap_or_default();
        ensure!(
            self.members.names.iter().any(|pod| pod == label),
            "cannot reach the member at {host}, because the cluster has no such pod"
        );
        let connection = self.connect(label).await?;
        local.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        Ok(connection)
    }

    async fn connect(&self, pod: &str) -> Result<Connection> {
        let forwarding =
            self.kubernetes.stream("portforward", |pods| pods.portforward(pod, &[ports::CLIENT]));
        Box::pin(forwarding).await.with_context(|| format!("cannot reach the pod {pod}"))
    }
}

/// Consumes a CONNECT request, if the connection begins with one. Neither TLS nor HTTP/2 begins with a `C`.
async fn requested_host(local: &mut (impl AsyncBufRead + Unpin)) -> Result<Option<String>> {
    if !local.fill_buf().await?.starts_with(b"C") {
        return Ok(None);
    }
    let (mut head, mut request) = (local.take(MAX_REQUEST), String::new());
    while !request.ends_with("\r\n\r\n") {
        ensure!(head.read_line(&mut request).await? > 0, "the proxy request is incomplete");
    }
    Ok(Some(request.split(' ').nth(1).unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_proxy_request_is_consumed() {
        let host = "kv-0001.kv.shop.svc:2379";
        let proxied = format!("CONNECT {host} HTTP/1.1\r\nHost: {host}\r\n\r\nPRI");
        for (sent, expected) in [(proxied.as_str(), Some(host)), ("PRI", None)] {
            let mut rest = sent.as_bytes();
            assert_eq!(requested_host(&mut rest).await.unwrap().as_deref(), expected);
            assert_eq!(rest, b"PRI");
        }
        assert!(requested_host(&mut b"CONNECT a".as_slice()).await.is_err());
    }
}
