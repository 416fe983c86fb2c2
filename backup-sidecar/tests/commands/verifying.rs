//! `verify` on a store that it cannot write, and on a log that has lost a part.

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

#[tokio::test]
async fn a_bad_run_json_fails_although_the_pieces_can_be_read() {
    for (content, problem) in [
        (Some("ransom"), "has a damaged run.json"),
        (Some(r#"{"format": 99}"#), "cannot be read"),
        (None, "has lost its run.json"),
    ] {
        let (archive, far) = (Archive::golden(), Archive::in_a_folder());
        let file = archive.file("run.json");
        content
            .map_or_else(|| std::fs::remove_file(&file), |it| std::fs::write(&file, it))
            .unwrap();

        let run = archive.run(&["verify", "--all"]).await;

        assert!(run.fails(1).starts_with("the change log failed verification"), "{run:?}");
        assert!(run.stderr.contains(problem) && run.stdout.contains("revision 10"), "{run:?}");
        let copied = archive.run(&["copy", "--to", far.url()]).await;
        assert_eq!(copied.code, Some(content.is_some().into()), "{copied:?}");
    }
}

#[tokio::test]
async fn a_change_log_that_has_lost_all_its_backups_fails() {
    let archive = Archive::golden();
    let [own, other] = ["v1/shop/kv/0e1f-77", "v1/shop/fig/0e1f-77"].map(|it| archive.scratch(it));
    std::fs::create_dir_all(&other).unwrap();
    std::fs::rename(own.join("log"), other.join("log")).unwrap();

    let run = archive.run(&["verify", "--all"]).await;

    assert!(run.code == Some(1) && run.stderr.contains("no backup to start from"), "{run:?}");
    archive.json(&["verify", "--all", "--cluster=kv"]).await;
}
