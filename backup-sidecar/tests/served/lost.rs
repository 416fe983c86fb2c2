//! A first store that is emptied or full, with and without a copy.

use std::path::PathBuf;

use api::sidecar_protocol::{BackupRequest, RequestState, SidecarStatus};
use axum::http::Method;
use serde_json::{Value, json};
use testbed::{cluster::Cluster, programs::Version, until};

use crate::{
    harness::{Archive, Run, output},
    sidecar::Site,
};

/// A file system of one megabyte, unmounted at the end.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(folder: PathBuf) -> Self {
        output("mount", &["-t", "tmpfs", "-o", "size=1m", "tmpfs", folder.to_str().unwrap()]);
        Self(folder)
    }

    fn fill(&self) {
        std::fs::write(self.0.join("other"), vec![7; 2 << 20]).unwrap_err();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        output("umount", &["--lazy", self.0.to_str().unwrap()]);
    }
}

fn is_copied(status: &SidecarStatus) -> bool {
    let copy = status.protection.clone().and_then(|report| report.copy);
    copy.and_then(|copy| copy.backups).is_some_and(|backups| !backups.is_empty())
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_change_log_whose_store_is_emptied_gets_a_backup_and_reports_the_loss() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {}}));
    let _running = site.start(&archive, &[]).await;
    let is_settled = |it: &SidecarStatus| {
        it.running.is_none() && it.log.as_ref().is_some_and(|log| log.since.is_some())
    };
    site.wait("the log is restorable", is_settled).await;
    let client = cluster.client(0).await;
    client.put(b"/fig", b"leaf").await.unwrap();
    assert_eq!(site.ask(Method::POST, "/v1/log/flush", "").await.status, 200);

    std::fs::rename(archive.scratch("v1"), archive.scratch("gone")).unwrap();
    // A flush makes the log look for its `run.json` at once.
    assert_eq!(site.ask(Method::POST, "/v1/log/flush", "").await.status, 200);

    let is_replaced = |it: &SidecarStatus| {
        it.protection.clone().and_then(|report| report.lost).is_some_and(|lost| lost.is_replaced)
    };
    site.wait("the loss is reported", is_replaced).await;
    let revision = client.put(b"/fig", b"ripe").await.unwrap();
    until("the latest change can be restored", async || {
        site.ask(Method::POST, "/v1/log/flush", "").await;
        let latest: Value = site.get("/v1/moments/latest").await.json();
        (latest["revision"] == revision && latest["inexact"].is_null()).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_the_backup_of_a_recovery_goes_to_the_copy_when_the_first_store_is_full() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (first, far) = (Archive::in_a_folder(), Archive::in_a_folder());
    let disk = SmallDisk::mount(first.scratch(""));
    let site = Site::of(&cluster, &first, 3600, 5);
    let running = site.start(&first, &["--copy-to", far.url()]).await;
    site.wait("the backup is copied", is_copied).await;
    let revision = cluster.client(0).await.put(b"/fig", b"leaf").await.unwrap();
    disk.fill();

    assert_eq!(site.get("/v1/backupnow").await.status, 500);
    let order = r#"{"reason": "before-recovery"}"#;
    let saved: BackupRequest = site.ask(Method::PUT, "/v1/requests/u?wait=30s", order).await.json();

    assert_eq!(saved.state, RequestState::Stored, "{saved:?}");
    let saved = saved.backup.unwrap();
    assert!(saved.revision == revision && saved.location.starts_with(far.url()), "{saved:?}");
    assert_eq!(site.backups().await[0], saved);
    assert_eq!(site.get("/v1/backup").await.status, 200);
    assert_eq!(site.status().await.failing.unwrap().reason, "Full");
    running.kill().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_default_log_gives_way_on_a_volume_that_just_fits_five_backups() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let _disk = SmallDisk::mount(archive.scratch(""));
    let resize = |bytes: u64| {
        let options = format!("remount,size={bytes}");
        output("mount", &["-o", &options, archive.scratch("").to_str().unwrap()]);
    };
    resize(64 << 20);
    let client = cluster.client(0).await;
    for number in 0..64 {
        let noise: Vec<_> = std::iter::repeat_with(|| fastrand::u8(..)).take(16 << 10).collect();
        client.put(format!("/noise/{number}").as_bytes(), &noise).await.unwrap();
    }
    // A backup also has the free pages, and each write leaves one with a copy of the last page. The backups are of one
    // size only if no such page has noise.
    for _ in 0..8 {
        client.put(b"/padding", &[0; 4096]).await.unwrap();
    }
    cluster.etcdctl("defrag");
    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600}));
    site.change("hasDefaults", json!(true));
    let running = site.start(&archive, &[]).await;
    let is_logging = |it: &SidecarStatus| it.log.as_ref().is_some_and(|log| log.since.is_some());
    site.wait("the log is restorable", is_logging).await;
    let back_up = async || {
        client.put(b"/fig", b"leaf").await.unwrap();
        site.ask(Method::POST, "/v1/log/flush", "").await;
        assert_eq!(site.get("/v1/backupnow").await.status, 200);
        site.wait("retention has run", |it| it.backups <= 5).await
    };

    let one_backup = site.backups().await[0].stored_size;
    resize(6 * one_backup + one_backup / 5);
    for _ in 0..8 {
        back_up().await;
    }

    let status = back_up().await;
    assert_eq!((status.backups, &status.log, &status.failing), (5, &None, &None));
    assert!(status.protection.unwrap().evidence.unwrap().is_log_paused);
    resize(64 << 20);
    assert_eq!(site.get("/v1/backupnow").await.status, 200);
    site.wait("the log has resumed", is_logging).await;
    let revision = client.put(b"/fig", b"ripe").await.unwrap();
    until("the latest change can be restored", async || {
        site.ask(Method::POST, "/v1/log/flush", "").await;
        let latest: Value = site.get("/v1/moments/latest").await.json();
        (latest["revision"] == revision && latest["inexact"].is_null()).then_some(())
    })
    .await;
    running.stop().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn commands_in_the_pod_and_the_count_of_earlier_backups_include_the_copy() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (first, far) = (Archive::in_a_folder(), Archive::in_a_folder());
    cluster.client(0).await.put(b"/fig", b"leaf").await.unwrap();
    far.take_as("kv", &cluster, &["--namespace", "shop", "--uid", "earlier"]).await;
    let get = async |copy: &str, more: &[&str]| {
        let mut command = first.command(&[&["get", "/fig", "--uid", "earlier"], more].concat());
        Run::of(command.env("ETCD_BACKUP_COPY", copy).spawn().unwrap()).await
    };

    assert!(get(far.url(), &[]).await.stdout.contains("leaf"));
    assert_eq!(get("", &[]).await.code, Some(1));
    let other = Archive::in_a_folder();
    assert_eq!(get(far.url(), &["--store", other.url()]).await.code, Some(1));

    let site = Site::of(&cluster, &first, 3600, 5);
    let _running = site.start(&first, &["--copy-to", far.url()]).await;
    site.wait("the copy is counted", |status| status.earlier_backups == 1).await;
}
