//! Runs tests as on a machine with only Rust, git and the base system, and without root. A test that needs more fails
//! here, until it is marked as ignored.

use std::path::Path;

use ::tests::command::on_path;
use ::tests::localkube::workspace;
use anyhow::{Context, Result};

/// What we expect on any Linux that has cloned the repository.
const PROGRAMS: &str =
    "cargo rustc git sh gzip gunzip cat cp echo head mkdir sleep timeout touch true yes";

/// Arguments for cargo or nextest, which then start each test binary in that way.
pub(super) fn cargo_args() -> Result<[String; 2]> {
    let folder = workspace().join("target/bare");
    link_programs(&folder)?;
    let mut runner = Vec::new();
    if rustix::process::geteuid().is_root() {
        // In a user namespace the test has no privileges, and still reads a checkout in root's home.
        runner.extend(["unshare", "--map-user=1000", "--map-group=1000"].map(String::from));
    }
    runner.push("env".to_owned());
    runner.push(format!("PATH={}", folder.display()));
    runner.push(format!("XDG_CACHE_HOME={}", folder.join("no-cache").display()));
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
