//! Two sidecars on one archive, by mistake.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use testbed::{cluster::Cluster, programs::Version, s3::Server};

use crate::harness::{Archive, add_key, fill};
use crate::proxy::{Deed, Proxy, is};

async fn five_rounds(archive: &Archive) {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    fill(&cluster, 2).await;
    let mut ids = BTreeSet::new();
    for _ in 0..5 {
        let (one, other) = tokio::join!(archive.take(&cluster, &[]), archive.take(&cluster, &[]));
        for taken in [&one, &other] {
            assert!(taken.finished >= taken.started, "{} ends before it begins", taken.id);
        }
        ids.extend([one.id.to_string(), other.id.to_string()]);
    }
    assert_eq!(ids.len(), 10, "two are one: {ids:?}");
    assert_eq!(archive.ids().await.into_iter().collect::<BTreeSet<_>>(), ids);
    let verified = archive.run(&["verify", "--all"]).await;
    assert_eq!(verified.code, Some(0), "{}", verified.stdout);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn two_at_once_in_a_folder_are_both_whole() {
    five_rounds(&Archive::in_a_folder()).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn two_at_once_on_s3_are_both_whole() {
    let server = Server::start().await;
    five_rounds(&Archive::on(&server, "plums").await).await;
}

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn two_that_prune_and_back_up_at_once_do_each_other_no_harm() {
    let server = Server::start().await;
    let archive = Archive::on(&server, "plums").await;
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let client = cluster.client(0).await;
    for value in ["a", "b", "c", "d"] {
        client.put(b"plum", value.as_bytes()).await.unwrap();
        archive.take(&cluster, &[]).await;
    }
    client.put(b"plum", b"e").await.unwrap();
    let prune = ["prune", "--keep-last", "2"];
    let (taken, one, other) =
        tokio::join!(archive.take(&cluster, &[]), archive.run(&prune), archive.run(&prune));
    assert_eq!((one.code, other.code), (Some(0), Some(0)), "{one:?} {other:?}");
    assert_eq!(archive.ids().await[0], taken.id.to_string());
    let verified = archive.run(&["verify", "--all"]).await;
    assert_eq!(verified.code, Some(0), "{verified:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_deletion_that_arrives_late_does_not_hit_a_new_backup() {
    let archive = Archive::in_a_folder();
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let first = archive.take(&cluster, &[]).await;
    // These folders stand for a burst of backups, which gets ahead of the clock.
    let burst: Vec<_> = (1..30)
        .map(|seconds| first.id.start() + SignedDuration::from_secs(seconds))
        .map(|start| archive.scratch(first.archive().unwrap().backup(start).unwrap().as_str()))
        .collect();
    for folder in &burst {
        std::fs::create_dir(folder).unwrap();
        std::fs::write(folder.join("attempt.json"), "{}").unwrap();
    }
    archive.take(&cluster, &[]).await;
    let prune_the_burst = || {
        let files = burst.iter().flat_map(|it| [it.join("attempt.json"), it.join("data.db.gz")]);
        for file in files.filter(|file| file.exists()) {
            std::fs::remove_file(file).unwrap();
        }
    };

    prune_the_burst();
    let taken = archive.take(&cluster, &[]).await;
    prune_the_burst();

    let verified = archive.run(&["verify", "--all"]).await;
    assert_eq!(verified.code, Some(0), "{verified:?}");
    assert_eq!(archive.ids().await[0], taken.id.to_string());
}

#[tokio::test]
#[ignore = "needs etcd, age and SeaweedFS"]
async fn verify_continues_with_the_successor_of_a_backup_that_is_pruned_meanwhile() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let mut archive = Archive::on(&server, "plums").await;
    let key_file = archive.scratch("key.txt");
    add_key(&key_file);
    archive.use_keys(Some(&key_file));
    let attach = format!("--attach=token={}", key_file.display());
    archive.take(&cluster, &[&attach]).await;
    for (which, object) in [("--all", "data.db"), ("latest", "data.db"), ("--all", "files.age")] {
        let rivals =
            [archive.once(&cluster, &[&attach]), archive.command(&["prune", "--keep-last=1"])];
        let rivals = std::sync::Mutex::new(Vec::from(rivals));
        let proxy = Proxy::start(&server, move |head| {
            if is(head, "get", object) {
                for mut rival in rivals.lock().unwrap().drain(..) {
                    assert!(rival.as_std_mut().output().unwrap().status.success());
                }
            }
            Deed::Pass
        });

        let results = archive.json(&["verify", which, "--store", &proxy.url("plums")]).await;

        let found: Vec<_> = results.as_array().unwrap().iter().map(|it| &it["found"]).collect();
        assert_eq!(found, ["deleted", "good"], "{which}, {object}");
    }
}
