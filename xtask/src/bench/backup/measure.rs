//! Measures backups of one database.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use testbed::cluster::Cluster;
use testbed::programs::Version;
use testbed::s3;
use tokio::process::Command;

use super::cost::{self, Cost};
use super::idle;
use super::objects::{Form, Objects};
use super::options::{Options, Part};
use super::programs::Programs;
use crate::bench::figure::Figure;
use crate::servers;

mod latencies;
mod puts;

use latencies::{Latencies, of_puts};

/// The content of a database.
pub(super) struct Filling<'a> {
    pub(super) objects: &'a Objects,
    pub(super) form: Form,
    pub(super) megabytes: u64,
}

const BUCKET: &str = "bench";
/// The folder of the measured backup in the bucket.
const WHOLE: &str = "whole";
const LIMIT: Duration = Duration::from_mins(5);

struct Bench<'a> {
    programs: &'a Programs,
    etcd: Cluster,
    s3: s3::Server,
    folder: tempfile::TempDir,
}

/// Measures and returns all figures.
pub(super) async fn all(
    filling: &Filling<'_>,
    options: &Options,
    programs: &Programs,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    // Not below /tmp, which may be in memory.
    let folder = tempfile::tempdir_in(workspace().join("target"))?;
    let quota = ["--quota-backend-bytes=8589934592"];
    let starting = servers::started(async {
        // `program` panics with a hint if the program is missing.
        Version::V3_6.program("etcdctl");
        let etcd = Box::pin(Cluster::start_with(Version::V3_6, 1, &quota)).await;
        let s3 = s3::Server::start_in_memory().await;
        s3.create_bucket(BUCKET).await;
        (etcd, s3)
    });
    let (etcd, s3) = Box::pin(starting).await?;
    let bench = Bench { programs, etcd, s3, folder };
    let Filling { objects, form, megabytes } = filling;
    let filling = Box::pin(objects.fill(*form, bench.url(), megabytes * 1_000_000));
    progress.step("fill the database", Duration::from_secs(megabytes / 12), filling).await?;
    if options.only == Some(Part::Puts) {
        let latencies = Box::pin(bench.latencies(options, progress)).await?;
        return Ok(of_puts(&latencies));
    }
    let (mut theirs, mut whole) = (Vec::new(), Vec::new());
    // They take turns, so that a change of the machine's speed affects both.
    for _ in 0..options.runs {
        theirs.push(Box::pin(bench.theirs(progress)).await?);
        let ours = progress.step("the whole backup", Duration::from_secs(15), bench.ours());
        whole.push(ours.await?);
    }
    let stored = bench.stored().await?;
    let stages = Box::pin(bench.stages(progress)).await?;
    let mut latencies = None;
    if options.only.is_none() {
        latencies = Some(Box::pin(bench.latencies(options, progress)).await?);
    }
    let idle = progress.step("at rest", Duration::from_secs(10), bench.idle()).await?;
    let ours = Ours { whole, stored, latencies, idle };
    figures(&bench, &theirs, &stages, &ours)
}

/// The usual tools, one after the other.
struct Theirs {
    save: Cost,
    gzip: Cost,
    upload: Cost,
}

/// The stages of the sidecar's backup, each alone.
struct Stages {
    stream: Cost,
    check: Cost,
    gzip: Cost,
    upload: Cost,
}

/// The sidecar's backup.
struct Ours {
    whole: Vec<Cost>,
    stored: f64,
    latencies: Option<Latencies>,
    idle: idle::Memory,
}

impl Stages {
    fn slowest(&self) -> f64 {
        let Self { stream, check, gzip, upload } = self;
        [stream, check, gzip, upload].iter().map(|cost| cost.seconds).fold(0.0, f64::max)
    }
}

