//! One run: one member, one bucket and one change log through all loads. The restore at the end shows that the change
//! log has no gap.

use std::cell::Cell;
use std::time::Duration;

use ::tests::command::{command, run as run_command};
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use testbed::{cluster::Cluster, programs::Version, s3};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::follow::Follow;
use super::load::{Load, Put, latency, p99};
use super::options::Options;
use crate::bench::{cost, programs::Programs};
use crate::servers;

const VERSION: Version = Version::V3_6;
const BUCKET: &str = "bench";
/// Puts a second.
const SLOW: u32 = 1000;
const FAST: u32 = 5000;
const UNLIMITED: u32 = u32::MAX;
/// Puts with and without a log take turns, since the machine's speed varies. A longer log gets more turns.
const REVISIONS_PER_TURN: u32 = 62_500;
/// Puts of a turn. They are so few that the change log continues without a new backup after a turn without a sidecar.
const TURN: u32 = 4000;
/// Puts before a turn that do not count: a sidecar that starts catches up and merges pieces.
const WARM_UP: u32 = 2000;
/// Puts while the store is away: twice what the sidecar may keep in memory.
const AWAY: u32 = 125_000;
const LIMIT: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(super) struct Measured {
    pub(super) slow: Logged,
    pub(super) slow_backup: Logged,
    pub(super) fast: Logged,
    pub(super) fast_backup: Logged,
    /// The 99th percentile of puts in milliseconds: without a log; with the store slow, away and just back; with the
    /// sidecar stopped.
    pub(super) unlogged: f64,
    pub(super) slow_store: f64,
    pub(super) away: f64,
    pub(super) back: f64,
    pub(super) stopped: f64,
    pub(super) mib: f64,
    /// Seconds: the restore with the log, that of the backup alone, and as many puts as the log has.
    pub(super) restore: f64,
    pub(super) plain: f64,
    pub(super) replay: f64,
}

/// Puts while a log is written.
#[derive(Default)]
pub(super) struct Logged {
    /// The 99th percentile of the seconds from the acknowledgement until the store has the put.
    pub(super) age: f64,
    /// The 99th percentile of the puts' latency, in milliseconds.
    pub(super) latency: f64,
    /// Puts a second that etcd took.
    pub(super) rate: f64,
}

struct Bench<'a> {
    programs: &'a Programs,
    etcd: Cluster,
    url: String,
    load: Load,
    s3: s3::Server,
    folder: tempfile::TempDir,
    measured: Measured,
}

pub(super) async fn run(
    options: &Options,
    programs: &Programs,
    progress: &Progress,
) -> Result<Measured> {
    let (half, minute) = (Duration::from_secs(30), Duration::from_mins(1));
    let mut bench = Box::pin(Bench::start(programs)).await?;
    progress.step("fill the database", half, Box::pin(bench.fill(options.megabytes))).await?;
    let (backup, first) = bench.first_backup().await?;
    let last = first + u64::from(options.revisions);
    let turns = options.revisions.div_ceil(REVISIONS_PER_TURN);
    progress.step("put with and without a log", minute * 2, bench.take_turns(turns)).await?;
    let mut follow = Follow::start(bench.sidecar("follow")).await?;
    progress.step("put during backups", half, Box::pin(bench.during_backups(&mut follow))).await?;
    let away = bench.with_faults(&mut follow, AWAY.min(options.revisions));
    let reached = progress.step("put while the store is away", half, away).await?;
    let left = u32::try_from(last.saturating_sub(reached))?.max(TURN);
    let puts = bench.load.run(FAST, |count| count < left);
    let puts = progress.step("put the rest of the log", minute, puts).await?;
    bench.measured.fast = logged(&puts, follow.ages(&puts).await?);
    follow.stop().await?;

    let start = Instant::now();
    let replay = bench.load.run(UNLIMITED, |count| count < options.revisions);
    progress.step("put as many again, without a log", minute, replay).await?;
    bench.measured.replay = start.elapsed().as_secs_f64();
    bench.etcd.members.clear();
    bench.measured.plain = bench.restore(&backup, first).await?;
    bench.measured.restore = progress.step("restore", half, bench.restore(&backup, last)).await?;
    Ok(bench.measured)
}

impl<'a> Bench<'a> {
    async fn start(programs: &'a Programs) -> Result<Self> {
        let starting = Box::pin(async {
            // In memory, since a real bucket does not share etcd's disk.
            let s3 = s3::Server::start_in_memory().await;
            s3.create_bucket(BUCKET).await;
            let flags = ["--quota-backend-bytes=8589934592", "--log-level=error"];
            (s3, Box::pin(Cluster::start_with(VERSION, 1, &flags)).await)
        });
        let (s3, etcd) = servers::started(starting).await?;
        let url = etcd.members.first().context("no member")?.place.client_url.clone();
        let load = Load::connect(&url).await?;
        // Not below /tmp, which may be in memory.
        let folder = tempfile::tempdir_in(workspace().join("target"))?;
        Ok(Self { programs, etcd, url, load, s3, folder, measured: Measured::default() })
    }

    fn store(&self) -> String {
        format!("s3://{BUCKET}/log?endpoint={}", self.s3.endpoint())
    }

