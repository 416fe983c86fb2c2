//! A proxy in front of a store that delays and counts each request, and that can fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

const BUFFER: usize = 64 << 10;
const UNAVAILABLE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";

/// What happens to a request while the link is down.
#[derive(Clone, Copy)]
pub(super) enum Failure {
    Closed,
    Unavailable,
    /// It gets no answer, even after the outage.
    Hanging,
}

struct State {
    delay: Duration,
    failure: Failure,
    is_down: AtomicBool,
    requests: AtomicU32,
}

pub(super) struct Link {
    /// `http://ADDRESS:PORT`.
    pub(super) endpoint: String,
    state: Arc<State>,
    /// Dropping it ends the proxy.
    _accepting: JoinSet<()>,
}

impl Link {
    pub(super) async fn start(store: &str, delay: Duration, failure: Failure) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let store = store.trim_start_matches("http://").to_owned();
        let state = Arc::new(State { delay, failure, is_down: false.into(), requests: 0.into() });
        let (mut accepting, shared) = (JoinSet::new(), state.clone());
        accepting.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, store.clone(), shared.clone()));
            }
        });
        Ok(Self { endpoint, state, _accepting: accepting })
    }

    pub(super) fn set_down(&self, is_down: bool) {
        self.state.is_down.store(is_down, Ordering::Relaxed);
    }

    /// The number of requests since the last call.
    pub(super) fn take_requests(&self) -> u32 {
        self.state.requests.swap(0, Ordering::Relaxed)
    }
}

/// A request begins with the client's first bytes after an answer.
async fn forward(mut client: TcpStream, store: String, state: Arc<State>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(store).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut request, mut answer) = (Vec::with_capacity(BUFFER), Vec::with_capacity(BUFFER));
    let mut is_answered = true;
    loop {
        let count = tokio::select! {
            count = client.read_buf(&mut request) => count?,
            count = server.read_buf(&mut answer) => count?,
        };
        if count == 0 {
            return Ok(());
        }
        if request.is_empty() {
            client.write_all(&answer).await?;
            answer.clear();
            is_answered = true;
            continue;
        }
        if std::mem::take(&mut is_answered) {
            state.requests.fetch_add(1, Ordering::Relaxed);
            sleep(state.delay).await;
            if state.is_down.load(Ordering::Relaxed) {
                return fail(client, state.failure).await;
            }
        }
        server.write_all(&request).await?;
        request.clear();
    }
}

async fn fail(mut client: TcpStream, failure: Failure) -> std::io::Result<()> {
    match failure {
        Failure::Closed => return Ok(()),
        Failure::Unavailable => client.write_all(UNAVAILABLE).await?,
        Failure::Hanging => {}
    }
    copy(&mut client, &mut sink()).await.map(drop)
}
