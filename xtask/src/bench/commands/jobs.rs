//! Runs each job, and its comparator.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use ::tests::command::{command, run};
use ::tests::scenario::get;
use anyhow::{Context, Result, ensure};
use etcd_client::{DeleteOptions, GetOptions, Txn, TxnOp};
use testbed::member::{Place, memory};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::{sleep, timeout};

use super::fill::LIMIT;
use super::shape::{Job, ROOT, Shape, Values};
use super::site::{STORE, Site};
use crate::bench::by_hand;
use crate::bench::cost::{self, Cost};
use crate::bench::log::follow::Follow;
use crate::bench::protection::BUCKET;
use crate::page;

/// The service has listed its store by then.
const PROBING: Duration = Duration::from_secs(8);

/// What a job is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Comparator {
    SnapshotSave,
    /// `etcdutl`, and reading the change log.
    SnapshotRestore,
    /// The same, and then starting etcd and listing its keys.
    RestoredEtcd,
    /// `gzip -d` of all files in a folder, or downloading all objects of a bucket, four at once.
    ReadAll,
    /// The same only for the JSON objects. A folder needs no time for that.
    ReadManifests,
    Gzip,
    /// A client that writes the same keys in transactions of 100.
    Transactions,
    /// A fixed goal.
    Seconds(u8),
}

impl Job {
    /// The comparator, and how many times as long the job may take.
    pub fn goal(self, shape: &Shape) -> (Comparator, f64) {
        match self {
            Self::Once => (Comparator::SnapshotSave, 1.3),
            Self::Restore => (Comparator::SnapshotRestore, 0.6),
            Self::Fetch => (Comparator::SnapshotRestore, 2.0),
            Self::Drill
            | Self::Keys
            | Self::Get
            | Self::Usage
            | Self::Users
            | Self::Diff
            | Self::Preview => (Comparator::RestoredEtcd, 2.0),
            Self::History | Self::Summary | Self::Page if shape.revisions == 0 => {
                (Comparator::RestoredEtcd, 2.0)
            }
            Self::Verify | Self::Copy if shape.latency_ms > Some(0) => (Comparator::ReadAll, 3.0),
            Self::Verify | Self::Copy | Self::History | Self::Summary | Self::Page => {
                (Comparator::ReadAll, 2.0)
            }
            Self::List | Self::Prune | Self::Show if shape.latency_ms.is_some() => {
                (Comparator::ReadManifests, 2.0)
            }
            Self::Import => (Comparator::Gzip, 2.0),
            Self::Revert => (Comparator::Transactions, 1.5),
            Self::NextWrite => (Comparator::Seconds(10), 1.0),
            Self::Probe | Self::List | Self::Prune | Self::Show => (Comparator::Seconds(1), 1.0),
        }
    }
}

