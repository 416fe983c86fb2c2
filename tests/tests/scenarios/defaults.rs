//! A Cluster with nothing but a size and a store.

use anyhow::{Context, Result, ensure};
use etcd::KeyValue;
use serde_json::{Value, json};
use tests::scenario::{Bucket, Sandbox, TIMEOUT, TestCluster};

use crate::data::{all_keys, delete_and_wait, is_logged, kill_all};
use crate::recreate::quiet_second;

#[tokio::test]
async fn the_short_manifest_is_safe_and_one_answer_brings_its_data_back() -> Result<()> {
    Sandbox::run("defaults", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let spec = json!({"size": 1, "backup": {"s3": bucket.policy().get("s3")}});
        let first = sandbox.feature("safe defaults", first_installation(sandbox, &spec)).await?;
        sandbox.feature("a deleted Cluster", applied_again(sandbox, &first, &spec)).await?;
        let step = plain_source(sandbox, &spec);
        sandbox.feature("TLS of the source, and a missed target", step).await
    })
    .await
}

async fn first_installation(sandbox: &Sandbox, spec: &Value) -> Result<TestCluster> {
    let cluster = sandbox.cluster_with_defaults("kv", spec.clone()).await?;
    let ready = sandbox.never_stalled(cluster.ready(1)).await?;
    let size = ["get", "pvc", "-o=jsonpath={.items[*].spec.resources.requests.storage}"];
    ensure!(sandbox.kubectl(&size, "").await? == "10Gi");
    let stranger =
        async { anyhow::Ok(cluster.without_tls(None).client().await?.get_prefix(b"").await?) };
    ensure!(Box::pin(stranger).await.is_err(), "a client without a certificate is served");
    cluster.until("changes are stored", TIMEOUT, is_logged).await?;
    let keys = Box::pin(write(&cluster, "first")).await?;
    kill_all(&cluster, &ready.pods).await?;
    has(&cluster, &keys).await?;
    ensure!(cluster.status().await?.recoveries == 0, "the volume was not used");
    Ok(cluster)
}

async fn applied_again(sandbox: &Sandbox, first: &TestCluster, spec: &Value) -> Result<()> {
    let keys = Box::pin(write(first, "last")).await?;
    delete_and_wait(sandbox, first).await?;
    let second = sandbox.cluster_with_defaults("kv", spec.clone()).await?;
    answer_once(sandbox, &second, first).await?;
    has(&second, &keys).await?;
    delete_and_wait(sandbox, &second).await
}

/// The first cluster has what a short manifest meant up to 0.1.2.
async fn plain_source(sandbox: &Sandbox, spec: &Value) -> Result<()> {
    let old = sandbox.cluster("old", spec.clone()).await?;
    let keys = Box::pin(write(&old, "early")).await?;
    sandbox.plugin(&["backup", "old"]).await?;
    old.client().await?.put(b"between", b"two backups").await?;
    let missed = quiet_second().await?.to_string();
    Box::pin(write(&old, "late")).await?;
    delete_and_wait(sandbox, &old).await?;

    let restore = json!({"backupClusterName": "old", "target": {"time": missed}});
    let earlier = json!({"size": 1, "backup": spec.get("backup"), "restore": restore});
    let copy = sandbox.cluster_with_defaults("copy", earlier).await?;
    sandbox.offers(&copy, "accept-revision").await?;
    ensure!(copy.pods().await?.is_empty(), "a member was started");
    sandbox.resolve(&copy, "accept-revision").await?;
    has(&copy.without_tls(None), &keys).await
}

async fn answer_once(sandbox: &Sandbox, new: &TestCluster, old: &TestCluster) -> Result<()> {
    let choice = format!("restore-from-{}", old.uid.get(..8).context("the UID is short")?);
    sandbox.offers(new, &choice).await?;
    ensure!(new.pods().await?.is_empty(), "a member was started");
    sandbox.resolve(new, &choice).await
}

/// Adds a key, and returns all keys.
async fn write(cluster: &TestCluster, key: &str) -> Result<Vec<KeyValue>> {
    Box::pin(cluster.ready(1)).await?;
    Box::pin(cluster.client()).await?.put(key.as_bytes(), b"value").await?;
    Box::pin(all_keys(cluster)).await
}

async fn has(cluster: &TestCluster, keys: &[KeyValue]) -> Result<()> {
    cluster.ready(1).await?;
    let found = all_keys(cluster).await?;
    ensure!(found == keys, "{found:?} instead of {keys:?}");
    Ok(())
}
