//! Backups in which most keys have vanished, and imports that `prune` leaves.

use testbed::{cluster::Cluster, eventually, programs::Version};

use crate::harness::{Archive, Run, add_key};
use crate::logged::stop;

const VANISHED: &str = "warning: most keys have vanished";

/// An etcd with 200 keys below /shop/ and 5 others.
async fn filled(flags: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(Version::V3_6, 1, flags).await;
    let client = cluster.client(0).await;
    for (prefix, count) in [("/shop/a", 100), ("/shop/b", 100), ("/other/", 5)] {
        let mut transaction = client.transaction();
        (0..count).for_each(|it| transaction.put(format!("{prefix}{it}").as_bytes(), b"plum", 0));
        transaction.commit().await.unwrap();
    }
    cluster
}

async fn once(archive: &Archive, cluster: &Cluster) -> Run {
    let run = Run::of(archive.once(cluster, &[]).spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{run:?}");
    run
}

fn save(archive: &Archive, cluster: &Cluster, name: &str) -> String {
    let file = archive.scratch(name).display().to_string();
    cluster.etcdctl(&format!("snapshot save {file}"));
    file
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_bulk_deletion_is_reported_once_and_prune_holds_the_full_backup_until_it_is_released() {
    let (cluster, archive) = (filled(&[]).await, Archive::in_a_folder());
    let full = archive.take(&cluster, &[]).await.id.to_string();
    cluster.etcdctl("del --prefix /shop/");
    let first = once(&archive, &cluster).await;
    assert!(first.stderr.starts_with(VANISHED) && first.stderr.contains(&full), "{first:?}");
    let prune = ["prune", "--keep-last", "2"];
    assert_eq!(archive.run(&prune).await.stderr, "");
    cluster.etcdctl("put /other/0 fig");
    assert_eq!(once(&archive, &cluster).await.stderr, "");

    let listed = archive.json(&["list"]).await;
    assert_eq!(listed[1]["keyDrop"]["earlier"]["id"], *full);
    assert!(listed[0].get("keyDrop").is_none() && listed[2].get("keyDrop").is_none(), "{listed}");
    let table = archive.run(&["list"]).await.stdout;
    let marked: Vec<_> = table.lines().filter(|it| it.contains("5 of 205 keys")).collect();
    assert!(matches!(marked[..], [row] if row.starts_with(first.stdout.trim())), "{table}");

    let run = archive.run(&["prune", "--keep-last", "1"]).await;
    assert!(run.stdout.contains("held for 14 days"), "{run:?}");
    assert_eq!(archive.run(&["prune", "--keep-last", "1"]).await.code, Some(0));
    assert_eq!(archive.ids().await[1..], [full.as_str()]);
    assert_eq!(archive.run(&["prune", "--keep-last", "1", "--unkeep", &full]).await.code, Some(0));
    assert!(!archive.ids().await.contains(&full));
    assert_eq!(archive.run(&["prune", "--keep-last", "1"]).await.stderr, "");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn daily_retention_holds_the_full_backup_in_both_stores_unless_that_is_turned_off() {
    let (cluster, archive, far) =
        (filled(&[]).await, Archive::in_a_folder(), Archive::in_a_folder());
    archive.take(&cluster, &[]).await;
    cluster.etcdctl("del --prefix /shop/");
    cluster.etcdctl("compact 5");
    archive.take(&cluster, &[]).await;
    let all = archive.ids().await;
    for (flags, count) in
        [(&[][..], 2), (&["--hold-before-key-drop"], 2), (&["--hold-before-key-drop=false"], 1)]
    {
        archive.json(&[&["copy", "--keep-daily=1", "--to", far.url()], flags].concat()).await;
        archive.json(&[&["prune", "--keep-daily=1"], flags].concat()).await;
        assert_eq!([archive.ids().await, far.ids().await], [&all[..count]; 2], "{flags:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn follow_holds_the_full_backup_unless_that_is_turned_off() {
    let (cluster, archive) = (filled(&[]).await, Archive::in_a_folder());
    let url = &cluster.members[0].place.client_url;
    let follow = ["follow", "--cluster=kv", "--max-loss=200ms", "--keep=1s", "--endpoints", url];
    let child = archive.command(&follow).spawn().unwrap();
    let full = eventually("the log has its backup", async || archive.ids().await.pop()).await;
    cluster.etcdctl("del --prefix /shop/");
    eventually("a deletion has passed the full backup", async || {
        cluster.etcdctl("put /other/0 fig");
        archive.has_record("dropped-").then_some(())
    })
    .await;
    stop(child).await;
    assert!(archive.ids().await.contains(&full));

    let _child = archive.command(&follow).arg("--hold-before-key-drop=false").spawn().unwrap();
    eventually("it is deleted", async || (!archive.ids().await.contains(&full)).then_some(()))
        .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_last_counted_backup_is_held_if_the_one_before_the_drop_has_no_count() {
    let (cluster, archive) = (filled(&[]).await, Archive::in_a_folder());
    let full = archive.take(&cluster, &[]).await.id.to_string();
    cluster.etcdctl("put /other/0 fig");
    let mut uncounted = archive.take(&cluster, &[]).await;
    uncounted.counts.live_keys = None;
    let file = archive.file(&format!("manifest-{:016x}", uncounted.revision));
    std::fs::remove_file(&file).unwrap();
    std::fs::write(file, uncounted.to_bytes().unwrap()).unwrap();
    cluster.etcdctl("del --prefix /shop/");

    let warning = once(&archive, &cluster).await.stderr;

    assert!(warning.starts_with(VANISHED) && warning.contains(&full), "{warning}");
    assert_eq!(archive.run(&["prune", "--keep-last", "1"]).await.code, Some(0));
    assert_eq!(archive.ids().await[1..], [full]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_emptied_etcd_is_compared_with_the_encrypted_archive_before_it() {
    let (cluster, mut archive) = (filled(&[]).await, Archive::in_a_folder());
    let key = archive.scratch("the key");
    add_key(&key);
    archive.use_keys(Some(&key));
    archive.take(&cluster, &[]).await;
    let emptied = Cluster::start(Version::V3_6, 1).await;

    assert!(once(&archive, &emptied).await.stderr.contains(VANISHED));
    assert!(!once(&archive, &emptied).await.stderr.contains(VANISHED));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_has_gone_back_in_its_archive_is_reported_once() {
    let (cluster, archive) = (filled(&[]).await, Archive::in_a_folder());
    let full = archive.take(&cluster, &["--uid=same"]).await;
    let emptied = Cluster::start(Version::V3_6, 1).await;
    let client = emptied.client(0).await;
    // Without --member, an etcd that is behind its backups is refused.
    let flags = ["--uid=same", "--member", emptied.members[0].place.client_url.as_str()];
    let mut warned = Vec::new();
    // The last backup has a higher revision than the full one.
    for writes in [0, 1, full.revision] {
        for _ in 0..writes {
            client.put(b"/other/0", b"fig").await.unwrap();
        }
        let run = Run::of(archive.once(&emptied, &flags).spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        warned.push(run.stderr.contains(VANISHED));
    }
    assert_eq!(warned, [true, false, false]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn keys_are_counted_while_etcd_compacts() {
    // The compaction stays unfinished after its first batch.
    let slow = [
        "--compaction-batch-limit=10",
        "--compaction-sleep-interval=1h",
        "--backend-batch-interval=10ms",
    ];
    let (cluster, archive) = (filled(&slow).await, Archive::in_a_folder());
    cluster.etcdctl("del --prefix /shop/a");
    cluster.etcdctl("compact 5");
    let file = archive.scratch("compacting.db").display().to_string();
    eventually("a snapshot that one pass cannot count", async || {
        save(&archive, &cluster, "compacting.db");
        let shown = archive.run(&["show", "--file", &file]).await;
        shown.stdout.contains("not counted").then_some(())
    })
    .await;

    assert_eq!(archive.take(&cluster, &[]).await.counts.live_keys, Some(105));
    let imported = archive.json(&["import", &file, "--cluster=old"]).await;
    assert_eq!(imported["counts"]["liveKeys"], 105);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn imports_under_one_name_are_compared_and_prune_says_how_to_delete_them() {
    let (cluster, archive) = (filled(&[]).await, Archive::in_a_folder());
    let mut warned = Vec::new();
    for change in ["put /other/0 fig", "del --prefix /shop/", "put /other/0 pear"] {
        cluster.etcdctl(change);
        let file = save(&archive, &cluster, "saved.db");
        let run = archive.run(&["import", &file, "--cluster=old"]).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        warned.push(run.stderr.contains(VANISHED));
    }
    assert_eq!(warned, [false, true, false]);
    let all = archive.ids().await;

    let pruned = archive.run(&["prune", "--keep-last", "1"]).await;

    assert_eq!((pruned.code, archive.ids().await), (Some(0), all.clone()));
    assert!(pruned.stderr.contains("has its own UID"), "{pruned:?}");
    for folder in pruned.stderr.split_whitespace().filter_map(|it| it.strip_prefix("file://")) {
        std::fs::remove_dir_all(folder).unwrap();
    }
    assert_eq!(archive.ids().await, all[..1]);
    assert_eq!(archive.run(&["prune", "--keep-last", "1"]).await.stderr, "");
}
