//! Finds the programs of etcd, and asks them short questions.

use std::{
    env,
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use tokio::{process::Command, time::timeout};

/// The folder in the images of etcd.
const DEFAULT_FOLDER: &str = "/usr/local/bin";
const TIMEOUT: Duration = Duration::from_secs(30);

/// The first program of this name on `PATH`, or else its path in etcd's images, where it may not exist.
pub(crate) fn locate(name: &str) -> PathBuf {
    let folders = env::var_os("PATH").unwrap_or_default();
    let mut programs = env::split_paths(&folders).map(|folder| folder.join(name));
    programs
        .find(|program| program.is_file())
        .unwrap_or_else(|| Path::new(DEFAULT_FOLDER).join(name))
}

/// The version that this etcd binary prints.
pub(crate) async fn etcd_version(etcd: &Path) -> Option<String> {
    version(&output(etcd, &["--version"]).await.ok()?, "etcd Version: ")
}

/// The standard output of a program, or what went wrong.
pub(super) async fn output(program: &Path, args: &[&str]) -> Result<String, String> {
    let mut command = Command::new(program);
    match timeout(TIMEOUT, with_pipes(command.args(args)).output()).await {
        Ok(Ok(Output { status, stdout, .. })) if status.success() => {
            Ok(String::from_utf8_lossy(&stdout).into_owned())
        }
        Ok(Ok(Output { status, .. })) => Err(format!("{args:?} exited with {status}")),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("it does not respond".to_owned()),
    }
}

/// The rest of the line that begins with `label`.
pub(super) fn version(output: &str, label: &str) -> Option<String> {
    output.lines().find_map(|line| Some(line.strip_prefix(label)?.trim().to_owned()))
}

pub(super) fn with_pipes(command: &mut Command) -> &mut Command {
    // With the user's ETCDCTL_API=2, etcdctl would have other commands.
    command.env_remove("ETCDCTL_API");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true)
}
