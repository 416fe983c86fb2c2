//! Counts the listings of idle sidecars with a key and a change log, which run side by side.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Bench, Release, store_at};
use crate::bench::backup::data;
use crate::bench::figure::Figure;

/// By then the first backup is copied, and the round after that is over.
const SETTLE: Duration = Duration::from_secs(70);

impl Bench {
    pub(super) async fn listings(&self, window: Duration) -> Result<Vec<Figure>> {
        Box::pin(data::fill(&self.etcd_url, 100_000)).await?;
        let older = async {
            let Some(older) = &self.older else { return Ok(None) };
            Box::pin(self.count(older, true, window)).await.map(Some)
        };
        let (with, without, older) = tokio::try_join!(
            Box::pin(self.count(&self.current, true, window)),
            Box::pin(self.count(&self.current, false, window)),
            older
        )?;
        let figure = |name, count| {
            Figure::new(name, "/h", None, vec![count]).beside("without a copy", vec![without])
        };
        let mut all = vec![figure("listings while idle, with a copy (goal 3 ×)", with)];
        all.extend(older.map(|older| figure("older: the same", older)));
        Ok(all)
    }

    /// Listings an hour.
    async fn count(&self, release: &Release, has_copy: bool, window: Duration) -> Result<f64> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let count = Arc::new(AtomicU32::new(0));
        let mut proxy = JoinSet::new();
        proxy.spawn(pass_on(listener, self.s3.endpoint().replace("http://", ""), count.clone()));
        let prefix = format!("encrypted-idle-{}-{has_copy}", release.name);
        let copy = has_copy.then(|| store_at(&endpoint, &format!("copy-of-{prefix}")));
        let (sidecar, _) = self.serve_at(&endpoint, release, &prefix, copy.as_deref()).await?;
        sleep(SETTLE).await;
        let before = count.load(Ordering::Relaxed);
        sleep(window).await;
        let listings = count.load(Ordering::Relaxed) - before;
        sidecar.stop().await?;
        Ok(f64::from(listings) * 3600.0 / window.as_secs_f64())
    }
}

/// A proxy for the store at `address`.
async fn pass_on(listener: TcpListener, address: String, count: Arc<AtomicU32>) -> Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        tokio::spawn(connect(client, TcpStream::connect(&address).await?, count.clone()));
    }
}

async fn connect(mut client: TcpStream, mut store: TcpStream, count: Arc<AtomicU32>) -> Result<()> {
    let (mut requests, mut to_client) = client.split();
    let (mut answers, mut to_store) = store.split();
    let counting = async {
        let mut bytes = Vec::with_capacity(1 << 16);
        // The client waits for each answer, so a request starts a read.
        while requests.read_buf(&mut bytes).await? > 0 {
            count.fetch_add(u32::from(is_listing(&bytes)), Ordering::Relaxed);
            to_store.write_all(&bytes).await?;
            bytes.clear();
        }
        anyhow::Ok(())
    };
    tokio::select! {
        ended = counting => ended,
        ended = tokio::io::copy(&mut answers, &mut to_client) => Ok(ended.map(drop)?),
    }
}

/// Whether these bytes start a request for objects, their versions or unfinished uploads.
fn is_listing(request: &[u8]) -> bool {
    let request = String::from_utf8_lossy(request);
    let line = request.lines().next().unwrap_or_default();
    line.starts_with("GET ") && line.contains("prefix=")
}
