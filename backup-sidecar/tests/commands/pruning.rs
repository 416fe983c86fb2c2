//! `prune` prints what it deletes, and deletes it.

use testbed::{cluster::Cluster, programs::Version};

use crate::{
    followed::Followed,
    harness::{Archive, Run, add_key, output},
    logged::stop,
};

/// A key that the golden archive, which is not encrypted, was never written with.
const OTHER_KEY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/encrypted/key.txt");

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_no_rule_keeps_goes_and_a_dry_run_only_says_so() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    for _ in 0..3 {
        archive.take(&cluster, &[]).await;
    }
    let all = archive.ids().await;
    let newest_first = archive.json(&["prune", "--keep-last", "2", "--dry-run"]).await;
    let fates: Vec<_> =
        newest_first["backups"].as_array().unwrap().iter().map(|one| one["fate"].clone()).collect();
    assert_eq!(fates, ["keep", "keep", "delete"]);
    assert_eq!(archive.ids().await, all);

    let run = archive.run(&["prune", "--keep-last", "2"]).await;

    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert!(run.stdout.contains("no rule keeps it"), "{}", run.stdout);
    assert_eq!(archive.ids().await, all[..2]);
    assert_eq!(archive.files_with_unfinished().len(), 6);
    archive.run(&["prune", "--max-backups", "1"]).await;
    assert_eq!(archive.ids().await, all[..1]);
    archive.run(&["prune", "--keep-daily", "0"]).await;
    assert_eq!(archive.ids().await, all[..1], "the newest stays whatever is said");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn of_several_clusters_one_must_be_chosen() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    archive.take(&cluster, &[]).await;
    let other = archive.take_as("other", &cluster, &[]).await.id.to_string();

    for words in [&["prune", "--keep-last", "1"][..], &["show", "latest"]] {
        let run = archive.run(words).await;
        let sentence = run.fails(2);
        assert!(sentence.contains("_/kv, _/other") && sentence.contains("--cluster"), "{sentence}");
        let run = archive.run(&[words, &["--cluster", "other"]].concat()).await;
        assert_eq!(run.code, Some(0), "{}", run.stderr);
        assert!(run.stdout.contains(&other), "{}", run.stdout);
    }
    assert_eq!(archive.ids().await.len(), 2);
}

/// A restored etcd has another cluster ID, so its backups have another UID.
#[tokio::test]
#[ignore = "needs etcd"]
async fn after_a_restore_the_newest_is_first_and_pruning_goes_on() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut taken = Vec::new();
    // If the backups were sorted by UID, the backup of `b` would be the newest.
    for uid in ["a", "a", "b", "a-restored", "a-restored"] {
        cluster.client(0).await.put(b"plum", uid.as_bytes()).await.unwrap();
        taken.insert(0, archive.take(&cluster, &["--uid", uid]).await.id.to_string());
    }
    assert_eq!(archive.ids().await, taken);
    let plain = archive.run(&["list", "--cluster", "kv"]).await.stdout;
    assert!(plain.lines().nth(1).unwrap().starts_with(&taken[0]), "{plain}");
    assert_eq!(archive.json(&["show", "latest"]).await["backup"]["id"], *taken[0]);
    let file = archive.scratch("kv.db");
    let fetched = archive.json(&["fetch", "latest", "-o", file.to_str().unwrap()]).await;
    assert_eq!(fetched["id"], *taken[0]);

    let pruned = archive.run(&["prune", "--cluster", "kv", "--keep-last", "4"]).await;
    assert_eq!(pruned.code, Some(0), "{}", pruned.stderr);
    assert_eq!(archive.ids().await, taken[..4], "{}", pruned.stdout);
    let pruned = archive.run(&["prune", "--cluster", "kv", "--keep-last", "1"]).await;
    let of_b = pruned.stdout.lines().find(|line| line.contains(" _/kv/b "));
    assert!(of_b.is_some_and(|line| line.ends_with("the newest of its UID")), "{}", pruned.stdout);
    let last_of_each = [&taken[0], &taken[2], &taken[3]].map(Clone::clone);
    assert_eq!(archive.ids().await, last_of_each, "{}", pruned.stdout);
}

