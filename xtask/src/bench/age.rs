//! `cargo xtask bench age`: what `serve --standalone` costs after a year, beside its cost after a month.
//!
//! Each archive is planted in a folder, where objects can be dated in the past, and the measured binary applies its own
//! retention there. What is left moves to a bucket, where requests can be counted.

mod past;
mod service;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ::tests::command::{command, run as run_command};
use ::tests::progress::Progress;
use anyhow::{Context, Result, bail};
use archive::listing::catalogue;
use archive::stores::location::{Location, StoreUrl};
use archive::stores::{Store, Timeouts};
use etcd::MemberClient;
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use testbed::{cluster::Cluster, programs::Version, s3};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::figure::{Figure, Figures, median};
use super::programs::Programs;
use super::protection::requests::{Counts, pass_on};
use super::protection::{BUCKET, rclone, store_at};
use crate::servers;
use past::{KEY, Past, Period, Template, VALUE};
use service::Service;

const GOAL: f64 = 1.2;
const MONTH: u32 = 30;
const YEAR: u32 = 365;
/// Each start has one round of retention. A backup can go only in the round after its part of the log.
const ROUNDS: usize = 3;
/// The requests of the first seconds count as those of the start.
const SETTLE: Duration = Duration::from_secs(20);
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
const CONCURRENT_WRITES: usize = 32;
const LIMIT: Duration = Duration::from_mins(10);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// How often each start is timed; the median is printed. The other figures are measured once
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// How long requests are counted
    #[arg(long, default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// For how many days every piece of the log is planted. Before that, a piece covers six hours
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(2..=365))]
    full_days: u32,
    /// Also measure the binaries in this folder, such as an earlier release
    #[arg(long, value_name = "DIR")]
    older: Option<PathBuf>,
    /// Measure this etcd-backup-sidecar, and build none
    #[arg(long, value_name = "BINARY")]
    binary: Option<PathBuf>,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
}

struct Bench<'a> {
    options: &'a Options,
    programs: Programs,
    s3: s3::Server,
    folder: tempfile::TempDir,
}

struct Etcd {
    _cluster: Cluster,
    client: MemberClient,
    url: String,
    is_busy: bool,
    template: Template,
}

/// One archive, and the binary that keeps it.
struct Setup<'a> {
    /// Its folder, and its prefix in the bucket.
    name: String,
    etcd: &'a Etcd,
    binary: &'a Path,
    days: u32,
}

#[derive(Default)]
struct Measured {
    objects: f64,
    start_seconds: Vec<f64>,
    requests_at_start: f64,
    requests_per_hour: f64,
    peak_mib: f64,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let mut programs =
        Programs::get(options.as_built || options.binary.is_some(), &progress).await?;
    if let Some(binary) = &options.binary {
        programs.sidecar.clone_from(binary);
    }
    let mut binaries = vec![programs.sidecar.clone()];
    binaries.extend(options.older.as_ref().map(|folder| folder.join("etcd-backup-sidecar")));
    let s3 = Box::pin(servers::started(s3::Server::start_in_memory())).await?;
    s3.create_bucket(BUCKET).await;
    // In memory, because retention syncs each of thousands of deletions.
    let bench = Bench { options, programs, s3, folder: tempfile::tempdir_in("/dev/shm")? };
    let idle = Box::pin(bench.start_etcd(false)).await?;
    let busy = Box::pin(bench.start_etcd(true)).await?;
    let mut setups = Vec::new();
    for etcd in [&idle, &busy] {
        for binary in &binaries {
            for days in [MONTH, YEAR] {
                setups.push(Setup {
                    name: format!("archive-{}", setups.len()),
                    etcd,
                    binary,
                    days,
                });
            }
        }
    }
    let all = Box::pin(bench.measure(&setups, &busy, &progress)).await?;
    let (of_idle, of_busy) = all.split_at(all.len() / 2);
    let figures = [figures("idle", of_idle)?, figures("busy", of_busy)?].concat();
    let figures = Figures { runs: options.runs, figures };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        let Options { seconds, full_days, .. } = options;
        println!(
            "Requests were counted for {seconds} s. Work that is due less often counts at the start."
        );
        println!(
            "Before the last {full_days} days, each planted piece covers six hours.\n{figures}"
        );
    }
    Ok(())
}

