//! Gives a file and a pipe the same random access.
//!
//! A snapshot is read twice, and a zip file from its end. So a pipe is copied to a temporary file without a name, but
//! only as far as it is read: what the check refuses is not copied.

use std::fmt;
use std::fs::{File, TryLockError};
use std::io::{self, IsTerminal, Read};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use snapshot::Deltas;

/// A pipe is copied in steps of at least this size.
const STEP: u64 = 1 << 20;

/// The bytes that the user has passed. An error is a phrase that follows their name.
pub(super) struct Input {
    file: File,
    rest: Mutex<Rest>,
}

struct Rest {
    /// What is not in the file yet.
    pipe: Option<Box<dyn Read + Send>>,
    /// The size of the file.
    offset: u64,
}

impl Input {
    pub(super) fn open(path: &Path) -> Result<Self, String> {
        let opened = File::open(path).and_then(|file| Ok((file.metadata()?, file)));
        let (metadata, file) = opened.map_err(|error| format!("cannot be opened: {error}"))?;
        if metadata.is_dir() {
            return Err(match Deltas::within(path).last {
                Some(last) => format!(
                    "is a folder of etcdbrctl; pass its newest Full-… file. Its delta snapshots reach revision {last}, \
                     but cannot be applied"
                ),
                None => "is a folder; pass a snapshot file, or the file member/snap/db".to_owned(),
            });
        }
        if !metadata.is_file() {
            return Self::pipe(file);
        }
        // etcd holds an exclusive lock on its database.
        if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            return Err(
                "is in use by a running etcd; stop it, or take a backup with `once`".to_owned()
            );
        }
        // A file system without locks fails both calls.
        drop(file.unlock());
        Ok(Self { file, rest: Mutex::new(Rest { pipe: None, offset: metadata.len() }) })
    }

    pub(super) fn standard() -> Result<Self, String> {
        if io::stdin().is_terminal() {
            return Err("is a terminal; redirect a snapshot file to it".to_owned());
        }
        Self::pipe(io::stdin())
    }

    pub(super) fn pipe(pipe: impl Read + Send + 'static) -> Result<Self, String> {
        let file = tempfile::tempfile().map_err(|error| uncopied(&error))?;
        Ok(Self { file, rest: Mutex::new(Rest { pipe: Some(Box::new(pipe)), offset: 0 }) })
    }

    /// The file, with at least `wanted` bytes unless the input is shorter, and its size.
    pub(super) fn up_to(&self, wanted: u64) -> Result<(&File, u64), String> {
        let mut rest = self.rest.lock().unwrap_or_else(PoisonError::into_inner);
        let missing = wanted.saturating_sub(rest.offset);
        if let Some(pipe) = rest.pipe.as_mut().filter(|_| missing > 0) {
            let step = missing.max(STEP);
            let copied = io::copy(&mut pipe.take(step), &mut &self.file);
            let copied = copied.map_err(|error| uncopied(&error))?;
            rest.offset += copied;
            if copied < step {
                rest.pipe = None;
            }
        }
        Ok((&self.file, rest.offset))
    }

    pub(super) fn modified(&self) -> io::Result<std::time::SystemTime> {
        self.file.metadata()?.modified()
    }
}

impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Input").field("file", &self.file).finish_non_exhaustive()
    }
}

pub(super) fn uncopied(error: &io::Error) -> String {
    format!(
        "cannot be copied to a temporary file ({error}); set TMPDIR to a folder with enough space"
    )
}
