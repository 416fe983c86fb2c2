//! Runs the kubectl plugin of this build, through kubectl.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::command;

/// The name of the binary.
pub const NAME: &str = "kubectl-etcd";
/// A restore on a busy machine takes the longest.
const LIMIT: Duration = Duration::from_mins(5);

/// The folder in which cargo has put our binary `name`. That is the folder of xtask, or one above the tests.
pub fn folder_of(name: &str) -> Result<PathBuf> {
    let program = std::env::current_exe()?;
    let folder = program.ancestors().find(|folder| folder.join(name).is_file()).map(Path::to_owned);
    folder.with_context(|| format!("{name} is missing: run `cargo xtask images --dev`"))
}

/// `PATH` with the plugin's folder first.
pub fn path() -> Result<OsString> {
    let folder = folder_of(NAME)?;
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
