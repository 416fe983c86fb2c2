//! Connections to the server for probes and metrics. Their number and duration are limited.
//!
//! A client that sends nothing, or does not read its answer, uses one connection for some seconds. When all
//! connections are in use, the oldest one is closed, so a probe of the kubelet always gets an answer. The server
//! reads no request bodies.

use std::collections::VecDeque;
use std::time::Duration;

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

/// Pause after a connection could not be accepted, mostly for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Limits for clients. Tests use small ones.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// Connections at the same time, for kubelets and scrapers.
    pub places: usize,
    /// Time until the head of a request has arrived.
    pub head: Duration,
    /// Time for the one request of a connection and its answer.
    pub whole: Duration,
    /// Bytes of the head of a request. hyper needs at least 8 KiB.
    pub head_size: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        let [head, whole] = [5, 15].map(Duration::from_secs);
        Self { places: 64, head, whole, head_size: 16 << 10 }
    }
}

/// Serves for ever.
pub async fn serve(listener: TcpListener, routes: Router, limits: ConnectionLimits) -> ! {
    let (mut connections, mut places) = (JoinSet::new(), VecDeque::<AbortHandle>::new());
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => {
                places.retain(|connection| !connection.is_finished());
                continue;
            }
        };
        match accepted {
            Ok((stream, _)) => {
                if places.len() >= limits.places
                    && let Some(oldest) = places.pop_front()
                {
                    oldest.abort();
                }
                places.push_back(connections.spawn(serve_one(stream, routes.clone(), limits)));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// One request and its answer.
async fn serve_one(stream: TcpStream, routes: Router, limits: ConnectionLimits) {
    let answered = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head)
        .max_buf_size(limits.head_size)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes));
    match timeout(limits.whole, answered).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(%error, "a request for probes or metrics failed"),
        Err(_) => tracing::debug!("a client did not read its response in time"),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const LIMITS: ConnectionLimits = ConnectionLimits {
        places: 3,
        head: Duration::from_millis(300),
        whole: Duration::from_millis(600),
        head_size: 8 << 10,
    };
    /// More than the socket buffers of both sides hold.
    const LARGE: usize = 64 << 20;

    async fn started(limits: ConnectionLimits) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = Router::new()
            .route("/healthz", get(|| async { "ok\n" }))
            .route("/large", get(|| async { vec![b'x'; LARGE] }));
        drop(tokio::spawn(serve(listener, routes, limits)));
        address
    }

    async fn connect(address: SocketAddr) -> TcpStream {
        TcpStream::connect(address).await.unwrap()
    }

    /// All bytes until the connection is closed, with or without an error.
    async fn rest(mut client: TcpStream) -> String {
        let mut all = Vec::new();
        let ended = timeout(Duration::from_secs(20), client.read_to_end(&mut all)).await;
        drop(ended.expect("the server closes it"));
        String::from_utf8(all).unwrap()
    }

    async fn ask(address: SocketAddr, request: &str) -> String {
        let mut client = connect(address).await;
        // A server that refuses the request may not read all of it.
        drop(client.write_all(request.as_bytes()).await);
        rest(client).await
    }

    const PROBE: &str = "GET /healthz HTTP/1.1\r\nHost: operator\r\n\r\n";

    #[tokio::test]
    async fn a_probe_is_answered_and_its_connection_closed() {
        let answer = ask(started(ConnectionLimits::default()).await, PROBE).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("ok\n"), "{answer}");
    }

    #[tokio::test]
    async fn a_client_with_a_slow_request_is_disconnected() {
        let address = started(LIMITS).await;
        for said in ["", "GET /heal", "GET /healthz HTTP/1.1\r\nHost: op"] {
            let mut client = connect(address).await;
            client.write_all(said.as_bytes()).await.unwrap();
            assert!(!rest(client).await.contains("200"), "{said}");
        }
    }

    #[tokio::test]
    async fn a_client_that_does_not_read_its_answer_is_disconnected() {
        let address = started(LIMITS).await;
        let mut client = connect(address).await;
        client.write_all(PROBE.replace("healthz", "large").as_bytes()).await.unwrap();
        // Three times the time limit, spent with other connections. None of them replaces the first one.
        for _ in 0..3 {
            rest(connect(address).await).await;
        }
        assert!(rest(client).await.len() < LARGE, "the answer was waited for");
    }

    #[tokio::test]
    async fn a_client_that_opens_many_connections_blocks_no_probe() {
        let long = Duration::from_mins(1);
        let address = started(ConnectionLimits { head: long, whole: long, ..LIMITS }).await;
        let mut idle = Vec::new();
        for _ in 0..20 {
            idle.push(connect(address).await);
            let answer = ask(address, PROBE).await;
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        }
        assert_eq!(rest(idle.swap_remove(0)).await, "", "the oldest connection is closed");
    }

    #[tokio::test]
    async fn a_request_with_an_endless_head_is_refused() {
        let address = started(ConnectionLimits {
            head_size: LIMITS.head_size,
            ..ConnectionLimits::default()
        })
        .await;
        let long = "x".repeat(1 << 20);
        for request in [
            format!("GET /{long} HTTP/1.1\r\n\r\n"),
            format!("GET /healthz HTTP/1.1\r\nHost: operator\r\nCookie: {long}\r\n\r\n"),
        ] {
            let answer = ask(address, &request).await;
            assert!(!answer.contains("200"), "{answer}");
        }
        assert!(ask(address, PROBE).await.contains("200"), "other clients are still served");
    }
}
