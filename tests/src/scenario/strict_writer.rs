//! A writer with the retries of an ordinary client: five seconds for each put, and one retry. Unlike
//! [`super::Writer`] it ends at the first put that fails twice.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd::MemberClient;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::{Poll, TIMEOUT, TestCluster, until};

const PREFIX: &str = "strict/";
/// Time limit of one try, including the search for a member that serves.
const LIMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(20);
/// The least time from a put to its retry. A leader refuses all puts at once while it hands over, for up to an election
/// timeout.
const BACKOFF: Duration = Duration::from_secs(1);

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
        let enough = *self.keys.borrow() + count;
        until("puts", TIMEOUT, async || {
            let keys = *self.keys.borrow();
            if keys < enough && self.task.is_finished() {
                return Ok(Poll::Failed(format!("the writer ended after {keys} keys")));
            }
            Ok(Poll::ready_if(keys >= enough, || format!("{keys} of {enough}")))
        })
        .await
    }

    /// Stops the writer. Fails if a put failed twice in a row, or if an acknowledged key is missing.
    pub async fn finish(mut self) -> Result<Written> {
        self.stop.send_replace(true);
        let written = (&mut self.task).await.context("the writer died")??;
        let client = self.cluster.client().await?;
        let found = client.get_prefix(PREFIX.as_bytes()).await?;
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
        let (number, start) = (written.keys, Instant::now());
        if let Err(first) = Box::pin(put(&mut client, &cluster, number)).await {
            written.retried += 1;
            tokio::time::sleep(BACKOFF.saturating_sub(start.elapsed())).await;
            let again = Box::pin(put(&mut client, &cluster, number)).await;
            again
                .with_context(|| format!("put {number} failed twice; the first time: {first:#}"))?;
        }
        written.keys += 1;
        acknowledged.send_replace(written.keys);
        written.longest_gap = written.longest_gap.max(last.elapsed());
        last = Instant::now();
        tokio::time::sleep(PAUSE).await;
    }
    Ok(written)
}

/// A connection that failed is not used again.
async fn put(client: &mut Option<MemberClient>, cluster: &TestCluster, number: u32) -> Result<()> {
    let there = client.take();
    let put = async {
        let there = match there {
            Some(there) => there,
            None => cluster.client().await?,
        };
        there.put(key(number).as_bytes(), number.to_string().as_bytes()).await?;
        anyhow::Ok(there)
    };
    *client = Some(tokio::time::timeout(LIMIT, Box::pin(put)).await.context("no answer in time")??);
    Ok(())
}

fn key(number: u32) -> String {
    format!("{PREFIX}{number:08}")
}
