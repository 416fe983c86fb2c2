//! `prune` and `copy` repair or name the damage that they know of, and name what they pass over.

use std::path::PathBuf;

use serde_json::Value;
use testbed::programs::Version;

use crate::{
    followed::Followed,
    harness::{Archive, Run, flip, output},
};

const ENCRYPTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/encrypted");
const KEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/encrypted/key.txt");
/// A piece of the golden archive, after its newest backup.
const PIECE: &str = "0000000000000008-000000000000000a";

fn piece(archive: &Archive) -> PathBuf {
    let is_it = |file: &PathBuf| file.to_str().unwrap().contains(PIECE);
    archive.files().into_iter().rfind(is_it).unwrap()
}

async fn damage_piece(archive: &Archive) {
    flip(&piece(archive), 40);
    assert_eq!(archive.run(&["verify", "--all", "--change-log"]).await.code, Some(1));
}

async fn restores_the_end(archive: &Archive) -> bool {
    archive.run(&["list"]).await.stdout.contains("4 to 10\n")
}

#[tokio::test]
async fn a_damaged_piece_is_repaired_in_both_directions() {
    let (first, far) = (Archive::golden(), Archive::golden());
    for archive in [&first, &far] {
        damage_piece(archive).await;
        assert!(!restores_the_end(archive).await);

        assert_eq!(first.json(&["copy", "--to", far.url()]).await["repaired"], 1);

        assert!(restores_the_end(archive).await);
        archive.json(&["verify", "--all", "--change-log"]).await;
    }
}

#[tokio::test]
async fn the_repair_of_a_piece_continues_after_a_crash() {
    let (first, far) = (Archive::golden(), Archive::golden());
    let copy = ["copy", "--to", far.url()];
    for archive in [&first, &far] {
        for is_written in [false, true] {
            let file = piece(archive);
            let good = std::fs::read(&file).unwrap();
            damage_piece(archive).await;
            let mut killed = first.command(&copy);
            let run = Run::of(killed.env("ETCD_FAULT_POINT", "mid-repair").spawn().unwrap()).await;
            assert!(run.code.is_none() && !file.exists(), "{run:?}");
            if is_written {
                std::fs::write(&file, &good).unwrap();
            }

            assert_eq!(first.json(&copy).await["repaired"], 1);

            assert_eq!(std::fs::read(&file).unwrap(), good);
            assert!(restores_the_end(archive).await);
            assert_eq!(first.json(&copy).await["repaired"], 0);
        }
    }
}

#[tokio::test]
async fn a_later_backup_stands_in_for_a_damaged_piece() {
    let archive = Archive::golden();
    let read = ["keys", "--at", "5"];
    let before = archive.run(&read).await;
    assert!(before.stderr.contains("from backup 0000000000000004"), "{before:?}");
    flip(&archive.file("0000000000000005-0000000000000006"), 40);
    assert_eq!(archive.run(&["verify", "--all", "--change-log"]).await.code, Some(1));

    let after = archive.run(&read).await;

    assert_eq!((after.code, &after.stdout), (Some(0), &before.stdout), "{after:?}");
    assert!(after.stderr.contains("from backup 0000000000000007"), "{after:?}");
}

#[tokio::test]
async fn damage_that_nothing_can_repair_is_named() {
    let (first, far) = (Archive::golden(), Archive::golden());
    for archive in [&first, &far] {
        damage_piece(archive).await;
        let oldest = archive.file("manifest-0000000000000004");
        std::fs::remove_file(oldest.with_file_name("data.db.gz")).unwrap();
    }
    let listed = first.run(&["list"]).await;
    assert!(listed.code == Some(0) && listed.stderr.contains("(revisions 8 to 10)"), "{listed:?}");
    for (words, code) in [(&["copy", "--to", far.url()][..], 1), (&["prune", "--keep-last=2"], 0)] {
        let run = first.run(words).await;
        assert_eq!(run.code, Some(code), "{run:?}");
        assert!(run.stderr.contains("holds the damaged backup 0000000000000004"), "{run:?}");
        assert!(run.stderr.contains("has the damaged piece"), "{run:?}");
    }
}

#[tokio::test]
async fn rounds_with_and_without_the_key_agree_on_empty_pieces() {
    let (first, far) = (Archive::in_a_folder(), Archive::in_a_folder());
    output("cp", &["-r", &format!("{ENCRYPTED}/v1"), first.scratch("v1").to_str().unwrap()]);
    let copy = ["copy", "--to", far.url()];
    let with_key = [&copy[..], &["--key-file", KEY]].concat();
    assert_eq!(first.json(&with_key).await["pieces"], 3);
    let files = far.files_with_unfinished();
    for words in [&copy[..], &with_key] {
        assert_eq!(first.json(words).await["pieces"], 0, "{words:?}");
        assert_eq!(far.files_with_unfinished(), files, "{words:?}");
    }
}

/// With a key, the golden archive is unsigned.
#[tokio::test]
async fn with_the_wrong_key_copy_says_what_it_neither_copies_nor_prunes() {
    let (first, far) = (Archive::golden(), Archive::golden());
    let copy = ["copy", "--to", far.url(), "--keep-last=1", "--key-file", KEY];

    let run = first.run(&copy).await;

    assert!(run.fails(1).starts_with("retention was only partly applied"), "{run:?}");
    assert!(run.stderr.contains("in the copy, some backups are kept"), "{run:?}");
    assert!(!run.stderr.contains("was not copied"), "{run:?}");

    std::fs::remove_file(far.file("manifest-0000000000000007")).unwrap();
    std::fs::remove_dir_all(far.scratch("v1/shop/kv/0e1f-77/log")).unwrap();
    let run = first.run(&copy).await;
    assert!(run.stderr.contains("up to revision 10, was not copied"), "{run:?}");
    assert_eq!(run.fails(1), "2 backups or pieces were not copied or repaired");
}

#[tokio::test]
async fn a_change_log_without_a_backup_is_copied_and_data_without_a_manifest_is_named() {
    let (first, far) = (Archive::golden(), Archive::in_a_folder());
    std::fs::remove_file(first.file("manifest-0000000000000007")).unwrap();
    let run = first.run(&["copy", "--to", far.url()]).await;
    assert!(run.code == Some(0) && run.stderr.contains("without a manifest"), "{run:?}");

    let far = Archive::in_a_folder();
    std::fs::remove_dir_all(first.scratch("v1/shop/kv/0e1f-77/snapshots")).unwrap();
    assert_eq!(first.json(&["copy", "--to", far.url()]).await["pieces"], 5);
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn without_a_key_a_manifest_that_verify_found_altered_displaces_no_good_backup() {
    let (mut log, _, _) = Followed::encrypted(Version::V3_6).await;
    let good = log.archive.take(&log.cluster, &[]).await.id.to_string();
    log.client.put(b"/fig", b"ripe").await.unwrap();
    log.archive.take(&log.cluster, &[]).await;
    let file = log.archive.file("manifest-0000000000000003");
    let mut manifest: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    manifest["raw"]["sha256"] = "0".repeat(64).into();
    std::fs::write(file, manifest.to_string()).unwrap();
    assert_eq!(log.archive.run(&["verify", "--all"]).await.code, Some(1));

    log.archive.use_keys(None);
    log.archive.json(&["prune", "--keep-last=1"]).await;

    assert!(log.archive.ids().await.contains(&good));
}
