//! The client for which `docs/operations.md` promises that no write fails. Unlike [`super::Writer`] it ends at the first
//! put that its retries do not save.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd::MemberClient;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::cluster::TestCluster;
use super::wait::{Poll, TIMEOUT, until, within};
use crate::writer::Connect;

/// Printed as soon as a write fails. A scenario with this in its output is not retried, even if it goes on to miss a
/// deadline.
pub const FAILED_WRITE: &str = "a write has failed";

const PREFIX: &str = "strict/";
/// Between two puts.
const PAUSE: Duration = Duration::from_millis(20);
/// Time limit of one attempt. A put that a follower forwards while leadership moves gets no answer.
const ATTEMPT: Duration = Duration::from_secs(2);
/// Between two attempts.
const RETRY: Duration = Duration::from_millis(100);
/// How long a put is retried. No number of attempts would do: a leader refuses puts at once for as long as it hands
/// over, and then it stops.
const LIMIT: Duration = Duration::from_secs(5);

/// What the writer has written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Written {
    /// Keys that were acknowledged.
    pub keys: u32,
    /// Puts that were retried.
    pub retried: u32,
    /// The longest time between two acknowledgements.
    pub longest_gap: Duration,
}

/// Puts keys until [`StrictWriter::finish`], or until it is dropped.
pub struct StrictWriter {
    cluster: TestCluster,
    stop: watch::Sender<bool>,
    keys: watch::Receiver<u32>,
    task: JoinHandle<Result<Written>>,
}

impl StrictWriter {
    /// Starts to write.
    pub fn start(cluster: &TestCluster) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (acknowledged, keys) = watch::channel(0);
        let task = tokio::spawn(write(cluster.clone(), stopped, acknowledged));
        Self { cluster: cluster.clone(), stop, keys, task }
    }

    /// Waits until `count` more puts are acknowledged. Fails if the writer has ended.
    pub async fn wait_for_puts(&self, count: u32) -> Result<()> {
        let mut keys = self.keys.clone();
        let enough = *keys.borrow() + count;
        let waiting = async { keys.wait_for(|keys| *keys >= enough).await.map(drop) };
        within("puts", TIMEOUT, waiting).await?.context(FAILED_WRITE)
    }

    /// Stops the writer. Fails if a put has failed, or if an acknowledged key is missing.
    pub async fn finish(mut self) -> Result<Written> {
        self.stop.send_replace(true);
        let written = (&mut self.task).await.context("the writer died")??;
        // Only the read is repeated, since its member may be stopping.
        let found = until("reading the keys back", TIMEOUT, async || {
            let client = self.cluster.client().await?;
            Ok(Poll::Ready(client.get_prefix(PREFIX.as_bytes()).await?))
        })
        .await?;
        let expected = (0..written.keys).map(|number| (key(number), number.to_string()));
        let is_there = found.iter().zip(expected).all(|(there, (key, value))| {
            there.key == key.as_bytes() && there.value == value.as_bytes()
        });
        let count = u32::try_from(found.len())?;
        // etcd may have applied the last put without an acknowledgement.
        ensure!(
            is_there && count >= written.keys && count <= written.keys + 1,
            "{count} of {written:?}"
        );
        eprintln!("{written:?}, all read back");
        Ok(written)
    }
}

impl Drop for StrictWriter {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn write(
    cluster: TestCluster,
    stopped: watch::Receiver<bool>,
    acknowledged: watch::Sender<u32>,
) -> Result<Written> {
    let mut written = Written::default();
    let mut client = None;
    let mut last = Instant::now();
    while !*stopped.borrow() {
        let failed = Box::pin(put(&mut client, &cluster, written.keys)).await;
        let failed = failed.inspect_err(|error| eprintln!("{error:#}"))?;
        written.retried += u32::from(failed > 0);
        written.keys += 1;
        acknowledged.send_replace(written.keys);
        written.longest_gap = written.longest_gap.max(last.elapsed());
        last = Instant::now();
        tokio::time::sleep(PAUSE).await;
    }
    Ok(written)
}

/// Puts one key, and returns how many attempts failed.
async fn put(client: &mut Option<MemberClient>, target: &impl Connect, number: u32) -> Result<u32> {
    let (mut failed, mut spent, mut first) = (0, Duration::ZERO, None);
    loop {
        let start = Instant::now();
        let Err(error) = Box::pin(attempt(client, target, number)).await else { return Ok(failed) };
        failed += 1;
        // Any longer time went to the API server or to a stalled machine, which says nothing about etcd.
        spent += start.elapsed().min(ATTEMPT) + RETRY;
        let first = first.get_or_insert_with(|| format!("{error:#}"));
        ensure!(
            spent < LIMIT,
            "{FAILED_WRITE}: put {number}, in {failed} attempts; the first: {first}; the last: {error:#}"
        );
        tokio::time::sleep(RETRY).await;
    }
}

/// A connection that failed is not used again.
async fn attempt(
    client: &mut Option<MemberClient>,
    target: &impl Connect,
    number: u32,
) -> Result<()> {
    let there = match client.take() {
        Some(there) => there,
        None => target.connect().await?,
    };
    let (key, value) = (key(number), number.to_string());
    let put = tokio::time::timeout(ATTEMPT, there.put(key.as_bytes(), value.as_bytes()));
    put.await.context("no answer in time")??;
    *client = Some(there);
    Ok(())
}

fn key(number: u32) -> String {
    format!("{PREFIX}{number:08}")
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use testbed::cluster::Cluster;
    use testbed::programs::Version;

    use super::*;

    /// Refuses some connections, as members do that hand over or stop.
    struct Refusing {
        times: u32,
        asked: AtomicU32,
        then: Option<MemberClient>,
    }

    impl Connect for Refusing {
        fn connect(&self) -> impl Future<Output = Result<MemberClient>> {
            let is_back = self.asked.fetch_add(1, Ordering::Relaxed) >= self.times;
            let why = if is_back { "no member serves" } else { "it stops" };
            std::future::ready(self.then.clone().filter(|_| is_back).context(why))
        }

        fn salt(&self) -> &'static str {
            ""
        }
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_put_whose_retry_fails_too_is_retried_again() {
        let etcd = Box::pin(Cluster::start(Version::V3_6, 1)).await;
        let then = Some(Box::pin(etcd.client(0)).await);
        let target = Refusing { times: 2, asked: 0.into(), then };
        assert!(put(&mut None, &target, 7).await.unwrap() >= 2);
    }

    #[tokio::test]
    async fn a_put_that_never_succeeds_is_a_failed_write_and_no_missed_deadline() {
        let target = Refusing { times: 1, asked: 0.into(), then: None };
        let error = format!("{:#}", put(&mut None, &target, 7).await.unwrap_err());
        assert!(error.starts_with(FAILED_WRITE) && !error.contains(testbed::DEADLINE), "{error}");
        assert!(error.ends_with("the first: it stops; the last: no member serves"), "{error}");
    }
}
