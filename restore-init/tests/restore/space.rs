//! Full disks. They are small file systems in memory; to mount them the test needs root.

use std::{
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use api::init_protocol::restore_report::Fault;
use sha2::{Digest, Sha256};
use testbed::programs::Version;
use tokio::sync::Notify;

use crate::{
    backup::Stored,
    network::program,
    original::{Original, Target, contents},
    program::Program,
    sidecar::{Answer, Sidecar},
};

const V: Version = Version::V3_6;

/// A small file system on a folder, until this is dropped.
pub(crate) struct Disk<'a>(&'a Path);

impl<'a> Disk<'a> {
    pub(crate) fn new(folder: &'a Path, megabytes: u32) -> Self {
        run("mount", &["-t", "tmpfs", "-o", &format!("size={megabytes}m"), "tmpfs"], folder);
        Self(folder)
    }

    fn resize(&self, megabytes: u32) {
        run("mount", &["-o", &format!("remount,size={megabytes}m")], self.0);
    }

    /// Fills the disk completely.
    fn fill(&self) -> PathBuf {
        let path = self.0.join("filler");
        let mut file = File::create(&path).unwrap();
        while file.write_all(&[7; 4096]).is_ok() {}
        path
    }
}

impl Drop for Disk<'_> {
    fn drop(&mut self) {
        run("umount", &["--lazy"], self.0);
    }
}

fn run(program: &str, args: &[&str], folder: &Path) {
    let status = Command::new(program).args(args).arg(folder).status().unwrap();
    assert!(status.success(), "{program} {args:?} needs root");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_disk_that_is_too_small_is_found_before_the_first_byte() {
    let original = Original::start(V).await;
    let expected = contents(V, original.place(), &[]);
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let disk = Disk::new(target.folder.path(), 100);
    let sidecar = Sidecar::start(&backup, []).await;

    let report = program(&sidecar, &target).run().await.failed(1, "NoSpace");

    assert_eq!(report.fault, Some(Fault::Disk));
    assert!(report.message.contains("MB are needed at /"), "{}", report.message);
    assert!(!sidecar.asked().iter().any(|path| path.contains("data")));
    assert_eq!(target.files(), Vec::<PathBuf>::new());
    disk.resize(400);
    Program::new(&backup, &target, V).run().await.restored();
    target.check(V, &expected).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn one_copy_of_the_database_is_enough() {
    let (mut original, target) = (Original::start(V).await.snapshot(), Target::new());
    let _disk = Disk::new(target.folder.path(), 128 + 150);
    grow(&mut original, 149 << 20);
    let backup = Stored::of_bytes(&original, "3.6.0", |_| {}).await;
    let program = || Program::new(&backup, &target, V);

    program().through(Some(&V.program("etcdutl"))).run().await.failed(1, "NoSpace");
    program().only_with(Path::new("/nowhere")).run().await.restored();

    let _restored = target.start(V, &[]).await;
    assert_eq!(contents(V, &target.place, &[]).0.as_array().unwrap().len(), 105);
}

/// Adds free pages to a snapshot.
fn grow(snapshot: &mut Vec<u8>, size: usize) {
    snapshot.truncate(snapshot.len() - 32);
    snapshot.resize(size, 0);
    let page_size = u32::from_le_bytes(snapshot[24..28].try_into().unwrap()).try_into().unwrap();
    for meta in snapshot.chunks_mut(page_size).take(2) {
        meta[56..64].copy_from_slice(&u64::try_from(size / page_size).unwrap().to_le_bytes());
        let fnv1a = meta[16..72].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, &byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        meta[72..80].copy_from_slice(&fnv1a.to_le_bytes());
    }
    snapshot.extend(Sha256::digest(&snapshot));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_disk_that_fills_up_on_the_way_is_given_back_what_was_taken() {
    let original = Original::start(V).await;
    let expected = contents(V, original.place(), &[]);
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let disk = Disk::new(target.folder.path(), 400);
    let [waits, go_on] = [(); 2].map(|()| Arc::new(Notify::new()));
    let waiting = Answer::Waiting(300_000, waits.clone(), go_on.clone());
    let sidecar = Sidecar::start(&backup, [waiting]).await;
    let mut first = program(&sidecar, &target);
    let child = first.start();
    waits.notified().await;
    let filler = disk.fill();
    go_on.notify_one();

    let report = first.end(child).await.failed(1, "NoSpace");

    assert_eq!(report.fault, Some(Fault::Disk));
    assert_eq!(target.files(), std::slice::from_ref(&filler));
    std::fs::remove_file(filler).unwrap();
    program(&sidecar, &target).run().await.restored();
    target.check(V, &expected).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_disk_that_is_full_for_etcdutl_is_named_so() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let disk = Disk::new(target.folder.path(), 400);
    let real = V.program("etcdutl");
    let script = target.folder.path().with_extension("etcdutl");
    // This script fills the disk after the check for free space, and before the real etcdutl runs.
    let text = format!(
        "#!/bin/sh\ncase \"$*\" in version|*--help) ;; *) cat /dev/zero > {}/filler 2>/dev/null;; esac\n\
         exec {} \"$@\"\n",
        disk.0.display(),
        real.display()
    );
    std::fs::write(&script, text).unwrap();
    let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&script, permissions).unwrap();

    let program = Program::with_etcdutl(&backup.url(), &target, &script);
    let ended = program.args(["--namespace=orchard", "--cluster=quince"]).run().await;

    std::fs::remove_file(script).unwrap();
    ended.failed(1, "NoSpace");
    assert_eq!(target.files(), [target.folder.path().join("filler")]);
}
