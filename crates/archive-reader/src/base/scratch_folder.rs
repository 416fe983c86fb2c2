//! Temporary folders for decrypted data.
//!
//! A killed process cannot remove its folder, so the next one does. Each folder has a file that its process keeps locked.
//! Unlike a process ID, a lock also means something in another container and after a reboot.

use std::fs::{self, DirEntry, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use tempfile::{NamedTempFile, TempDir};

const SUFFIX: &str = ".scratch";
const LOCK: &str = ".etcd-scratch.lock";

/// A folder that only this user can read, whatever the umask. It is removed when it is dropped.
#[derive(Debug)]
pub struct ScratchFolder {
    /// `None` if the file system has no locks. It is closed first, because NFS cannot remove a folder with an open file.
    _lock: Option<File>,
    folder: TempDir,
}

impl ScratchFolder {
    /// Like [`Self::new`], in `TMPDIR`.
    pub fn in_tmpdir() -> io::Result<Self> {
        Self::new(&std::env::temp_dir(), ".etcd-backup.")
    }

    /// Creates a folder whose name begins with `prefix`, and removes all that killed processes have left there.
    pub fn new(within: &Path, prefix: &str) -> io::Result<Self> {
        for entry in fs::read_dir(within).into_iter().flatten().map_while(Result::ok) {
            if entry.file_name().to_string_lossy().ends_with(SUFFIX) {
                // A folder that must stay is no reason to fail.
                drop(remove_if_abandoned(&entry));
            }
        }
        let private = Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new()
            .prefix(prefix)
            .suffix(SUFFIX)
            .permissions(private)
            .tempdir_in(within)?;
        Ok(Self { _lock: lock(folder.path()).ok(), folder })
    }

    /// Where the folder is.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }
}

impl Drop for ScratchFolder {
    fn drop(&mut self) {
        drop(remove_data(self.path()));
    }
}

/// The file gets its name only once it is locked, so that a new folder never looks abandoned.
fn lock(folder: &Path) -> io::Result<File> {
    let file = NamedTempFile::new_in(folder)?;
    file.as_file().try_lock()?;
    Ok(file.persist(folder.join(LOCK))?)
}

/// Leaves links, other users' folders and folders without the lock file alone.
fn remove_if_abandoned(entry: &DirEntry) -> io::Result<()> {
    let (folder, metadata) = (entry.path(), entry.metadata()?);
    if !metadata.is_dir() || metadata.uid() != rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    // NFS locks only files that are open for writing.
    let lock = File::options().read(true).write(true).open(folder.join(LOCK))?;
    lock.try_lock()?;
    remove_data(&folder)?;
    drop(lock);
    fs::remove_dir_all(folder)
}

/// Keeps the lock file, so that the next process finishes an interrupted removal.
fn remove_data(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else if entry.file_name() != LOCK {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_folders_are_removed() {
        let within = tempfile::tempdir().unwrap();
        let running = ScratchFolder::new(within.path(), "x-").unwrap();
        let [killed, foreign, linked] =
            ["killed.scratch", "foreign.scratch", "linked"].map(|it| within.path().join(it));
        for folder in [running.path(), &killed, &foreign, &linked] {
            fs::create_dir_all(folder.join("data")).unwrap();
        }
        for folder in [&killed, &linked] {
            fs::write(folder.join(LOCK), "").unwrap();
        }
        std::os::unix::fs::symlink(&linked, within.path().join("link.scratch")).unwrap();

        let dropped = ScratchFolder::new(within.path(), "x-").unwrap().path().to_owned();
        assert!(!killed.exists() && !dropped.exists());
        for folder in [running.path(), &foreign, &linked] {
            assert!(folder.join("data").exists(), "{folder:?}");
        }
        assert_eq!(running.path().metadata().unwrap().mode() & 0o777, 0o700);
    }
}
