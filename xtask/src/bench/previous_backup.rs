//! `cargo xtask bench previous-backup`: an ordinary backup, beside that of the previous release. That release is a debug
//! build, so today's is one too.

use ::tests::previous_release::{COMMIT, folder};
use ::tests::progress::Progress;
use anyhow::Result;

use super::backup::Programs;
use super::figure::{Figure, Figures};
use super::keys::{self, Setup};
use crate::images::{self, Profile};
use crate::previous_release;

const SIDECAR: &str = "etcd-backup-sidecar";

#[derive(clap::Args)]
pub(crate) struct Options {
    /// The number of keys in the database
    #[arg(long, default_value_t = 100_000)]
    keys: u32,
    /// How often each backup is timed; the median is printed
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// Build nothing, and compare the release build that was made last with itself, which shows the noise
    #[arg(long)]
    as_built: bool,
}

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let (folders, comparator) = if options.as_built {
        let release = images::programs_folder(Profile::Release)?;
        ([release.clone(), release], "itself")
    } else {
        previous_release::build(&progress).await?;
        images::make(Profile::Dev).await?;
        ([images::programs_folder(Profile::Dev)?, folder()?], COMMIT)
    };
    let binaries = folders.map(|folder| folder.join(SIDECAR));
    let programs = Programs::get(true, &progress).await?;
    let setup = Setup::start(&programs).await?;
    keys::fill(&setup.client, "/settings", options.keys).await?;
    let mut seconds: [Vec<f64>; 2] = Default::default();
    // The binaries take turns, so that a change of the machine's speed affects both.
    for _ in 0..options.runs {
        for (binary, times) in binaries.iter().zip(&mut seconds) {
            // An ordinary backup is compared with one that the same release has written.
            setup.measure_on(binary, &setup.etcd, &["once"]).await?;
            setup.client.put(b"/bench/changed", b"since the backup").await?;
            times.push(setup.measure_on(binary, &setup.etcd, &["once"]).await?.seconds);
        }
    }
    let [today, previous] = seconds;
    let figure = Figure::new("an ordinary backup (goal 1.05 ×)", "s", None, today);
    println!(
        "{}",
        Figures { runs: options.runs, figures: vec![figure.beside(comparator, previous)] }
    );
    Ok(())
}
