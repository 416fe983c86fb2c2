//! An etcd that has restarted empty does not pass for the real one, whatever is written into it.

use std::ops::Range;
use std::path::Path;
use std::process::Command;

use testbed::{TIMEOUT, member::Place, programs::Version, until};

use crate::{
    followed::{Followed, fetch},
    harness::{Archive, flip},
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

/// Takes a backup, and checks that `once` and `fetch` agree.
async fn is_reported(archive: &Archive, url: &str, flags: &[&str]) -> bool {
    let once = archive.run(&[&["once", "--cluster=kv", "--endpoints", url], flags].concat()).await;
    assert_eq!(once.code, Some(0), "{once:?}");
    let has_warned = once.stderr.contains("does not have the data of the earlier etcd");
    // This comes first, because reading a backup protects it.
    archive.json(&["prune", "--cluster=kv", "--keep-last=1"]).await;
    let file = archive.scratch("strict.db").display().to_string();
    let strict = archive.run(&["fetch", "--at=latest", "--force", "-o", &file]).await;
    assert_eq!(strict.code != Some(0), has_warned, "{once:?} {strict:?}");
    has_warned
}

async fn restore(archive: &Archive, backup: &str) -> Restored {
    let (_, file) = fetch(archive, &[backup, "--bump-revision=auto", "--strict=false"]).await;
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
    let stored = [&real, &plain].map(|it| serde_json::json!(it.fingerprints));
    let [macs, hashes] = stored.each_ref().map(|it| it["keys"].as_object().unwrap());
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
        assert_eq!(next.lineage.valid().unwrap().began, first.id, "{deleted}");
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

/// Restarts etcd on the data directory that `replace` leaves at this path.
async fn restart_after(etcd: &mut Followed, replace: impl FnOnce(&Path)) {
    let member = &mut etcd.cluster.members[0];
    member.kill();
    replace(&member.data_dir());
    member.restart();
    etcd.client = etcd.cluster.client(0).await;
    until("etcd serves", async || etcd.client.get(b"/fig").await.ok()).await;
}

fn succeed(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_earlier_restore_does_not_hide_a_reverted_disk() {
    let mut etcd = Followed::in_a_folder().await;
    put(&etcd, "/old", 0..20, "old").await;
    etcd.archive.take(&etcd.cluster, &[]).await;
    let (_, file) = fetch(&etcd.archive, &["latest", "--bump-revision=auto"]).await;
    let Place { name, peer_url, .. } = etcd.cluster.members[0].place.clone();
    restart_after(&mut etcd, |data| {
        std::fs::remove_dir_all(data).unwrap();
        let mut etcdutl = Command::new(Version::V3_6.program("etcdutl"));
        etcdutl.args(["snapshot", "restore"]).arg(&file).arg("--data-dir").arg(data);
        etcdutl.args(["--name", &name, "--initial-advertise-peer-urls", &peer_url]);
        etcdutl.arg("--initial-cluster-token=restored");
        succeed(etcdutl.arg(format!("--initial-cluster={name}={peer_url}")));
    })
    .await;
    put(&etcd, "/restored", 0..3, "shared").await;
    assert!(!is_reported(&etcd.archive, url(&etcd), &[]).await);

    let disk = etcd.archive.scratch("disk");
    restart_after(&mut etcd, |data| succeed(Command::new("cp").arg("-a").arg(data).arg(&disk)))
        .await;
    put(&etcd, "/real", 0..100, "real").await;
    let real = etcd.archive.take(&etcd.cluster, &[]).await;
    restart_after(&mut etcd, |data| {
        std::fs::remove_dir_all(data).unwrap();
        succeed(Command::new("cp").arg("-a").arg(&disk).arg(data));
    })
    .await;
    advance(&etcd, 120).await;

    assert!(is_reported(&etcd.archive, url(&etcd), &[]).await);
    assert!(etcd.archive.ids().await.contains(&real.id.to_string()));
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

/// Creates 100 keys in each revision.
async fn put_hundreds(etcd: &Followed, prefix: &str, hundreds: u32) {
    for hundred in 0..hundreds {
        let mut transaction = etcd.client.transaction();
        for number in 0..100 {
            transaction.put(format!("{prefix}/{hundred}/{number}").as_bytes(), b"many", 0);
        }
        assert!(transaction.commit().await.unwrap().is_empty());
    }
}

/// Advances the revision without creating a key.
async fn advance(etcd: &Followed, revisions: u32) {
    for _ in 0..revisions {
        etcd.client.put(b"/fig", b"again").await.unwrap();
    }
}

/// Creates a key whose rank is too high for the fingerprints of a large database.
async fn put_uncovered(etcd: &Followed, prefix: &str) {
    let revision = etcd.client.status().await.unwrap().revision.cast_unsigned() + 1;
    let names = (0..100).map(|number| format!("{prefix}/{number}").into_bytes());
    let name = names.max_by_key(|name| snapshot::rank(name, revision)).unwrap();
    etcd.client.put(&name, b"uncovered").await.unwrap();
}

/// Makes the only backup look like one of an earlier release.
fn remove_fingerprints(archive: &Archive) {
    let file = archive.file("manifest");
    let mut manifest: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    manifest.as_object_mut().unwrap().remove("fingerprints").unwrap();
    std::fs::write(file, manifest.to_string()).unwrap();
}

/// Takes a backup that must continue the history. Returns whether it has failed to read the last one.
async fn continues_unchecked(etcd: &Followed) -> bool {
    let once =
        etcd.archive.run(&["once", "--cluster=kv", "--json", "--endpoints", url(etcd)]).await;
    assert_eq!(once.code, Some(0), "{once:?}");
    let manifest: serde_json::Value = serde_json::from_str(&once.stdout).unwrap();
    assert_ne!(manifest["lineage"]["began"], manifest["id"], "{once:?}");
    once.stderr.contains("cannot read the last backup")
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_key_outside_the_fingerprints_shows_it() {
    // Many matching defaults in a small etcd; and hardly any in one that has grown again.
    for (defaults, later_hundreds) in [(30, 0), (0, 16)] {
        let mut etcd = Followed::in_a_folder().await;
        put(&etcd, "/default", 0..defaults, "default").await;
        put_hundreds(&etcd, "/real", 30).await;
        let real = etcd.archive.take(&etcd.cluster, &[]).await;
        seed_again(&mut etcd).await;
        put(&etcd, "/default", 0..defaults, "default").await;
        advance(&etcd, 28).await;
        put_uncovered(&etcd, "/stray").await;
        advance(&etcd, 10).await;
        put_hundreds(&etcd, "/later", later_hundreds).await;
        compact(&etcd).await;
        assert!(is_reported(&etcd.archive, url(&etcd), &[]).await, "{defaults}");
        assert!(etcd.archive.ids().await.contains(&real.id.to_string()), "{defaults}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_without_fingerprints_shows_it() {
    for (is_imported, prefix) in [(true, "/other"), (false, "/other"), (false, "/real")] {
        let mut etcd = Followed::in_a_folder().await;
        put(&etcd, "/real", 0..20, "real").await;
        if is_imported {
            let file = etcd.archive.scratch("saved.db").display().to_string();
            etcd.cluster.etcdctl(&format!("snapshot save {file}"));
            etcd.archive.json(&["import", "--cluster=kv", &file]).await;
        } else {
            etcd.archive.take(&etcd.cluster, &[]).await;
            remove_fingerprints(&etcd.archive);
        }
        let real = etcd.archive.ids().await.remove(0);
        seed_again(&mut etcd).await;
        put(&etcd, prefix, 0..30, "stray").await;
        compact(&etcd).await;
        assert!(is_reported(&etcd.archive, url(&etcd), &[]).await, "{is_imported} {prefix}");
        assert!(etcd.archive.ids().await.contains(&real), "{is_imported} {prefix}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_without_fingerprints_is_continued_even_if_it_is_unreadable() {
    for is_damaged in [false, true] {
        let etcd = Followed::in_a_folder().await;
        put(&etcd, "/real", 0..20, "first").await;
        put(&etcd, "/real", 5..20, "second").await;
        etcd.archive.take(&etcd.cluster, &[]).await;
        remove_fingerprints(&etcd.archive);
        if is_damaged {
            flip(&etcd.archive.file("data.db"), 100);
        }
        etcd.cluster.etcdctl("del --prefix /real/1");
        put(&etcd, "/real", 0..3, "third").await;
        compact(&etcd).await;
        assert_eq!(continues_unchecked(&etcd).await, is_damaged);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn churn_needs_no_download_and_a_mass_deletion_keeps_the_history() {
    let etcd = Followed::in_a_folder().await;
    put(&etcd, "/roles", 0..40, "stable").await;
    advance(&etcd, 200).await;
    put_hundreds(&etcd, "/events/old", 30).await;
    put(&etcd, "/pods", 0..20, "running").await;
    put_uncovered(&etcd, "/nodes").await;
    etcd.archive.take(&etcd.cluster, &[]).await;
    // A download would fail, and warn.
    flip(&etcd.archive.file("data.db"), 100);
    for (deleted, hundreds) in [("/events/old", 30), ("/events/new", 0)] {
        etcd.cluster.etcdctl(&format!("del --prefix {deleted}"));
        put_hundreds(&etcd, "/events/new", hundreds).await;
        compact(&etcd).await;
        assert!(!continues_unchecked(&etcd).await, "{deleted}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_needs_no_quorum_does_not_hide_it() {
    for (reason, writes) in [("final", 30), ("before-recovery", 30), ("before-recovery", 5)] {
        let mut etcd = Followed::in_a_folder().await;
        put(&etcd, "/real", 0..20, "real").await;
        let real = etcd.archive.take(&etcd.cluster, &[]).await;
        seed_again(&mut etcd).await;
        put(&etcd, "/stray", 0..writes, "stray").await;
        let flags = ["--reason", reason];
        assert!(is_reported(&etcd.archive, url(&etcd), &flags).await, "{reason} {writes}");
        assert!(etcd.archive.ids().await.contains(&real.id.to_string()), "{reason} {writes}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_member_without_a_leader_that_is_behind_may_only_be_lagging() {
    let mut etcd = Followed::in_a_folder().await;
    put(&etcd, "/real", 0..5, "real").await;
    etcd.archive.take(&etcd.cluster, &[]).await;
    etcd.wipe().await;
    // A second voter that never starts ends the quorum.
    etcd.cluster
        .etcdctl(&format!("member add absent --peer-urls={}", Place::new("absent").peer_url));
    until("the member has no leader", async || {
        etcd.client.status().await.ok().filter(|status| status.leader.is_none())
    })
    .await;

    let manifest = etcd.archive.take(&etcd.cluster, &["--reason=before-recovery"]).await;
    assert!(manifest.lineage.valid().unwrap().is_provisional);
}
