//! Measures a running sidecar under writes: plain, with a key and a copy that hangs, and with key, copy and a drill.

use std::net::TcpListener;
use std::time::Duration;

use ::tests::command::run as run_command;
use anyhow::{Context, Result};
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::{BUCKET, Bench, LIMIT, Release, rclone};
use crate::bench::figure::Figure;
use crate::bench::log::follow::Follow;
use crate::bench::log::load::{Load, Put, p99};

/// Puts a second.
pub(super) const RATE: u32 = 1000;
/// The time between two rounds of the copy.
const ROUND: Duration = Duration::from_secs(30);
const COPY: &str = "encrypted-copy";

impl Bench {
    pub(super) async fn sidecar(&self, seconds: u32) -> Result<Vec<Figure>> {
        let mut load = Load::connect(&self.etcd_url).await?;

        let (mut plain, _) = self.serve(&self.current, "plain-served", None).await?;
        let plain_age =
            p99(plain.ages(&load.run(RATE, |count| count < RATE * seconds).await?).await?);
        let plain_mib = plain.peak_mib()?;
        plain.stop().await?;

        // The kernel accepts connections, and nobody answers.
        let mute = TcpListener::bind("127.0.0.1:0")?;
        let hanging = format!("s3://{BUCKET}?endpoint=http://{}", mute.local_addr()?);
        let (mut waiting, _) =
            self.serve(&self.current, "encrypted-hanging", Some(&hanging)).await?;
        let age = p99(waiting.ages(&load.run(RATE, |count| count < RATE * seconds).await?).await?);
        waiting.stop().await?;

        let (all, url) =
            self.serve(&self.current, "encrypted-served", Some(&self.store(COPY))).await?;
        // By default, this lasts for more than two rounds of the copy.
        let puts = load.run(RATE, |count| count < RATE * seconds * 4).await?;
        Box::pin(self.drill(&self.current, &url, &mut load)).await?;
        let (rounds, mib) = (self.lag(&puts).await? / ROUND.as_secs_f64(), all.peak_mib()?);
        all.stop().await?;

        let percent = |name, goal, ours: f64, other: f64| {
            Figure::new(name, "%", Some(goal), vec![100.0 * ours / other])
        };
        Ok(vec![
            percent(
                "time to store a put, p99: key and hanging copy by plain",
                105.0,
                age,
                plain_age,
            ),
            Figure::new("lag of the log in the copy, p99", "rounds", Some(2.0), vec![rounds]),
            Figure::new("the sidecar's memory with all three (goal 1.7 ×)", "MiB", None, vec![mib])
                .beside("plain", vec![plain_mib]),
        ])
    }

    /// Starts a sidecar, and waits for its first backup. Also returns the URL of its API.
    pub(super) async fn serve(
        &self,
        release: &Release,
        prefix: &str,
        copy: Option<&str>,
    ) -> Result<(Follow, String)> {
        let policy = json!({"backupIntervalInSecond": 3600, "maxBackups": 5, "changeLog": {}});
        let mut serve = self.ours(&release.sidecar, prefix).await?;
        let port =
            self.configure(&mut serve, prefix, &self.store(prefix), &self.etcd_url, &policy)?;
        serve.args(copy.map(|url| format!("--copy-to={url}")));
        let running = Follow::start(serve).await?;
        let mut list = self.ours(&self.programs.sidecar, prefix).await?;
        list.args(["list", "--json"]);
        let listing = async {
            while !run_command(&mut list, LIMIT).await?.contains("\"id\"") {
                sleep(Duration::from_secs(1)).await;
            }
            anyhow::Ok(())
        };
        timeout(LIMIT, listing).await.context("the sidecar takes no backup")??;
        Ok((running, format!("https://localhost:{port}")))
    }

    /// Makes the command a sidecar like the operator's. Returns the port of its API.
    pub(super) fn configure(
        &self,
        serve: &mut Command,
        name: &str,
        store: &str,
        etcd: &str,
        policy: &Value,
    ) -> Result<u16> {
        let folder = self.folder.path();
        let file = folder.join(format!("{name}.json"));
        let config = json!({
            "cluster": {"namespace": "bench", "name": "kv", "uid": "1"},
            "policy": policy, "store": store, "endpoints": [etcd], "clientName": "localhost", "spec": {},
        });
        std::fs::write(&file, config.to_string())?;
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        serve.args(["serve", "--health-listen=127.0.0.1:0", &format!("--listen={address}")]);
        serve.arg("--config").arg(file).arg("--tls-dir").arg(folder).env("TMPDIR", folder);
        Ok(address.port())
    }

    /// The 99th percentile of the seconds until the copy has a put. The store's times are in whole seconds.
    #[expect(clippy::disallowed_methods, reason = "the store reports times of the wall clock")]
    async fn lag(&self, puts: &[Put]) -> Result<f64> {
        let mut list = rclone(&self.s3, &["lsjson", "--recursive", "--use-server-modtime"]);
        list.arg(format!(":s3:{BUCKET}/{COPY}"));
        let waiting = async {
            loop {
                let objects: Vec<Value> =
                    serde_json::from_str(&run_command(&mut list, LIMIT).await?)?;
                let pieces: Vec<_> = objects.iter().filter_map(piece).collect();
                let (now, time) = (Instant::now(), Timestamp::now());
                let lag = |put: &Put| {
                    let holders = pieces.iter().filter(|(range, _)| range.contains(&put.revision));
                    let copied = holders.map(|(_, copied)| *copied).min()?;
                    let acknowledged = time.checked_sub(now - put.acknowledged).ok()?;
                    Some(copied.duration_since(acknowledged).try_into().unwrap_or_default())
                };
                if let Some(lags) = puts.iter().map(lag).collect() {
                    return anyhow::Ok(p99(lags));
                }
                sleep(Duration::from_secs(5)).await;
            }
        };
        timeout(ROUND * 10, waiting).await.context("the copy does not get all changes")?
    }
}

/// The revisions of a piece in rclone's list, and when it was written.
fn piece(object: &Value) -> Option<(std::ops::RangeInclusive<u64>, Timestamp)> {
    let mut parts = object.get("Name")?.as_str()?.split('-');
    let mut revision = || u64::from_str_radix(parts.next()?, 16).ok();
    Some((revision()?..=revision()?, object.get("ModTime")?.as_str()?.parse().ok()?))
}
