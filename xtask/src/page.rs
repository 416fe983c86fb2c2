//! `cargo xtask page`: the vendored files of the history page in `backup-sidecar/ui`, and the checks of its scripts.
//!
//! The page is embedded as it is committed, so building the binaries needs no npm.
//!
//! To update a package, run `npm install --package-lock-only --omit-lockfile-registry-resolved --save-exact
//! NAME@VERSION` in `backup-sidecar/ui`, and then `cargo xtask page`. TypeScript stays at version 6, the newest that
//! typescript-eslint supports.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, on_path, run_shown};
use ::tests::localkube::{npm, packages, workspace};
use ::tests::progress::Progress;
use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// Files of the npm package `uplot`. They are copied to `page/vendor` unchanged.
const VENDORED: [(&str, &str); 3] =
    [("dist", "uPlot.iife.min.js"), ("dist", "uPlot.min.css"), (".", "LICENSE")];
/// The arguments of `node`.
const CHECKS: [&[&str]; 3] = [
    &["node_modules/typescript/bin/tsc"],
    &["node_modules/eslint/bin/eslint.js", "--max-warnings=0"],
    &["tests/diff.test.js"],
];
const LIMIT: Duration = Duration::from_mins(10);

/// Writes the vendored files, or with `check` fails if they are stale. Then checks types, lints and runs the unit
/// tests.
pub(crate) async fn run(check: bool, progress: &Progress) -> Result<()> {
    install_packages(progress).await?;
    for (place, name) in VENDORED {
        let source = folder().join("node_modules/uplot").join(place).join(name);
        let wanted = fs::read(&source).with_context(|| format!("reading {}", source.display()))?;
        let file = folder().join("page/vendor").join(name);
        if fs::read(&file).ok().as_ref() != Some(&wanted) {
            ensure!(!check, "{} is stale: run `cargo xtask page` and commit it", file.display());
            fs::write(&file, wanted).with_context(|| format!("writing {}", file.display()))?;
        }
    }
    for arguments in CHECKS {
        run_shown(node().args(arguments), LIMIT).await?;
    }
    Ok(())
}

/// Installs the packages of the lock file.
pub(crate) async fn install_packages(progress: &Progress) -> Result<()> {
    Ok(npm::link("history-page", &folder(), progress).await?)
}

/// Installs Debian's Chromium if there is none.
pub(crate) async fn install_browser(progress: &Progress) -> Result<()> {
    if on_path("chromium").is_none() {
        packages::install(&["chromium"], progress).await?;
    }
    Ok(())
}

/// Node.js in the page's folder.
pub(crate) fn node() -> Command {
    let mut node = command("node");
    node.current_dir(folder());
    node
}

fn folder() -> PathBuf {
    workspace().join("backup-sidecar/ui")
}
