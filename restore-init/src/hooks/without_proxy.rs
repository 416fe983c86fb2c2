//! Starts etcd without a proxy. Go reads one from the environment, and etcd has no flag against that.

use std::{ffi::OsString, os::unix::process::CommandExt, process::Command};

use anyhow::Context;

/// Replaces this process by the command. Returns only if that fails.
pub(crate) fn run(command: &[OsString]) -> anyhow::Result<()> {
    let (program, args) = command.split_first().context("no command was specified")?;
    let is_proxy = |name: &OsString| name.to_string_lossy().to_lowercase().ends_with("_proxy");
    let others = std::env::vars_os().filter(|(name, _)| !is_proxy(name));
    let error = Command::new(program).args(args).env_clear().envs(others).exec();
    Err(error).with_context(|| format!("starting {}", program.display()))
}
