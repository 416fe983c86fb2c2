//! A folder that cannot be read stops nothing else, and is never taken for absent.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use archive::formats::layout::ArchivePath;
use archive::stores::{Timeouts, files::Files};
use archive_reader::Reader;
use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run};

const OLDER: &str = "v1/shop/kv/0e1f-77/snapshots/20261226T182128Z";
const NEWER: &str = "v1/shop/kv/0e1f-77/snapshots/20261226T182139Z";
const LOG: &str = "v1/shop/kv/0e1f-77/log";
const RUN: &str = "v1/shop/kv/0e1f-77/log/20261226T182128Z-d9deecef";

/// Makes a folder unreadable until it is dropped.
struct Closed(PathBuf);

impl Closed {
    fn new(archive: &Archive, folder: &str, mode: u32) -> Self {
        let folder = archive.scratch(folder);
        fs::create_dir_all(&folder).unwrap();
        fs::set_permissions(&folder, PermissionsExt::from_mode(mode)).unwrap();
        Self(folder)
    }
}

impl Drop for Closed {
    fn drop(&mut self) {
        fs::set_permissions(&self.0, PermissionsExt::from_mode(0o700)).unwrap();
    }
}

/// Runs a command without root's right to ignore permissions.
async fn run(archive: &Archive, words: &[&str]) -> Run {
    let program = env!("CARGO_BIN_EXE_etcd-backup-sidecar");
    let words = [&["--bounding-set=-dac_override,-dac_read_search", program], words].concat();
    Run::of(archive.command_of(Path::new("setpriv"), &words).spawn().unwrap()).await
}

#[track_caller]
fn assert_named(run: &Run, code: i32, folder: &str) {
    assert_eq!(run.code, Some(code), "{run:?}");
    assert_eq!(run.stderr.matches(&format!("listing the folder {folder} (")).count(), 1, "{run:?}");
}

