//! The working folder beside the data directory, on the same file system: `<data dir>.restoring`.
//!
//! It contains the downloaded snapshot and the new data directory, and for a while the change log and the
//! database as it was at another revision. A later run cannot use these files, so each run first empties a folder that
//! an earlier run has left. A lock shows whether another process uses the folder; the kernel releases it when the
//! process ends.

use std::{
    fs::{self, File, Permissions, TryLockError},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use archive_reader::Destination;
use rustix::fs::statvfs;

use super::fsync;
use crate::problem::RestoreError;

/// etcd allocates 64 MB for its WAL, and bbolt grows by 16 MB at a time; the rest is for changed pages.
const MARGIN: u64 = 128 << 20;

const SNAPSHOT: &str = Destination::SNAPSHOT;
const REBUILT: &str = Destination::REBUILT;
const LOG: &str = Destination::LOG;
const DATA: &str = "data";

/// The folder is locked as long as this exists.
#[derive(Debug)]
pub(crate) struct Workspace {
    folder: PathBuf,
    _lock: File,
}

impl Workspace {
    /// Creates the folder. If an earlier run has left one, removes its content.
    pub(crate) fn create(data_dir: &Path) -> Result<Self, RestoreError> {
        let folder = folder_of(data_dir);
        if let Err(error) = fs::create_dir(&folder)
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            let is_missing = error.kind() == io::ErrorKind::NotFound;
            let advice = if is_missing { " (create its parent directory first)" } else { "" };
            return Err(RestoreError::disk(format!("making {}{advice}", folder.display()))(error));
        }
        let workspace = Self::lock(folder)?;
        // An earlier version created the folder with permissions for other users. The error is ignored, because the
        // call fails if another user owns the folder.
        drop(fs::set_permissions(&workspace.folder, Permissions::from_mode(0o700)));
        workspace.empty()?;
        Ok(workspace)
    }

    /// Removes the folder of a run that was killed after the data directory had got its name.
    pub(crate) fn remove_leftover(data_dir: &Path) -> Result<(), RestoreError> {
        let folder = folder_of(data_dir);
        if folder.symlink_metadata().is_err() {
            return Ok(());
        }
        Self::lock(folder)?.remove()
    }

    /// Fails if another process holds the lock, or if the folder contains anything that no restore creates.
    fn lock(folder: PathBuf) -> Result<Self, RestoreError> {
        let shown = folder.display();
        let foreign = |what: &str| {
            RestoreError::DataDirNotEmpty(format!(
                "{shown} {what}, and the restore needs that path; move it away"
            ))
        };
        let opening = || RestoreError::disk(format!("opening {shown}"));
        if !folder.symlink_metadata().map_err(opening())?.is_dir() {
            return Err(foreign("is not a directory"));
        }
        let lock = File::open(&folder).map_err(opening())?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(RestoreError::Busy(folder)),
            Err(TryLockError::Error(error)) => return Err(opening()(error)),
        }
        for entry in fs::read_dir(&folder).map_err(opening())? {
            let name = entry.map_err(opening())?.file_name();
            if ![SNAPSHOT, REBUILT, LOG, DATA].iter().any(|own| name == *own) {
                return Err(foreign(&format!(
                    "holds {}, which does not come from a restore",
                    name.display()
                )));
            }
        }
        Ok(Self { folder, _lock: lock })
    }

    /// Where the database is written.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of the database.
    pub(crate) fn snapshot(&self) -> PathBuf {
        self.folder.join(SNAPSHOT)
    }

    /// The path of the data directory before the rename.
    pub(crate) fn data(&self) -> PathBuf {
        self.folder.join(DATA)
    }

    pub(crate) fn database(&self) -> PathBuf {
        self.data().join("member").join("snap").join("db")
    }

    /// Fails if there is too little space for so many copies of a snapshot of this size.
    pub(crate) fn check_space(&self, size: u64, copies: u64) -> Result<(), RestoreError> {
        let space = statvfs(&self.folder).map_err(io::Error::from);
        let space = space.map_err(RestoreError::disk("reading the free space"))?;
        let free = space.f_bavail.saturating_mul(space.f_frsize);
        let needed = size.saturating_mul(copies).saturating_add(MARGIN);
        if free >= needed {
            return Ok(());
        }
        let at = self.folder.parent().unwrap_or(&self.folder).to_owned();
        Err(RestoreError::NoRoom { at, needed: needed.div_ceil(1_000_000), free: free / 1_000_000 })
    }

    /// Removes the content of the folder.
    pub(crate) fn empty(&self) -> Result<(), RestoreError> {
        let removing = || RestoreError::disk(format!("emptying {}", self.folder.display()));
        for file in [self.snapshot(), self.folder.join(REBUILT)] {
            ignore_missing(fs::remove_file(file)).map_err(removing())?;
        }
        for folder in [self.folder.join(LOG), self.data()] {
            ignore_missing(fs::remove_dir_all(folder)).map_err(removing())?;
        }
        Ok(())
    }

    /// Removes the folder and its content.
    pub(crate) fn remove(self) -> Result<(), RestoreError> {
        self.empty()?;
        let removing = || RestoreError::disk(format!("removing {}", self.folder.display()));
        fs::remove_dir(&self.folder).map_err(removing())?;
        fsync::sync_parent(&self.folder)
    }
}

fn folder_of(data_dir: &Path) -> PathBuf {
    let mut name = data_dir.as_os_str().to_owned();
    name.push(".restoring");
    name.into()
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_at_a_time_works_beside_a_data_directory() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        let first = Workspace::create(&data).unwrap();
        assert_eq!(Workspace::create(&data).unwrap_err().reason(), "Busy");
        fs::write(first.snapshot(), "half").unwrap();
        drop(first);
        // As an earlier version created it.
        fs::set_permissions(folder_of(&data), Permissions::from_mode(0o755)).unwrap();
        let second = Workspace::create(&data).unwrap();
        let mode = fs::metadata(folder_of(&data)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        assert!(!second.snapshot().exists());
        fs::write(folder_of(&data).join(REBUILT), "half").unwrap();
        fs::create_dir(folder_of(&data).join(LOG)).unwrap();
        fs::write(folder_of(&data).join(LOG).join("piece"), "half").unwrap();
        drop(second);
        let third = Workspace::create(&data).unwrap();
        fs::create_dir(folder_of(&data).join(LOG)).unwrap();
        third.remove().unwrap();
        assert!(!folder_of(&data).exists());
    }

    #[test]
    fn a_missing_parent_may_still_appear() {
        let folder = tempfile::tempdir().unwrap();
        let error = Workspace::create(&folder.path().join("missing/data")).unwrap_err();
        assert!(error.is_retryable() && error.to_string().contains("create its parent"), "{error}");
    }

    #[test]
    fn what_others_put_there_stays() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        fs::create_dir_all(folder.path().join("data.restoring/photos")).unwrap();
        assert_eq!(Workspace::create(&data).unwrap_err().reason(), "DataDirNotEmpty");
        assert!(folder.path().join("data.restoring/photos").exists());
    }

    #[test]
    fn room_is_needed_for_each_copy_and_some_more() {
        let folder = tempfile::tempdir().unwrap();
        let workspace = Workspace::create(&folder.path().join("data")).unwrap();
        workspace.check_space(1, 1).unwrap();
        let error = workspace.check_space(1 << 60, 2).unwrap_err();
        assert!(error.to_string().starts_with("23058430"), "{error}");
    }
}
