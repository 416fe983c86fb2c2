//! Starts a child process that ends when this process ends.
//!
//! The kernel can kill a process when its parent dies, but only the process itself can request that, after the
//! fork. So the child first runs this program, which makes the request and then replaces itself by the other
//! program. In a container this is not needed, because all processes end with process 1, but it is when a person
//! runs the restore by hand.

use std::{ffi::OsString, os::unix::process::CommandExt, process::Command};

use anyhow::{Context, bail};
use rustix::process::getppid;

#[derive(Debug, clap::Args)]
pub(crate) struct ChildProcessArgs {
    /// The ID of the parent process
    #[arg(long)]
    parent: i32,

    /// The command and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

/// The command that runs `program` as such a child.
pub(crate) fn command(program: &std::path::Path) -> std::io::Result<tokio::process::Command> {
    let mut command = tokio::process::Command::new(std::env::current_exe()?);
    command.args(["accompany", "--parent", &std::process::id().to_string(), "--"]).arg(program);
    command.kill_on_drop(true);
    Ok(command)
}

/// Replaces this process by the other program. Returns only if that fails.
pub(crate) fn run(args: &ChildProcessArgs) -> anyhow::Result<()> {
    // Other systems have no such request.
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    // The parent may have ended before the request.
    if getppid().map(|id| id.as_raw_nonzero().get()) != Some(args.parent) {
        bail!("the parent process has exited");
    }
    let (program, rest) = args.command.split_first().context("no command was specified")?;
    let error = Command::new(program).args(rest).exec();
    Err(error).with_context(|| format!("starting {}", program.display()))
}
