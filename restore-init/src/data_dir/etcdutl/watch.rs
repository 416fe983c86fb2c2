//! Watches a running etcdutl: its output, its progress and its end.

use std::{
    collections::VecDeque,
    fs,
    path::Path,
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncBufReadExt, AsyncRead, BufReader},
    process::Child,
    time::{MissedTickBehavior, interval, timeout},
};

use crate::output::print;
use crate::problem::RestoreError;
use crate::progress::Progress;
use crate::stall_timeout;
use crate::stop_signals::StopSignals;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A killed process ends at once, unless it waits for a disk that does not answer.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of last lines that are printed if etcdutl fails, and of those that go into the error message.
const KEPT_LINES: usize = 100;
const LAST_LINES: usize = 3;
const MAX_LINE: usize = 400;

/// Waits until the process ends. `database` is the file that it writes; the file gets about `size` bytes.
pub(super) async fn run(
    mut child: Child,
    database: &Path,
    size: u64,
    signals: &mut StopSignals,
) -> Result<(), RestoreError> {
    let id = child.id();
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let words = async { tokio::join!(last_lines(out), last_lines(err)) };
    let ended = tokio::select! {
        ended = async { tokio::join!(child.wait(), words) } => Ok(ended),
        problem = until_stalled(id, database, size) => Err(problem),
        problem = signals.next() => Err(problem),
    };
    let (status, (out, err)) = match ended {
        Ok(ended) => ended,
        Err(problem) => {
            // The process must have ended before its files are removed.
            drop(timeout(KILL_TIMEOUT, child.kill()).await);
            return Err(problem);
        }
    };
    let status = status.map_err(RestoreError::disk("waiting for etcdutl"))?;
    if status.success() {
        return Ok(());
    }
    for line in out.iter().chain(&err) {
        print(format_args!("etcdutl: {line}"));
    }
    let last: Vec<_> = err.iter().skip(err.len().saturating_sub(LAST_LINES)).cloned().collect();
    Err(RestoreError::Etcdutl { status, words: last.join(" ") })
}

async fn last_lines(stream: Option<impl AsyncRead + Unpin>) -> VecDeque<String> {
    let mut last = VecDeque::new();
    let Some(stream) = stream else { return last };
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        last.push_back(line.chars().take(MAX_LINE).collect());
        if last.len() > KEPT_LINES {
            last.pop_front();
        }
    }
    last
}

/// Shows the progress. Returns only if the process shows no activity for the length of the stall timeout.
async fn until_stalled(id: Option<u32>, database: &Path, size: u64) -> RestoreError {
    let mut progress = Progress::new("restore", size);
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let limit = stall_timeout::limit().0;
    let (mut seen, mut since) = (activity(id), Instant::now());
    loop {
        ticks.tick().await;
        fault::point("restoring");
        progress.update(fs::metadata(database).map_or(0, |metadata| metadata.len()));
        let now = activity(id);
        if now != seen {
            (seen, since) = (now, Instant::now());
        }
        if since.elapsed() >= limit {
            return RestoreError::Stalled(limit.as_secs());
        }
    }
}

/// The counters of the kernel for a process: its processor time, and the bytes that it has read and written.
fn activity(id: Option<u32>) -> Option<[String; 2]> {
    let read = |name: &str| fs::read_to_string(format!("/proc/{}/{name}", id?)).ok();
    Some([read("stat")?, read("io").unwrap_or_default()])
}
