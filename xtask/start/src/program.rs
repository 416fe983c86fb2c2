//! Finds other programs, and reads what they print.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::error::{Context, Result, ensure};

/// The first file named `program` on PATH.
pub fn on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join(program)).find(|file| file.is_file())
}

/// The output of a command that succeeds within a minute.
pub(crate) fn output<'a>(
    program: impl AsRef<Path>,
    arguments: impl IntoIterator<Item = &'a str>,
) -> Result<String> {
    let program = program.as_ref();
    let output = Command::new("timeout").arg("60").arg(program).args(arguments).output();
    let output = output.context("timeout is not on PATH; install coreutils")?;
    ensure!(output.status.success(), "{} ended with {}", program.display(), output.status);
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