impl Bench<'_> {
    fn url(&self) -> &str {
        self.etcd.members.first().map_or("", |member| member.place.client_url.as_str())
    }

    fn raw(&self) -> PathBuf {
        self.folder.path().join("snapshot.db")
    }

    fn packed(&self) -> PathBuf {
        self.folder.path().join("snapshot.db.gz")
    }

    async fn theirs(&self, progress: &Progress) -> Result<Theirs> {
        let step = async |name: &str, seconds, mut what: Command| {
            progress.step(name, Duration::from_secs(seconds), cost::measure(&mut what)).await
        };
        self.reset().await?;
        let mut save = command(Version::V3_6.program("etcdctl"));
        save.args(["--endpoints", self.url(), "snapshot", "save"]).arg(self.raw());
        let save = step("etcdctl snapshot save", 12, save).await?;
        let mut gzip = command("gzip");
        gzip.args(["-6", "--keep", "--force"]).arg(self.raw());
        let gzip = step("gzip -6", 50, gzip).await?;
        let mut rclone = command("rclone");
        rclone.args(["copyto"]).arg(self.packed()).arg(format!(":s3:{BUCKET}/theirs.db.gz"));
        rclone.args(["--s3-provider", "Other", "--s3-env-auth", "--s3-force-path-style"]);
        rclone.arg("--s3-endpoint").arg(self.s3.endpoint()).envs(self.s3.environment());
        // rclone cannot use this variable, and the server speaks plain HTTP.
        rclone.env_remove("AWS_CA_BUNDLE");
        let upload = step("upload by rclone", 5, rclone).await?;
        Ok(Theirs { save, gzip, upload })
    }

    async fn stages(&self, progress: &Progress) -> Result<Stages> {
        let stage = async |args: &[&std::ffi::OsStr], seconds| {
            let mut what = command(&self.programs.stage);
            what.args(args).envs(self.s3.environment());
            let name = args.first().map_or_default(|name| name.to_string_lossy());
            let name = format!("our stage alone: {name}");
            progress.step(&name, Duration::from_secs(seconds), cost::measure(&mut what)).await
        };
        let (raw, packed, store) = (self.raw(), self.packed(), self.store("stage"));
        Ok(Stages {
            stream: stage(&["stream".as_ref(), self.url().as_ref()], 5).await?,
            check: stage(&["check".as_ref(), raw.as_os_str()], 2).await?,
            gzip: stage(&["gzip".as_ref(), raw.as_os_str()], 5).await?,
            upload: stage(&["upload".as_ref(), packed.as_os_str(), store.as_ref()], 3).await?,
        })
    }

    fn store(&self, folder: &str) -> String {
        format!("s3://{BUCKET}/{folder}?endpoint={}", self.s3.endpoint())
    }

    /// Earlier backups would change a measurement: the server keeps them in memory, and the disk may still be writing.
    async fn reset(&self) -> Result<()> {
        self.s3.remove_bucket(BUCKET).await;
        self.s3.create_bucket(BUCKET).await;
        run(&mut command("sync"), LIMIT).await?;
        Ok(())
    }

    async fn ours(&self) -> Result<Cost> {
        self.reset().await?;
        cost::measure(&mut self.once(command(&self.programs.sidecar), WHOLE)).await
    }

    /// The size of the backup in the bucket.
    async fn stored(&self) -> Result<f64> {
        let mut list = command(&self.programs.sidecar);
        list.args(["list", "--json", "--store", &self.store(WHOLE)]).envs(self.s3.environment());
        let listed: serde_json::Value = serde_json::from_str(&run(&mut list, LIMIT).await?)?;
        let size = listed.pointer("/0/storedSize").and_then(serde_json::Value::as_f64);
        size.with_context(|| format!("the list names no size: {listed}"))
    }

    /// The arguments of one backup, for the sidecar or for a program that starts it.
    fn once(&self, mut program: Command, folder: &str) -> Command {
        // With a UID, as `serve` has it. Then etcd does not have to hash its keys.
        program.args(["once", "--endpoints", self.url(), "--cluster", "bench", "--uid", "bench"]);
        program.args(["--store", &self.store(folder), "--log", "warn"]);
        program.envs(self.programs.environment.iter().cloned()).envs(self.s3.environment());
        program
    }

    /// The memory of a sidecar between two backups.
    async fn idle(&self) -> Result<idle::Memory> {
        let mut sidecar = command(&self.programs.sidecar);
        sidecar.envs(self.programs.environment.iter().cloned()).envs(self.s3.environment());
        idle::memory(sidecar, self.folder.path(), self.url(), self.store("idle")).await
    }
}

fn figures(
    bench: &Bench<'_>,
    theirs: &[Theirs],
    stages: &Stages,
    ours: &Ours,
) -> Result<Vec<Figure>> {
    let one = |name, unit, goal, value| Figure::new(name, unit, goal, vec![value]);
    let of_theirs = |value: &dyn Fn(&Theirs) -> f64| theirs.iter().map(value).collect::<Vec<_>>();
    let by_hand = of_theirs(&|run| run.save.seconds + run.gzip.seconds + run.upload.seconds);
    let Ours { whole, stored, latencies, idle } = ours;
    let (packed, raw) = (bytes(&bench.packed())?, bytes(&bench.raw())?);
    let of_each = |value: &dyn Fn(&Cost) -> f64| whole.iter().map(value).collect::<Vec<_>>();
    let by_gigabyte = |cost: &Cost| cost.processor * 1e9 / raw;
    let mut figures = vec![
        one("the database", "GB", None, raw / 1e9),
        Figure::new("the whole backup", "s", None, of_each(&|cost| cost.seconds))
            .beside("etcdctl snapshot save + gzip -6 + rclone", by_hand.clone()),
        Figure::ratio(
            "by the same, one after the other",
            0.2,
            &of_each(&|cost| cost.seconds),
            &by_hand,
        ),
        Figure::new(
            "by its slowest stage alone",
            "×",
            Some(1.4),
            of_each(&|cost| cost.seconds / stages.slowest()),
        ),
        Figure::new("processor, for each GB", "s", Some(12.5), of_each(&by_gigabyte))
            .beside("gzip -6", of_theirs(&|run| by_gigabyte(&run.gzip))),
        Figure::new("etcdctl snapshot save", "s", None, of_theirs(&|run| run.save.seconds)),
        Figure::new("gzip -6", "s", None, of_theirs(&|run| run.gzip.seconds)),
        Figure::new("rclone copyto", "s", None, of_theirs(&|run| run.upload.seconds)),
        one("our stage: stream", "s", None, stages.stream.seconds),
        one("our stage: check", "s", None, stages.check.seconds),
        one("our stage: gzip", "s", None, stages.gzip.seconds),
        one("our stage: upload", "s", None, stages.upload.seconds),
        one("stored bytes by gzip -6", "×", Some(1.12), stored / packed),
        one("stored bytes by raw bytes", "×", None, stored / raw),
        Figure::new("peak memory of the backup", "MiB", Some(48.0), of_each(&|cost| cost.peak_mib)),
        one("memory at rest", "MiB", Some(15.0), idle.all),
        one("of which its own, not pages of the program", "MiB", None, idle.own),
    ];
    figures.extend(latencies.iter().flat_map(of_puts));
    Ok(figures)
}

#[allow(clippy::cast_precision_loss, reason = "for people")]
fn bytes(file: &Path) -> Result<f64> {
    let length = std::fs::metadata(file).context("reading a file's size")?.len();
    Ok(length as f64)
}
