//! `cargo xtask bench standalone`: how soon `serve --standalone` protects an etcd, what can be lost, and how much memory
//! it needs, beside `follow` with the same etcd and bucket.

mod setup;

use std::path::PathBuf;
use std::time::Duration;

use ::tests::progress::Progress;
use anyhow::Result;

use super::figure::{Figure, Figures};
use super::programs::Programs;
use setup::{MAX_LOSS, Measured, Program, Setup};

const BOTH: [Program; 2] = [Program::Standalone, Program::Follow];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Size in MB of the database for the peak memory. The times are taken with a tenth of it
    #[arg(long, default_value_t = 1000)]
    megabytes: u32,
    /// How often each time is taken; the median is printed. The memory is measured once
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=20))]
    runs: u8,
    /// How long clients write. The worst loss shows only if this exceeds the time between two pieces of the log
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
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

pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    let minute = Duration::from_mins(1);
    let is_built = options.as_built || options.binary.is_some();
    let mut programs = Programs::get(is_built, &progress).await?;
    if let Some(binary) = &options.binary {
        programs.sidecar.clone_from(binary);
    }
    let mut setup = Box::pin(Setup::start(&programs)).await?;

    let fill = Box::pin(setup.fill(options.megabytes / 10));
    progress.step("fill the small database", minute / 4, fill).await?;
    // The programs take turns, so that a change of the machine's speed affects both.
    let mut all: [Vec<Measured>; 2] = Default::default();
    for _ in 0..options.runs {
        for (program, measured) in BOTH.into_iter().zip(&mut all) {
            let work = Box::pin(setup.through_restores(program, options.seconds));
            measured.push(progress.step("write and restore", minute, work).await?);
        }
    }
    let fill = Box::pin(setup.fill(options.megabytes));
    progress.step("fill the large database", minute * 2, fill).await?;
    let mut peaks = [0.0; 2];
    for (program, peak) in BOTH.into_iter().zip(&mut peaks) {
        let work = Box::pin(setup.peak_mib(program, options.seconds));
        *peak = progress.step("write during a backup", minute, work).await?;
    }

    let figures = Figures { runs: options.runs, figures: figures(&all, peaks) };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&figures)?);
    } else {
        println!("{figures}");
    }
    Ok(())
}

fn figures([ours, theirs]: &[Vec<Measured>; 2], [our_peak, their_peak]: [f64; 2]) -> Vec<Figure> {
    let time = |name, goal, value: fn(&Measured) -> f64| {
        let figure = Figure::new(name, "s", Some(goal), ours.iter().map(value).collect());
        figure.beside("follow", theirs.iter().map(value).collect())
    };
    let memory = Figure::new("peak memory, large database", "MiB", Some(128.0), vec![our_peak]);
    vec![
        time("start to first backup", 30.0, |it| it.first_backup)
            .beside("etcdctl snapshot save", ours.iter().map(|it| it.save).collect()),
        time("writes lost with all members, at worst", MAX_LOSS.as_secs_f64(), |it| it.loss),
        time("protected after a restore, same cluster ID", 60.0, |it| it.same_id),
        time("the same with a new cluster ID", 60.0, |it| it.new_id),
        memory.beside("follow", vec![their_peak]),
    ]
}
