//! `cargo xtask bench keys`: the time and memory of `keys`, `diff`, `history` and `put-back`, with a number of keys
//! and with a tenth of it.

use std::process::Stdio;
use std::time::Duration;

use ::tests::command::command;
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use etcd::MemberClient;
use testbed::{cluster::Cluster, programs::Version};
use tokio::process::Command;

use super::backup::Programs;
use super::backup::cost::{self, Cost};
use super::figure::{Figure, Figures};
use crate::servers;

const VALUE_SIZE: usize = 900;
/// Keys in one transaction; etcd allows 128.
const BATCH: u32 = 125;
const MOST_MIB: f64 = 128.0;

/// The arguments of each command, and the names of its time and its memory. The last one writes, so it runs last.
const COMMANDS: [(&[&str], &str, &str); 5] = [
    (&["keys"], "keys (goal 12 ×)", "  peak memory"),
    (&["diff", "--from=2"], "diff, all keys differ (goal 12 ×)", "  peak memory"),
    (&["history", "--prefix="], "history of all keys (goal 12 ×)", "  peak memory"),
    (&["put-back", "--at=latest", "--prefix=/"], "put-back, preview (goal 12 ×)", "  peak memory"),
    (
        &["put-back", "--at=latest", "--prefix=/", "--yes"],
        "put-back, all keys written (goal 12 ×)",
        "  peak memory",
    ),
];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The larger number of keys, each with 900 bytes
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..))]
    keys: u32,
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

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let measure = async |keys: u32| {
        let (name, work) =
            (format!("{keys} keys"), Box::pin(measure(&programs, keys, options.runs)));
        progress.step(&name, Duration::from_secs(u64::from(keys / 4000)), work).await
    };
    let (few, many) = (measure(options.keys / 10).await?, measure(options.keys).await?);
    let seconds = |costs: &Vec<Cost>| costs.iter().map(|cost| cost.seconds).collect::<Vec<_>>();
    let mut figures = Vec::new();
    for ((_, time, memory), (few, many)) in COMMANDS.into_iter().zip(few.iter().zip(&many)) {
        figures.push(
            Figure::new(time, "s", None, seconds(many)).beside("a tenth of the keys", seconds(few)),
        );
        figures.push(Figure::new(
            memory,
            "MiB",
            Some(MOST_MIB),
            many.iter().map(|it| it.peak_mib).collect(),
        ));
    }
    if let [keys, _, _, preview, _] = many.as_slice() {
        let figure = Figure::new("put-back, preview (goal 3 ×)", "s", None, seconds(preview));
        figures.push(figure.beside("keys", seconds(keys)));
    }
    let figures = Figures { runs: options.runs, figures };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{figures}");
    }
    Ok(())
}

/// The costs of each of [`COMMANDS`].
async fn measure(programs: &Programs, keys: u32, runs: u8) -> Result<Vec<Vec<Cost>>> {
    // Not below /tmp, which may be in memory.
    let folder = tempfile::tempdir_in(workspace().join("target"))?;
    let sidecar = |etcd: &Cluster, words: &[&str]| -> Result<Command> {
        let mut sidecar = command(&programs.sidecar);
        sidecar
            .args(words)
            .arg("--cluster=kv")
            .envs(programs.environment.clone())
            .stderr(Stdio::null());
        sidecar
            .env("ETCDCTL_ENDPOINTS", &etcd.members.first().context("no member")?.place.client_url);
        sidecar.env("ETCD_BACKUP_STORE", folder.path()).env("TMPDIR", folder.path());
        Ok(sidecar)
    };
    let etcd = start().await?;
    let client = servers::started(Box::pin(etcd.client(0))).await?;
    fill(&client, keys).await?;
    cost::measure(&mut sidecar(&etcd, &["once"])?).await?;
    client.put(b"/bench/changed", b"since the backup").await?;
    let mut all = Vec::new();
    for (words, ..) in COMMANDS {
        let mut costs = Vec::new();
        for _ in 0..runs {
            costs.push(if words.contains(&"--yes") {
                cost::measure(sidecar(&start().await?, words)?.arg("--allow-other-cluster")).await?
            } else {
                cost::measure(&mut sidecar(&etcd, words)?).await?
            });
        }
        all.push(costs);
    }
    Ok(all)
}

async fn start() -> Result<Cluster> {
    let flags = ["--quota-backend-bytes=8589934592", "--log-level=error"];
    servers::started(Box::pin(Cluster::start_with(Version::V3_6, 1, &flags))).await
}

/// The keys are not written in their order, so that they must be sorted.
async fn fill(client: &MemberClient, keys: u32) -> Result<()> {
    let mut random = fastrand::Rng::with_seed(1);
    for first in (0..keys).step_by(usize::try_from(BATCH)?) {
        let mut transaction = client.transaction();
        for number in first..keys.min(first + BATCH) {
            let key = format!("/registry/pods/team-{}/app-{number:07}", number % 40);
            // A third is random, so that the values compress like real objects.
            let mut value: Vec<_> = (0..VALUE_SIZE / 3).map(|_| random.u8(b'0'..=b'z')).collect();
            value.resize(VALUE_SIZE, b' ');
            transaction.put(key.as_bytes(), &value, 0);
        }
        transaction.commit().await?;
    }
    Ok(())
}
