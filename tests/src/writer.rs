//! A writer that puts keys all the time and remembers what etcd acknowledged.
//!
//! It puts one key after the other, each again until it is acknowledged. So all keys from 0 up to the number of
//! acknowledged ones must exist later, whatever happened to the members. At most one more key may exist: etcd
//! may have applied a put whose acknowledgement was lost.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd::{Endpoint, KeyValue, MemberClient, Timeouts};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// How often reading the keys is tried.
const READS: u32 = 5;

const PREFIX: &str = "written/";

/// Between two puts. Short enough to have puts during every change, long enough to leave processor time.
const PAUSE: Duration = Duration::from_millis(20);

/// After a put that failed.
const RETRY: Duration = Duration::from_millis(100);

/// Short, because a put that is late counts as failed.
pub const TIMEOUTS: Timeouts = Timeouts {
    connect: Duration::from_secs(1),
    read: Duration::from_secs(2),
    change: Duration::from_secs(5),
    kv: Duration::from_secs(1),
};

/// Connects to a member that serves. Each connection is used until it fails.
pub trait Connect: Send + Sync + 'static {
    /// Connects to a member that serves.
    fn connect(&self) -> impl Future<Output = Result<MemberClient>> + Send;

    /// Part of every value, so that the keys of another cluster do not pass for those of this one.
    fn salt(&self) -> &str;
}

/// The URL of a member, a Service or a forwarded port.
#[derive(Clone, Debug)]
pub struct Address(pub String);

impl Address {
    /// A client with the usual timeouts instead of the writer's, for calls that are not retried.
    pub async fn patient_client(&self) -> Result<MemberClient> {
        self.client(&Timeouts::default()).await
    }

    async fn client(&self, timeouts: &Timeouts) -> Result<MemberClient> {
        let endpoint = Endpoint { url: self.0.clone(), server_name: None };
        Ok(MemberClient::connect(&endpoint, timeouts).await?)
    }
}

impl Connect for Address {
    async fn connect(&self) -> Result<MemberClient> {
        self.client(&TIMEOUTS).await
    }

    fn salt(&self) -> &'static str {
        ""
    }
}

/// What a writer has done so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteStats {
    /// How many keys exist, numbered from 0. All were acknowledged, to this writer or to the one before it.
    pub acknowledged: u32,
    /// Puts that failed, or were not acknowledged in time. Each was repeated.
    pub failed: u32,
    /// The longest time without an acknowledged put since the last call of [`Writer::stats`].
    pub longest_gap: Duration,
}

#[derive(Debug, Default)]
struct History {
    stats: WriteStats,
    /// When each put was acknowledged, in the order of the keys.
    times: Vec<Instant>,
}

impl History {
    /// Counts one put that ended at `now`, `gap` after the last acknowledged one.
    fn count(&mut self, is_written: bool, now: Instant, gap: Duration) {
        let stats = &mut self.stats;
        stats.longest_gap = stats.longest_gap.max(gap);
        if is_written {
            stats.acknowledged += 1;
            self.times.push(now);
        } else {
            stats.failed += 1;
        }
    }

    /// The time between the acknowledgement of key number `count` and that of the last key.
    fn time_after(&self, count: u32) -> Duration {
        let beyond = self.stats.acknowledged.saturating_sub(count);
        let beyond = usize::try_from(beyond).unwrap_or(usize::MAX);
        // A writer that began after that key knows only the time since its own first key.
        let of_key = self.times.len().saturating_sub(beyond.saturating_add(1));
        match (self.times.get(of_key), self.times.last()) {
            (Some(of_key), Some(last)) => last.saturating_duration_since(*of_key),
            _ => Duration::ZERO,
        }
    }
}

