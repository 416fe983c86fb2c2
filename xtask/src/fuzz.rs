//! `cargo xtask fuzz`: gives our parsers generated inputs with libFuzzer. The targets are in `tests/fuzz`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use ::tests::command::{self, command};
use ::tests::localkube::{packages, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result, bail, ensure};
use tokio::process::Command;

use crate::interrupt::unless_interrupted;

const BUILD_LIMIT: Duration = Duration::from_hours(1);
/// Time for loading the corpus, and for the last input.
const GRACE: Duration = Duration::from_mins(5);
/// An input that takes a minute is a hang, also on a busy machine. The largest seed has 16 KiB.
const LIMITS: [&str; 2] = ["-timeout=60", "-max_len=20000"];

/// Fuzz the parsers of stored data and user input
#[derive(clap::Args)]
pub(crate) struct Options {
    /// How long each target runs
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    minutes: u16,
    /// Run only this target: the name of a folder in tests/fuzz/seeds
    #[arg(long, value_name = "TARGET")]
    only: Option<String>,
    /// Run the target once on this input, such as that of a finding
    #[arg(long, value_name = "FILE", requires = "only", conflicts_with = "minutes")]
    replay: Option<PathBuf>,
}

/// Runs the targets one after the other, also after a finding.
pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    unless_interrupted(async {
        let targets = targets(options.only.as_deref())?;
        if let Some(input) = &options.replay {
            ensure!(input.is_file(), "{} is not a file", input.display());
        }
        let binary = build().await?;
        let mut has_passed = true;
        for target in &targets {
            let mut fuzzer = command(&binary);
            fuzzer.env("FUZZ_TARGET", target).args(LIMITS);
            // The sanitizer is not the first library, and a long quarantine would exceed libFuzzer's memory limit.
            fuzzer.env(
                "ASAN_OPTIONS",
                "verify_asan_link_order=0:detect_leaks=0:quarantine_size_mb=16",
            );
            match &options.replay {
                Some(input) => command::run_shown(fuzzer.arg(input), GRACE).await?,
                None => has_passed &= fuzz(fuzzer, target, options.minutes).await?,
            }
        }
        Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    })
    .await
}

fn seeds() -> PathBuf {
    workspace().join("tests/fuzz/seeds")
}

/// Holds the build, and for each target its corpus, its log and its findings.
fn output() -> PathBuf {
    workspace().join("target/fuzz")
}

fn targets(only: Option<&str>) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for folder in fs::read_dir(seeds()).context("listing tests/fuzz/seeds")? {
        all.push(folder?.file_name().to_string_lossy().into_owned());
    }
    all.sort();
    match only {
        None => Ok(all),
        Some(one) if all.iter().any(|name| name == one) => Ok(vec![one.to_owned()]),
        Some(other) => bail!("unknown fuzz target {other:?}; choose one of {}", all.join(", ")),
    }
}

/// Needs no nightly toolchain and no cargo-fuzz: the fuzzed code has no `unsafe`, so only C gets a sanitizer.
async fn build() -> Result<PathBuf> {
    packages::install(&["g++"], &Progress::new()).await?;
    let folder = workspace().join("tests/fuzz");
    let mut cargo = command("cargo");
    cargo.current_dir(&folder).args(["build", "--locked", "--target-dir"]).arg(output());
    // Replaces the flag for static linking, because libFuzzer looks up symbols at run time.
    cargo.env("CARGO_ENCODED_RUSTFLAGS", "").env("RUSTC_WRAPPER", folder.join("instrument.sh"));
    cargo.env("CC", folder.join("sanitize.sh"));
    command::run_shown(&mut cargo, BUILD_LIMIT).await?;
    let host = command::run(command("rustc").args(["--print", "host-tuple"]), GRACE).await?;
    Ok(output().join(host.trim()).join("debug/fuzz"))
}

