//! Compares the public interface of a checkout with the lists of what releases had.
//! See docs/development.md#compatibility.

mod calls;
mod crds;
mod exports;
mod flags;
mod growth;
mod items;
mod lists;
mod source;
mod surface;
mod text;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

pub use lists::Lists;

/// Begins a fact that can refuse input. Unlike other facts, it can break users by being added.
const LIMIT: &str = "limit: ";

fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    entries.with_context(|| format!("cannot list {}", folder.display()))
}
