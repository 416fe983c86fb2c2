//! `cargo xtask bench smallest`: runs every benchmark at its smallest size, each in a process of its own.

use std::time::{Duration, Instant};

use ::tests::command::{command, run_shown};
use ::tests::progress::{Progress, seconds};
use anyhow::{Result, ensure};

use super::programs;
use crate::images;

/// The first benchmark also compiles etcd and installs Kubernetes.
const LIMIT: Duration = Duration::from_hours(1);

/// A test checks that no benchmark is missing.
const LINES: &[&str] = &[
    "commands --runs=1 --percent=5",
    "log --runs=1 --megabytes=5 --revisions=10000",
    "outage --seconds=5",
    "standalone --runs=1 --megabytes=10 --seconds=6",
    "protection --runs=1 --megabytes=10 --minutes=1 --seconds=3",
    "fleet --clusters=10 --minutes=1",
    "status --clusters=10",
    "restore --runs=1 --lost-megabytes=1",
    "node-loss --runs=1",
    "operator --runs=1 --only=lifecycle",
    "operator --runs=1 --only=moving",
];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Only these benchmarks, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<String>,
    /// Measure the programs that were built last, and build none
    #[arg(long)]
    as_built: bool,
}

/// Goes on after a failure, and fails at the end.
pub(super) async fn run(options: &Options) -> Result<()> {
    for wanted in &options.only {
        ensure!(LINES.iter().any(|line| name(line) == wanted), "unknown benchmark {wanted:?}");
    }
    if !options.as_built {
        let progress = Progress::new();
        progress.step("compile the programs", Duration::from_mins(10), programs::build()).await?;
        images::plugin(&progress).await?;
    }
    let program = std::env::current_exe()?;
    let is_wanted =
        |line: &str| options.only.is_empty() || options.only.iter().any(|it| it == name(line));
    let mut failed = Vec::new();
    for line in LINES.iter().filter(|line| is_wanted(line)) {
        println!("\ncargo xtask bench {line}");
        let start = Instant::now();
        match run_shown(command(&program).args(arguments(line)), LIMIT).await {
            Ok(()) => println!("{}: took {}", name(line), seconds(start.elapsed())),
            Err(error) => failed.push(error.to_string()),
        }
    }
    ensure!(failed.is_empty(), "some benchmarks failed:\n{}", failed.join("\n"));
    Ok(())
}

fn name(line: &str) -> &str {
    line.split(' ').next().unwrap_or(line)
}

fn arguments(line: &str) -> impl Iterator<Item = &str> {
    ["bench"].into_iter().chain(line.split(' ')).chain(["--as-built"])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Command, Subcommand};

    use super::*;

    #[test]
    fn every_benchmark_has_a_valid_line() {
        let bench = crate::bench::Bench::augment_subcommands(Command::new("bench"));
        let all: BTreeSet<_> = bench.get_subcommands().map(Command::get_name).collect();
        let listed: BTreeSet<_> = LINES.iter().copied().map(name).chain(["smallest"]).collect();
        assert_eq!(listed, all);
        for line in LINES {
            bench.clone().try_get_matches_from(arguments(line)).unwrap();
        }
    }
}
