//! Runs the commands of the manual.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use testbed::DEADLINE;
use tests::command::{command, run};
use tests::localkube::workspace;
use tests::scenario::{Poll, Sandbox, TIMEOUT, until};

const LIMIT: Duration = Duration::from_mins(6);

/// What `kubectl wait` prints at its `--timeout`.
const TIMED_OUT: &str = "timed out waiting for the condition";

/// The `sh` blocks between this heading of a page and the next.
fn blocks<'a>(page: &'a str, heading: &str) -> Result<impl Iterator<Item = &'a str> + use<'a>> {
    let (_, rest) = page.split_once(&format!("## {heading}\n")).context("no such heading")?;
    let section = rest.split_once("\n##").map_or(rest, |(section, _)| section);
    Ok(section.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("sh\n")))
}

/// The first block of commands below this heading of a page.
pub(crate) fn commands<'a>(page: &'a str, heading: &str) -> Result<&'a str> {
    blocks(page, heading)?.next().context("no commands")
}

/// The commands of all numbered steps below this heading, without their indent, which would break a here-document.
pub(crate) fn steps(page: &str, heading: &str) -> Result<String> {
    let lines = blocks(page, heading)?.flat_map(str::lines);
    let lines: Vec<&str> = lines.map(|line| line.strip_prefix("   ").unwrap_or(line)).collect();
    ensure!(!lines.is_empty(), "no commands");
    Ok(lines.join("\n"))
}

/// A shell in the checkout. Its kubectl uses the scenario's namespace.
pub(crate) struct Shell {
    folder: TempDir,
}

impl Shell {
    pub(crate) async fn new(sandbox: &Sandbox) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let shell = Self { folder };
        std::fs::copy(std::env::var("KUBECONFIG")?, shell.config())?;
        let namespace = sandbox.namespace();
        shell.run(&format!("kubectl config set-context --current --namespace={namespace}")).await?;
        Ok(shell)
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.folder.path().join("config")
    }

    pub(crate) async fn run(&self, line: &str) -> Result<String> {
        let mut shell = command("sh");
        shell.args(["-ec", line]).current_dir(workspace()).env("KUBECONFIG", self.config());
        shell.env("PATH", tests::plugin::path()?);
        match run(&mut shell, LIMIT).await {
            Err(error) if error.to_string().contains(TIMED_OUT) => Err(error).context(DEADLINE),
            result => Ok(result?),
        }
    }

    /// Runs the lines of a `console` block that begin with `$`, and compares the output with the lines after each.
    pub(crate) async fn replay(&self, sandbox: &Sandbox, session: &str) -> Result<()> {
        for step in format!("\n{session}").split("\n$ ").skip(1) {
            let (line, shown) = step.split_once('\n').unwrap_or((step, ""));
            let output = if lags(line) {
                Box::pin(self.repeat(line, shown)).await?
            } else {
                self.check(line, shown).await?
            };
            sandbox.say(&format!("$ {line}\n{output}"));
        }
        Ok(())
    }

    async fn check(&self, line: &str, shown: &str) -> Result<String> {
        let output = self.run(line).await.context(line.to_owned())?;
        ensure!(is_like(shown, &output), "`{line}` printed\n{output}\ninstead of\n{shown}");
        Ok(output)
    }

    /// A change that never shows up is lost, so the error is that of one more check, not a missed deadline.
    async fn repeat(&self, line: &str, shown: &str) -> Result<String> {
        match until(line, TIMEOUT, async || self.check(line, shown).await.map(Poll::Ready)).await {
            Ok(output) => Ok(output),
            Err(_) => self.check(line, shown).await,
        }
    }
}

/// Whether the command only reads the change log, which lags behind etcd by less than a person needs to type.
fn lags(line: &str) -> bool {
    line.starts_with("kubectl etcd history ") || line.starts_with("kubectl etcd get ")
}

/// Looks for each word in order, and a table must have no other columns. Words with digits differ between runs, so they
/// match each other, but not an empty cell or a `?`. What follows a `…` on its line is only an example. The
/// namespace `default` stands for the scenario's.
fn is_like(shown: &str, output: &str) -> bool {
    let [ours, theirs] = [shown, output].map(|text| text.lines().next().unwrap_or_default());
    if ours.starts_with("NAME ") && !ours.split_whitespace().eq(theirs.split_whitespace()) {
        return false;
    }
    let varies = |word: &str| word.contains(char::is_numeric);
    let mut printed = output.split_whitespace();
    let lines = shown.lines().map(|line| line.split_once('…').map_or(line, |(start, _)| start));
    let mut words = lines.flat_map(str::split_whitespace);
    words
        .all(|word| printed.any(|it| it == word || word == "default" || varies(it) && varies(word)))
}
