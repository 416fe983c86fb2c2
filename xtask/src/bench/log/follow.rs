//! A running `etcd-backup-sidecar follow` or `serve`, and when it has stored each piece, as its debug log says.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use testbed::member::{memory, send_signal};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::load::Put;

const LIMIT: Duration = Duration::from_mins(2);

/// When the store had everything up to a revision.
type Stored = BTreeMap<u64, Instant>;

pub(in crate::bench) struct Follow {
    child: Child,
    id: u32,
    stored: watch::Receiver<Stored>,
    reading: JoinHandle<()>,
}

impl Follow {
    /// Returns when the first piece is stored.
    pub(in crate::bench) async fn start(mut follow: Command) -> Result<Self> {
        follow.args([
            "--log",
            "warn,etcd_backup_sidecar::change_log::ship=debug",
            "--log-format",
            "json",
        ]);
        let mut child = follow.stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
        let (id, log) = child.id().zip(child.stderr.take()).context("`follow` has ended")?;
        let (send, stored) = watch::channel(Stored::new());
        let reading = tokio::spawn(read(log, send));
        let mut follow = Self { child, id, stored, reading };
        follow.stored(0).await?;
        Ok(follow)
    }

    /// Waits until this revision is in the store, and returns since when it is.
    pub(in crate::bench) async fn stored(&mut self, revision: u64) -> Result<Instant> {
        let since = |stored: &Stored| stored.range(revision..).next().map(|(_, time)| *time);
        let stored = timeout(LIMIT, self.stored.wait_for(|stored| since(stored).is_some())).await;
        let time = stored.ok().and_then(Result::ok).and_then(|stored| since(&stored));
        time.with_context(|| format!("revision {revision} does not come into the store"))
    }

    /// The time from the acknowledgement of each put until it is in the store.
    pub(in crate::bench) async fn ages(&mut self, puts: &[Put]) -> Result<Vec<Duration>> {
        let mut ages = Vec::new();
        for put in puts {
            ages.push(self.stored(put.revision).await? - put.acknowledged);
        }
        Ok(ages)
    }

    pub(in crate::bench) fn peak_mib(&self) -> Result<f64> {
        memory(self.id, "VmHWM:").context("`follow` has ended")
    }

    pub(in crate::bench) fn signal(&self, name: &str) {
        send_signal(self.id, name);
    }

    pub(in crate::bench) async fn stop(mut self) -> Result<()> {
        self.signal("TERM");
        timeout(LIMIT, self.child.wait()).await.context("`follow` does not end")??;
        Ok(self.reading.await?)
    }
}

/// Prints the other lines, which are warnings.
async fn read(log: ChildStderr, stored: watch::Sender<Stored>) {
    let mut lines = BufReader::new(log).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let event: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
        if let Some(last) = event.get("stored").and_then(serde_json::Value::as_u64) {
            stored.send_modify(|all| _ = all.entry(last).or_insert_with(Instant::now));
        } else {
            eprintln!("{line}");
        }
    }
}