    fn sidecar(&self, word: &str) -> Command {
        let mut sidecar = command(&self.programs.sidecar);
        sidecar.args([word, "--cluster", "kv", "--store", &self.store()]);
        sidecar.envs(self.s3.environment()).envs(self.programs.environment.clone());
        // The rate is that of `serve`.
        sidecar.env("ETCDCTL_ENDPOINTS", &self.url).env("ETCD_BACKUP_RATE", "100");
        sidecar.env("TMPDIR", self.folder.path());
        sidecar
    }

    async fn fill(&mut self, megabytes: u32) -> Result<()> {
        let client = Box::pin(self.etcd.client(0)).await;
        while client.status().await?.db_size / 1_000_000 < megabytes.into() {
            self.load.run(UNLIMITED, |count| count < TURN).await?;
        }
        Ok(())
    }

    /// Begins the log. Returns the ID and the revision of its backup.
    async fn first_backup(&self) -> Result<(String, u64)> {
        let follow = Follow::start(self.sidecar("follow")).await?;
        let listing = async {
            loop {
                let list = run_command(self.sidecar("list").arg("--json"), LIMIT).await?;
                if let Some(backup) =
                    serde_json::from_str::<Vec<api::sidecar_protocol::StoredBackup>>(&list)?.pop()
                {
                    return anyhow::Ok((backup.id, backup.revision.try_into()?));
                }
                sleep(Duration::from_secs(1)).await;
            }
        };
        let backup = timeout(LIMIT, listing).await.context("the log takes no backup")??;
        follow.stop().await?;
        Ok(backup)
    }

    async fn take_turns(&mut self, turns: u32) -> Result<()> {
        run_command(&mut command("sync"), LIMIT).await?;
        let (mut with, mut without, mut all_ages) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..turns {
            let mut follow = Follow::start(self.sidecar("follow")).await?;
            let puts = self.turn().await?;
            all_ages.extend(follow.ages(&puts).await?);
            with.extend(puts);
            follow.stop().await?;
            without.extend(self.turn().await?);
        }
        (self.measured.slow, self.measured.unlogged) = (logged(&with, all_ages), latency(&without));
        Ok(())
    }

    async fn turn(&mut self) -> Result<Vec<Put>> {
        self.load.run(SLOW, |count| count < WARM_UP).await?;
        self.load.run(SLOW, |count| count < TURN).await
    }

    async fn during_backups(&mut self, follow: &mut Follow) -> Result<()> {
        self.measured.slow_backup = self.during_a_backup(follow, SLOW).await?;
        self.measured.fast_backup = self.during_a_backup(follow, FAST).await?;
        Ok(())
    }

    async fn during_a_backup(&mut self, follow: &mut Follow, rate: u32) -> Result<Logged> {
        let (mut once, is_running) = (self.sidecar("once"), Cell::new(true));
        let backup = async {
            run_command(&mut once, LIMIT).await?;
            is_running.set(false);
            anyhow::Ok(())
        };
        let ((), puts) = tokio::try_join!(backup, self.load.run(rate, |_| is_running.get()))?;
        Ok(logged(&puts, follow.ages(&puts).await?))
    }

    /// Stops the sidecar, and then the store for `many` puts. Waits until the last revision is stored, and returns it.
    async fn with_faults(&mut self, follow: &mut Follow, many: u32) -> Result<u64> {
        run_command(&mut command("sync"), LIMIT).await?;
        follow.signal("STOP");
        let puts = self.turn().await?;
        self.measured.stopped = latency(&puts);
        follow.signal("CONT");
        follow.stored(last(&puts)).await?;
        self.measured.slow_store = latency(&self.with_a_slow_store().await?);
        self.s3.signal("STOP");
        self.measured.away = latency(&self.turn().await?);
        self.load.run(FAST, |count| count < many).await?;
        self.s3.signal("CONT");
        let puts = self.load.run(SLOW, |count| count < TURN).await?;
        self.measured.back = latency(&puts);
        let last = last(&puts);
        follow.stored(last).await?;
        self.measured.mib = follow.peak_mib()?;
        Ok(last)
    }

    /// The store works for a tenth of the time.
    async fn with_a_slow_store(&mut self) -> Result<Vec<Put>> {
        let mut puts = Vec::new();
        for (signal, many) in [("STOP", TURN * 9 / 20), ("CONT", TURN / 20)].repeat(4) {
            self.s3.signal(signal);
            puts.extend(self.load.run(SLOW, |count| count < many).await?);
        }
        Ok(puts)
    }

    /// Returns the seconds from the bucket to a data directory.
    async fn restore(&self, backup: &str, revision: u64) -> Result<f64> {
        run_command(&mut command("sync"), LIMIT).await?;
        let (mut restore, to) = (command(&self.programs.restore_init), revision.to_string());
        restore.args(["run", "--from", &self.store(), "--cluster", "kv", "--backup", backup]);
        restore.args(["--at", &to]).arg("--data-dir").arg(self.folder.path().join(&to));
        restore.envs(self.s3.environment());
        Ok(cost::measure(&mut restore).await?.seconds)
    }
}

fn logged(puts: &[Put], ages: Vec<Duration>) -> Logged {
    let time = puts.first().zip(puts.last()).map(|(first, last)| last.acknowledged - first.sent);
    let count = u32::try_from(puts.len()).map_or(f64::NAN, f64::from);
    Logged {
        age: p99(ages),
        latency: latency(puts),
        rate: count / time.unwrap_or_default().as_secs_f64(),
    }
}

fn last(puts: &[Put]) -> u64 {
    puts.iter().map(|put| put.revision).max().unwrap_or_default()
}
