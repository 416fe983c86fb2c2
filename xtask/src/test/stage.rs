//! Runs stages one after the other. Shows the name before each, the time after it, and the command to repeat
//! one that fails.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::future::Future;
use std::time::{Duration, Instant};

use ::tests::command::{CommandError, run_shown};
use ::tests::localkube::{cache, workspace};
use ::tests::progress::seconds;
use anyhow::{Context, Result, anyhow, ensure};
use tokio::process::Command;

use super::left_out::LeftOut;
use super::nextest::Nextest;
use super::report::Report;
use super::retry;

/// Time limit of a stage, for one that hangs.
const LIMIT: Duration = Duration::from_hours(2);

/// Counts the tests of a run.
#[derive(Default)]
pub(super) struct Stages {
    tests: usize,
    failed: usize,
    pub(super) left_out: LeftOut,
}

impl Stages {
    /// Runs `work`. `by_hand` is the command that does the same alone.
    pub(super) async fn work<T>(
        &mut self,
        name: &str,
        by_hand: &str,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let stage = Stage::begin(name);
        let done = Box::pin(work).await.with_context(|| stage.failure(by_hand))?;
        stage.end();
        Ok(done)
    }

    /// Runs `command` and shows its output.
    pub(super) async fn command(&mut self, name: &str, command: &mut Command) -> Result<()> {
        let stage = Stage::begin(name);
        ensure!(succeeds(command).await?, stage.failure(&quoted(command)));
        stage.end();
        Ok(())
    }

    /// Runs tests. If all that fail have only missed a deadline, these run once more.
    pub(super) async fn tests(&mut self, name: &str, nextest: &Nextest) -> Result<()> {
        let stage = Stage::begin(name);
        let first = run(name, nextest, &nextest.filter).await?;
        eprintln!("{first}");
        let mut failed = first.failures().count();
        if let Some(filter) = retry::filter(&first) {
            for test in first.failures() {
                let count = retry::count(&cache::folder()?.join("retries.txt"), test)?;
                eprintln!("Retry {count} on this machine for a missed deadline: {}", test.name);
            }
            let second = run(&format!("{name} retried"), nextest, &filter).await?;
            ensure!(second.count() == failed, "nextest did not find all tests of: {filter}");
            failed = second.failures().count();
        }
        self.count(first.count(), failed);
        ensure!(failed == 0, stage.failure(&quoted(&nextest.by_hand()?)));
        stage.end();
        Ok(())
    }

    /// Adds tests to the total.
    pub(super) fn count(&mut self, tests: usize, failed: usize) {
        self.tests += tests;
        self.failed += failed;
    }

    /// The line that counts the tests of all stages; `None` if none has run.
    pub(super) fn total(&self) -> Option<String> {
        let passed = self.tests - self.failed;
        let skipped = match self.left_out.tests {
            0 => String::new(),
            count => format!(", {count} skipped"),
        };
        (self.tests > 0).then(|| format!("{passed} passed, {} failed{skipped}", self.failed))
    }
}

/// Runs nextest once, and keeps its report in `target/reports`. A failed test is no error here.
pub(super) async fn run(name: &str, nextest: &Nextest, filter: &str) -> Result<Report> {
    let junit = nextest.junit();
    // The file of an earlier run would stay if nextest failed to start.
    if junit.exists() {
        std::fs::remove_file(&junit).with_context(|| format!("removing {}", junit.display()))?;
    }
    let mut command = nextest.command(filter)?;
    let has_passed = succeeds(&mut command).await?;
    let broken = || format!("nextest could not run the tests: {}", quoted(&command));
    let report = Report::read(&junit).with_context(broken)?;
    ensure!(has_passed || report.failures().next().is_some(), broken());
    let folder = workspace().join("target/reports");
    let file = folder.join(format!("{}.xml", name.replace(' ', "-")));
    let kept = std::fs::create_dir_all(&folder).and_then(|()| std::fs::copy(&junit, &file));
    kept.with_context(|| format!("writing {}", file.display()))?;
    Ok(report)
}

/// The command's output has the reason of a failure.
async fn succeeds(command: &mut Command) -> Result<bool> {
    match run_shown(command, LIMIT).await {
        Ok(()) => Ok(true),
        Err(CommandError::Failed { .. }) => Ok(false),
        Err(other) => Err(anyhow!(other)),
    }
}

struct Stage<'a> {
    name: &'a str,
    start: Instant,
    cpu_at_start: Duration,
}

impl<'a> Stage<'a> {
    fn begin(name: &'a str) -> Self {
        eprintln!("== {name}");
        Self { name, start: Instant::now(), cpu_at_start: cpu_time() }
    }

    fn end(&self) {
        let cpu = seconds(cpu_time().saturating_sub(self.cpu_at_start));
        eprintln!("== {}: {}, CPU {cpu}", self.name, seconds(self.start.elapsed()));
    }

    fn failure(&self, by_hand: &str) -> String {
        let time = seconds(self.start.elapsed());
        format!("the stage `{}` failed after {time}; to run it alone: {by_hand}", self.name)
    }
}

/// The CPU time of the whole machine, since the pods of a stage are no children of this process.
fn cpu_time() -> Duration {
    busy_time(&std::fs::read_to_string("/proc/stat").unwrap_or_default())
}

/// See `proc_stat(5)`: user, nice, system, idle, iowait, irq and softirq, in hundredths of a second.
fn busy_time(stat: &str) -> Duration {
    let ticks = stat.split_whitespace().skip(1).take(7).map(|it| it.parse::<u64>().unwrap_or(0));
    let busy: u64 = ticks.enumerate().filter(|(at, _)| ![3, 4].contains(at)).map(|it| it.1).sum();
    Duration::from_millis(busy * 10)
}

/// The command line in a form that a shell accepts: filters contain spaces and brackets.
fn quoted(command: &Command) -> String {
    let command = command.as_std();
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words = words.map(OsStr::to_string_lossy);
    let quote = |word: Cow<'_, str>| {
        if word.contains([' ', '(', '*']) { format!("'{word}'") } else { word.into_owned() }
    };
    words.map(quote).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_is_no_cpu_time() {
        let stat = "cpu  100 20 30 9000 800 4 6 70 0 0\ncpu0 1 1 1 1 1 1 1";
        assert_eq!(busy_time(stat), Duration::from_millis(1600));
    }
}
