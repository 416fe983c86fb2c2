//! Warnings end once the archive is healthy again.

use testbed::{cluster::Cluster, programs::Version};

use crate::{followed::Followed, harness::Archive, logged::stop};

const KEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/encrypted/key.txt");
/// The UID of the golden archive, which is not encrypted. Its backups have the revisions 4 and 7, and its log ends at 10.
const GOLDEN: &str = "0e1f-77";

async fn is_quiet(archive: &Archive, words: &[&str]) {
    let run = archive.run(words).await;
    assert!(run.code == Some(0) && !run.stderr.contains("warning"), "{words:?}: {run:?}");
}

/// Takes a backup under the golden archive's name, at this revision or a higher one.
async fn take(archive: &Archive, cluster: &Cluster, uid: &str, revision: i64) -> String {
    let client = cluster.client(0).await;
    while client.put(b"/fig", b"ripe").await.unwrap() < revision {}
    archive.take(cluster, &["--namespace=shop", "--uid", uid]).await.id.to_string()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_into_an_empty_store_leaves_no_warning_in_the_copy() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (first, far) = (Archive::in_a_folder(), Archive::golden());
    let stale = far.run(&["verify", "--all"]).await;
    assert!(stale.stderr.contains("lost or late"), "{stale:?}");
    take(&first, &cluster, "restored", 9).await;
    first.json(&["copy", "--to", far.url()]).await;
    let behind = far.run(&["keys"]).await;
    assert!(behind.stderr.contains("has a higher revision (10)"), "{behind:?}");

    take(&first, &cluster, "restored", 11).await;
    first.json(&["copy", "--to", far.url()]).await;

    for words in [&["keys"][..], &["list"], &["verify", "--all"]] {
        is_quiet(&far, words).await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_unencrypted_backups_of_a_replaced_cluster_age_out_except_its_last() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let mut archive = Archive::golden();
    let last = archive.ids().await.remove(0);
    archive.use_keys(Some(KEY.as_ref()));
    let new = take(&archive, &cluster, "restored", 2).await;

    is_quiet(&archive, &["prune", "--keep-last=1"]).await;

    assert_eq!(archive.ids().await, [new, last]);
    let verified = archive.run(&["verify", "--all"]).await;
    assert!(verified.stdout.contains("delete its folder"), "{verified:?}");
    std::fs::remove_dir_all(archive.scratch("v1/shop/kv").join(GOLDEN)).unwrap();
    is_quiet(&archive, &["verify", "--all"]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn nothing_warns_of_an_unencrypted_log_after_its_backup_has_aged_out() {
    let mut log = Followed::in_a_folder().await;
    let child = log.begin().await;
    log.put("/fig", "plain").await;
    stop(child).await;
    log.archive.use_keys(Some(KEY.as_ref()));
    let encrypted = log.archive.take(&log.cluster, &[]).await.id.to_string();

    is_quiet(&log.archive, &["prune", "--keep-last=1"]).await;

    assert_eq!(log.archive.ids().await, [encrypted]);
    let far = Archive::in_a_folder();
    for words in [&["copy", "--to", far.url()][..], &["verify", "--all"], &["list"], &["keys"]] {
        is_quiet(&log.archive, words).await;
    }
}

#[tokio::test]
async fn prune_says_which_pin_keeps_a_backup() {
    let archive = Archive::golden();
    let ids = archive.ids().await;
    assert_eq!(archive.run(&["keys"]).await.code, Some(0));

    let pruned = archive.json(&["prune", "--keep-last=1", "--keep", &ids[1]]).await;

    let why = |index: usize| pruned["backups"][index]["why"].as_str().unwrap();
    assert!(why(0).contains("(it was read in the last 24 hours)"), "{pruned}");
    assert!(why(1).contains("(marked to keep)"), "{pruned}");
}
