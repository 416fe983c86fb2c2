//! Installs the cargo tools of `cargo xtask test` into the user's cache folder. Debian has no packages of them.

use std::path::PathBuf;
use std::time::Duration;

use super::cache;
use super::conda::{self, Prebuilt};
use super::error::Error;
use crate::command::{command, run};
use crate::progress::Progress;

const LIMIT: Duration = Duration::from_hours(1);

/// The program that runs the tests.
pub async fn nextest(progress: &Progress) -> Result<PathBuf, Error> {
    installed(&conda::NEXTEST, progress).await
}

/// The program that checks the dependencies.
pub async fn deny(progress: &Progress) -> Result<PathBuf, Error> {
    installed(&conda::DENY, progress).await
}

/// Installs the program from conda-forge. Without micromamba, compiles the same release from its crate.
async fn installed(tool: &Prebuilt, progress: &Progress) -> Result<PathBuf, Error> {
    let Prebuilt { name, version, .. } = tool;
    let compiled = cache::folder()?.join(format!("programs/{name}-crate-v{version}"));
    if !compiled.is_dir() {
        if tool.expected()?.is_some() {
            return Ok(Box::pin(tool.installed(progress)).await?.program(name));
        }
        let building = cache::folder_made_once(compiled.clone(), |draft| compile(tool, draft));
        let what = format!("build {name} (with micromamba on PATH it is installed in seconds)");
        Box::pin(progress.step(&what, Duration::from_mins(10), building)).await?;
    }
    Ok(compiled.join("bin").join(name))
}

async fn compile(tool: &Prebuilt, folder: PathBuf) -> Result<(), Error> {
    let mut cargo = command("cargo");
    cargo.args(["install", "--quiet", "--locked", tool.name, "--version", tool.version]);
    cargo.arg("--root").arg(folder);
    // The wrapper would apply our lints to the crate, and our build folder would be locked meanwhile.
    cargo.env_remove("RUSTC_WORKSPACE_WRAPPER").env_remove("CARGO_TARGET_DIR");
    run(&mut cargo, LIMIT).await?;
    Ok(())
}
