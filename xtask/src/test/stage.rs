//! Runs stages one after the other. Shows the name before each, the time after it, and the command to repeat
//! one that fails.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::future::Future;
use std::time::{Duration, Instant};

use ::tests::command::{CommandError, run_shown};
use ::tests::localkube::workspace;
use ::tests::progress::seconds;
use anyhow::{Context, Result, anyhow};
use tokio::process::Command;

use super::report::Report;

/// Time limit of a stage. All scenarios take an hour on two cores.
const LIMIT: Duration = Duration::from_hours(3);

/// Counts the stages of a run.
pub(super) struct Stages {
    number: usize,
    total: usize,
    reports: Vec<Report>,
}

impl Stages {
    pub(super) fn new(total: usize) -> Self {
        Self { number: 0, total, reports: Vec::new() }
    }

    /// Runs `work`. `by_hand` is the command that does the same alone.
    pub(super) async fn work<T>(
        &mut self,
        name: &str,
        by_hand: &str,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let start = self.begin(name);
        let done = Box::pin(work).await;
        let done = done.with_context(|| failure(name, by_hand, start.elapsed()))?;
        self.end(name, start);
        Ok(done)
    }

    /// Runs `command` and shows its output.
    pub(super) async fn command(&mut self, name: &str, command: &mut Command) -> Result<()> {
        let start = self.begin(name);
        let ran = run_shown(command, LIMIT).await;
        self.finish(name, command, start, ran)
    }

    /// Runs nextest with this profile. Then shows the slowest and the flaky tests, also after a failure.
    pub(super) async fn tests(
        &mut self,
        name: &str,
        profile: &str,
        nextest: &mut Command,
    ) -> Result<()> {
        let junit = workspace().join("target/nextest").join(profile).join("junit.xml");
        // The file of an earlier run would stay if nextest failed to start.
        if junit.exists() {
            std::fs::remove_file(&junit)
                .with_context(|| format!("removing {}", junit.display()))?;
        }
        let start = self.begin(name);
        let ran = run_shown(nextest, LIMIT).await;
        let report = Report::read(&junit).map(|report| {
            eprintln!("{report}");
            self.reports.push(report);
        });
        self.finish(name, nextest, start, ran).and(report)
    }

    /// The line that counts the tests of all stages; `None` if none has run.
    pub(super) fn total(&self) -> Option<String> {
        let sum = |count: fn(&Report) -> usize| self.reports.iter().map(count).sum::<usize>();
        let line = format!("{} passed, {} failed", sum(Report::passed), sum(Report::failed));
        (!self.reports.is_empty()).then_some(line)
    }

    fn finish(
        &self,
        name: &str,
        command: &Command,
        start: Instant,
        ran: Result<(), CommandError>,
    ) -> Result<()> {
        // The output above has the reason, so the error only names the stage.
        ran.map_err(|error| match error {
            CommandError::Failed { .. } => {
                anyhow!(failure(name, &quoted(command), start.elapsed()))
            }
            other => anyhow!(other).context(failure(name, &quoted(command), start.elapsed())),
        })?;
        self.end(name, start);
        Ok(())
    }

    fn begin(&mut self, name: &str) -> Instant {
        self.number += 1;
        eprintln!("[{}/{}] {name}", self.number, self.total);
        Instant::now()
    }

    fn end(&self, name: &str, start: Instant) {
        eprintln!("[{}/{}] {name}: {}", self.number, self.total, seconds(start.elapsed()));
    }
}

fn failure(name: &str, by_hand: &str, time: Duration) -> String {
    format!("the stage `{name}` failed after {}; to run it alone: {by_hand}", seconds(time))
}

/// The command line in a form that a shell accepts: filters contain spaces and brackets.
fn quoted(command: &Command) -> String {
    let command = command.as_std();
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words = words.map(OsStr::to_string_lossy);
    let quote = |word: Cow<'_, str>| {
        if word.contains([' ', '(']) { format!("'{word}'") } else { word.into_owned() }
    };
    words.map(quote).collect::<Vec<_>>().join(" ")
}
