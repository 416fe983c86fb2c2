//! Makes files durable, so that they survive a power failure.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use crate::problem::RestoreError;

/// Syncs a directory and everything below it.
pub(crate) fn sync_tree(folder: &Path) -> Result<(), RestoreError> {
    sync_below(folder).map_err(RestoreError::disk(format!("syncing {}", folder.display())))
}

fn sync_below(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_below(&entry.path())?;
        } else {
            File::open(entry.path())?.sync_all()?;
        }
    }
    File::open(folder)?.sync_all()
}

/// Renames a directory durably. Fails if the target exists and is not an empty directory.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), RestoreError> {
    let doing = format!("renaming {} to {}", from.display(), to.display());
    fs::rename(from, to).map_err(RestoreError::disk(doing))?;
    sync_parent(to)
}

/// Syncs the directory that contains this path.
pub(crate) fn sync_parent(path: &Path) -> Result<(), RestoreError> {
    let folder = path.parent().unwrap_or(path);
    let sync = || File::open(folder)?.sync_all();
    sync().map_err(RestoreError::disk(format!("syncing {}", folder.display())))
}
