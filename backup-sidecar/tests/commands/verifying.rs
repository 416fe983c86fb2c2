//! `verify` on a store that it cannot write, and on a log that has lost its end.

use crate::{
    followed::Followed,
    harness::{Archive, output},
    logged::stop,
};

/// A folder that is read-only until this is dropped.
struct ReadOnly(String);

impl ReadOnly {
    fn mount(folder: &std::path::Path) -> Self {
        let folder = folder.to_str().unwrap();
        output("mount", &["--bind", "-o", "ro", folder, folder]);
        Self(folder.to_owned())
    }
}

impl Drop for ReadOnly {
    fn drop(&mut self) {
        output("umount", &[&self.0]);
    }
}

#[tokio::test]
#[ignore = "needs mount"]
async fn a_read_only_store_is_verified_with_its_log() {
    let archive = Archive::golden();
    std::fs::write(archive.scratch("v1/Icon\r"), "").unwrap();
    let _mounted = ReadOnly::mount(&archive.scratch("v1"));

    let run = archive.run(&["verify", "--all"]).await;

    assert_eq!(run.code, Some(0), "{run:?}");
    assert!(run.stdout.contains("good up to revision 10"), "{run:?}");
    assert!(run.stderr.contains("its last pieces are lost or late"), "{run:?}");
    let unrecorded: Vec<_> = run.stderr.lines().filter(|it| it.contains("cannot store")).collect();
    assert!(matches!(unrecorded[..], [it] if it.ends_with("does not allow writing")), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_next_backup_shows_that_the_last_pieces_are_lost() {
    let log = Followed::in_a_folder().await;
    let child = log.begin().await;
    log.put("/fig", "leaf").await;
    let last = log.put("/fig", "fruit").await;
    stop(child).await;
    log.archive.take(&log.cluster, &[]).await;
    assert_eq!(log.archive.run(&["verify", "--all"]).await.code, Some(0));
    let at_end = format!("-{last:016x}-");
    for file in log.archive.files().iter().filter(|it| it.to_str().unwrap().contains(&at_end)) {
        std::fs::remove_file(file).unwrap();
    }

    let run = log.archive.run(&["verify", "--all", "--change-log"]).await;

    assert!(run.fails(1).starts_with("the change log failed verification"), "{run:?}");
    assert!(run.stdout.contains(&format!("revisions {last} to {last} are missing")), "{run:?}");
}