/// Two clusters can share a name, for example two control planes with the same crontab.
#[tokio::test]
#[ignore = "needs etcd"]
async fn of_two_clusters_under_one_name_none_takes_the_place_of_the_others_backups() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    for uid in ["a", "b", "a", "b", "b", "b"] {
        cluster.client(0).await.put(b"plum", uid.as_bytes()).await.unwrap();
        archive.take(&cluster, &["--uid", uid]).await;
    }
    // After the first run, the backups that are left look like those of one cluster that was restored.
    for run in 1..=2 {
        let pruned = archive.run(&["prune", "--cluster", "kv", "--keep-last", "2"]).await;
        assert_eq!(pruned.code, Some(0), "{}", pruned.stderr);
        for uid in ["a", "b"] {
            let left = archive.json(&["list", "--uid", uid]).await;
            assert_eq!(left.as_array().unwrap().len(), 2, "run {run}, {uid}: {}", pruned.stdout);
        }
    }
    archive.json(&["prune", "--cluster", "kv", "--keep-last", "2", "--keep", "latest"]).await;
    assert_eq!(archive.json(&["list"]).await[0]["isKept"], true);
}

/// etcd's revision goes back after a restore with only etcdutl: the revisions continue from the backup's last revision.
#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_that_has_gone_back_does_not_go_on_under_its_uid() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    for value in 0..3_u8 {
        cluster.client(0).await.put(b"plum", &[value]).await.unwrap();
    }
    archive.take(&cluster, &["--uid", "prod"]).await;
    let restored = Cluster::start(Version::V3_6, 1).await;
    let once = archive.once(&restored, &["--uid", "prod"]).spawn().unwrap();
    let sentence = Run::of(once).await.fails(1).to_owned();
    assert!(sentence.contains("a new --uid"), "{sentence}");
    let newest = archive.take(&restored, &["--uid", "prod-2"]).await;
    assert_eq!(archive.ids().await[0], newest.id.to_string());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_without_its_data_is_no_newest_and_the_last_good_one_stays() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut good = archive.take(&cluster, &[]).await.id.to_string();
    for is_cut in [false, true] {
        cluster.client(0).await.put(b"plum", &[u8::from(is_cut)]).await.unwrap();
        let broken = archive.take(&cluster, &[]).await;
        let start = broken.started.strftime("%Y%m%dT%H%M%SZ").to_string();
        let is_its = |path: &std::path::PathBuf| {
            path.ends_with("data.db.gz") && path.to_str().unwrap().contains(&start)
        };
        let data = archive.files().into_iter().find(is_its).unwrap();
        if is_cut {
            std::fs::File::options().write(true).open(data).unwrap().set_len(300).unwrap();
        } else {
            std::fs::remove_file(data).unwrap();
        }
        let list = archive.json(&["list"]).await;
        let damaged = list[0]["damaged"].as_str().unwrap();
        assert!(damaged.starts_with("its data"), "{damaged}");
        let plain = archive.run(&["list"]).await;
        assert!(plain.stdout.contains("damaged: its data"), "{}", plain.stdout);

        let pruned = archive.run(&["prune", "--max-backups", "1"]).await;
        assert_eq!(pruned.code, Some(0), "{}", pruned.stderr);
        assert!(archive.ids().await.contains(&good), "{}", pruned.stdout);

        let again = once(&archive, &cluster).await;
        assert!(again["unchanged"].is_null(), "nothing restorable has what is there: {again}");
        good = again["id"].as_str().unwrap().to_owned();
    }
}