#[tokio::test]
#[ignore = "needs root"]
async fn everything_else_is_listed_read_and_copied() {
    let folders = [OLDER, "v1/shop/kv/other", "v1/shop/kv/0e1f-77/damaged-pieces", "v1/shop/fig"];
    for (folder, mode) in folders.map(|it| (it, 0)).into_iter().chain([(OLDER, 0o400)]) {
        let (archive, far) = (Archive::golden(), Archive::in_a_folder());
        let _closed = Closed::new(&archive, folder, mode);
        let listed = run(&archive, &["list"]).await;
        assert_named(&listed, 1, folder);
        assert!(listed.stdout.contains("0000000000000007-"), "{listed:?}");

        let file = archive.scratch("kv.db");
        let fetch = ["fetch", "latest", "-o", file.to_str().unwrap()];
        let mut fetched = run(&archive, &fetch).await;
        // Another UID of the name may have later data.
        if folder == "v1/shop/kv/other" {
            assert_named(&fetched, 1, folder);
            fetched = run(&archive, &[&fetch[..], &["--strict=false"]].concat()).await;
        }
        assert_named(&fetched, 0, folder);
        assert!(fetched.stdout.contains("at revision 10"), "{fetched:?}");

        let verified = run(&archive, &["verify", "--all"]).await;
        assert_named(&verified, 1, folder);
        assert!(verified.stdout.contains("0000000000000007-"), "{verified:?}");

        assert_named(&run(&archive, &["copy", "--to", far.url()]).await, 1, folder);
        assert!(far.ids().await[0].starts_with("0000000000000007-"));
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_folder_that_may_continue_the_backup_makes_latest_inexact() {
    for folder in [LOG, RUN, NEWER] {
        let archive = Archive::golden();
        if folder == NEWER {
            fs::remove_dir_all(archive.scratch(LOG)).unwrap();
        }
        let _closed = Closed::new(&archive, folder, 0);
        let file = archive.scratch("kv.db");
        let fetch = ["fetch", "-o", file.to_str().unwrap()];
        for moment in [&["latest"][..], &["--at", "2026-12-26T18:21:42Z"]] {
            let refused = run(&archive, &[&fetch, moment].concat()).await;
            assert_named(&refused, 1, folder);
            assert!(refused.stderr.contains("--allow-inexact"), "{refused:?}");
        }
        let inexact = [&fetch[..], &["latest", "--allow-inexact"]].concat();
        let mut accepted = run(&archive, &inexact).await;
        // A later backup may be of a restored etcd, with far higher revisions.
        if folder == NEWER {
            assert!(accepted.fails(1).contains("--bump-revision 1000000000"), "{accepted:?}");
            accepted =
                run(&archive, &[&inexact[..], &["--bump-revision=1000000000"]].concat()).await;
        }
        assert_named(&accepted, 0, folder);
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn retention_keeps_what_an_unreadable_folder_may_need() {
    for folder in [LOG, RUN] {
        let archive = Archive::golden();
        let closed = Closed::new(&archive, folder, 0);
        assert_named(&run(&archive, &["prune", "--keep-last=1"]).await, 1, folder);
        assert_named(&run(&archive, &["verify", &archive.ids().await[0]]).await, 1, folder);
        drop(closed);
        assert_eq!(archive.ids().await.len(), 2, "{folder}");
    }

    let (first, far) = (Archive::golden(), Archive::golden());
    fs::remove_dir_all(first.scratch(LOG)).unwrap();
    fs::remove_dir_all(first.scratch(OLDER)).unwrap();
    far.age(24);
    // A piece expires only if it was stored before the backup that has its changes.
    let manifest = fs::File::open(far.file("manifest-0000000000000007")).unwrap();
    let stored = manifest.metadata().unwrap().modified().unwrap();
    manifest.set_modified(stored + Duration::from_hours(1)).unwrap();
    let files = far.files_with_unfinished();
    let closed = Closed::new(&far, OLDER, 0);
    let copy = ["copy", "--to", far.url(), "--keep-log=1h"];
    assert_named(&run(&first, &copy).await, 0, OLDER);
    drop(closed);
    assert_eq!(far.files_with_unfinished(), files);
    first.json(&copy).await;
    assert_ne!(far.files_with_unfinished(), files, "the pieces have expired");
}

#[tokio::test]
#[ignore = "needs root"]
async fn prune_continues_unless_the_folder_may_hold_the_cluster_that_is_meant() {
    let archive = Archive::golden();
    fs::remove_dir_all(archive.scratch(LOG)).unwrap();
    let _closed = ["v1/shop/fig", "v1/shop/kv/other"].map(|it| Closed::new(&archive, it, 0));
    assert_named(&run(&archive, &["prune", "--keep-last=1"]).await, 2, "v1/shop/fig");
    assert!(archive.scratch(OLDER).exists());

    let pruned = run(&archive, &["prune", "--keep-last=1", "--cluster=kv"]).await;

    assert_named(&pruned, 1, "v1/shop/kv/other");
    assert!(!archive.scratch(OLDER).exists());
}

#[tokio::test]
#[ignore = "needs etcd and root"]
async fn backups_continue() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let first = archive.take(&cluster, &[]).await;
    let folder = first.archive().unwrap().backup(first.id.start()).unwrap();
    let closed = Closed::new(&archive, &folder.as_str().replace("/snapshots/2", "/snapshots/1"), 0);
    cluster.client(0).await.put(b"plum", b"blue").await.unwrap();

    let once = ["once", "--cluster", "kv", "--endpoints", &cluster.members[0].place.client_url];
    let taken = run(&archive, &once).await;

    assert!(taken.code == Some(0) && taken.stderr.contains("is skipped"), "{taken:?}");
    drop(closed);
    assert_eq!(archive.ids().await.len(), 2);
}

#[tokio::test]
async fn a_failed_search_for_later_data_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let files = Files::open(folder.path(), Timeouts::default()).await.unwrap();
    let store = std::sync::Arc::new(files);
    let reader = Reader::of_archive(store, &ArchivePath::new("shop", "kv", "0e1f-77").unwrap());
    assert_eq!(reader.later_notes().await, Vec::<String>::new());

    drop(folder);

    assert!(reader.later_notes().await[0].starts_with("cannot check whether"));
}
