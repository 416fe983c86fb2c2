//! `cargo xtask bench protection`: measures encryption, `copy` and drills without Kubernetes, with a bucket on this machine.
//! `bench restore` compares a drill with a recovery.

mod certificates;
mod drill;
pub(super) mod requests;
mod sidecar;

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, run as run_command};
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use testbed::{cluster::Cluster, programs::Version, s3};
use tokio::process::Command;

use super::cost::{self, Cost};
use super::figure::{Figure, Figures};
use super::{data, programs::Programs};
use crate::servers;

const VERSION: Version = Version::V3_6;
pub(super) const BUCKET: &str = "bench";
const LIMIT: Duration = Duration::from_mins(20);

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// What the requests of a sidecar to its stores cost
    #[value(alias = "listings")]
    Requests,
    /// Encrypted backups and restores beside plain ones, and `copy` beside rclone
    Commands,
    /// A sidecar with keys, a copy and a drill, under writes
    Sidecar,
    /// The latency of puts during a drill and during a backup
    Drill,
}

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Size of the database in MB
    #[arg(long, default_value_t = 500)]
    megabytes: u64,
    /// How often each pair is measured; the median is printed
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Only this part
    #[arg(long)]
    only: Option<Part>,
    /// How long requests are counted. Some work is done only every ten minutes, or every hour
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    minutes: u8,
    /// How long clients write to each sidecar
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Also measure the requests and drills of the binaries in this folder, such as an earlier release
    #[arg(long, value_name = "DIR")]
    older: Option<PathBuf>,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
}

/// The binaries of one release.
struct Release {
    name: &'static str,
    sidecar: PathBuf,
    restore_init: PathBuf,
}

struct Bench {
    programs: Programs,
    current: Release,
    older: Option<Release>,
    s3: s3::Server,
    etcd_url: String,
    folder: tempfile::TempDir,
}

/// The costs of one run, each beside its comparator.
struct Pairs {
    backup: [Cost; 2],
    restore: [Cost; 2],
    stored: [f64; 2],
    copy: [f64; 2],
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let s3 = Box::pin(servers::started(s3::Server::start())).await?;
    s3.create_bucket(BUCKET).await;
    let quota = ["--quota-backend-bytes=8589934592"];
    let etcd = Box::pin(servers::started(Cluster::start_with(VERSION, 1, &quota))).await?;
    let etcd_url = etcd.members.first().context("no member")?.place.client_url.clone();
    // Not below /tmp, which may be in memory.
    let folder = tempfile::tempdir_in(workspace().join("target"))?;
    std::fs::write(folder.path().join("key.txt"), encryption::Keys::generate())?;
    certificates::write_certificates(folder.path())?;
    let (sidecar, restore_init) = (programs.sidecar.clone(), programs.restore_init.clone());
    let current = Release { name: "current", sidecar, restore_init };
    let older = options.older.as_ref().map(|folder| Release {
        name: "older",
        sidecar: folder.join("etcd-backup-sidecar"),
        restore_init: folder.join("etcd-restore-init"),
    });
    let bench = Bench { programs, current, older, s3, etcd_url, folder };
    let figures = Box::pin(bench.parts(options, &progress)).await?;
    let figures = Figures { runs: options.runs, figures };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{} MB\n{figures}", options.megabytes);
    }
    Ok(())
}

impl Bench {
    async fn parts(&self, options: &Options, progress: &Progress) -> Result<Vec<Figure>> {
        let is_wanted = |part| options.only.is_none_or(|only| only == part);
        let (minute, mut all) = (Duration::from_mins(1), Vec::new());
        if is_wanted(Part::Requests) {
            let window = minute * options.minutes.into();
            let counting = Box::pin(self.requests(window));
            all.extend(progress.step("count requests", window + minute, counting).await?);
        }
        if options.only == Some(Part::Requests) {
            return Ok(all);
        }
        let filling = Box::pin(data::fill(&self.etcd_url, options.megabytes * 1_000_000));
        let expected = Duration::from_secs(options.megabytes / 12);
        progress.step("fill the database", expected, filling).await?;
        if is_wanted(Part::Commands) {
            let (expected, mut pairs) = (Duration::from_secs(options.megabytes / 20), Vec::new());
            for run in 0..options.runs {
                let measuring = Box::pin(self.pairs(run));
                pairs.push(progress.step("back up, restore and copy", expected, measuring).await?);
            }
            all.extend(figures(&pairs));
        }
        if is_wanted(Part::Sidecar) {
            all.extend(
                progress
                    .step("run a sidecar", minute * 4, Box::pin(self.sidecar(options.seconds)))
                    .await?,
            );
        }
        if is_wanted(Part::Drill) {
            let drilling = Box::pin(self.drills(options.runs));
            all.extend(progress.step("run drills", minute * options.runs.into(), drilling).await?);
        }
        Ok(all)
    }

