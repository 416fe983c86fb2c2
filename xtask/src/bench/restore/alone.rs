//! Measures restores without Kubernetes, each beside its comparator.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ::tests::command::{command, run};
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use testbed::cluster::{TIMEOUTS, connect};
use testbed::member::{Place, Process};

use super::stored::{LIMIT, QUOTA, Stored, VERSION};
use crate::bench::backup::cost::{self, Cost};
use crate::bench::backup::{Programs, objects::Objects};
use crate::bench::figure::Figure;
use crate::servers;

/// What `etcd-restore-init` does by default.
const RAISED: [&str; 2] = ["--bump-revision=1000000000", "--mark-compacted"];
/// How often the disk space is read, and a put is tried.
const INTERVAL: Duration = Duration::from_millis(20);

struct Bench<'a> {
    programs: &'a Programs,
    stored: Stored,
    place: Place,
}

/// One of each.
struct Round {
    etcdutl: Cost,
    verify: Cost,
    folder: Cost,
    /// The most bytes on the disk during that restore.
    disk: u64,
    /// The seconds from etcd's start on its result to the first put.
    start: f64,
    bucket: Cost,
    with_log: Cost,
}

/// Measures with a database of one size.
pub(super) async fn size(
    megabytes: u64,
    runs: u8,
    objects: &Objects,
    programs: &Programs,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let stored = Box::pin(Stored::make(megabytes, objects, programs, progress)).await?;
    let (bench, mut rounds) = (Bench { programs, stored, place: Place::new("bench") }, Vec::new());
    for _ in 0..runs {
        let expected = Duration::from_secs(megabytes.div_ceil(60));
        rounds.push(
            progress.step("restore it in each way", expected, Box::pin(bench.round())).await?,
        );
    }
    Ok(figures(&rounds, bench.stored.snapshot().metadata()?.len(), bench.stored.backup_mib))
}

impl Bench<'_> {
    async fn round(&self) -> Result<Round> {
        let Stored { backup, last, .. } = &self.stored;
        let (in_folder, in_bucket) = (self.stored.in_folder(), self.stored.in_bucket());
        let mut etcdutl = command(VERSION.program("etcdutl"));
        etcdutl.args(["snapshot", "restore"]).arg(self.stored.snapshot()).args(RAISED);
        // It logs each of its steps there.
        etcdutl.stderr(std::process::Stdio::null());
        let etcdutl = cost::measure(etcdutl.arg("--data-dir").arg(self.free().await?)).await?;
        self.free().await?;
        let verify = self.verify().await?;
        let (folder, disk) = self.restore(&["--from", &in_folder, "--backup", backup]).await?;
        let start = Box::pin(self.first_put()).await?;
        let (bucket, _) = self.restore(&["--from", &in_bucket]).await?;
        let to = last.to_string();
        let (with_log, _) =
            self.restore(&["--from", &in_folder, "--backup", backup, "--at", &to]).await?;
        Ok(Round { etcdutl, verify, folder, disk, start, bucket, with_log })
    }

    /// In a store with only this backup, because `verify` would also read the change log.
    async fn verify(&self) -> Result<Cost> {
        let mut verify = command(&self.programs.sidecar);
        let store = self.stored.without_log();
        cost::measure(verify.args(["verify", "--store", &store, &self.stored.backup])).await
    }

    /// Also returns the peak of the disk space.
    async fn restore(&self, source: &[&str]) -> Result<(Cost, u64)> {
        let mut restore = command(&self.programs.restore_init);
        restore.args(["run", "--cluster=bench", QUOTA, "--name", &self.place.name]).args(source);
        restore.args(["--initial-advertise-peer-urls", &self.place.peer_url]);
        restore.arg("--data-dir").arg(self.free().await?).envs(self.stored.s3.environment());
        // As in etcd's image.
        restore.env("PATH", VERSION.program("etcd").with_file_name(""));
        let (mut measuring, mut peak) = (Box::pin(cost::measure(&mut restore)), 0);
        loop {
            tokio::select! {
                cost = &mut measuring => return Ok((cost?, peak.max(used(&self.restored())))),
                () = tokio::time::sleep(INTERVAL) => peak = peak.max(used(&self.restored())),
            }
        }
    }

    async fn first_put(&self) -> Result<f64> {
        let (place, folder, start) = (self.place.clone(), self.restored(), Instant::now());
        let serving = Box::pin(async move {
            let _etcd = Process::start(VERSION, &place, &folder, &[QUOTA]);
            let client = connect(&place.client_url, TIMEOUTS).await;
            while client.put(b"/bench", b"1").await.is_err() {
                tokio::time::sleep(INTERVAL).await;
            }
            start.elapsed().as_secs_f64()
        });
        tokio::time::timeout(LIMIT, servers::started(serving)).await.context("etcd takes no put")?
    }

    fn restored(&self) -> PathBuf {
        self.stored.folder.path().join("restored")
    }

    /// Removes the last data directory, waits until the disk is idle, and returns the path for the next one.
    async fn free(&self) -> Result<PathBuf> {
        if self.restored().exists() {
            std::fs::remove_dir_all(self.restored()).context("removing a data directory")?;
        }
        std::fs::create_dir(self.restored())?;
        run(&mut command("sync"), LIMIT).await?;
        Ok(self.restored().join(&self.place.name))
    }
}

