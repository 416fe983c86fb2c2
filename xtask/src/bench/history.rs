//! `cargo xtask bench history`: with a day of change log, how soon the page shows its chart, and what `history` costs.

pub(super) mod day;

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use ::tests::command::{command, run as run_command};
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use testbed::{cluster::Cluster, member::memory, programs::Version};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::backup::Programs;
use super::backup::cost::{self, Cost};
use super::by_hand;
use super::figure::{Figure, Figures};
use crate::{page, servers};

const MOST_MIB: f64 = 128.0;
const LIMIT: Duration = Duration::from_mins(5);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Revisions of the log, each with a value of 900 bytes
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..))]
    revisions: u32,
    /// How often each figure is taken; the median is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
    /// Print JSON and not a table
    #[arg(long)]
    json: bool,
}

/// Seconds, as `backup-sidecar/ui/tests/bench.js` prints them.
#[derive(Deserialize)]
struct Visit {
    chart: f64,
    complete: f64,
    command: f64,
}

struct Measured {
    /// Seconds until `ui` prints its address.
    start: f64,
    visit: Visit,
    peak_mib: f64,
    history: Cost,
    summary: Cost,
    /// Seconds to decompress the whole store.
    gunzip: f64,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    page::install_packages(&progress).await?;
    page::install_browser(&progress).await?;
    // Not below /tmp, which may be in memory.
    let folder = tempfile::tempdir_in(workspace().join("target"))?;
    let filling = Box::pin(fill(&programs, folder.path(), options.revisions));
    progress.step("write a day of log", Duration::from_secs(90), filling).await?;
    let mut all = Vec::new();
    for _ in 0..options.runs {
        let measuring = Box::pin(measure(&programs, folder.path()));
        all.push(progress.step("measure", Duration::from_secs(10), measuring).await?);
    }
    let figures = Figures { runs: options.runs, figures: figures(&all) };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{figures}");
    }
    Ok(())
}

fn figures(all: &[Measured]) -> Vec<Figure> {
    let figure = |name, unit, goal, value: fn(&Measured) -> f64| {
        Figure::new(name, unit, goal, all.iter().map(value).collect())
    };
    let gunzip = || all.iter().map(|it| it.gunzip).collect();
    vec![
        figure("ui: the chart appears", "s", Some(2.0), |it| it.start + it.visit.chart),
        figure("  all writes and deletes are counted", "s", None, |it| {
            it.start + it.visit.complete
        })
        .beside("gunzip of the store", gunzip()),
        figure("  from the spike to the command", "s", None, |it| it.visit.command),
        figure("  peak memory", "MiB", Some(MOST_MIB), |it| it.peak_mib),
        figure("history of a key that is in every piece", "s", Some(5.0), |it| it.history.seconds)
            .beside("gunzip of the store", gunzip()),
        figure("  CPU time", "s", None, |it| it.history.processor),
        figure("  peak memory", "MiB", Some(MOST_MIB), |it| it.history.peak_mib),
        figure("history --summary (goal 2 ×)", "s", None, |it| it.summary.seconds)
            .beside("gunzip of the store", gunzip()),
        figure("  peak memory", "MiB", Some(100.0), |it| it.summary.peak_mib),
    ]
}

fn sidecar(programs: &Programs, folder: &Path, words: &[&str]) -> Command {
    let mut sidecar = command(&programs.sidecar);
    sidecar.args(words).arg("--cluster=kv").envs(programs.environment.clone());
    sidecar.env("ETCD_BACKUP_STORE", folder).env("TMPDIR", folder);
    sidecar
}

/// Takes a backup of a real etcd, and continues it with a log.
async fn fill(programs: &Programs, folder: &Path, revisions: u32) -> Result<()> {
    let etcd = servers::started(Box::pin(Cluster::start(Version::V3_6, 1))).await?;
    let client = servers::started(Box::pin(etcd.client(0))).await?;
    let mut keys = day::Keys::default();
    keys.create(&client).await?;
    let url = &etcd.members.first().context("no member")?.place.client_url;
    let mut once = sidecar(programs, folder, &["once", "--json", "--endpoints", url]);
    let manifest = serde_json::from_str(&run_command(&mut once, LIMIT).await?)?;
    day::write(folder, &manifest, keys, revisions).await?;
    run_command(&mut command("sync"), LIMIT).await?;
    Ok(())
}

async fn measure(programs: &Programs, folder: &Path) -> Result<Measured> {
    let gunzip = by_hand::gunzip(folder).await?;
    let mut history = sidecar(programs, folder, &["history", day::BUSY_KEY]);
    let history = cost::measure(history.stderr(Stdio::null())).await?;
    let mut summary = sidecar(programs, folder, &["history", "--summary"]);
    let summary = cost::measure(summary.stderr(Stdio::null())).await?;
    let (mut ui, begun) = (sidecar(programs, folder, &["ui"]), Instant::now());
    let mut ui = ui.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let mut lines = BufReader::new(ui.stdout.take().context("`ui` has no output")?).lines();
    let url = timeout(LIMIT, lines.next_line()).await??.context("`ui` has printed no address")?;
    let start = begun.elapsed().as_secs_f64();
    let visit = run_command(page::node().args(["tests/bench.js", &url]), LIMIT).await?;
    ensure!(ui.try_wait()?.is_none(), "`ui` has exited");
    let peak_mib =
        ui.id().and_then(|id| memory(id, "VmHWM:")).context("reading the memory of `ui`")?;
    Ok(Measured { start, visit: serde_json::from_str(&visit)?, peak_mib, history, summary, gunzip })
}