#[tokio::test]
async fn abandoned_uploads_in_an_archive_without_backups_are_deleted() {
    let archive = Archive::in_a_folder();
    let folder = archive.scratch("v1/_/kv/etcd-1/snapshots/20260101T100000Z");
    std::fs::create_dir_all(&folder).unwrap();
    for name in ["attempt.json", "data.db.gz"] {
        let file = std::fs::File::create(folder.join(name)).unwrap();
        let old = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_hours(490_906);
        file.set_modified(old).unwrap();
    }
    let run = archive.run(&["prune", "--cluster", "kv", "--keep-last", "1"]).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    assert!(run.stdout.contains("2 objects from uploads that were abandoned"), "{run:?}");
    assert_eq!(archive.files_with_unfinished(), [""; 0].map(std::path::PathBuf::from));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_etcd_with_the_same_cluster_id_is_refused_until_it_has_a_uid_of_its_own() {
    let archive = Archive::in_a_folder();
    let cluster = Cluster::start(Version::V3_6, 1).await;
    for value in 0..3_u8 {
        cluster.client(0).await.put(b"plum", &[value]).await.unwrap();
    }
    let taken = archive.take(&cluster, &[]).await;
    // As after `rm -rf` of the data directory: URLs and token are the same, so the cluster ID is, too.
    let mut manifest = serde_json::to_value(&taken).unwrap();
    let file = archive.file("manifest-");
    let later = taken.revision + 7;
    manifest["revision"] = later.into();
    manifest["raftAppliedIndex"] = (taken.raft_applied_index + 7).into();
    let id = format!("{later:016x}-{}", taken.started.strftime("%Y%m%dT%H%M%SZ"));
    manifest["id"] = id.clone().into();
    std::fs::write(
        file.with_file_name(format!("manifest-{later:016x}.json")),
        manifest.to_string(),
    )
    .unwrap();
    std::fs::remove_file(file).unwrap();

    for reason in ["scheduled", "on-demand"] {
        let run = Run::of(archive.once(&cluster, &["--reason", reason]).spawn().unwrap()).await;
        let sentence = run.fails(1);
        assert!(sentence.contains(&id) && sentence.contains("--uid NAME"), "{sentence}");
    }
    assert_eq!(archive.ids().await, [id]);
    archive.take(&cluster, &["--uid", "anew"]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_etcd_at_the_same_revision_and_raft_index_is_not_unchanged() {
    let archive = Archive::in_a_folder();
    let cluster = Cluster::start(Version::V3_6, 1).await;
    cluster.client(0).await.put(b"plum", b"mine").await.unwrap();
    let taken = archive.take(&cluster, &["--reason", "scheduled"]).await;
    let scheduled = async || once(&archive, &cluster).await;
    assert_eq!(scheduled().await["unchanged"], true);

    // A wiped and refilled etcd has other keys, and so another hash.
    let file = archive.file("manifest-");
    let mut manifest = serde_json::to_value(&taken).unwrap();
    manifest["keysHash"] = (taken.keys_hash.unwrap() ^ 1).into();
    std::fs::write(file, manifest.to_string()).unwrap();
    assert!(scheduled().await["unchanged"].is_null());
    assert_eq!(scheduled().await["unchanged"], true);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_is_fetched_is_left_alone_for_a_day() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.push(archive.take(&cluster, &[]).await.id.to_string());
    }
    let file = archive.scratch("kv.db");
    archive.json(&["fetch", &ids[0], "-o", file.to_str().unwrap()]).await;
    let pruned = archive.run(&["prune", "--keep-last", "1"]).await;
    assert!(pruned.stdout.contains("kept by a user or for a restore"), "{}", pruned.stdout);
    assert_eq!(archive.ids().await, [ids[2].clone(), ids[0].clone()]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_is_kept_stays_in_every_later_run_until_that_is_ended() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.insert(0, archive.take(&cluster, &[]).await.id.to_string());
    }
    let oldest = ids[2].as_str();
    let prune = ["prune", "--keep-last", "1"];
    let unknown = archive.run(&[&prune[..], &["--keep", &oldest.replace('0', "1")]].concat()).await;
    assert_ne!(unknown.code, Some(0));
    let dry = archive.json(&[&prune[..], &["--keep", oldest, "--dry-run"]].concat()).await;
    assert_eq!(dry["backups"][2]["fate"], "keep");
    assert_eq!(archive.ids().await, ids, "nothing is deleted before every ID is known");
    assert!(!archive.run(&["list"]).await.stdout.contains("kept"));

    archive.run(&[&prune[..], &["--keep", oldest]].concat()).await;
    archive.run(&prune).await;

    assert_eq!(archive.ids().await, [ids[0].clone(), ids[2].clone()]);
    let list = archive.run(&["list"]).await.stdout;
    assert!(
        list.lines().any(|line| line.contains(oldest) && line.contains("kept, stored")),
        "{list}"
    );
    assert_eq!(archive.json(&["show", oldest]).await["backup"]["isKept"], true);
    archive.run(&[&prune[..], &["--unkeep", oldest]].concat()).await;
    assert!(!archive.run(&["list"]).await.stdout.contains("kept"));
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn no_choice_of_keys_deletes_the_backup_that_the_change_log_starts_from() {
    let (log, all, _) = Followed::encrypted(Version::V3_6).await;
    let [old, new, wrong] = ["old.txt", "new.txt", "wrong.txt"].map(|it| log.archive.scratch(it));
    log.archive.take(&log.cluster, &[]).await;
    log.client.put(b"/fig", b"without a log").await.unwrap();
    let child = log.begin().await;
    let between = log.put("/fig", "green").await.to_string();
    log.put("/fig", "ripe").await;
    stop(child).await;
    add_key(&new);
    add_key(&wrong);
    std::fs::copy(&all, &old).unwrap();
    std::fs::write(&all, [&old, &new].map(|it| std::fs::read(it).unwrap()).concat()).unwrap();
    log.archive.take(&log.cluster, &[]).await;
    let ids = log.archive.ids().await;

    // The backup from before the log is deleted if a newer one can be read.
    for (keys, left) in
        [(Some(&all), 2), (None, 2), (Some(&old), 2), (Some(&new), 2), (Some(&wrong), 3)]
    {
        let [mut pruned, mut copy] = [(); 2].map(|()| duplicate(&log.archive));
        pruned.use_keys(keys.map(|it| &**it));
        let run = pruned.run(&["prune", "--keep-last=1"]).await;
        assert_eq!(run.code, Some(keys.is_some_and(|it| *it != all).into()), "{keys:?}: {run:?}");
        pruned.run(&["copy", "--to", copy.url(), "--keep-last=1", "--keep-log=1h"]).await;
        for archive in [&mut pruned, &mut copy] {
            archive.use_keys(Some(&all));
            assert_eq!(archive.run(&["get", "/fig", "--at", &between]).await.stdout, "green");
        }
        assert_eq!(pruned.ids().await, ids[..left], "{keys:?}");
    }
}

/// With a key, unencrypted backups cannot be read, and their change log is hidden.
#[tokio::test]
async fn a_key_deletes_nothing_that_an_unencrypted_change_log_needs() {
    let (archive, copy) = (Archive::golden(), Archive::golden());
    let ids = archive.ids().await;
    let flags = ["--keep-last=1", "--key-file", OTHER_KEY];

    let pruned = archive.run(&[&["prune"][..], &flags].concat()).await;
    archive.run(&[&["copy", "--to", copy.url()][..], &flags].concat()).await;

    assert!(pruned.fails(1).starts_with("retention was only partly applied"), "{pruned:?}");
    assert!(pruned.stderr.starts_with("warning: some backups are kept"), "{pruned:?}");
    assert!(pruned.stdout.contains("it cannot be read, and may still be needed"), "{pruned:?}");
    assert_eq!(archive.ids().await, ids);
    assert_eq!(copy.ids().await, ids);
}

#[tokio::test]
async fn a_backup_of_a_later_release_stays_as_long_as_the_change_log_continues_it() {
    let archive = Archive::golden();
    let (ids, file) = (archive.ids().await, archive.file("manifest-0000000000000004"));
    let manifest = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, manifest.replace(r#""format": 1"#, r#""format": 99"#)).unwrap();

    archive.run(&["prune", "--keep-last=1"]).await.fails(1);
    assert_eq!(archive.ids().await, ids);

    std::fs::remove_dir_all(archive.scratch("v1/shop/kv/0e1f-77/log")).unwrap();
    archive.json(&["prune", "--keep-last=1"]).await;
    assert_eq!(archive.ids().await, ids[..1]);
}

/// Only the manifest shows that the data is too short.
#[tokio::test]
async fn with_the_wrong_key_a_truncated_backup_does_not_displace_the_last_good_one() {
    let archive = Archive::golden();
    std::fs::remove_dir_all(archive.scratch("v1/shop/kv/0e1f-77/log")).unwrap();
    let newest = archive.file("manifest-0000000000000007");
    std::fs::write(newest.with_file_name("data.db.gz"), "short").unwrap();

    archive.run(&["prune", "--keep-last=1", "--key-file", OTHER_KEY]).await.fails(1);

    assert_eq!(archive.ids().await.len(), 2);
}

fn duplicate(archive: &Archive) -> Archive {
    let other = Archive::in_a_folder();
    let [from, to] = [archive, &other].map(|it| it.scratch("v1").display().to_string());
    output("cp", &["-r", &from, &to]);
    other
}

async fn once(archive: &Archive, cluster: &Cluster) -> serde_json::Value {
    let once = archive.once(cluster, &["--reason", "scheduled", "--json"]).spawn().unwrap();
    let run = Run::of(once).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    serde_json::from_str(&run.stdout).unwrap()
}
