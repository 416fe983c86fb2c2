//! The operator under test: its cost, its metrics, and the steps in its log.

use std::collections::HashMap;
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use ::tests::localkube::workspace;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::member::{memory, send_signal};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStderr};
use tokio::sync::watch;
use tokio::time::timeout;

use super::rig::{NAMESPACE, Rig, with_server};
use crate::bench::programs::environment;
use crate::images::CONTAINERFILE;

const ADDRESS: &str = "127.0.0.1:8080";
const LIMIT: Duration = Duration::from_secs(30);

/// The times of each cluster's steps, by its name.
pub(super) type Steps = HashMap<String, Vec<Instant>>;

pub(super) struct Operator {
    child: Child,
    id: u32,
    pub(super) steps: watch::Receiver<Steps>,
}

fn log() -> PathBuf {
    workspace().join("target/fleet-operator.log")
}

impl Operator {
    /// With the variables of the image.
    pub(super) fn start(rig: &Rig, program: PathBuf) -> Result<Self> {
        let mut operator = with_server(&rig.server, program);
        operator.envs(environment(&std::fs::read_to_string(workspace().join(CONTAINERFILE))?));
        operator.args(["--lease-namespace", NAMESPACE, "--pod-name=fleet", "--listen", ADDRESS]);
        operator.args(["--init-image=simulated", "--sidecar-image=simulated", "--log-format=json"]);
        operator.arg("--cluster-domain=cluster.local");
        let mut child = operator.stderr(Stdio::piped()).spawn().context("starting the operator")?;
        let (id, lines) = child.id().zip(child.stderr.take()).context("the operator has ended")?;
        let (send, steps) = watch::channel(Steps::new());
        tokio::spawn(read(lines, File::create(log())?, send));
        Ok(Self { child, id, steps })
    }

    pub(super) fn check(&mut self) -> Result<()> {
        ensure!(
            self.child.try_wait()?.is_none(),
            "the operator has ended; see {}",
            log().display()
        );
        Ok(())
    }

    pub(super) async fn stop(mut self) -> Result<()> {
        send_signal(self.id, "TERM");
        timeout(LIMIT, self.child.wait()).await.context("the operator does not end")??;
        Ok(())
    }

    /// The resident memory, with the mapped parts of the binary. `line` is `VmRSS:`, or `VmHWM:` for the peak.
    pub(super) fn bytes(&mut self, line: &str) -> Result<f64> {
        self.check()?;
        Ok(memory(self.id, line).context("the operator has no memory")? * 1_048_576.0)
    }

    /// `utime` and `stime` of `proc_pid_stat(5)` count hundredths of a second.
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.id))?;
        let times = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2);
        Ok(times.map(str::parse::<f64>).sum::<Result<f64, _>>()? / 100.0)
    }

    /// The lines of `/metrics`; none while the operator starts.
    pub(super) async fn metrics(&mut self) -> Result<String> {
        self.check()?;
        let reading = async {
            let (mut stream, mut text) = (TcpStream::connect(ADDRESS).await?, String::new());
            stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
            stream.read_to_string(&mut text).await.map(|_| text)
        };
        Ok(timeout(LIMIT, reading)
            .await
            .context("the operator serves no metrics")?
            .unwrap_or_default())
    }
}

/// The sum of the series of this metric whose labels contain all of `labels`.
pub(super) fn sum(metrics: &str, name: &str, labels: &[&str]) -> f64 {
    let series =
        metrics.lines().filter_map(|line| line.strip_prefix("etcd_operator_")?.strip_prefix(name));
    let series = series
        .filter(|rest| rest.starts_with(['{', ' ']) && labels.iter().all(|it| rest.contains(it)));
    series.filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok()).sum()
}

/// A step is logged at the level info when it is done.
async fn read(lines: ChildStderr, mut copy: File, steps: watch::Sender<Steps>) -> Result<()> {
    let mut lines = BufReader::new(lines).lines();
    while let Some(line) = lines.next_line().await? {
        writeln!(copy, "{line}")?;
        if line.contains(r#""step":"#) && line.contains(r#""INFO""#) {
            let event: Value = serde_json::from_str(&line)?;
            let name = event.get("name").and_then(Value::as_str).unwrap_or_default();
            steps.send_modify(|all| all.entry(name.to_owned()).or_default().push(Instant::now()));
        }
    }
    Ok(())
}
