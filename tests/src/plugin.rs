//! Runs the kubectl plugin of this build, through kubectl.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::command;

/// The name of the binary.
pub const NAME: &str = "kubectl-etcd";
/// A restore on a busy machine takes the longest.
const LIMIT: Duration = Duration::from_mins(5);

/// `PATH` with the plugin's folder first. That is the folder of xtask, or the one above the tests.
pub fn path() -> Result<OsString> {
    let program = std::env::current_exe()?;
    let folder = program.ancestors().skip(1).take(2).find(|folder| folder.join(NAME).is_file());
    let folder = folder
        .map(Path::to_owned)
        .context("the plugin is missing: run `cargo xtask images --dev`")?;
    let others = std::env::var_os("PATH").unwrap_or_default();
    Ok(std::env::join_paths(std::iter::once(folder).chain(std::env::split_paths(&others)))?)
}

/// `kubectl etcd` for this namespace.
pub fn command(namespace: &str, args: &[&str]) -> Result<tokio::process::Command> {
    let mut kubectl = command::command("kubectl");
    kubectl.env("PATH", path()?).args(["etcd", "-n", namespace]).args(args);
    Ok(kubectl)
}

/// Runs it, and returns its standard output.
pub async fn run(namespace: &str, args: &[&str]) -> Result<String> {
    Ok(command::run(&mut command(namespace, args)?, LIMIT).await?)
}