impl Bench<'_> {
    fn sidecar(&self, binary: &Path, store: &str, etcd_url: &str) -> Command {
        let mut sidecar = command(binary);
        sidecar.envs(self.s3.environment()).envs(self.programs.environment.clone());
        sidecar.env("ETCD_BACKUP_STORE", store).env("ETCDCTL_ENDPOINTS", etcd_url);
        sidecar.env("TMPDIR", self.folder.path());
        sidecar
    }

    fn new_folder(&self, name: &str) -> Result<PathBuf> {
        let folder = self.folder.path().join(name);
        std::fs::create_dir(&folder)?;
        Ok(folder)
    }

    /// Starts an etcd that has had all writes of the year, and backs it up.
    async fn start_etcd(&self, is_busy: bool) -> Result<Etcd> {
        let cluster = servers::started(Box::pin(Cluster::start(Version::V3_6, 1))).await?;
        let client = servers::started(Box::pin(cluster.client(0))).await?;
        let url = cluster.members.first().context("no member")?.place.client_url.clone();
        let writes = if is_busy { past::steps(YEAR, self.options.full_days).count() } else { 1 };
        let puts = stream::iter(0..writes).map(|_| Box::pin(client.put(KEY, VALUE)));
        puts.buffer_unordered(CONCURRENT_WRITES).try_collect::<Vec<_>>().await?;

        let folder = self.new_folder(if is_busy { "busy" } else { "idle" })?;
        let sidecar = self.sidecar(&self.programs.sidecar, &folder.to_string_lossy(), &url);
        Service::start(sidecar).await?.stop().await?;
        let store = open(&folder).await?;
        let backups = catalogue::list_of_all(&*store).await?;
        let backup = backups.first().context("the service has taken no backup")?;
        let manifest = catalogue::read(&*store, &backup.archive, backup.id).await?.manifest;
        let data = std::fs::read(folder.join(backup.archive.data(backup.id)?.as_str()))?;
        Ok(Etcd { _cluster: cluster, client, url, is_busy, template: Template { manifest, data } })
    }

    async fn measure(
        &self,
        setups: &[Setup<'_>],
        busy: &Etcd,
        progress: &Progress,
    ) -> Result<Vec<Measured>> {
        let half_a_minute = Duration::from_secs(30);
        let aging = try_join_all(setups.iter().map(|setup| Box::pin(self.make_archive(setup))));
        let mut all = progress.step("plant and prune the archives", half_a_minute, aging).await?;
        let timing = Box::pin(self.time_starts(setups, &mut all));
        progress.step("time the starts", half_a_minute, timing).await?;

        let window = Duration::from_secs(self.options.seconds.into());
        let pairs = setups.iter().zip(&mut all);
        let counting = try_join_all(
            pairs.map(|(setup, measured)| Box::pin(self.count(setup, window, measured))),
        );
        let writing = async {
            loop {
                if let Err(error) = busy.client.put(KEY, VALUE).await {
                    return error;
                }
                sleep(WRITE_INTERVAL).await;
            }
        };
        tokio::select! {
            counted = Box::pin(progress.step("count requests", SETTLE + window, counting)) => drop(counted?),
            error = Box::pin(writing) => return Err(error.into()),
        }
        Ok(all)
    }

    /// Plants the archive, lets the binary prune it, and uploads the rest. Sets only `objects`.
    async fn make_archive(&self, setup: &Setup<'_>) -> Result<Measured> {
        let Setup { name, etcd, binary, days } = setup;
        let folder = self.new_folder(name)?;
        let sidecar = || self.sidecar(binary, &folder.to_string_lossy(), &etcd.url);
        let past = Past::new(&folder, &etcd.template, etcd.is_busy, *days, self.options.full_days)?;
        // Retention's time grows with backups times pieces, and it never meets a year of both at once. So `prune`
        // applies the service's default policy to the earlier backups first.
        past.write_backups(Period::Earlier)?;
        run_command(sidecar().args(["prune", "--cluster=kv", "--keep-daily=14"]), LIMIT).await?;
        past.write_backups(Period::Recent)?;
        Box::pin(past.write_log()).await?;
        for _ in 0..ROUNDS {
            let service = Service::start(sidecar()).await?;
            service.until_at_rest().await?;
            service.stop().await?;
        }
        let listing = open(&folder).await?.list(&etcd.template.manifest.archive()?.folder()?);
        let objects = u32::try_from(listing.try_collect::<Vec<_>>().await?.len())?;
        let mut upload = rclone(&self.s3, &["copy", "--transfers=16"]);
        run_command(upload.arg(&folder).arg(format!(":s3:{BUCKET}/{name}")), LIMIT).await?;
        Ok(Measured { objects: objects.into(), ..Measured::default() })
    }

    /// The archives take turns, so that a change of the machine's speed affects all.
    async fn time_starts(&self, setups: &[Setup<'_>], all: &mut [Measured]) -> Result<()> {
        for _ in 0..self.options.runs {
            for (setup, measured) in setups.iter().zip(&mut *all) {
                let (store, start) = (store_at(&self.s3.endpoint(), &setup.name), Instant::now());
                let service =
                    Service::start(self.sidecar(setup.binary, &store, &setup.etcd.url)).await?;
                measured.start_seconds.push(start.elapsed().as_secs_f64());
                service.stop().await?;
            }
        }
        Ok(())
    }

    /// Sets the requests and the memory.
    async fn count(
        &self,
        setup: &Setup<'_>,
        window: Duration,
        measured: &mut Measured,
    ) -> Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let store = store_at(&format!("http://{}", listener.local_addr()?), &setup.name);
        let (counts, mut proxy) = (Arc::<Counts>::default(), JoinSet::new());
        proxy.spawn(pass_on(listener, self.s3.endpoint().replace("http://", ""), counts.clone()));
        let take =
            || counts.iter().map(|count| f64::from(count.swap(0, Ordering::Relaxed))).sum::<f64>();
        let service = Service::start(self.sidecar(setup.binary, &store, &setup.etcd.url)).await?;
        sleep(SETTLE).await;
        measured.requests_at_start = take();
        sleep(window).await;
        measured.requests_per_hour = take() * 3600.0 / window.as_secs_f64();
        measured.peak_mib = service.peak_mib()?;
        service.stop().await
    }
}

