//! `cargo xtask test`: what CI runs, and what to run before a commit.
//!
//! The cheap stages come first. Each shows its name, its time and, if it fails, the command that runs it alone.
//! The last line counts the tests of all stages.

mod bare;
mod changed;
mod checks;
mod features;
mod filters;
mod kubernetes;
mod nextest;
mod parts;
mod report;
mod results;
mod retry;
mod run;
mod scripts;
mod selection;
mod sources;
mod stage;
pub(crate) mod tools;

use std::process::ExitCode;

use ::tests::command::command;
use ::tests::localkube::workspace;
use anyhow::Result;
use tokio::process::Command;

use parts::Part;
use run::Run;
use selection::Selection;

#[derive(clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "these are flags")]
pub(crate) struct Options {
    /// Only format, lints and plain `cargo test`. It installs nothing and needs no root
    #[arg(long, group = "which")]
    fast: bool,
    /// Only the tests that the difference from the branch main can affect, uncommitted files included
    #[arg(long, group = "which")]
    changed: bool,
    /// Every test, in parts that each take at most 30 minutes. It continues after a part that fails
    #[arg(long, group = "which")]
    all: bool,
    /// Only these parts of --all
    #[arg(long, group = "which", value_name = "PART", value_delimiter = ',')]
    stage: Vec<Part>,
    /// With --all: leave out the parts that have already run on exactly these files
    #[arg(long, requires = "all", conflicts_with_all = ["fast", "changed", "stage"])]
    resume: bool,
    /// With --all, for a small disk: delete Go's caches and the folder `target` as soon as they are no longer needed
    #[arg(long, requires = "all", conflicts_with_all = ["fast", "changed", "stage", "keep"])]
    free_disk: bool,
    /// Leave the local Kubernetes up
    #[arg(long, conflicts_with = "fast")]
    keep: bool,
}

pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    let mut run = Run::new(options.keep);
    let outcome = if options.all || !options.stage.is_empty() {
        Box::pin(parts::run(&mut run, &options)).await
    } else if options.fast {
        Box::pin(run.fast()).await
    } else if options.changed {
        Box::pin(run.usual(&changed::select().await?)).await
    } else {
        Box::pin(run.usual(&Selection::everything())).await
    };
    if let Some(total) = run.stages.total() {
        eprintln!("{total}");
    }
    outcome.map(|()| ExitCode::SUCCESS)
}

fn cargo(args: &[&str]) -> Command {
    let mut cargo = command("cargo");
    cargo.current_dir(workspace()).args(args);
    cargo
}
