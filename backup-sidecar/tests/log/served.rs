//! `serve` with `changeLog` in the policy.

use axum::http::Method;
use serde_json::{Value, json};
use testbed::{cluster::Cluster, eventually, programs::Version, until};

use crate::{
    following::{follow_with, reaches, stop},
    harness::Archive,
    reading,
    sidecar::Site,
};

/// The number of watches that the member has.
async fn watches(cluster: &Cluster) -> u64 {
    let address = cluster.members[0].place.client_url.strip_prefix("http://").unwrap().parse();
    let answer = crate::client::ask_plainly(address.unwrap(), "/metrics").await.unwrap();
    let line =
        answer.text().lines().find(|line| line.starts_with("etcd_debugging_mvcc_watcher_total "));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_log_is_written_flushed_shown_and_deleted_with_the_archive() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {"maxLoss": "10m"}}));
    let running = site.start(&archive, &[]).await;
    let client = cluster.client(0).await;
    client.put(b"/fig", b"before").await.unwrap();
    until("the sidecar watches", async || (watches(&cluster).await == 1).then_some(())).await;
    until("a backup is taken", async || (!site.backups().await.is_empty()).then_some(())).await;
    let revision = client.put(b"/fig", b"leaf").await.unwrap();

    // Without this call the piece would stay open for five minutes.
    eventually("the log is flushed", async || {
        let flushed: Value = site.ask(Method::POST, "/v1/log/flush", "").await.json();
        (flushed["revision"] == revision).then_some(())
    })
    .await;

    let status: Value = site.get("/v1/status").await.json();
    assert_eq!(status["log"]["revision"], revision);
    assert_eq!(status["log"]["waiting"], 0);
    let listed: Value = site.get("/v1/log").await.json();
    let run = &listed["runs"][0];
    assert_eq!(run["run"], status["log"]["run"]);
    assert_eq!(run["info"]["cluster"]["name"], "kv");
    let piece = run["pieces"].as_array().unwrap().last().unwrap();
    let path =
        format!("/v1/log/{}/{}", run["run"].as_str().unwrap(), piece["name"].as_str().unwrap());
    let bytes = site.get(&path).await;
    assert_eq!(
        (bytes.status, bytes.body.len()),
        (200, usize::try_from(piece["size"].as_u64().unwrap()).unwrap())
    );
    assert_eq!(site.get("/v1/log/plum/fig").await.status, 400);
    let metrics = site.metrics().await;
    assert!(metrics.contains(&format!("etcd_backup_log_revision {revision}\n")), "{metrics}");
    // The alert uses this metric. A log without a stored mark has an infinite age.
    let age = metrics.lines().find_map(|line| line.strip_prefix("etcd_backup_log_age_seconds "));
    assert!(age.unwrap().parse::<f64>().unwrap().is_finite(), "{metrics}");
    assert_eq!(reading::read(archive.url()).await.last(), u64::try_from(revision).unwrap());

    assert_eq!(site.ask(Method::DELETE, "/v1/archive", "").await.status, 204);
    assert_eq!(archive.files_with_unfinished(), Vec::<std::path::PathBuf>::new());
    until("the watch is closed", async || (watches(&cluster).await == 0).then_some(())).await;
    running.stop().await;
    assert_eq!(archive.files_with_unfinished(), Vec::<std::path::PathBuf>::new());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn without_the_policy_there_is_no_watch_and_no_log() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let site = Site::of(&cluster, &archive, 3600, 5);
    let running = site.start(&archive, &[]).await;
    until("a backup is taken", async || (!site.backups().await.is_empty()).then_some(())).await;
    assert_eq!(watches(&cluster).await, 0);
    let status: Value = site.get("/v1/status").await.json();
    assert_eq!(status.get("log"), None);
    assert_eq!(site.ask(Method::POST, "/v1/log/flush", "").await.status, 409);
    assert!(!site.metrics().await.contains("etcd_backup_log_"));
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_day_after_it_has_left_the_policy_the_log_is_deleted() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {}}));
    let running = site.start(&archive, &[]).await;
    until("a piece is stored", async || site.status().await.log?.until).await;
    until("a backup is taken", async || site.backups().await.pop()).await;
    running.stop().await;

    archive.age(25);
    site.change("policy", json!({"backupIntervalInSecond": 3600}));
    let running = site.start(&archive, &[]).await;

    let has_log = || {
        archive.files_with_unfinished().iter().any(|file| file.to_str().unwrap().contains("/log/"))
    };
    until("the log is deleted", async || (!has_log()).then_some(())).await;
    assert!(!site.backups().await.is_empty());
    running.stop().await;
}

/// Each writer sees another value at revision 3, as at two members whose data differs.
#[tokio::test]
#[ignore = "needs etcd"]
async fn two_writers_that_disagree_are_reported() {
    let mut cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let flags = ["--namespace=shop", "--uid=0e1f-77", "--max-loss=200ms"];
    let child = follow_with(&archive, &cluster, &flags).await;
    for (revision, value) in [(2, "same"), (3, "one")] {
        cluster.client(0).await.put(b"/fig", value.as_bytes()).await.unwrap();
        reaches(&archive, revision).await;
    }
    stop(child).await;
    // The second writer begins before this piece is in the store.
    let (piece, late) = (archive.file(&format!("{0:016x}-{0:016x}", 3)), archive.scratch("late"));
    std::fs::rename(&piece, &late).unwrap();
    cluster.members[0].kill();
    std::fs::remove_dir_all(cluster.members[0].data_dir()).unwrap();
    cluster.members[0].restart();
    let client = cluster.client(0).await;
    until("the new etcd serves", async || client.get(b"/fig").await.ok()).await;
    for value in ["same", "other"] {
        client.put(b"/fig", value.as_bytes()).await.unwrap();
    }
    let child = follow_with(&archive, &cluster, &flags).await;
    reaches(&archive, 3).await;
    stop(child).await;
    std::fs::rename(&late, &piece).unwrap();

    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {}}));
    let _running = site.start(&archive, &[]).await;

    let conflict = eventually("it is reported", async || site.status().await.log?.conflict).await;
    assert!(conflict.contains("different changes up to revision 3"), "{conflict}");
}
