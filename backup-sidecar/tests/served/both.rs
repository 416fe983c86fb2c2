//! A sidecar with keys and a second store.

use api::sidecar_protocol::{ProtectionReport, SidecarStatus};
use axum::http::Method;
use serde_json::json;
use testbed::{cluster::Cluster, programs::Version, s3::Server, until};

use crate::{
    harness::{Archive, add_key, flip},
    sidecar::Site,
};

fn report(status: &SidecarStatus) -> ProtectionReport {
    status.protection.clone().unwrap_or_default()
}

fn copied(status: &SidecarStatus) -> usize {
    report(status).copy.and_then(|copy| copy.backups).unwrap_or_default().len()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_overwritten_manifest_is_not_served() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (first, far) = (Archive::in_a_folder(), Archive::in_a_folder());
    let site = Site::of(&cluster, &first, 3600, 5);
    let _running = site.start(&first, &["--copy-to", far.url()]).await;
    site.wait("the backup is copied", |status| copied(status) == 1).await;
    let id = site.backups().await.remove(0).id;

    // The sidecar has the manifest in its cache.
    let (file, path) = (first.file("manifest-"), format!("/v1/backups/{id}/manifest"));
    let manifest = std::fs::read(&file).unwrap();
    std::fs::write(&file, "ransom").unwrap();
    assert_eq!(site.get(&path).await.body, manifest);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_the_first_store_lacks_comes_from_the_copy() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let (first, far) = (Archive::in_a_folder(), Archive::in_a_folder());
    let site = Site::of(&cluster, &first, 3600, 5);
    let _running = site.start(&first, &["--copy-to", far.url()]).await;
    site.wait("the backup is copied", |status| copied(status) == 1).await;
    let id = site.backups().await.remove(0).id;
    let file = first.file("manifest-");

    // A drill's word alone marks nothing.
    let blame = async || {
        let path = format!("/v1/backups/{id}/drill?store=first");
        assert_eq!(site.ask(Method::PUT, &path, r#"{"verdict": "damaged"}"#).await.status, 202);
    };
    let has = |prefix: &str| first.has_record(prefix).then_some(());
    blame().await;
    until("the sidecar has read the backup", async || has("verified-")).await;
    assert_eq!(has("damaged-"), None);

    let data = first.file("data.db.gz");
    let whole = std::fs::read(&data).unwrap();
    flip(&data, 300);
    blame().await;
    // The repair from the copy removes the mark, at times before it is seen here.
    let repaired = || std::fs::read(&data).is_ok_and(|now| now == whole).then_some(());
    until("the sidecar has confirmed the damage", async || has("damaged-").or_else(repaired)).await;
    // The sidecar also takes a new backup, which may already be the latest one.
    assert_eq!(site.backups().await.last().unwrap().damaged, None);
    assert_eq!(site.get(&format!("/v1/backups/{id}/data")).await.body, whole);

    // A repair that is still running would write the backup again. It writes the manifest last.
    until("the repair has ended", async || repaired().filter(|()| file.exists())).await;
    std::fs::rename(first.scratch("v1"), first.scratch("gone")).unwrap();
    assert_eq!(site.backups().await.last().unwrap().id, id);
    assert_eq!(site.get(&format!("/v1/backups/{id}/manifest")).await.status, 200);
    assert_eq!(site.get(&format!("/v1/backups/{id}/manifest?store=first")).await.status, 404);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_silent_copy_delays_nothing_and_a_silent_first_store_is_waited_for() {
    let (cluster, mut server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let (bucket, folder) = (Archive::on(&server, "plums").await, Archive::in_a_folder());
    let [near, far] =
        [&folder, &bucket].map(|it| Site::of(&cluster, it, 3600, 5).with_short_store_timeouts());
    let running = far.start(&bucket, &["--copy-to", folder.url()]).await;
    far.wait("the backup is copied", |status| copied(status) == 1).await;
    server.kill();

    // The bucket may hold newer data than the folder.
    assert!(far.get("/v1/backups").await.status >= 500);
    assert_eq!(far.get("/v1/backups?store=copy").await.status, 200);
    running.kill().await;

    let _running = near.start(&bucket, &["--copy-to", bucket.url()]).await;
    cluster.client(0).await.put(b"/fig", b"ripe").await.unwrap();
    assert_eq!(near.get("/v1/backupnow").await.status, 200);
    assert_eq!(near.backups().await.len(), 2);
    let has_problem = |it: &SidecarStatus| report(it).copy.is_some_and(|it| it.problem.is_some());
    let status = near.wait("the copy is reported", has_problem).await;
    assert!(report(&status).copy.unwrap().behind_since.is_some() && status.failing.is_none());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_new_key_gets_a_backup_at_once_and_a_missing_one_is_reported() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let (site, file) = (Site::of(&cluster, &archive, 3600, 5), archive.scratch("key.txt"));
    site.change(
        "policy",
        json!({"backupIntervalInSecond": 3600, "maxBackups": 5, "encryption": {"keySecret": "k"}}),
    );
    let run_until = async |expected: &[(Option<i32>, i64)]| {
        let running = site.start(&archive, &["--key-file", file.to_str().unwrap()]).await;
        let is_so = |it: &SidecarStatus| {
            report(it)
                .keys
                .iter()
                .map(|key| (key.position, key.backups))
                .eq(expected.iter().copied())
        };
        let status = site.wait("the keys are listed", is_so).await;
        running.stop().await;
        report(&status).problem
    };
    add_key(&file);
    let old = std::fs::read_to_string(&file).unwrap();
    assert_eq!(run_until(&[(Some(1), 1)]).await, None);
    add_key(&file);
    assert_eq!(run_until(&[(Some(1), 1), (Some(2), 1)]).await, None);

    let both = std::fs::read_to_string(&file).unwrap();
    let running = site.start(&archive, &["--key-file", file.to_str().unwrap()]).await;
    std::fs::write(&file, &old).unwrap();
    let is_missed =
        |it: &SidecarStatus| report(it).evidence.is_some_and(|it| it.removed_key.is_some());
    site.wait("the running sidecar misses its key in the file", is_missed).await;
    running.stop().await;

    std::fs::write(&file, both.replace(&old, "")).unwrap();
    assert_eq!(run_until(&[(Some(1), 1), (None, 1)]).await.unwrap().reason, "KeyMissing");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn each_time_that_encryption_is_turned_on_or_off_a_backup_is_taken_at_once() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let (site, file) = (Site::of(&cluster, &archive, 3600, 9), archive.scratch("key.txt"));
    add_key(&file);
    for (count, is_encrypted) in [(1, true), (2, false), (3, true), (4, false)] {
        let mut policy = json!({"backupIntervalInSecond": 3600, "maxBackups": 9});
        let mut flags = Vec::new();
        if is_encrypted {
            policy["encryption"] = json!({"keySecret": "k"});
            flags = vec!["--key-file", file.to_str().unwrap()];
        }
        site.change("policy", policy);
        let running = site.start(&archive, &flags).await;
        site.wait("the new setting has a backup", |status| status.backups == count).await;
        running.stop().await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_idle_rehearsal_that_has_written_only_to_the_copy_is_reported() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    cluster.client(0).await.put(b"/fig", b"ripe").await.unwrap();
    let (first, far) = (Archive::in_a_folder(), Archive::in_a_folder());
    let production = Site::of(&cluster, &first, 3600, 5);
    production.change("provenance", json!({"start": {"kind": "empty"}}));
    let _running = production.start(&first, &["--copy-to", far.url()]).await;
    production.wait("the backup is copied", |status| copied(status) == 1).await;

    let rehearsal = Site::of(&cluster, &far, 3600, 5);
    rehearsal.change("cluster", json!({"namespace": "shop", "name": "kv", "uid": "rehearsal"}));
    let source = json!({"uid": "0e1f-77", "revision": 2});
    let start =
        json!({"kind": "restored", "source": source, "firstRevision": 2, "isRollback": false});
    rehearsal.change("provenance", json!({"start": start}));
    let running = rehearsal.start(&far, &[]).await;
    rehearsal.wait("a backup is stored", |status| status.recent_backup.is_some()).await;
    running.stop().await;

    let found = production.get("/v1/other-data").await;
    let mut found: serde_json::Value = serde_json::from_slice(&found.body).unwrap();
    let last = found[0]["lastBackup"].take();
    assert!(last["finished"].is_string() && last["keys"].is_u64(), "{last}");
    assert_eq!(found, json!([{"uid": "rehearsal", "revision": 2, "lastBackup": null}]));
}
