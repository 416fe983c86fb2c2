//! A folder on a full disk.

use std::{
    fs::File,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;
use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run, fill};

/// The size of the file system, and of the other data on it.
const SIZE: u64 = 64 << 20;
const TAKEN: usize = 44 << 20;

/// A small file system in a file, unmounted at the end.
struct SmallDisk(TempDir);

impl SmallDisk {
    fn mount() -> Self {
        let disk = Self(tempfile::tempdir().unwrap());
        let image = disk.0.path().join("image");
        File::create(&image).unwrap().set_len(SIZE).unwrap();
        std::fs::create_dir(disk.path()).unwrap();
        run(Command::new("mkfs.ext4").args(["-q", "-m", "0"]).arg(&image));
        run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(disk.path()));
        std::fs::write(disk.path().join("other"), vec![7; TAKEN]).unwrap();
        disk
    }

    /// Frees space on the disk.
    fn clear(&self) {
        std::fs::remove_file(self.path().join("other")).unwrap();
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("disk")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        Command::new("umount").arg(self.path()).status().unwrap();
    }
}

fn run(command: &mut Command) {
    let done = command.status().unwrap();
    assert!(done.success(), "{command:?} failed: run this test as root");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_full_disk_is_reported_and_the_next_attempt_works_when_there_is_room() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    fill(&cluster, 20).await;
    let (archive, disk) = (Archive::in_a_folder(), SmallDisk::mount());
    let folder = disk.path().join("backups");
    std::fs::create_dir(&folder).unwrap();
    let url = format!("file://{}", folder.display());
    let on_disk = async |mut command: tokio::process::Command| {
        Run::of(command.env("ETCD_BACKUP_STORE", &url).spawn().unwrap()).await
    };

    let run = on_disk(archive.once(&cluster, &["--json"])).await;

    assert!(run.fails(1).contains("the store is full"), "{}", run.stderr);
    assert_eq!(on_disk(archive.command(&["list", "--json"])).await.stdout.trim(), "[]");
    assert_eq!(files_below(&folder), 0, "what did not fit is gone");
    disk.clear();
    let run = on_disk(archive.once(&cluster, &["--json"])).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert_eq!(on_disk(archive.command(&["verify", "--all"])).await.code, Some(0));
}

fn files_below(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.map(|path| if path.is_dir() { files_below(&path) } else { 1 }).sum()
}
