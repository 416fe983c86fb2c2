//! Finds the checkout, and asks git about its files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::error::{Context, Result};
use crate::program;

/// Two checkouts may share one target folder, so the path that cargo sets at run time comes first.
pub(crate) fn workspace() -> Result<PathBuf> {
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    let package = PathBuf::from(package.unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into()));
    let root = package.ancestors().find(|folder| folder.join("xtask").is_dir());
    Ok(root.ok_or("run this command in a checkout")?.to_owned())
}

/// The files that differ from the merge base with `main`, committed or not. A renamed file counts under both names.
pub fn edited_files(root: &Path) -> Result<BTreeSet<PathBuf>> {
    program::on_path("git").ok_or("git is not on PATH; install it")?;
    let base = git(root, &["merge-base", "HEAD", "main"])
        .context("this command needs a branch named main; run `git fetch origin main:main`")?;
    let tracked = git(root, &["diff", "--name-only", "--no-renames", "-z", base.trim(), "--"])?;
    let untracked = git(root, &["ls-files", "--others", "--exclude-standard", "-z"])?;
    Ok((tracked + &untracked).split_terminator('\0').map(PathBuf::from).collect())
}

/// The files that match one of these patterns and are not ignored, committed or not.
pub(crate) fn files(root: &Path, patterns: &[&str]) -> Result<Vec<PathBuf>> {
    let list = ["ls-files", "--cached", "--others", "--exclude-standard", "-z", "--"];
    let names = git(root, &[&list, patterns].concat())?;
    Ok(names.split_terminator('\0').map(|name| root.join(name)).collect())
}

fn git(root: &Path, arguments: &[&str]) -> Result<String> {
    let root = root.to_str().ok_or("the path of the checkout must be valid UTF-8")?;
    program::output("git", ["-C", root].into_iter().chain(arguments.iter().copied()))
}
