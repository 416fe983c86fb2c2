//! Remembers when the suite last compiled, so that other commands can use its build until the next edit.
//!
//! This only chooses the compiler's settings. Cargo still decides what to compile, so a wrong answer only costs time.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::checkout::{files, workspace};
use crate::error::{Context, Result};

/// Notes that the suite's build starts now.
pub fn record() -> Result<()> {
    std::fs::write(stamp()?, "suite").context("cannot write to the target folder")
}

/// Whether no source has changed since [`record`].
pub fn is_current() -> Result<bool> {
    let Some(recorded) = modified(&stamp()?) else { return Ok(false) };
    let sources = files(&workspace()?, &["*.rs", "*.toml", "Cargo.lock"])?;
    Ok(sources.iter().all(|source| modified(source).is_some_and(|time| time <= recorded)))
}

fn stamp() -> Result<PathBuf> {
    Ok(std::env::current_exe().context("/proc is not mounted")?.with_file_name("suite.stamp"))
}

fn modified(file: &Path) -> Option<SystemTime> {
    file.metadata().and_then(|it| it.modified()).ok()
}
