//! The HTTP server: limits the number of connections, and the time of each handshake, request and answer.
//!
//! When all connections are in use, the next client waits until one of them ends. Each ends because of its timeouts.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::client_name::ClientName;
use super::tls::Certificates;
use super::write_timeout::WriteTimeout;
use crate::metrics::Metrics;

/// The pause after a failed accept: as a rule the process has no file descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Limits for clients. Tests use small ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Concurrent connections.
    pub(crate) connections: usize,
    /// Backups that are read concurrently; each takes some megabytes of memory.
    pub(crate) streams: usize,
    /// Timeout of the TLS handshake.
    pub(crate) handshake: Duration,
    /// Timeout for the head of a request, and of an idle connection.
    pub(crate) head: Duration,
    /// Timeout for the body of a request.
    pub(crate) body: Duration,
    /// Largest body of a request, in bytes.
    pub(crate) body_size: usize,
    /// Timeout for the client to read more of an answer, see [`WriteTimeout`].
    pub(crate) idle: Duration,
    /// Time for answers to finish when the server stops.
    pub(crate) drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        let [handshake, head, body, idle, drain] = [10, 30, 10, 60, 10].map(Duration::from_secs);
        let (connections, streams, body_size) = (256, 8, 64 << 10);
        Self { connections, streams, handshake, head, body, body_size, idle, drain }
    }
}

/// The clients that are served.
pub(crate) struct Clients {
    pub(crate) name: ClientName,
    /// Answers all other clients.
    pub(crate) refusal: Router,
}

/// The client's address. Requests by plain HTTP have it as an extension.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer(pub(super) SocketAddr);

/// `flag` is the one that chooses the address.
pub(super) fn listen(
    flag: &str,
    chosen: Option<SocketAddr>,
    port: u16,
) -> anyhow::Result<TcpListener> {
    let listener = telemetry::listen(chosen, port).and_then(TcpListener::from_std);
    listener.with_context(|| {
        let address = chosen.map_or_else(|| format!("port {port}"), |address| address.to_string());
        format!("cannot listen on {address}; choose another {flag}")
    })
}

pub(crate) struct Server {
    pub(crate) listener: TcpListener,
    pub(crate) routes: Router,
    /// Default: plain HTTP.
    pub(crate) certificates: Option<Arc<Certificates>>,
    /// Default: every client with a certificate of the CA is served.
    pub(crate) clients: Option<Clients>,
    pub(crate) limits: Limits,
    pub(crate) metrics: Metrics,
}

impl Server {
    /// Plain HTTP with the usual limits, and with metrics that nobody reads.
    pub(crate) fn plain(listener: TcpListener, routes: Router) -> Self {
        let metrics = Metrics::register(&mut prometheus_client::registry::Registry::default());
        let limits = Limits::default();
        Self { listener, routes, certificates: None, clients: None, limits, metrics }
    }

    /// Serves until `stop` is cancelled, and then finishes the running answers within [`Limits::drain`].
    pub(crate) async fn run(self, stop: CancellationToken) {
        let places = Arc::new(Semaphore::new(self.limits.connections));
        let mut connections = JoinSet::new();
        let this = Arc::new(self);
        loop {
            let accept = async {
                let place = places.clone().acquire_owned().await;
                (place, this.listener.accept().await)
            };
            let accepted = tokio::select! {
                accepted = accept => accepted,
                Some(_) = connections.join_next() => continue,
                () = stop.cancelled() => break,
            };
            match accepted {
                (Ok(place), Ok((stream, peer))) => {
                    let (this, stop) = (this.clone(), stop.clone());
                    connections.spawn(async move {
                        this.connection(stream, peer, stop).await;
                        drop(place);
                    });
                }
                (_, outcome) => {
                    tracing::warn!("cannot accept connections: {:?}", outcome.err());
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        let ended = async { while connections.join_next().await.is_some() {} };
        if timeout(this.limits.drain, ended).await.is_err() {
            tracing::warn!("aborting responses that did not finish in time");
        }
    }

    /// Like [`Self::run`], on a thread of its own. Probes are then answered whatever the other threads compute.
    pub(crate) async fn run_apart(self, stop: CancellationToken) -> std::io::Result<()> {
        let (listener, stop) = (self.listener.into_std()?, stop.child_token());
        let Self { routes, certificates, clients, limits, metrics, .. } = self;
        let _ends_with_this_future = stop.clone().drop_guard();
        let serving = async move {
            let listener = TcpListener::from_std(listener)?;
            Self { listener, routes, certificates, clients, limits, metrics }.run(stop).await;
            Ok(())
        };
        let (end, ended) = oneshot::channel();
        std::thread::Builder::new().name("probes".into()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            drop(end.send(runtime.and_then(|runtime| runtime.block_on(Box::pin(serving)))));
        })?;
        ended.await.map_err(std::io::Error::other)?
    }

    async fn connection(&self, stream: TcpStream, peer: SocketAddr, stop: CancellationToken) {
        self.metrics.connected();
        let stream = WriteTimeout::new(stream, self.limits.idle);
        match &self.certificates {
            None => {
                let routes = self.routes.clone().layer(Extension(Peer(peer)));
                self.http(stream, routes, stop).await;
            }
            Some(certificates) => {
                let accept = TlsAcceptor::from(certificates.config().await).accept(stream);
                match timeout(self.limits.handshake, accept).await {
                    Ok(Ok(stream)) => {
                        let routes = self.routes_for(peer, stream.get_ref().1.peer_certificates());
                        self.http(stream, routes, stop).await;
                    }
                    Ok(Err(error)) => {
                        tracing::debug!("the TLS handshake with a client failed: {error}");
                        self.metrics.handshake_failed();
                    }
                    Err(_) => self.metrics.handshake_failed(),
                }
            }
        }
        self.metrics.disconnected();
    }

    /// The routes for a client with these certificates.
    fn routes_for(&self, peer: SocketAddr, chain: Option<&[CertificateDer<'_>]>) -> Router {
        match &self.clients {
            Some(clients) if !clients.name.matches(chain) => {
                tracing::warn!(%peer, "refused: the client's certificate belongs to another cluster");
                clients.refusal.clone()
            }
            _ => self.routes.clone(),
        }
    }

    async fn http(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        routes: Router,
        stop: CancellationToken,
    ) {
        let service = TowerToHyperService::new(routes);
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .header_read_timeout(self.limits.head)
            .max_buf_size(64 << 10);
        let mut connection =
            std::pin::pin!(builder.serve_connection(TokioIo::new(stream), service));
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!("a connection failed: {error}");
        }
    }
}