/// Prints the result, and returns whether nothing was found. The corpus stays, so the next run continues from it.
async fn fuzz(mut fuzzer: Command, target: &str, minutes: u16) -> Result<bool> {
    let folder = output().join("runs").join(target);
    let (corpus, log) = (folder.join("corpus"), folder.join("log"));
    fs::create_dir_all(&corpus).with_context(|| format!("creating {}", corpus.display()))?;
    let time = Duration::from_mins(minutes.into());
    fuzzer.arg(format!("-max_total_time={}", time.as_secs()));
    fuzzer.arg(format!("-artifact_prefix={}/", folder.display()));
    fuzzer.arg("-print_final_stats=1").arg(corpus).arg(seeds().join(target));
    fuzzer.stderr(File::create(&log).with_context(|| format!("creating {}", log.display()))?);
    println!("{target}: fuzzing for {minutes} min");
    let ended = command::run_shown(&mut fuzzer, time + GRACE).await;
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    let report = Report::of(&text);
    let Report { executions, edges, .. } = report;
    println!("{target}: {executions} executions, {edges} edges covered");
    match (ended, report.input) {
        (Ok(()), _) => return Ok(true),
        (Err(_), Some(input)) => print_finding(target, &report, input, &log),
        (Err(error), None) => println!("{target}: FAILED, see {}: {error}", log.display()),
    }
    Ok(false)
}

fn print_finding(target: &str, report: &Report<'_>, input: &str, log: &Path) {
    println!("{target}: FAILED, see {}", log.display());
    report.cause.iter().for_each(|line| println!("  {line}"));
    println!("  to reproduce: cargo xtask fuzz --only {target} --replay {input}");
    println!(
        "  after the fix, copy that file to tests/fuzz/seeds/{target}, where the tests replay it"
    );
}

/// What libFuzzer's log says.
#[derive(Debug, PartialEq)]
struct Report<'a> {
    executions: &'a str,
    edges: &'a str,
    /// The file with the input that failed.
    input: Option<&'a str>,
    /// The panic or libFuzzer's error, and the input in Base64, because CI may not keep the file.
    cause: Vec<&'a str>,
}

impl<'a> Report<'a> {
    fn of(log: &'a str) -> Self {
        let after = |label: &str| log.rsplit_once(label).map(|(_, rest)| rest);
        let number = |label| after(label).and_then(|rest| rest.split_whitespace().next());
        let is_start = |line: &str| {
            ["panicked at", "memory allocation of", "ERROR:"].iter().any(|it| line.contains(it))
        };
        let cause = log.lines().skip_while(|line| !is_start(line)).take(2);
        Self {
            executions: number("stat::number_of_executed_units:").unwrap_or("0"),
            edges: number(" cov: ").unwrap_or("0"),
            input: after("Test unit written to ").and_then(|rest| rest.lines().next()),
            cause: cause.chain(log.lines().filter(|line| line.starts_with("Base64: "))).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_read_from_the_log() {
        let log = "#2\tINITED cov: 10 ft: 11 corp: 1/1b\n#90\tNEW    cov: 42 ft: 50 corp: 2/9b\n\
                   thread '<unnamed>' panicked at src/targets/log.rs:1:1:\ndamage passes\n\
                   ==7== ERROR: libFuzzer: deadly signal\n\
                   artifact_prefix='/a b/'; Test unit written to /a b/crash-1f\nBase64: cGx1bQ==\n\
                   stat::number_of_executed_units: 93\n";
        let panic = "thread '<unnamed>' panicked at src/targets/log.rs:1:1:";
        let cause = vec![panic, "damage passes", "Base64: cGx1bQ=="];
        let input = Some("/a b/crash-1f");
        assert_eq!(Report::of(log), Report { executions: "93", edges: "42", input, cause });
    }

    #[test]
    fn an_unknown_target_is_refused_with_the_list_of_targets() {
        assert_eq!(targets(Some("log")).unwrap(), ["log"]);
        let error = targets(Some("../log")).unwrap_err().to_string();
        assert!(error.contains("gzip, inflate, log, manifest, object, snapshot, text"), "{error}");
    }
}
