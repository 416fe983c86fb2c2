//! Starts test binaries with less than this machine offers, so that CI notices a test that needs more than it says.
//!
//! Each function returns arguments for cargo or nextest.

use std::path::Path;
use std::time::Duration;

use ::tests::command::{command, on_path, run};
use ::tests::localkube::workspace;
use anyhow::{Context, Result};

/// In a user namespace a test has no privileges, and still reads a checkout in root's home.
const DROP_ROOT: [&str; 3] = ["unshare", "--map-user=1000", "--map-group=1000"];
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
    let mut runner = Vec::new();
    if rustix::process::geteuid().is_root() && can_drop_root().await {
        runner.extend(DROP_ROOT);
    }
    runner.push("env");
    runner.extend(variables);
    let runner = serde_json::to_string(&runner)?;
    Ok(["--config".to_owned(), format!("target.\"cfg(all())\".runner={runner}")])
}

/// Containers forbid user namespaces. In one, root also loses its access to a folder of another user.
async fn can_drop_root() -> bool {
    let mut test = command("env");
    test.args(DROP_ROOT).args(["test", "-w"]).arg(workspace().join("target"));
    Box::pin(run(&mut test, Duration::from_mins(1))).await.is_ok()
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
