//! `cargo xtask test`: what CI runs, and what to run before a commit.
//!
//! Each stage shows its name, its time and, if it fails, the command that runs it alone.
//! The last lines name what the machine did not allow, and count the tests of all stages.

mod changed;
mod checks;
mod commands;
mod features;
mod filters;
mod install;
mod kubernetes;
mod left_out;
mod needs;
mod nextest;
mod options;
mod parts;
mod report;
mod results;
mod retry;
mod run;
mod runner;
#[cfg(test)]
mod scenario_rules;
mod scripts;
mod selection;
mod sources;
mod stage;

use std::process::ExitCode;

use anyhow::Result;
use xtask_start::machine::Machine;

pub(crate) use options::Options;
use run::Run;

pub(crate) async fn run(options: Options) -> Result<ExitCode> {
    // `xtask/start` has normally done this before xtask was compiled.
    if options.fast {
        xtask_start::fast::run().map_err(anyhow::Error::msg)?;
        return Ok(ExitCode::SUCCESS);
    }
    let machine = Machine::inspect();
    options.check(&machine).map_err(anyhow::Error::msg)?;
    let has_parts = options.all || !options.stage.is_empty();
    let mut run = Run::new(machine, options.keep);
    let outcome = if has_parts {
        Box::pin(parts::run(&mut run, &options)).await
    } else if options.changed {
        Box::pin(run.selected(&changed::select().await?)).await
    } else {
        Box::pin(run.suite()).await
    };
    eprint!("{}", run.stages.left_out);
    if let Some(total) = run.stages.total() {
        eprintln!("{total}");
    }
    outcome.map(|()| ExitCode::SUCCESS)
}
