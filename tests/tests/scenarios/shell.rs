//! Runs the commands of the manual.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tests::command::{command, run};
use tests::localkube::workspace;
use tests::scenario::Sandbox;

const LIMIT: Duration = Duration::from_mins(6);

/// The first block of commands below this heading of a page.
pub(crate) fn commands<'a>(page: &'a str, heading: &str) -> Result<&'a str> {
    let (_, section) = page.split_once(&format!("\n## {heading}\n")).context("no such heading")?;
    let block = section.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
    block.context("no commands")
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
        Ok(run(&mut shell, LIMIT).await?)
    }

    /// Runs the lines of a `console` block that begin with `$`, and compares the output with the lines after each.
    pub(crate) async fn replay(&self, sandbox: &Sandbox, session: &str) -> Result<()> {
        for step in format!("\n{session}").split("\n$ ").skip(1) {
            let (line, shown) = step.split_once('\n').unwrap_or((step, ""));
            let output = self.run(line).await.context(line.to_owned())?;
            sandbox.say(&format!("$ {line}\n{output}"));
            ensure!(is_like(shown, &output), "`{line}` printed\n{output}\ninstead of\n{shown}");
        }
        Ok(())
    }
}

/// Compares the column names of a table. Of other output it looks for each word in order, except those with digits,
/// which differ between runs.
fn is_like(shown: &str, output: &str) -> bool {
    let [ours, theirs] = [shown, output].map(|text| text.lines().next().unwrap_or_default());
    if ours.starts_with("NAME ") {
        return ours.split_whitespace().eq(theirs.split_whitespace());
    }
    let mut printed = output.split_whitespace();
    let mut words = shown.split_whitespace().filter(|word| !word.contains(char::is_numeric));
    words.all(|word| printed.any(|it| it == word))
}
