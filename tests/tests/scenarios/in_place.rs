//! An `EtcdRestore` rolls a running cluster back, and can be undone.

mod closed_way;
mod kubernetes;
pub(crate) mod locks;
pub(crate) mod refused;

use anyhow::{Context, Result, ensure};
use api::resources::Backup;
use api::resources::EtcdRestorePhase::{Failed, Succeeded};
use serde_json::json;
use tests::keys::same;
use tests::scenario::in_place::{ends, restore, start};
use tests::scenario::protected::Protection;
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, request, until};
use tests::writer::{Writer, check};

use crate::data::{
    all_keys, backup_now, backup_of, fill, is_logged, restore_server_is_gone, unaided_in_a_bucket,
};
use crate::storage::storage;

/// The UIDs of the objects that clients depend on.
async fn surroundings(sandbox: &Sandbox) -> Result<String> {
    let objects = ["service/kv-client", "secret/kv-client-tls", "secret/kv-connection"];
    let fields = "-o=jsonpath={.items[*].metadata.uid} {.items[*].spec.clusterIP} {.items[*].data}";
    sandbox.kubectl(&[&["get", fields], &objects[..]].concat(), "").await
}

pub(crate) async fn has_passwords(cluster: &TestCluster) -> Result<()> {
    until("authentication", TIMEOUT, async || {
        let state = Box::pin(cluster.client()).await?.auth_state().await?;
        Ok(Poll::ready_if(state.is_enabled, || "it is off".into()))
    })
    .await
}

#[tokio::test]
async fn a_protected_cluster_is_rolled_back_and_that_is_undone_without_losing_a_write() -> Result<()>
{
    unaided_in_a_bucket("in-place", async |sandbox, store| {
        let protection = Protection::start(sandbox, store).await?;
        let mut fields = protection.fields()?;
        fields.as_object_mut().context("fields")?.remove("drill");
        let spec = json!({
            "size": 3, "TLS": {"auto": {}}, "auth": {"enabled": true}, "storage": storage("1Gi"),
            "backup": store.policy(&fields),
        });
        let cluster = sandbox.cluster("kv", spec).await?.as_root();
        cluster.ready(3).await?;
        has_passwords(&cluster).await?;
        backup_now(sandbox, "with-passwords").await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        let rolling_back = async {
            let client = Box::pin(cluster.client()).await?;
            tests::keys::fill(&client, "shop/").await?;
            let revision = client.put(b"shop/last", b"good").await?;
            let (good, objects) = (all_keys(&cluster).await?, surroundings(sandbox).await?);
            client.put(b"shop/last", b"a mistake").await?;
            let mut writer = Writer::start(cluster.clone());
            writer.wait_for_puts(10, TIMEOUT).await?;

            start(sandbox, "back", json!({"target": {"revision": revision}})).await?;
            let is_stored = |it: &api::resources::status::ClusterStatus| {
                it.in_place_restores.iter().any(|it| it.undo.is_some())
            };
            cluster.until("the present data is stored", TIMEOUT, is_stored).await?;
            writer.halt().await?;
            let acknowledged = writer.stats().acknowledged;
            let undo = ends(sandbox, "back", Succeeded).await?.undo_backup.context("no undo")?;
            same(&good, &all_keys(&cluster).await?)?;
            has_passwords(&cluster).await?;
            let saved =
                request(sandbox.api::<Backup>().get(&undo)).await?.status.unwrap_or_default();
            ensure!(saved.kept && saved.reason.as_deref() == Some("before-restore"), "{saved:?}");
            let raised = Box::pin(cluster.client()).await?.put(b"shop/after", b"1").await?;
            ensure!(Some(raised) > saved.revision, "revision {raised} was used before");

            restore(sandbox, "undo", json!({"backup": undo})).await?;
            cluster.ready(3).await?;
            Box::pin(check(&cluster, acknowledged)).await?;
            let keys = all_keys(&cluster).await?;
            ensure!(
                keys.iter().any(|it| it.value == b"a mistake")
                    && keys.iter().all(|it| it.key != b"shop/after")
            );
            ensure!(surroundings(sandbox).await? == objects, "a Service or a Secret has changed");
            Ok(())
        };
        sandbox.feature("a restore in place and its undo", rolling_back).await?;

        let choosing = async {
            let at = Box::pin(locks::a_moved_lock_is_refused(sandbox, &cluster)).await?;
            Box::pin(locks::it_is_left_out_on_request(sandbox, &cluster, &at)).await
        };
        sandbox.feature("a lock that has changed hands", choosing).await
    })
    .await
}

/// The operator cannot log in to the data of another cluster, which shows only when its etcd runs.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_restore_that_fails_after_the_members_have_stopped_returns_to_the_data_from_before()
-> Result<()> {
    Sandbox::run("in-place-back", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({}));
        let other = sandbox
            .cluster("other", json!({"size": 1, "auth": {"enabled": true}, "backup": backup}))
            .await?;
        let cluster = sandbox
            .cluster("kv", json!({"size": 3, "storage": storage("1Gi"), "backup": backup}))
            .await?;
        cluster.ready(3).await?;
        fill(sandbox, &cluster).await?;
        other.condition_that("authentication", |it| it.reason == "AuthEnabled").await?;
        backup_of(sandbox, "other", "locked", &json!({})).await?;
        let writer = cluster.writer();
        writer.wait_for_puts(10).await?;

        start(sandbox, "foreign", json!({"backup": "locked"})).await?;
        let message = ends(sandbox, "foreign", Failed).await?.message.unwrap_or_default();
        ensure!(message.contains("needs a login"), "{message}");
        cluster.ready(3).await?;
        writer.finish().await?;
        restore_server_is_gone(sandbox, "kv", TIMEOUT).await
    })
    .await
}
