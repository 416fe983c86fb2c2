//! A folder on a full disk.

use std::{
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;
use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run, fill, output};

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

    /// Takes the last free block.
    fn fill(&self) {
        for (name, size) in [("large", 1 << 20), ("small", 1 << 10)] {
            let mut file = File::create(self.path().join(name)).unwrap();
            let block = vec![7; size];
            while file.write_all(&block).and_then(|()| file.sync_all()).is_ok() {}
        }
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

#[tokio::test]
#[ignore = "needs root"]
async fn prune_and_copy_delete_on_a_full_disk() {
    let archive = Archive::golden();
    std::fs::remove_dir_all(archive.scratch("v1/shop/kv/0e1f-77/log")).unwrap();
    let ids = archive.ids().await;
    // With a pin, retention needs the store's clock.
    archive.json(&["fetch", &ids[0], "-o", archive.scratch("kv.db").to_str().unwrap()]).await;
    let disk = SmallDisk::mount();
    let store = disk.path().display().to_string();
    for words in [&["prune", "--keep", &ids[0], "--store"][..], &["copy", "--to"]] {
        output("cp", &["-r", archive.scratch("v1").to_str().unwrap(), &store]);
        disk.fill();

        archive.json(&[words, &[&store, "--keep-last=1"]].concat()).await;

        let left = archive.json(&["list", "--store", &store]).await;
        assert_eq!(left.as_array().unwrap().len(), 1, "{words:?}");
        assert_eq!(left[0]["isKept"], true);
        std::fs::remove_file(disk.path().join("large")).unwrap();
    }
}

fn files_below(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.map(|path| if path.is_dir() { files_below(&path) } else { 1 }).sum()
}