/// The allocated bytes of a folder. Files may vanish meanwhile.
fn used(path: &Path) -> u64 {
    let below = std::fs::read_dir(path).into_iter().flatten().flatten();
    path.metadata().map_or(0, |it| it.blocks() * 512)
        + below.map(|it| used(&it.path())).sum::<u64>()
}

fn mib(bytes: u64) -> f64 {
    f64::from(u32::try_from(bytes >> 10).unwrap_or(u32::MAX)) / 1024.0
}

fn figures(rounds: &[Round], size: u64, backup_mib: f64) -> Vec<Figure> {
    let each = |name, unit, goal, of: &dyn Fn(&Round) -> f64| {
        Figure::new(name, unit, goal, rounds.iter().map(of).collect())
    };
    let gigabytes = mib(size) / mib(1_000_000_000);
    let peak = |it: &Round| it.folder.peak_mib.max(it.bucket.peak_mib);
    let memory = if gigabytes < 2.0 { 64.0 } else { 128.0 };
    vec![
        Figure::new("the database", "GB", None, vec![gigabytes]),
        each("a restore from a folder", "s", None, &|it| it.folder.seconds).beside(
            "etcdutl snapshot restore",
            rounds.iter().map(|it| it.etcdutl.seconds).collect(),
        ),
        each("  for each GB", "s", None, &|it| it.folder.seconds / gigabytes),
        each("  CPU time for each GB", "s", None, &|it| it.folder.processor / gigabytes),
        each("  relative to etcdutl (goal 0.45 with SHA instructions)", "×", Some(0.65), &|it| {
            it.folder.seconds / it.etcdutl.seconds
        }),
        each("  relative to verify", "×", Some(1.25), &|it| it.folder.seconds / it.verify.seconds),
        each("from a bucket", "s", None, &|it| it.bucket.seconds),
        each("  relative to etcdutl", "×", None, &|it| it.bucket.seconds / it.etcdutl.seconds),
        each("from a folder, with a change log of a tenth", "s", None, &|it| it.with_log.seconds),
        each("  relative to none", "×", Some(1.6), &|it| it.with_log.seconds / it.folder.seconds),
        each("disk space beyond the database", "MiB", Some(128.0), &|it| mib(it.disk) - mib(size)),
        each("peak memory, with child processes", "MiB", Some(memory), &peak),
        each("  with the change log", "MiB", None, &|it| it.with_log.peak_mib),
        each("  of etcdutl", "MiB", None, &|it| it.etcdutl.peak_mib),
        each("etcd, from its start to the first put", "s", None, &|it| it.start),
        Figure::new(
            "peak memory of the backup, outside the image",
            "MiB",
            Some(48.0),
            vec![backup_mib],
        ),
    ]
}
