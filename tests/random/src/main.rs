//! The random tester; see docs/development.md#the-random-tester.
//!
//! The modules beside this file know nothing about how a plan is carried out. `cli` does that with the command-line
//! programs, and `kubernetes` with the operator.

#![allow(
    clippy::indexing_slicing,
    clippy::large_futures,
    reason = "this is a test: a panic fails the run, and its futures need not be small"
)]

mod cli;
mod coverage;
mod generate;
mod kubernetes;
mod ledger;
mod plan;
mod rules;
mod shrink;

use std::{
    fs,
    num::NonZeroUsize,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use clap::Parser;

use crate::{
    coverage::Coverage,
    plan::{Item, Plan},
    rules::Outcome,
};

/// Runs random sequences of operations and faults on real etcd and the real binaries
#[derive(Parser)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag on the command line")]
struct Args {
    /// Test the operator on the local Kubernetes, and not the command line
    #[arg(long)]
    kubernetes: bool,
    /// Give every seed a configuration with `serve --standalone`
    #[arg(long, conflicts_with_all = ["kubernetes", "replay"])]
    standalone: bool,
    /// Watch the status of `serve --standalone` in real time, and end each seed with a disaster
    #[arg(long, conflicts_with_all = ["kubernetes", "standalone"])]
    service: bool,
    /// The service runs the binaries in this folder until its first restart, which a seed has after its first writes
    #[arg(long, value_name = "DIR", requires = "service")]
    upgrade_from: Option<PathBuf>,
    /// Give every seed a short plan that loses the namespace and rebuilds the cluster with `export`
    #[arg(long, requires = "kubernetes", conflicts_with = "replay")]
    rebuild: bool,
    /// Give every seed a short plan that rehearses in a new namespace and under the same name, and then rebuilds
    #[arg(long, requires = "kubernetes", conflicts_with_all = ["replay", "rebuild"])]
    rehearse: bool,
    /// Run Clusters with nothing but a size and a store, which are killed, deleted and restored under a writer
    #[arg(long, requires = "kubernetes", conflicts_with_all = ["rebuild", "rehearse"])]
    defaults: bool,
    /// Run this many seeds at a time
    #[arg(long, value_name = "N", default_value = "1")]
    jobs: NonZeroUsize,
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
    /// Fail if an operation has nothing to work on, such as a race that does not happen
    #[arg(long, requires = "replay")]
    no_skips: bool,
    /// After a failure, drop operations while it still occurs. KIND is printed with each failure. Default: the first
    #[arg(long, value_name = "KIND", num_args = 0..=1, default_missing_value = "")]
    shrink: Option<String>,
    /// The folder with the binaries to test. Default: that of this program, or on Kubernetes the image that is loaded
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
    /// The folder for failed runs and the report of pairs
    #[arg(long, value_name = "DIR", default_value = "target/random")]
    out: PathBuf,
    /// Also keep the folders of runs that pass
    #[arg(long)]
    keep: bool,
    /// Carry out the plan in `--out`. The tester calls itself with this, in new namespaces
    #[arg(long, hide = true)]
    inside: bool,
}

/// Carries out a plan, and leaves what it did in a folder.
type Driver<'a, F, O> = &'a (dyn Fn(&Plan<F, O>, &Path) -> Result<Outcome> + Sync);
/// Plans with their names.
type Plans<F, O> = Box<dyn Iterator<Item = (String, Plan<F, O>)> + Send>;

fn main() -> Result<ExitCode> {
    let mut args = Args::parse();
    args.out = std::path::absolute(&args.out)?;
    let binaries = args.binaries.as_ref().map(std::path::absolute).transpose()?;
    if args.kubernetes {
        let binaries = binaries.as_deref();
        if args.inside {
            return kubernetes::run_inside(args.defaults, binaries, &args.out)
                .map(|()| ExitCode::SUCCESS);
        }
        kubernetes::prepare(binaries)?;
        if args.defaults {
            let plans = plans(&args, kubernetes::defaults::plan::generate)?;
            return run_all(&args, plans, &|plan, folder| {
                kubernetes::run(plan, &["--defaults"], binaries, folder)
            });
        }
        let generate = if args.rebuild {
            kubernetes::generate::rebuild_plan
        } else if args.rehearse {
            kubernetes::generate::rehearsal_plan
        } else {
            kubernetes::generate::plan
        };
        let plans = plans(&args, generate)?;
        return run_all(&args, plans, &|plan, folder| kubernetes::run(plan, &[], binaries, folder));
    }
    let binaries = binaries.unwrap_or(std::env::current_exe()?.with_file_name(""));
    let mut flags = vec!["--binaries".into(), binaries.clone().into_os_string()];
    if args.service {
        let earlier = args.upgrade_from.as_ref().map(std::path::absolute).transpose()?;
        if args.inside {
            cli::service::run_inside(&binaries, earlier.as_deref(), &args.out)?;
            return Ok(ExitCode::SUCCESS);
        }
        flags.push("--service".into());
        let generate = match earlier {
            Some(_) => cli::service::generate::upgrade_plan,
            None => cli::service::generate::plan,
        };
        if let Some(earlier) = earlier {
            flags.extend(["--upgrade-from".into(), earlier.into_os_string()]);
        }
        let plans = plans(&args, generate)?;
        return run_all(&args, plans, &|plan, folder| cli::run(plan, &flags, folder));
    }
    if args.inside {
        return cli::run_inside(&binaries, &args.out).map(|()| ExitCode::SUCCESS);
    }
    let generate = if args.standalone { generate::standalone_plan } else { generate::plan };
    let plans = plans(&args, generate)?;
    run_all(&args, plans, &|plan, folder| cli::run(plan, &flags, folder))
}

fn run_all<F: Item + Ord, O: Item>(
    args: &Args,
    plans: Plans<F, O>,
    driver: Driver<F, O>,
) -> Result<ExitCode> {
    let plans = Mutex::new(plans);
    let next = || plans.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || -> Result<Vec<Run>> {
        std::iter::from_fn(next).map(|(name, plan)| run_one(args, &name, plan, driver)).collect()
    };
    let mut runs = Vec::new();
    std::thread::scope(|scope| {
        let jobs: Vec<_> = (0..args.jobs.get()).map(|_| scope.spawn(work)).collect();
        for job in jobs {
            runs.extend(job.join().map_err(|_| anyhow!("the tester has panicked"))??);
        }
        anyhow::Ok(())
    })?;

    let mut coverage = Coverage::default();
    for run in &runs {
        coverage.add(&run.ran);
    }
    let pairs = args.out.join("pairs.txt");
    fs::create_dir_all(&args.out)?;
    fs::write(&pairs, coverage.to_string())?;
    let failures = runs.iter().filter(|run| !run.has_passed).count();
    let summary = coverage.summary();
    println!("{failures} of {} runs failed; {summary} ({})", runs.len(), pairs.display());
    Ok(if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

struct Run {
    has_passed: bool,
    /// The names of the operations that were not skipped.
    ran: Vec<String>,
}

/// Runs a plan and prints its result.
fn run_one<F: Item + Ord, O: Item>(
    args: &Args,
    name: &str,
    plan: Plan<F, O>,
    driver: Driver<F, O>,
) -> Result<Run> {
    let folder = args.out.join(name);
    let start = Instant::now();
    let outcome = driver(&plan, &folder)
        .and_then(|outcome| refuse_skips(args, plan.operations.len(), outcome));
    let has_passed = outcome.as_ref().is_ok_and(|it| it.violations.is_empty());
    let verdict = if has_passed { "passed" } else { "FAILED" };
    let mut lines = vec![format!("{name}: {verdict} in {:.0?}", start.elapsed())];
    match &outcome {
        Ok(outcome) => {
            for it in &outcome.violations {
                lines.push(format!("  operation {}: {}: {}", it.step, it.kind(), it.details));
            }
        }
        Err(error) => lines.push(format!("  {error:#}")),
    }
    if !has_passed {
        lines.push(format!("  to repeat it: --replay {}", folder.join(cli::PLAN).display()));
    } else if !args.keep {
        fs::remove_dir_all(&folder)?;
    }
    println!("{}", lines.join("\n"));
    if let (Some(kind), Ok(outcome)) = (&args.shrink, &outcome) {
        shrink_failure(plan, outcome, kind, driver, &folder)?;
    }
    Ok(Run { has_passed, ran: outcome.unwrap_or_default().ran })
}

/// A short plan that has skipped what it is about shows nothing.
fn refuse_skips(args: &Args, planned: usize, outcome: Outcome) -> Result<Outcome> {
    let is_explained = !outcome.violations.is_empty();
    let ran = &outcome.ran;
    ensure!(!args.no_skips || ran.len() == planned || is_explained, "only {ran:?} have run");
    for (name, is_required) in [
        ("RehearseInNamespace", args.rehearse),
        ("Decline", args.rehearse),
        ("LoseNamespace", args.rehearse || args.rebuild),
    ] {
        let has_run = outcome.ran.iter().any(|it| it == name);
        ensure!(!is_required || has_run || is_explained, "the operation {name} was skipped");
    }
    Ok(outcome)
}

fn plans<F: Item + Ord + 'static, O: Item + 'static>(
    args: &Args,
    generate: fn(u64) -> Plan<F, O>,
) -> Result<Plans<F, O>> {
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
    Ok(Box::new(seeds.map(move |seed| (format!("seed-{seed}"), generate(seed)))))
}

/// Shrinks the first failure whose kind starts with `kind`.
fn shrink_failure<F: Item + Ord, O: Item>(
    plan: Plan<F, O>,
    outcome: &Outcome,
    kind: &str,
    driver: Driver<F, O>,
    folder: &Path,
) -> Result<()> {
    let Some(first) = outcome.violations.iter().find(|it| it.kind().starts_with(kind)) else {
        return Ok(());
    };
    let (attempt, smallest) = (folder.join("attempt"), folder.join("shrunk"));
    let small = shrink::shrink(plan, first.step, |plan| {
        // A run that cannot finish is another failure than the one to preserve.
        let violations = driver(plan, &attempt).unwrap_or_default().violations;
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