impl Site<'_> {
    /// `number` is new for each call.
    pub async fn measure(&self, job: Job, number: usize) -> Result<Cost> {
        let (store, other) = (self.store(STORE), self.store(&format!("other-{number}")));
        let out = self.out().await?;
        fs::create_dir_all(self.path(&format!("other-{number}")))?;
        let (key, snapshot) = (self.shape.key(1), self.path("snapshot.db").display().to_string());
        let restore_init = |words: &[&str]| {
            let mut ours = self.ours(&self.programs.restore_init, words);
            ours.args(["--from", &store, "--cluster=kv"]);
            ours
        };
        let mut ours = match job {
            Job::Once if self.plugin.is_some() => self.either(&["backup"])?,
            Job::Drill if self.plugin.is_some() => self.either(&["drill"])?,
            Job::Once => self.sidecar(&["once", "--store", &other])?,
            Job::Restore => restore_init(&["run", "--data-dir", &out, "--skip-leased=false"]),
            Job::Drill => restore_init(&["drill"]),
            Job::Fetch => self.sidecar(&["fetch", "--at=latest", "-o", &out])?,
            Job::Import => {
                self.sidecar(&["import", "--cluster=kv", &snapshot, "--store", &other])?
            }
            Job::Verify => self.sidecar(&["verify", "--all"])?,
            Job::Copy => self.sidecar(&["copy", "--from", &store, "--to", &other])?,
            Job::List => self.sidecar(&["list"])?,
            Job::Prune => self.sidecar(&["prune", "--dry-run", "--max-backups=5"])?,
            Job::Show => self.sidecar(&["show", "--at=latest"])?,
            Job::Keys => self.either(&["keys"])?,
            Job::Get => self.either(&["get", &key])?,
            Job::Usage => self.either(&["usage"])?,
            Job::Users => self.sidecar(&["users", "--at=latest"])?,
            Job::Diff => self.either(&["diff", "--from=2"])?,
            Job::History => self.either(&["history", "--prefix="])?,
            Job::Summary => self.either(&["history", "--summary"])?,
            Job::Preview => {
                let mut preview = self.either(&["put-back", "--at=latest"])?;
                preview.args(
                    (0..self.shape.prefixes).map(|it| format!("--prefix={}", Shape::prefix(it))),
                );
                preview
            }
            Job::Revert => {
                let mistake = self.delete_all().await?.to_string();
                cost::measure(&mut self.sidecar(&["once", "--store", &other])?).await?;
                self.sidecar(&["put-back", "--yes", "--revert", &mistake, "--store", &other])?
            }
            Job::Page => return Box::pin(self.visit()).await,
            Job::NextWrite => return Box::pin(self.next_write(&other)).await,
            Job::Probe => return Box::pin(self.probe()).await,
        };
        if let Some((_, link)) = &self.bucket {
            link.take_requests();
        }
        let cost = cost::measure(&mut ours).await?;
        if job == Job::Revert {
            self.check_keys().await?;
        }
        Ok(cost)
    }

    /// A path for a result. The disk is idle then.
    async fn out(&self) -> Result<String> {
        let out = self.path("out");
        run(command("rm").arg("-rf").arg(&out), LIMIT).await?;
        run(&mut command("sync"), LIMIT).await?;
        Ok(out.display().to_string())
    }

    pub async fn compare(&self, comparator: Comparator) -> Result<f64> {
        let (out, snapshot) = (PathBuf::from(self.out().await?), self.path("snapshot.db"));
        Ok(match comparator {
            Comparator::SnapshotSave => by_hand::save(&self.etcd, &out).await?,
            Comparator::SnapshotRestore => {
                by_hand::restore(&snapshot, &out).await? + self.read(is_piece).await?
            }
            Comparator::RestoredEtcd => {
                fs::create_dir(&out)?;
                by_hand::list_keys(&snapshot, &out).await? + self.read(is_piece).await?
            }
            Comparator::ReadAll => self.read(|_| true).await?,
            Comparator::ReadManifests => self.read(|name| name.ends_with("json")).await?,
            Comparator::Gzip => {
                cost::measure(command("gzip").args(["-1", "--stdout"]).arg(snapshot)).await?.seconds
            }
            Comparator::Transactions => Box::pin(self.write_again()).await?,
            Comparator::Seconds(seconds) => seconds.into(),
        })
    }

    /// A delayed bucket is read four objects at once. Otherwise decompressing decides.
    async fn read(&self, is_wanted: fn(&str) -> bool) -> Result<f64> {
        let folder = self.path(STORE);
        let files = cost::files(&folder);
        let names = files.iter().filter_map(|it| it.strip_prefix(&folder).ok()?.to_str());
        let names: Vec<_> = names.filter(|name| is_wanted(name)).collect();
        match self.bucket.as_ref().filter(|_| self.shape.latency_ms > Some(0)) {
            _ if names.is_empty() => Ok(0.0),
            Some((_, link)) => {
                let urls =
                    names.iter().map(|name| format!("{}/{BUCKET}/{STORE}/{name}", link.endpoint));
                by_hand::download(urls, &self.path("urls")).await
            }
            None => by_hand::gunzip(&folder, &names).await,
        }
    }

    /// Returns the revision.
    async fn delete_all(&self) -> Result<i64> {
        let mut client = self.client.clone();
        let deleted =
            timeout(LIMIT, client.delete(ROOT, Some(DeleteOptions::new().with_prefix()))).await??;
        Ok(deleted.header().context("no header")?.revision())
    }

    async fn check_keys(&self) -> Result<()> {
        let (mut client, options) =
            (self.client.clone(), GetOptions::new().with_prefix().with_count_only());
        let count = timeout(LIMIT, client.get(ROOT, Some(options))).await??.count();
        ensure!(count == i64::from(self.shape.keys), "only {count} keys have come back");
        Ok(())
    }

    async fn write_again(&self) -> Result<f64> {
        self.delete_all().await?;
        let (mut client, mut values) = (self.client.clone(), Values::new(&self.shape));
        let mut puts = (0..self.shape.keys)
            .map(|it| TxnOp::put(self.shape.key(it), values.next(), None))
            .peekable();
        let all: Vec<_> = std::iter::from_fn(|| {
            puts.peek()?;
            Some(Txn::new().and_then(puts.by_ref().take(100).collect::<Vec<_>>()))
        })
        .collect();
        let start = Instant::now();
        for transaction in all {
            timeout(LIMIT, client.txn(transaction)).await??;
        }
        Ok(start.elapsed().as_secs_f64())
    }

    /// Also undoes the deletion.
    async fn next_write(&self, store: &str) -> Result<Cost> {
        let follow = Follow::start(self.sidecar(&["follow", "--store", store])?).await?;
        while cost::measure(&mut self.sidecar(&["show", "latest", "--store", store])?)
            .await
            .is_err()
        {
            sleep(Duration::from_millis(500)).await;
        }
        let mistake = self.delete_all().await?;
        timeout(LIMIT, self.client.clone().put("/next", "1", None)).await??;
        let start = Instant::now();
        // The names of pieces and of manifests have their last revision.
        let next = format!("-{:016x}", mistake + 1);
        let folder = Path::new(store.trim_start_matches("file://"));
        while !cost::files(folder).iter().any(|file| file.to_string_lossy().contains(&next)) {
            ensure!(start.elapsed() < LIMIT, "the write is not stored");
            sleep(Duration::from_millis(50)).await;
        }
        let cost = Cost::of_wait(start.elapsed(), follow.peak_mib()?);
        follow.stop().await?;
        let before = format!("--at={}", mistake - 1);
        cost::measure(
            &mut self
                .sidecar(&["put-back", "--yes", "--prefix", ROOT, &before, "--store", store])?,
        )
        .await?;
        self.check_keys().await?;
        Ok(cost)
    }

    async fn probe(&self) -> Result<Cost> {
        let address = Place::new("probe").client_url.replace("http://", "");
        let mut serve = self.sidecar(&["serve", "--standalone", "--health-listen", &address])?;
        let serve = serve.kill_on_drop(true).spawn()?;
        let (start, mut slowest) = (Instant::now(), None);
        while start.elapsed() < PROBING {
            let asked = Instant::now();
            // It refuses connections until it listens.
            if timeout(LIMIT, get(&address, "/healthz")).await?.is_ok() || slowest.is_some() {
                slowest = slowest.max(Some(asked.elapsed()));
            }
            sleep(Duration::from_millis(50)).await;
        }
        let peak =
            serve.id().and_then(|id| memory(id, "VmHWM:")).context("the service has exited")?;
        Ok(Cost::of_wait(slowest.unwrap_or(PROBING), peak))
    }

    async fn visit(&self) -> Result<Cost> {
        let (mut ui, start) = (self.sidecar(&["ui"])?, Instant::now());
        let mut ui = ui.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let mut lines = BufReader::new(ui.stdout.take().context("`ui` has no output")?).lines();
        let url =
            timeout(LIMIT, lines.next_line()).await??.context("`ui` has printed no address")?;
        let until_address = start.elapsed();
        let seconds =
            run(page::node().args(["tests/bench.js", &url]), LIMIT).await?.trim().parse()?;
        let peak = ui.id().and_then(|id| memory(id, "VmHWM:")).context("`ui` has exited")?;
        Ok(Cost::of_wait(until_address + Duration::from_secs_f64(seconds), peak))
    }
}

fn is_piece(name: &str) -> bool {
    name.contains("/log/")
}
