//! Several recoveries at once do not wait for each other.

use anyhow::{Result, bail, ensure};
use api::resources::status::{ClusterStatus, Phase};
use etcd::KeyValue;
use serde_json::json;
use tests::scenario::{BackupStore, Sandbox, TIMEOUT, TestCluster};

use super::{recovered, wait_for_plan};
use crate::data::{backup_of, filled_in, keys, kill_all, same_keys};

/// One cluster recovers by itself, one after an approval, and one has a store that does not answer.
#[tokio::test]
#[ignore = "runs with --all"]
async fn while_one_store_does_not_answer_the_others_that_lost_everything_are_back() -> Result<()> {
    Sandbox::run("many", async |sandbox| {
        let (store, mut dead) =
            (BackupStore::bucket(sandbox).await?, BackupStore::bucket(sandbox).await?);
        let (plain, manual, hanging) = tokio::try_join!(
            Box::pin(stored(sandbox, "plain", &store)),
            Box::pin(stored(sandbox, "manual", &store)),
            Box::pin(stored(sandbox, "hanging", &dead)),
        )?;
        manual.0.change(json!({"recovery": {"quorumLoss": "Manual"}})).await?;
        let BackupStore::Bucket(bucket) = &mut dead else { bail!("no bucket") };
        bucket.server().signal("STOP");
        sandbox.say("one store hangs, and all three lose everything");
        for (cluster, _) in [&plain, &manual, &hanging] {
            kill_all(cluster, &cluster.pods().await?).await?;
        }
        is_back(sandbox, &plain).await?;
        wait_for_plan(sandbox, &manual.0).await?;
        sandbox.resolve(&manual.0, "recover").await?;
        is_back(sandbox, &manual).await?;

        let waits = |status: &ClusterStatus| {
            let message = status.message.as_deref().unwrap_or_default();
            status.phase == Some(Phase::QuorumLost) && message.contains("backup sidecar answers")
        };
        let waiting = hanging.0.until("it says what it waits for", TIMEOUT, waits).await?;
        sandbox.say(waiting.message.as_deref().unwrap_or_default());
        ensure!(
            waiting.last_restore.is_none(),
            "the cluster was restored although its store hangs: {waiting:?}"
        );
        bucket.server().signal("CONT");
        sandbox.say("the store goes on");
        is_back(sandbox, &hanging).await
    })
    .await
}

/// Creates a cluster with one member and a backup, and returns it with its keys.
async fn stored(
    sandbox: &Sandbox,
    name: &str,
    store: &BackupStore,
) -> Result<(TestCluster, Vec<KeyValue>)> {
    let cluster = filled_in(sandbox, name, 1, store).await?;
    backup_of(sandbox, name, &format!("{name}-last"), &json!({})).await?;
    let before = keys(&cluster).await?;
    Ok((cluster, before))
}

async fn is_back(
    sandbox: &Sandbox,
    (cluster, before): &(TestCluster, Vec<KeyValue>),
) -> Result<()> {
    recovered(sandbox, cluster, 1).await?;
    same_keys(cluster, before).await
}
