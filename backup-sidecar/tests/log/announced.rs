//! The operator restores etcd while `serve` runs. The configuration file keeps the old cluster ID and endpoint.

use std::time::Duration;

use api::sidecar_protocol::{Announcement, BackupOrder};
use serde_json::json;
use testbed::{cluster::Cluster, programs::Version, until};

use crate::{reading, scene::Scene, sidecar::Site};

async fn id_of(cluster: &Cluster) -> String {
    cluster.client(0).await.status().await.unwrap().cluster_id.to_string()
}

/// Waits until the log fails with a problem that contains these words.
async fn log_fails(site: &Site, words: &str) {
    until(words, async || site.status().await.log?.problem.filter(|it| it.contains(words))).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_the_announced_cluster_is_followed_and_it_gets_one_backup() {
    let mut scene = Scene::new().await;
    let restored = Cluster::start_with(Version::V3_5, 1, &["--unsafe-no-fsync"]).await;
    let url = restored.members[0].place.client_url.clone();
    let site = Site::of(&scene.cluster, &scene.archive, 3600, 5);
    let changes = json!({"maxLoss": "200ms"});
    site.change("policy", json!({"suspend": true, "changeLog": changes}));
    site.change("etcdClusterId", json!(id_of(&scene.cluster).await));
    let running = site.start(&scene.archive, &[]).await;
    until("the log is restorable", async || site.status().await.log?.since).await;
    scene.cluster.members[0].kill();
    let sidecar = site.client();
    let announce = async |id: &str| {
        let announcement =
            Announcement { etcd_cluster_id: id.into(), endpoints: vec![url.clone()] };
        until("it is announced", async || sidecar.announce(&announcement).await.ok()).await;
    };

    // The address leads to a cluster that is not the announced one.
    announce("beef").await;
    log_fails(&site, "these are the backups of etcd cluster beef").await;
    assert_eq!(site.backups().await.len(), 1);

    scene.client = restored.client(0).await;
    scene.put("before the announcement").await;
    let id = id_of(&restored).await;
    let name = format!("{}{id}", BackupOrder::FIRST_OF);
    let order =
        BackupOrder { reason: "on-demand".into(), member: None, etcd_cluster_id: Some(id.clone()) };
    sidecar.order(&name, &order, Duration::ZERO).await.unwrap();
    announce(&id).await;
    let backup =
        until("the order is done", async || sidecar.request(&name).await.ok()??.backup).await;
    assert!(backup.request.unwrap().starts_with("log-"));
    scene.is_protected("after the announcement").await;
    until("the new log is restorable", async || site.status().await.log?.since).await;
    running.stop().await;
    assert_eq!(scene.backups().await.len(), 2);
    assert_eq!(reading::runs(scene.archive.url()).await.len(), 2);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_that_the_log_has_ordered_of_the_lost_cluster_is_not_taken_of_the_new_one() {
    let mut scene = Scene::new().await;
    let site = Site::of(&scene.cluster, &scene.archive, 3600, 5);
    site.change("policy", json!({"suspend": true, "changeLog": {"maxLoss": "200ms"}}));
    site.change("etcdClusterId", json!(id_of(&scene.cluster).await));
    let running = site.start(&scene.archive, &[]).await;
    until("the log is restorable", async || site.status().await.log?.since).await;
    running.stop().await;
    scene.cluster.members[0].kill();
    for backup in scene.backups().await {
        archive::deleting::prune::delete(&scene.store().await, &backup.archive, backup.id)
            .await
            .unwrap();
    }
    let running = site.start(&scene.archive, &[]).await;
    until("the log's backup fails", async || site.status().await.failing).await;

    let restored = Cluster::start_with(Version::V3_5, 1, &["--unsafe-no-fsync"]).await;
    scene.client = restored.client(0).await;
    let url = restored.members[0].place.client_url.clone();
    let announcement =
        Announcement { etcd_cluster_id: id_of(&restored).await, endpoints: vec![url] };
    site.client().announce(&announcement).await.unwrap();
    scene.has_backups(1).await;
    scene.is_protected("after the announcement").await;
    until("the new log is restorable", async || site.status().await.log?.since).await;
    running.stop().await;
    assert_eq!(scene.backups().await.len(), 1);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_cluster_that_serves_before_its_sidecar_starts_gets_one_backup() {
    let scene = Scene::new().await;
    let site = Site::of(&scene.cluster, &scene.archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {}}));
    let running = site.start(&scene.archive, &[]).await;
    until("the log is restorable", async || site.status().await.log?.since).await;
    let reasons: Vec<_> = site.backups().await.into_iter().map(|it| it.reason).collect();
    running.stop().await;
    assert_eq!(reasons, ["on-demand"]);
}