/// Puts keys until [`Writer::stop`], or until it is dropped.
pub struct Writer {
    history: Arc<Mutex<History>>,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Writer {
    /// Starts to write.
    pub fn start(target: impl Connect) -> Self {
        Self::start_at(target, 0)
    }

    /// Continues after another writer that wrote the first `first` keys.
    pub fn start_at(target: impl Connect, first: u32) -> Self {
        let stats = WriteStats { acknowledged: first, ..WriteStats::default() };
        let history = Arc::new(Mutex::new(History { stats, times: Vec::new() }));
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(write(target, first, Arc::clone(&history), stopped));
        Self { history, stop, task }
    }

    /// What was written so far. The next call measures the longest gap from now on.
    pub fn stats(&self) -> WriteStats {
        let mut history = lock(&self.history);
        let now = history.stats;
        history.stats.longest_gap = Duration::ZERO;
        now
    }

    /// For how long the writer went on after the first `count` keys: the time span that is lost if only these
    /// exist.
    pub fn time_after(&self, count: u32) -> Duration {
        lock(&self.history).time_after(count)
    }

    /// Waits until `count` more puts are acknowledged.
    pub async fn wait_for_puts(&self, count: u32, limit: Duration) -> Result<()> {
        let from = self.acknowledged();
        let more = async {
            while self.acknowledged() < from + count {
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::time::timeout(limit, more).await.with_context(|| {
            let written = self.acknowledged() - from;
            format!("only {written} of {count} keys were written within {limit:?}")
        })
    }

    fn acknowledged(&self) -> u32 {
        lock(&self.history).stats.acknowledged
    }

    /// Stops after the current put. [`Writer::stats`] still answers.
    pub async fn halt(&mut self) -> Result<()> {
        self.stop.send_replace(true);
        (&mut self.task).await.context("the writer died")
    }

    /// Stops after the current put.
    pub async fn stop(mut self) -> Result<WriteStats> {
        self.halt().await?;
        Ok(lock(&self.history).stats)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn lock(history: &Mutex<History>) -> MutexGuard<'_, History> {
    history.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn write(
    target: impl Connect,
    first: u32,
    history: Arc<Mutex<History>>,
    stopped: watch::Receiver<bool>,
) {
    let mut client = None;
    let mut last = Instant::now();
    let mut number = first;
    while !*stopped.borrow() {
        let is_written = Box::pin(put(&mut client, &target, number)).await.is_ok();
        let now = Instant::now();
        lock(&history).count(is_written, now, now - last);
        if is_written {
            number += 1;
            last = now;
        }
        tokio::time::sleep(if is_written { PAUSE } else { RETRY }).await;
    }
}

/// A connection that failed once is not used again.
async fn put(client: &mut Option<MemberClient>, target: &impl Connect, number: u32) -> Result<()> {
    let there = match client.take() {
        Some(there) => there,
        None => target.connect().await?,
    };
    there.put(key(number).as_bytes(), value(target.salt(), number).as_bytes()).await?;
    *client = Some(there);
    Ok(())
}

fn key(number: u32) -> String {
    format!("{PREFIX}{number:08}")
}

/// Differs from key to key, so that swapped values are noticed.
fn value(salt: &str, number: u32) -> String {
    format!("{:08x} {salt}", number.wrapping_mul(2_654_435_761))
}

/// Reads the keys back. Fails unless all acknowledged keys exist with their values, and at most one more.
pub async fn check(target: &impl Connect, acknowledged: u32) -> Result<()> {
    let found = read_back(target).await?;
    ensure!(
        found >= acknowledged,
        "the keys from {} to {} were acknowledged and are lost",
        key(found),
        key(acknowledged - 1)
    );
    ensure!(
        found - acknowledged <= 1,
        "there are keys that were never written, up to {}",
        key(found - 1)
    );
    Ok(())
}

/// Reads the keys back and returns how many there are. Fails if one between them is missing or has another
/// value.
pub async fn read_back(target: &impl Connect) -> Result<u32> {
    let mut tries = 1;
    // A connection may fail for a moment, and reading changes nothing.
    let found = loop {
        match read_all(target).await {
            Ok(found) => break found,
            Err(error) if tries == READS => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
        tries += 1;
    };
    count(&found, target.salt())
}

async fn read_all(target: &impl Connect) -> Result<Vec<KeyValue>> {
    let client = target.connect().await.context("connecting to read the keys back")?;
    client.get_prefix(PREFIX.as_bytes()).await.context("reading the keys back")
}

/// How many of these sorted keys a writer wrote. Fails as [`read_back`] does.
pub fn count(keys: &[KeyValue], salt: &str) -> Result<u32> {
    let mut count = 0;
    for there in keys.iter().filter(|there| there.key.starts_with(PREFIX.as_bytes())) {
        let is_right =
            there.key == key(count).as_bytes() && there.value == value(salt, count).as_bytes();
        ensure!(
            is_right,
            "where {} should stand is {} = {:?}",
            key(count),
            String::from_utf8_lossy(&there.key),
            String::from_utf8_lossy(&there.value)
        );
        count += 1;
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_in_the_order_of_their_numbers() {
        assert!(key(9) < key(10) && key(99_999) < key(100_000));
    }

    #[test]
    fn neighbours_have_different_values() {
        assert!((0..1000).all(|number| value("", number) != value("", number + 1)));
    }

    #[test]
    fn the_time_after_a_key_is_that_of_the_writes_since() {
        let mut history = History::default();
        history.stats.acknowledged = 10;
        let start = Instant::now();
        for second in 0..5 {
            let now = start + Duration::from_secs(second);
            history.count(true, now, Duration::from_secs(1));
            history.count(false, now, Duration::from_secs(1));
        }
        assert_eq!((history.stats.acknowledged, history.stats.failed), (15, 5));
        assert_eq!(history.time_after(12), Duration::from_secs(3));
        assert_eq!(history.time_after(14), Duration::from_secs(1));
        assert_eq!(history.time_after(15), Duration::ZERO);
        assert_eq!(history.time_after(3), Duration::from_secs(4));
    }

    #[test]
    fn keys_of_a_writer_are_counted_and_a_gap_between_them_is_an_error() {
        let there = |name: String, value: String| KeyValue {
            key: name.into_bytes(),
            value: value.into_bytes(),
            create_revision: 2,
            mod_revision: 2,
            version: 1,
            lease: 0,
        };
        let written = |number| there(key(number), value("", number));
        let other = there("kept/1".into(), "x".into());
        assert_eq!(count(&[other.clone(), written(0), written(1)], "").unwrap(), 2);
        let error = count(&[other, written(0), written(2)], "").unwrap_err().to_string();
        assert!(error.contains(&key(1)) && error.contains(&key(2)), "{error}");
    }

    #[test]
    fn two_clusters_have_different_values() {
        assert_ne!(value("one", 1), value("two", 1));
    }
}
