//! Which changes of the spec cause a backup of an idle etcd.

use serde_json::{Value, json};
use testbed::{cluster::Cluster, programs::Version};

use crate::{
    harness::{Archive, add_key},
    sidecar::Site,
};

fn spec(class: &str, size: &str, has_tls: bool) -> Value {
    let claim = json!({"storageClassName": class, "resources": {"requests": {"storage": size}}});
    let mut spec = json!({"size": 3, "storage": {"volumeClaimTemplate": {"spec": claim}}});
    if has_tls {
        spec["TLS"] = json!({"auto": {}, "plainClients": "Allow"});
    }
    spec
}

async fn change_class_and_tls_and_resize(archive: &Archive) {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let site = Site::of(&cluster, archive, 3600, 9);
    site.change("spec", spec("slow", "1Gi", false));
    let running = site.start(archive, &[]).await;
    site.wait("the first backup", |status| status.backups == 1).await;
    site.change("spec", spec("fast", "1Gi", false));
    site.wait("a backup with the new class", |status| status.backups == 2).await;
    site.change("spec", spec("fast", "1Gi", true));
    site.wait("a backup with TLS", |status| status.backups == 3).await;
    site.wait("the difference has ended", |status| {
        let evidence = status.protection.as_ref().and_then(|it| it.evidence.as_ref());
        evidence.is_some_and(|it| it.settings_changed.is_none())
    })
    .await;
    running.stop().await;

    // Scheduled backups compare the spec in the same way, and the status shows when they have done so.
    let mut resized = spec("fast", "2Gi", true);
    resized["size"] = json!(5);
    site.change("spec", resized);
    site.change("policy", json!({"backupIntervalInSecond": 1, "maxBackups": 9}));
    let _running = site.start(archive, &[]).await;
    for _ in 0..2 {
        let before = site.status().await.last_success;
        site.wait("another check", |status| status.last_success > before).await;
    }
    assert_eq!(site.backups().await.len(), 3);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn another_class_or_tls_causes_one_backup_and_a_resize_none() {
    change_class_and_tls_and_resize(&Archive::in_a_folder()).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn without_a_change_log_changed_users_get_backups_that_displace_no_other() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let site = Site::of(&cluster, &archive, 3600, 1);
    site.change("spec", json!({"size": 1}));
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        cluster.etcdctl(line);
    }
    let _running = site.start(&archive, &["--user", "root:secret"]).await;
    let stored = async |prefix: &str| {
        let is_newest = |all: &[_]| matches!(all, [api::sidecar_protocol::StoredBackup { request: Some(id), .. }, _] if id.starts_with(prefix));
        testbed::until(prefix, async || Some(site.backups().await).filter(|all| is_newest(all)))
            .await
    };
    site.wait("the first backup", |status| status.backups == 1).await;
    let first = site.backups().await.remove(0).id;
    cluster.etcdctl("--user root:secret user add fig:leaf");
    assert_eq!(stored("log-users-").await[1].id, first);
    site.change("spec", json!({"size": 1, "auth": {"users": [{"name": "blue"}]}}));
    assert_eq!(stored("users-").await[1].id, first);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_attached_spec_of_an_encrypted_backup_is_compared_too() {
    let mut archive = Archive::in_a_folder();
    let key = archive.scratch("key.txt");
    add_key(&key);
    archive.use_keys(Some(&key));
    change_class_and_tls_and_resize(&archive).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn settings_that_no_backup_has_keep_their_age_through_a_restart() {
    let (mut cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let site = Site::of(&cluster, &archive, 3600, 9);
    site.change("spec", spec("slow", "1Gi", false));
    let running = site.start(&archive, &[]).await;
    site.wait("the first backup", |status| status.backups == 1).await;
    cluster.members[0].kill();
    site.change("spec", spec("slow", "1Gi", true));
    let since = async || site.status().await.protection?.evidence?.settings_changed;
    let first = testbed::until("the change is noticed", since).await;
    running.kill().await;
    let _running = site.start(&archive, &[]).await;
    assert!(testbed::until("it is noticed again", since).await <= first);
}
