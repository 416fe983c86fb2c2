//! A folder that serves as a store, on a small file system of its own.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;

use super::{attached_files, contents::Contents, folders::files, program::tool};
use crate::plan::{Condition, Part};

pub struct Store {
    pub path: PathBuf,
    pub condition: Condition,
    /// As of the last scan.
    pub contents: Contents,
    /// The tester has damaged, deleted or copied files since the store was empty.
    pub is_tampered: bool,
    /// It has done so since the last complete `verify`, so the product cannot know.
    pub is_unverified: bool,
    /// By the ID of a backup that is still there, the highest revision at which a `run` of it has continued.
    pub raised: BTreeMap<String, i64>,
}

impl Store {
    pub fn new(disk: &Path) -> Result<Self> {
        mount_memory(disk, "8m")?;
        let path = disk.join("store");
        fs::create_dir(&path)?;
        Ok(Self {
            path,
            condition: Condition::Writable,
            contents: Contents::default(),
            is_tampered: false,
            is_unverified: false,
            raised: BTreeMap::new(),
        })
    }

    /// The folder that has the UIDs of the cluster.
    pub fn cluster(&self) -> PathBuf {
        self.path.join("v1/_/kv")
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.path.display())
    }

    pub fn is_writable(&self) -> bool {
        self.condition == Condition::Writable
    }

    pub fn has_forbidden_file(&self) -> bool {
        let mut files = self.contents.files.iter().map(|it| self.cluster().join(it));
        files.any(|it| it.metadata().is_ok_and(|it| it.permissions().readonly()))
    }

    /// What is unusual about the store, to tell apart the failures of one command.
    pub fn circumstance(&self) -> &'static str {
        match self.condition {
            _ if self.has_forbidden_file() => "+forbidden",
            Condition::ReadOnly => "+read-only",
            Condition::Full => "+full",
            Condition::Writable if self.is_tampered => "+damage",
            Condition::Writable if self.contents.mixes_keys() => "+keys",
            Condition::Writable => "",
        }
    }

    pub fn tamper(&mut self) {
        self.is_tampered = true;
        self.is_unverified = true;
    }

    /// Returns whether anything changed.
    pub fn set(&mut self, condition: Condition) -> Result<bool> {
        if condition == self.condition {
            return Ok(false);
        }
        let filler = self.path.with_file_name("filler");
        match self.condition {
            Condition::Writable => {}
            Condition::ReadOnly => unmount(&self.path)?,
            Condition::Full => fs::remove_file(&filler)?,
        }
        match condition {
            Condition::Writable => {}
            Condition::ReadOnly => mount_read_only(&self.path)?,
            Condition::Full => {
                let copied =
                    io::copy(&mut io::repeat(0).take(u64::MAX), &mut File::create(filler)?);
                let is_full = copied.is_err_and(|it| it.kind() == io::ErrorKind::StorageFull);
                anyhow::ensure!(is_full, "cannot fill the store");
            }
        }
        self.condition = condition;
        Ok(true)
    }
}

pub fn mount_memory(folder: &Path, size: &str) -> Result<()> {
    fs::create_dir_all(folder)?;
    let size = format!("size={size}");
    tool(Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(folder)).map(drop)
}

/// Unlike permissions, this also stops root.
pub fn mount_read_only(folder: &Path) -> Result<()> {
    tool(Command::new("mount").args(["-o", "bind,ro"]).args([folder; 2])).map(drop)
}

pub fn unmount(folder: &Path) -> Result<()> {
    tool(Command::new("umount").arg("-l").arg(folder)).map(drop)
}

/// The paths of a store's files of one kind, oldest first.
pub fn files_by_age(store: &Path, part: Part) -> Vec<PathBuf> {
    let names = files(store).into_iter().filter(|it| part_of(it) == Some(part));
    let mut paths: Vec<_> = names.map(|it| store.join(it)).collect();
    paths.sort_by_cached_key(|it| it.metadata().and_then(|it| it.modified()).ok());
    paths
}

/// `None` for a file that is being written, or that only tests whether the store accepts writes.
pub fn part_of(path: &str) -> Option<Part> {
    if path.contains("/write-checks/") {
        return None;
    }
    let name = path.rsplit('/').next().filter(|it| !it.contains('#'))?;
    let starts = [
        ("data.", Part::Data),
        ("manifest-", Part::Manifest),
        ("run", Part::Run),
        (attached_files::STORED, Part::Attachments),
        ("0000", Part::Piece),
    ];
    Some(starts.iter().find(|it| name.starts_with(it.0)).map_or(Part::Note, |it| it.1))
}
