//! Backups that are proven by drills, encrypted, and kept in two stores.

use anyhow::{Context, Result, ensure};
use api::resources::status::ClusterStatus;
use serde_json::json;
use tests::keys::same;
use tests::scenario::protected::{FAR, Protection, age, drill};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, until};

use crate::data::{all_keys, backup_now, fill, in_a_bucket, is_logged, lose, on_a_volume};
use crate::name_clash::wait_for_event;
use crate::recovery::recovered;

#[tokio::test]
async fn drills_prove_both_stores_and_the_copy_alone_brings_everything_back() -> Result<()> {
    in_a_bucket("protected", async |sandbox, store| {
        Box::pin(all_three(sandbox, store, "3.6.16")).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_same_holds_for_etcd_3_5_with_backups_on_a_volume() -> Result<()> {
    on_a_volume("protected-35", async |sandbox, store| {
        Box::pin(all_three(sandbox, store, "3.5.35")).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_same_holds_for_etcd_3_7() -> Result<()> {
    in_a_bucket("protected-37", async |sandbox, store| {
        Box::pin(all_three(sandbox, store, "3.7.3")).await
    })
    .await
}

/// With TLS and passwords.
async fn all_three(sandbox: &Sandbox, store: &BackupStore, version: &str) -> Result<()> {
    let protection = Protection::start(sandbox, store).await?;
    let backup = store.policy(&protection.fields()?);
    let spec = json!({"size": 1, "version": version, "TLS": {"auto": {}}, "auth": {"enabled": true}, "backup": backup});
    let cluster = sandbox.cluster("kv", spec).await?;
    cluster.ready(1).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    tests::keys::fill(&cluster.client().await?, "fill/").await?;
    protection.put_and_copy(sandbox, &cluster, "last").await?;
    let before = all_keys(&cluster).await?;

    let status = drill(sandbox, &cluster, "first", 2).await?;

    let count = before.len().try_into().ok();
    ensure!(
        status.drills.iter().all(|row| (row.keys, row.compared) == (count, count)),
        "{:?}",
        status.drills
    );
    let row = sandbox.kubectl(&["get", "etcd", "kv", "--no-headers"], "").await?;
    ensure!(row.split_whitespace().count() == 9, "PROVEN or RESTORE is empty: {row}");
    until("a Backup that is proven and in both stores", TIMEOUT, async || {
        let path = r#"jsonpath={.items[?(@.status.phase=="Proven")].status.stores}"#;
        let stores = sandbox.kubectl(&["get", "etcdbackup", "-o", path], "").await?;
        Ok(Poll::ready_if(stores.contains(r#"["first","copy"]"#), || stores.clone()))
    })
    .await?;
    let files = protection.copied(sandbox, &cluster).await?;
    ensure!(files.iter().all(|file| file.rsplit('.').next() != Some("gz")), "{files:?}");

    protection.lose_all_but_the_copy(sandbox, &cluster).await?;
    recovered(sandbox, &cluster, 1).await?;
    same(&before, &all_keys(&cluster).await?)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_copy_and_the_escrow_key_are_enough_in_another_namespace() -> Result<()> {
    in_a_bucket("escrow", async |sandbox, store| {
        let protection = Protection::start(sandbox, store).await?;
        let cluster = sandbox.cluster("kv", store.spec(&protection.fields()?)).await?;
        cluster.ready(1).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        fill(sandbox, &cluster).await?;
        protection.put_and_copy(sandbox, &cluster, "last").await?;
        let (before, server) = (all_keys(&cluster).await?, protection.server()?);
        let files = protection.copied(sandbox, &cluster).await?;
        let escrowed = files.iter().find(|file| file.ends_with("/key.age")).context("no key.age")?;
        let folder = tempfile::tempdir()?;
        let [offline, file] = ["offline.txt", "key.age"].map(|name| folder.path().join(name));
        std::fs::write(&offline, &protection.escrow)?;
        std::fs::write(&file, server.read_in(FAR, escrowed).await?)?;
        let keys = age("age", &["-d".as_ref(), "-i".as_ref(), &offline, &file]).await?;

        Box::pin(Sandbox::run("escrow-new", async |new| {
            server.write_credentials(&new.api(), testbed::s3::SECRET_KEY).await?;
            new.kubectl(&["create", "secret", "generic", "old-key", "--from-file=key.txt=/dev/stdin"], &keys).await?;
            let location = json!({"s3": server.policy_for(FAR).get("s3"), "namespace": sandbox.namespace(), "clusterName": "kv"});
            let restore = json!({"location": location, "keySecret": "old-key"});
            let backup = BackupStore::Volume.policy(&json!({}));
            let spec = json!({"size": 1, "backup": backup, "restore": restore});
            let restored = new.cluster("kv", spec).await?;
            restored.ready(1).await?;
            same(&before, &all_keys(&restored).await?)
        }))
        .await
    })
    .await
}

async fn reason(cluster: &TestCluster, type_: &str, reason: &str) -> Result<String> {
    Ok(cluster.condition_that(reason, |it| it.type_ == type_ && it.reason == reason).await?.message)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_recovery_waits_for_a_missing_key_and_restores_nothing_older() -> Result<()> {
    on_a_volume("key-missing", async |sandbox, store| {
        let put_keys = async |keys: &str| {
            let secret = json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "own"}, "stringData": {"key.txt": keys}
            });
            sandbox.kubectl(&["apply", "-f", "-"], &secret.to_string()).await
        };
        let keys_in_use = |status: &ClusterStatus| {
            let keys = status.backup_service_status.iter().flat_map(|it| &it.keys);
            keys.filter(|key| key.backups > 0).count()
        };
        let has_keys = |count| move |it: &ClusterStatus| keys_in_use(it) == count;
        let (old, new) = (age("age-keygen", &[]).await?, age("age-keygen", &[]).await?);
        let cluster = sandbox.cluster("kv", store.spec(&json!({"encryption": {"keySecret": "own"}}))).await?;
        reason(&cluster, "BackupHealthy", "KeyMissing").await?;
        put_keys(&old).await?;
        cluster.until("a backup with the first key", TIMEOUT, has_keys(1)).await?;
        fill(sandbox, &cluster).await?;
        let before = all_keys(&cluster).await?;
        put_keys(&format!("{old}\n{new}")).await?;
        // The operator reads Secrets again every five minutes, and after a change of the spec.
        cluster.change(json!({"backup": {"maxBackups": 9}})).await?;
        cluster.until("a backup with the second key", TIMEOUT, has_keys(2)).await?;

        cluster.change(json!({"backup": {"suspend": true}})).await?;
        put_keys(&old).await?;
        cluster.change(json!({"backup": {"encryption": {"keySecret": "own"}, "maxBackups": 8}})).await?;
        lose(sandbox, &cluster, &cluster.ready(1).await?.pods).await?;
        let is_waiting = |it: &ClusterStatus| it.message.as_ref().is_some_and(|it| it.contains("it needs the key"));
        cluster.until("the recovery waits for the key", TIMEOUT, is_waiting).await?;

        put_keys(&format!("{old}\n{new}")).await?;
        recovered(sandbox, &cluster, 1).await?;
        same(&before, &all_keys(&cluster).await?)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_drill_runs_although_the_quota_has_no_room_for_another_member() -> Result<()> {
    on_a_volume("drill-quota", async |sandbox, store| {
        // About 1Gi is left beside the member and the sidecar.
        sandbox
            .kubectl(&["create", "quota", "memory", "--hard=requests.memory=3648Mi"], "")
            .await?;
        let pod = json!({"resources": {"requests": {"memory": "2560Mi"}}});
        let spec = json!({"size": 1, "pod": pod, "backup": store.policy(&json!({"drill": {}}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        drill(sandbox, &cluster, "small", 1).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_drill_marks_damage_but_nothing_for_its_own_failures() -> Result<()> {
    on_a_volume("drills", async |sandbox, store| {
        let cluster = sandbox.cluster("kv", store.spec(&json!({"drill": {}}))).await?;
        cluster.ready(1).await?;
        fill(sandbox, &cluster).await?;
        let id =
            backup_now(sandbox, "filled").await?.status.and_then(|it| it.id).context("no ID")?;
        drill(sandbox, &cluster, "good", 1).await?;
        let marks = async || {
            let files = store.archive(sandbox, &cluster).await?.into_iter();
            anyhow::Ok(files.filter(|file| file.contains("/damaged-")).count())
        };

        sandbox.kubectl(&["create", "quota", "full", "--hard=pods=2"], "").await?;
        let refused =
            drill(sandbox, &cluster, "refused", 1).await.err().context("the drill ran")?;
        ensure!(format!("{refused:#}").contains("Undecided"), "{refused:#}");
        reason(&cluster, "RestoreProven", "Proven").await?;
        ensure!(marks().await? == 0, "a backup is marked");
        sandbox.kubectl(&["delete", "quota", "full"], "").await?;

        store.flip_bits(sandbox, &cluster, |folder| id.ends_with(folder)).await?;
        drop(drill(sandbox, &cluster, "damaged", 1).await);
        wait_for_event(sandbox, "DrillFailed", &id).await?;
        let is_proven_again = |it: &ClusterStatus| {
            it.drills.iter().any(|row| row.result == "Proven" && row.backup > Some(id.clone()))
        };
        cluster.until("a fresh backup is proven", TIMEOUT, is_proven_again).await?;
        ensure!(marks().await? == 1, "the damaged backup is not marked");
        Ok(())
    })
    .await
}