    async fn pairs(&self, run: u8) -> Result<Pairs> {
        let (own, plain) = (format!("encrypted-{run}"), format!("plain-{run}"));
        // The order alternates, because the store is still busy with the step before.
        let mut order = [&own, &plain];
        order.rotate_left(usize::from(run % 2));
        let mut backup = [self.backup(order[0]).await?, self.backup(order[1]).await?];
        backup.rotate_left(usize::from(run % 2));
        let mut restore = [self.restore(order[0]).await?, self.restore(order[1]).await?];
        restore.rotate_left(usize::from(run % 2));
        let stored = [self.stored(&own).await?, self.stored(&plain).await?];
        let mut copy = self.ours(&self.programs.sidecar, &own).await?;
        copy.args([
            "copy",
            "--from",
            &self.store(&own),
            "--to",
            &self.store(&format!("ours-{run}")),
        ]);
        let (ours, mut theirs) = (cost::measure(&mut copy).await?.seconds, 0.0);
        for words in [&["copy", "--disable=Copy"][..], &["check", "--download"]] {
            let mut rclone = rclone(&self.s3, words);
            rclone.args([format!(":s3:{BUCKET}/{own}"), format!(":s3:{BUCKET}/theirs-{run}")]);
            run_command(&mut command("sync"), LIMIT).await?;
            theirs += cost::measure(&mut rclone).await?.seconds;
        }
        Ok(Pairs { backup, restore, stored, copy: [ours, theirs] })
    }

    fn store(&self, prefix: &str) -> String {
        store_at(&self.s3.endpoint(), prefix)
    }

    /// A command for the store with this prefix, once the disk is idle.
    async fn ours(&self, program: &std::path::Path, prefix: &str) -> Result<Command> {
        run_command(&mut command("sync"), LIMIT).await?;
        let mut ours = command(program);
        ours.envs(self.s3.environment()).envs(self.programs.environment.clone());
        ours.env("ETCD_BACKUP_STORE", self.store(prefix));
        if prefix.starts_with("encrypted") {
            ours.env("ETCD_BACKUP_KEY_FILE", self.folder.path().join("key.txt"));
        }
        Ok(ours)
    }

    async fn backup(&self, prefix: &str) -> Result<Cost> {
        let mut once = self.ours(&self.programs.sidecar, prefix).await?;
        cost::measure(once.args(["once", "--cluster=bench", "--endpoints", &self.etcd_url])).await
    }

    async fn restore(&self, prefix: &str) -> Result<Cost> {
        let (mut restore, to) = (
            self.ours(&self.programs.restore_init, prefix).await?,
            tempfile::tempdir_in(&self.folder)?,
        );
        restore
            .args(["run", "--cluster=bench", "--from", &self.store(prefix), "--data-dir"])
            .arg(to.path().join("data"));
        cost::measure(&mut restore).await
    }

    async fn stored(&self, prefix: &str) -> Result<f64> {
        let mut show = self.ours(&self.programs.sidecar, prefix).await?;
        let manifest: serde_json::Value = serde_json::from_str(
            &run_command(show.args(["show", "latest", "--json"]), LIMIT).await?,
        )?;
        manifest
            .pointer("/manifest/stored/size")
            .and_then(serde_json::Value::as_f64)
            .context("the manifest has no size")
    }
}

pub(super) fn rclone(s3: &s3::Server, words: &[&str]) -> Command {
    let mut rclone = command("rclone");
    rclone.args(words).args(["--quiet", "--s3-provider=Other", "--s3-env-auth"]);
    rclone.args(["--s3-force-path-style", "--s3-endpoint", &s3.endpoint()]);
    // rclone cannot use this variable, and the server speaks plain HTTP.
    rclone.envs(s3.environment()).env_remove("AWS_CA_BUNDLE");
    rclone
}

pub(super) fn store_at(endpoint: &str, prefix: &str) -> String {
    format!("s3://{BUCKET}/{prefix}?endpoint={endpoint}")
}

fn figures(all: &[Pairs]) -> Vec<Figure> {
    // In percent, because the table has one decimal.
    let percent = |name, goal, of: &dyn Fn(&Pairs) -> [f64; 2]| {
        Figure::new(
            name,
            "%",
            goal,
            all.iter().map(of).map(|[ours, other]| 100.0 * ours / other).collect(),
        )
    };
    let each = |of: &dyn Fn(&Pairs) -> f64| all.iter().map(of).collect::<Vec<_>>();
    vec![
        percent("an encrypted backup by a plain one: time", Some(110.0), &|it| {
            it.backup.map(|it| it.seconds)
        }),
        percent("CPU time", Some(110.0), &|it| it.backup.map(|it| it.cpu_seconds)),
        percent("peak memory", None, &|it| it.backup.map(|it| it.peak_mib)),
        percent("stored bytes", Some(100.1), &|it| it.stored),
        percent("an encrypted restore by a plain one: time", Some(110.0), &|it| {
            it.restore.map(|it| it.seconds)
        }),
        percent("CPU time", Some(110.0), &|it| it.restore.map(|it| it.cpu_seconds)),
        percent("copy by rclone copy and check --download", Some(120.0), &|it| it.copy),
        Figure::new("copy", "s", None, each(&|it| it.copy[0]))
            .beside("rclone", each(&|it| it.copy[1])),
    ]
}
