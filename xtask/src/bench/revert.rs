//! `cargo xtask bench revert`: undoes a mass deletion, beside a client that writes the same keys again.

use std::time::{Duration, Instant};

use ::tests::progress::Progress;
use anyhow::{Result, ensure};
use etcd_client::{Txn, TxnOp};
use testbed::programs::Version;
use tokio::time::timeout;

use super::backup::Programs;
use super::backup::cost::Cost;
use super::by_hand::url;
use super::figure::{Figure, Figures};
use super::keys::{MOST_MIB, Setup, fill, peaks, seconds};

const PREFIX: &str = "/apisix/routes";
const BATCH: usize = 100;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The deleted keys, each with 900 bytes
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1_000..))]
    keys: u32,
    /// How often each figure is taken; the median is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let programs = Programs::get(options.as_built, &progress).await?;
    let (mut ours, mut clients) = (Vec::new(), Vec::new());
    for _ in 0..options.runs {
        let measuring = Box::pin(measure(&programs, options.keys));
        let (cost, client) = progress.step("measure", Duration::from_secs(30), measuring).await?;
        ours.push(cost);
        clients.push(client);
    }
    let figures = vec![
        Figure::new("put-back --revert (goal 1.5 ×)", "s", None, seconds(&ours))
            .beside("a client with transactions of 100", clients),
        Figure::new("  peak memory", "MiB", Some(MOST_MIB), peaks(&ours)),
    ];
    println!("{}", Figures { runs: options.runs, figures });
    Ok(())
}

/// Returns our cost and the client's seconds. The client has the values in memory.
async fn measure(programs: &Programs, keys: u32) -> Result<(Cost, f64)> {
    let setup = Setup::start(programs).await?;
    fill(&setup.client, PREFIX, keys).await?;
    let good = setup.client.get_prefix(PREFIX.as_bytes()).await?;
    let mistake = delete(&setup).await?;
    setup.measure(&["once"]).await?;
    let cost = setup.measure(&["put-back", "--yes", "--revert", &mistake.to_string()]).await?;
    let back = setup.client.get_prefix(PREFIX.as_bytes()).await?;
    ensure!(back.len() == good.len(), "some keys have not come back");
    delete(&setup).await?;
    let mut client = etcd_client::Client::connect([url(&setup.etcd)?], None).await?;
    let start = Instant::now();
    for batch in good.chunks(BATCH) {
        let puts: Vec<_> = batch.iter().map(|it| TxnOp::put(&*it.key, &*it.value, None)).collect();
        timeout(testbed::TIMEOUT, client.txn(Txn::new().and_then(puts))).await??;
    }
    Ok((cost, start.elapsed().as_secs_f64()))
}

async fn delete(setup: &Setup<'_>) -> Result<i64> {
    Version::V3_6.etcdctl(url(&setup.etcd)?, &["del", "--prefix", PREFIX]);
    Ok(setup.client.status().await?.revision)
}