async fn open(folder: &Path) -> Result<Arc<dyn Store>> {
    let url = StoreUrl::from(Location::Files(folder.to_owned()));
    Ok(Box::pin(url.open(Timeouts::default())).await?)
}

/// `all` has a month and a year of the current binary, and then perhaps those of the older one.
fn figures(load: &str, all: &[Measured]) -> Result<Vec<Figure>> {
    let [month, year, older @ ..] = all else { bail!("nothing was measured") };
    let pair = |name: &str, unit: &'static str, values: fn(&Measured) -> Vec<f64>| {
        let name = format!("{load}: {name} after a year").leak();
        let mut ratio = Figure::ratio("  year by month", GOAL, &values(year), &values(month));
        if let [month, year] = older {
            ratio = ratio.beside("older", vec![median(&values(year)) / median(&values(month))]);
        }
        [Figure::new(name, unit, None, values(year)).beside("a month", values(month)), ratio]
    };
    Ok([
        pair("objects", "", |it| vec![it.objects]),
        pair("requests", "/h", |it| vec![it.requests_per_hour]),
        pair("requests at the start", "", |it| vec![it.requests_at_start]),
        pair("peak memory", "MiB", |it| vec![it.peak_mib]),
        pair("time until ready", "s", |it| it.start_seconds.clone()),
    ]
    .concat())
}
