//! The random tester; see docs/random-tester.md.
//!
//! The modules beside this file know nothing about how a plan is carried out. `cli` does that with the command-line
//! programs.

#![allow(
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "this is a test: a panic fails the run, and its futures need not be small"
)]

mod cli;
mod coverage;
mod generate;
mod ledger;
mod plan;
mod rules;
mod shrink;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use clap::Parser;

use crate::{coverage::Coverage, plan::Plan, rules::Outcome};

/// Runs random sequences of operations and faults on real etcd and the real binaries
#[derive(Parser)]
struct Args {
    /// The first seed. Default: a random one
    #[arg(long)]
    seed: Option<u64>,
    /// Run this many consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1)]
    seeds: u64,
    /// Start new seeds for this long
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    minutes: Option<u64>,
    /// Run the operations in this file instead of a seed. Can be repeated
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "seeds", "minutes"])]
    replay: Vec<PathBuf>,
    /// After a failure, drop operations while it still occurs. KIND is printed with each failure. Default: the first
    #[arg(long, value_name = "KIND", num_args = 0..=1, default_missing_value = "")]
    shrink: Option<String>,
    /// The folder with etcd-backup-sidecar and etcd-restore-init. Default: that of this program
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
    /// The folder for failed runs and the report of pairs
    #[arg(long, value_name = "DIR", default_value = "target/random")]
    out: PathBuf,
    /// Carry out the plan in `--out`. The tester calls itself with this, in new namespaces
    #[arg(long, hide = true)]
    inside: bool,
}

fn main() -> Result<ExitCode> {
    let args = Args::parse();
    let beside = std::env::current_exe()?.with_file_name("");
    let binaries = std::path::absolute(args.binaries.as_ref().unwrap_or(&beside))?;
    let out = std::path::absolute(&args.out)?;
    if args.inside {
        cli::run_inside(&binaries, &out)?;
        return Ok(ExitCode::SUCCESS);
    }

    let mut coverage = Coverage::default();
    let (mut runs, mut failures) = (0, 0);
    for (name, plan) in plans(&args)? {
        let folder = out.join(&name);
        let start = Instant::now();
        let outcome = cli::run(&plan, &binaries, &folder);
        let has_passed = outcome.as_ref().is_ok_and(|it| it.violations.is_empty());
        let verdict = if has_passed { "passed" } else { "FAILED" };
        println!("{name}: {verdict} in {:.0?}", start.elapsed());
        runs += 1;
        match &outcome {
            Ok(outcome) => {
                coverage.add(&outcome.ran);
                for it in &outcome.violations {
                    println!("  operation {}: {}: {}", it.step, it.kind(), it.details);
                }
            }
            Err(error) => println!("  {error:#}"),
        }
        if has_passed {
            fs::remove_dir_all(&folder)?;
            continue;
        }
        failures += 1;
        println!("  to repeat it: --replay {}", folder.join(cli::PLAN).display());
        if let (Some(kind), Ok(outcome)) = (&args.shrink, &outcome) {
            shrink_failure(plan, outcome, kind, &binaries, &folder)?;
        }
    }
    let pairs = out.join("pairs.txt");
    fs::create_dir_all(&out)?;
    fs::write(&pairs, coverage.to_string())?;
    println!("{failures} of {runs} runs failed; {} ({})", coverage.summary(), pairs.display());
    Ok(if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The plans to run, with their names.
fn plans(args: &Args) -> Result<Box<dyn Iterator<Item = (String, Plan)>>> {
    if !args.replay.is_empty() {
        let read = |(number, path): (usize, &PathBuf)| {
            let name = path.file_stem().context("--replay needs a file")?;
            Ok((format!("replay-{number}-{}", name.display()), Plan::read(path)?))
        };
        let plans: Result<Vec<_>> = (1..).zip(&args.replay).map(read).collect();
        return Ok(Box::new(plans?.into_iter()));
    }
    let first = args.seed.unwrap_or_else(|| fastrand::u32(..).into());
    let end = args.minutes.map(|minutes| Instant::now() + Duration::from_mins(minutes));
    let count = args.seeds;
    let seeds = (0..).take_while(move |&done| end.map_or(done < count, |end| Instant::now() < end));
    let seeds = seeds.map(move |done| first.wrapping_add(done));
    Ok(Box::new(seeds.map(|seed| (format!("seed-{seed}"), generate::plan(seed)))))
}

/// Shrinks the first failure whose kind starts with `kind`.
fn shrink_failure(
    plan: Plan,
    outcome: &Outcome,
    kind: &str,
    binaries: &Path,
    folder: &Path,
) -> Result<()> {
    let Some(first) = outcome.violations.iter().find(|it| it.kind().starts_with(kind)) else {
        return Ok(());
    };
    let (attempt, smallest) = (folder.join("attempt"), folder.join("shrunk"));
    let small = shrink::shrink(plan, first.step, |plan| {
        // A run that cannot finish is another failure than the one to preserve.
        let violations = cli::run(plan, binaries, &attempt).unwrap_or_default().violations;
        let same = violations.iter().find(|it| it.kind() == first.kind());
        if same.is_some() {
            cli::remove(&smallest)?;
            fs::rename(&attempt, &smallest)?;
        }
        Ok(same.map(|it| it.step))
    })?;
    cli::remove(&attempt)?;
    let path = folder.join("shrunk.json");
    fs::write(&path, small.to_json()?)?;
    print!("  {} shrunk to {}:\n{}", first.kind(), path.display(), small.to_json()?);
    Ok(())
}
