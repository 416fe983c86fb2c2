//! Runs the commands of the manual.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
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

    fn config(&self) -> PathBuf {
        self.folder.path().join("config")
    }

    pub(crate) async fn run(&self, line: &str) -> Result<String> {
        let mut shell = command("sh");
        shell.args(["-ec", line]).current_dir(workspace()).env("KUBECONFIG", self.config());
        Ok(run(&mut shell, LIMIT).await?)
    }
}
