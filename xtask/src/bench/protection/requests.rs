//! Counts the requests of sidecars to their stores. All run side by side, with a key.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use serde_json::json;
use testbed::cluster::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Bench, Release, VERSION, store_at};
use crate::bench::figure::Figure;
use crate::servers;

use Trait::{Busy, Log, SecondStore, Standalone};

/// By then the first backup is copied, and the round after that is over.
const SETTLE: Duration = Duration::from_secs(70);
/// The prices of S3 Standard in cents. A listing costs as much as a write, and a deletion nothing.
const WRITE: f64 = 0.0005;
const READ: f64 = 0.00004;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Trait {
    Standalone,
    Log,
    SecondStore,
    Busy,
}

/// The names of the two figures, and the setup.
const SETUPS: [(&str, &str, &[Trait]); 7] = [
    ("requests: idle", "cost: idle", &[]),
    ("requests: idle, log", "cost: idle, log", &[Log]),
    ("requests: idle, log, copy", "cost: idle, log, copy", &[Log, SecondStore]),
    ("requests: idle, standalone", "cost: idle, standalone", &[Standalone]),
    ("requests: idle, standalone, log", "cost: idle, standalone, log", &[Standalone, Log]),
    ("requests: busy, log", "cost: busy, log", &[Busy, Log]),
    ("requests: busy, log, copy", "cost: busy, log, copy", &[Busy, Log, SecondStore]),
];

/// Writes, reads and deletions.
pub(in crate::bench) type Counts = [AtomicU32; 3];

impl Bench {
    pub(super) async fn requests(&self, window: Duration) -> Result<Vec<Figure>> {
        let busy = Box::pin(servers::started(Cluster::start(VERSION, 1))).await?;
        let busy_url = &busy.members.first().context("no member")?.place.client_url;
        let client = Box::pin(busy.client(0)).await;
        let writing = async {
            loop {
                if let Err(error) = client.put(b"/beat", b"1").await {
                    return error;
                }
                sleep(Duration::from_millis(100)).await;
            }
        };
        let counting = SETUPS.into_iter().map(async |(requests, cost, traits)| {
            let etcd = if traits.contains(&Busy) { busy_url } else { &self.etcd_url };
            let releases = [&self.current]
                .into_iter()
                .chain(self.older.as_ref().filter(|_| !traits.contains(&Busy)));
            let counts =
                try_join_all(releases.map(|release| self.count(release, traits, etcd, window)))
                    .await?;
            let [writes, reads, deletions] = *counts.first().context("nothing was counted")?;
            let mut all = Figure::new(requests, "/h", None, vec![writes + reads + deletions]);
            if let Some(older) = counts.get(1) {
                all = all.beside("older", vec![older.iter().sum()]);
            }
            let cents = (writes * WRITE + reads * READ) * 24.0 * 30.0;
            anyhow::Ok([all, Figure::new(cost, "cents a month", None, vec![cents])])
        });
        tokio::select! {
            figures = try_join_all(counting) => Ok(figures?.into_iter().flatten().collect()),
            error = Box::pin(writing) => Err(error.into()),
        }
    }

    /// The [`Counts`] of an hour.
    async fn count(
        &self,
        release: &Release,
        traits: &[Trait],
        etcd: &str,
        window: Duration,
    ) -> Result<[f64; 3]> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let (endpoint, name) =
            (format!("http://{address}"), format!("encrypted-{}", address.port()));
        let (counts, mut proxy) = (Arc::<Counts>::default(), JoinSet::new());
        proxy.spawn(pass_on(listener, self.s3.endpoint().replace("http://", ""), counts.clone()));
        // In 0.1.2, a policy without `changeLog` writes none, and `enabled` is unknown.
        let off = (release.name == self.current.name).then(|| json!({"enabled": false}));
        let log = if traits.contains(&Log) { Some(json!({"maxLoss": "2s"})) } else { off };
        let policy = json!({"backupIntervalInSecond": 21600, "maxBackups": 5, "changeLog": log});
        let (mut serve, store) =
            (self.ours(&release.sidecar, &name).await?, store_at(&endpoint, &name));
        if traits.contains(&Standalone) {
            let file = self.folder.path().join(format!("{name}.json"));
            std::fs::write(&file, policy.to_string())?;
            serve.args([
                "serve",
                "--standalone",
                "--cluster=kv",
                "--health-listen=127.0.0.1:0",
                "--endpoints",
                etcd,
            ]);
            serve
                .arg("--policy")
                .arg(file)
                .env("ETCD_BACKUP_STORE", store)
                .env("TMPDIR", self.folder.path());
        } else {
            self.configure(&mut serve, &name, &store, etcd, &policy)?;
        }
        if traits.contains(&SecondStore) {
            serve.args(["--copy-to", &store_at(&endpoint, &format!("copy-of-{name}"))]);
        }
        let mut sidecar =
            serve.arg("--log=warn").stderr(Stdio::inherit()).kill_on_drop(true).spawn()?;
        let take = || counts.each_ref().map(|count| f64::from(count.swap(0, Ordering::Relaxed)));
        sleep(SETTLE).await;
        take();
        sleep(window).await;
        ensure!(sidecar.try_wait()?.is_none(), "a sidecar has exited");
        Ok(take().map(|count| count * 3600.0 / window.as_secs_f64()))
    }
}

/// A proxy for the store at `address`.
pub(in crate::bench) async fn pass_on(
    listener: TcpListener,
    address: String,
    count: Arc<Counts>,
) -> Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        tokio::spawn(connect(client, TcpStream::connect(&address).await?, count.clone()));
    }
}

async fn connect(mut client: TcpStream, mut store: TcpStream, count: Arc<Counts>) -> Result<()> {
    let (mut requests, mut to_client) = client.split();
    let (mut answers, mut to_store) = store.split();
    let counting = async {
        let mut bytes = Vec::with_capacity(1 << 16);
        // The client waits for each answer, so a request starts a read.
        while requests.read_buf(&mut bytes).await? > 0 {
            add(&count, &bytes);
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

/// Counts the request that these bytes start, if they start one.
fn add([writes, reads, deletions]: &Counts, request: &[u8]) {
    let request = String::from_utf8_lossy(request);
    let count = match request.lines().next().and_then(|line| line.split_once(" /")) {
        Some(("DELETE", _)) => deletions,
        Some(("POST", target)) if target.contains("?delete") => deletions,
        Some(("PUT" | "POST", _)) => writes,
        Some(("GET", target)) if target.contains("prefix=") => writes,
        Some(("GET" | "HEAD", _)) => reads,
        _ => return,
    };
    count.fetch_add(1, Ordering::Relaxed);
}
