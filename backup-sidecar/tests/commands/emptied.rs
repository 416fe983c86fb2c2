//! An etcd that has restarted empty does not pass for the real one, whatever is written into it.

use std::ops::Range;

use testbed::{TIMEOUT, programs::Version};

use crate::{
    followed::{Followed, fetch},
    harness::Archive,
    restored::Restored,
};

async fn put(etcd: &Followed, prefix: &str, numbers: Range<u32>, value: &str) {
    for number in numbers {
        etcd.client.put(format!("{prefix}/{number}").as_bytes(), value.as_bytes()).await.unwrap();
    }
}

async fn compact(etcd: &Followed) {
    let revision = etcd.client.status().await.unwrap().revision;
    etcd.client.compact(revision, TIMEOUT).await.unwrap();
}

/// Restarts etcd empty, and repeats the first write of every [`Followed`].
async fn seed_again(etcd: &mut Followed) {
    etcd.wipe().await;
    etcd.client.put(b"/fig", b"before").await.unwrap();
}

fn url(etcd: &Followed) -> &str {
    &etcd.cluster.members[0].place.client_url
}

/// Takes a backup, and checks that `once` and `--strict` agree.
async fn is_reported(archive: &Archive, url: &str, flags: &[&str]) -> bool {
    let once = archive.run(&[&["once", "--cluster=kv", "--endpoints", url], flags].concat()).await;
    assert_eq!(once.code, Some(0), "{once:?}");
    let has_warned = once.stderr.contains("does not have the data of the earlier etcd");
    // This comes first, because reading a backup protects it.
    archive.json(&["prune", "--cluster=kv", "--keep-last=1"]).await;
    let file = archive.scratch("strict.db").display().to_string();
    let strict = archive.run(&["fetch", "--at=latest", "--strict", "--force", "-o", &file]).await;
    assert_eq!(strict.code != Some(0), has_warned, "{once:?} {strict:?}");
    has_warned
}

async fn restore(archive: &Archive, backup: &str) -> Restored {
    let (_, file) = fetch(archive, &[backup, "--bump-revision=auto"]).await;
    Restored::start(Version::V3_6, &std::fs::read(file).unwrap(), &[]).await
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_compaction_does_not_hide_it() {
    // Other names; the same names with other values; and one key whose only change is after the backup's revision.
    for (prefix, keys) in [("/other", 30), ("/real", 30), ("/heartbeat", 1)] {
        let mut etcd = Followed::in_a_folder().await;
        put(&etcd, "/real", 0..20, "real").await;
        let real = etcd.archive.take(&etcd.cluster, &["--reason=scheduled"]).await;
        seed_again(&mut etcd).await;
        for _ in 0..30 / keys {
            put(&etcd, prefix, 0..keys, "stray").await;
        }
        compact(&etcd).await;
        assert!(is_reported(&etcd.archive, url(&etcd), &[]).await, "{prefix}");
        assert!(etcd.archive.ids().await.contains(&real.id.to_string()), "{prefix}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn equal_first_keys_do_not_hide_it_in_encrypted_backups() {
    let (mut etcd, ..) = Followed::encrypted(Version::V3_5).await;
    put(&etcd, "/default", 0..40, "default").await;
    put(&etcd, "/real", 0..60, "real").await;
    let real = etcd.archive.take(&etcd.cluster, &[]).await;

    let plain = Archive::in_a_folder().take(&etcd.cluster, &[]).await;
    let [macs, hashes] =
        [&real, &plain].map(|it| it.unknown["fingerprints"]["keys"].as_object().unwrap());
    assert!((24..=48).contains(&macs.len()), "{macs:?}");
    assert!(macs.iter().all(|mac| hashes.iter().all(|hash| mac.0 != hash.0 && mac.1 != hash.1)));

    seed_again(&mut etcd).await;
    put(&etcd, "/default", 0..40, "default").await;
    put(&etcd, "/stray", 0..61, "stray").await;
    // Only its past contradicts the backup now.
    etcd.cluster.etcdctl("del --prefix /stray");
    assert!(is_reported(&etcd.archive, url(&etcd), &[]).await);
    assert!(etcd.archive.ids().await.contains(&real.id.to_string()));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_runs_on_keeps_its_history() {
    let etcd = Followed::in_a_folder().await;
    let large = "x".repeat(100_000);
    put(&etcd, "/shrinks", 0..3, &large).await;
    put(&etcd, "/grows", 0..3, "small").await;
    put(&etcd, "/many", 0..60, "old").await;
    let first = etcd.archive.take(&etcd.cluster, &[]).await;
    put(&etcd, "/shrinks", 0..2, "small").await;
    put(&etcd, "/grows", 0..2, &large).await;
    for deleted in ["/many/1", "/many", "/"] {
        etcd.cluster.etcdctl(&format!("del --prefix {deleted}"));
        put(&etcd, "/many", 0..5, deleted).await;
        compact(&etcd).await;
        let next = etcd.archive.take(&etcd.cluster, &[]).await;
        assert_eq!(next.unknown["lineage"]["began"], first.id.to_string(), "{deleted}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_defaults_do_not_replace_their_edited_values() {
    let mut etcd = Followed::in_a_folder().await;
    put(&etcd, "/setting", 0..10, "default").await;
    put(&etcd, "/setting", 0..19, "edited").await;
    etcd.archive.take(&etcd.cluster, &[]).await;
    seed_again(&mut etcd).await;
    put(&etcd, "/setting", 0..10, "default").await;
    assert!(is_reported(&etcd.archive, url(&etcd), &["--uid=seeded"]).await);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_a_restore_of_the_real_data_ends_the_report() {
    let mut etcd = Followed::in_a_folder().await;
    put(&etcd, "/real", 0..20, "real").await;
    let real = etcd.archive.take(&etcd.cluster, &[]).await.id.to_string();
    seed_again(&mut etcd).await;
    assert!(is_reported(&etcd.archive, url(&etcd), &["--uid=emptied"]).await);
    let emptied = etcd.archive.ids().await.into_iter().find(|id| *id != real).unwrap();
    etcd.cluster.members[0].kill();
    for backup in ["latest", &real, &emptied] {
        let restored = restore(&etcd.archive, backup).await;
        let has_warned = is_reported(&etcd.archive, &restored.place.client_url, &[]).await;
        assert_eq!(has_warned, backup != real, "{backup}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn neither_a_long_seed_nor_deleted_keys_hide_it() {
    // One new name after the seed; and the same names with other values, after a seed that is deleted.
    for (deleted, prefix, keys) in [("/nothing", "/heartbeat", 1), ("/seed", "/real", 160)] {
        let mut etcd = Followed::in_a_folder().await;
        put(&etcd, "/seed", 0..150, "seed").await;
        etcd.cluster.etcdctl(&format!("del --prefix {deleted}"));
        put(&etcd, "/real", 0..160, "real").await;
        let real = etcd.archive.take(&etcd.cluster, &[]).await;
        seed_again(&mut etcd).await;
        put(&etcd, "/seed", 0..150, "seed").await;
        etcd.cluster.etcdctl(&format!("del --prefix {deleted}"));
        for _ in 0..160 / keys {
            put(&etcd, prefix, 0..keys, "stray").await;
        }
        put(&etcd, "/later", 0..10, "stray").await;
        compact(&etcd).await;
        assert!(is_reported(&etcd.archive, url(&etcd), &[]).await, "{prefix}");
        assert!(etcd.archive.ids().await.contains(&real.id.to_string()), "{prefix}");
    }
}
