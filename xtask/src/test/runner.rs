//! Starts test binaries with less than this machine offers, so that CI notices a test that needs more than it says.
//!
//! Each function returns arguments for cargo or nextest.

use std::path::Path;

use ::tests::command::on_path;
use ::tests::localkube::workspace;
use anyhow::{Context, Result};
use xtask_start::machine::drop_root;

/// What we expect on any Linux that has cloned the repository.
const PROGRAMS: &str =
    "cargo rustc git sh gzip gunzip cat cp echo head mkdir sleep timeout touch true yes";

pub(super) async fn without_root() -> Result<[String; 2]> {
    unprivileged(&[]).await
}

/// As on a machine with only Rust, git and the base system. A test that needs more must be marked as ignored.
pub(super) async fn bare() -> Result<[String; 2]> {
    let folder = workspace().join("target/bare");
    link_programs(&folder)?;
    let path = format!("PATH={}", folder.display());
    let cache = format!("XDG_CACHE_HOME={}", folder.join("no-cache").display());
    unprivileged(&[&path, &cache]).await
}

async fn unprivileged(variables: &[&str]) -> Result<[String; 2]> {
    let mut runner = tokio::task::spawn_blocking(|| drop_root(&workspace())).await?.to_vec();
    runner.push("env");
    runner.extend(variables);
    let runner = serde_json::to_string(&runner)?;
    Ok(["--config".to_owned(), format!("target.\"cfg(all())\".runner={runner}")])
}

fn link_programs(folder: &Path) -> Result<()> {
    let what = || format!("filling {}", folder.display());
    if folder.exists() {
        std::fs::remove_dir_all(folder).with_context(what)?;
    }
    std::fs::create_dir_all(folder).with_context(what)?;
    for name in PROGRAMS.split(' ') {
        let program = on_path(name).with_context(|| format!("{name} is not on PATH"))?;
        std::os::unix::fs::symlink(program, folder.join(name)).with_context(what)?;
    }
    Ok(())
}
