//! The other kinds of restore.

use anyhow::{Context, Result, ensure};
use api::resources::EtcdRestorePhase::Failed;
use serde_json::{Value, json};
use tests::localkube::patroni::Release;
use tests::scenario::in_place::{ends, restore, start};
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, until};

use super::failover::Failover;
use super::pair::{LEADER, Pair};
use crate::data::{delete_and_wait, is_logged, on_a_volume};

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_newest_patroni_accepts_the_lower_raft_term_after_run() -> Result<()> {
    let mut failover = Box::pin(Failover::record(Release::Newest, 3)).await?;
    Box::pin(failover.restore_with_run()).await?;
    Box::pin(failover.pair.judge()).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_primary_stays_after_fetch_and_etcdutl() -> Result<()> {
    let mut failover = Box::pin(Failover::record(Release::Newest, 3)).await?;
    let fetch = ["fetch", &failover.before, "--skip-leased", "--output=kv.db"];
    failover.sidecar(&fetch).await?;
    let mut etcdutl = failover.command("etcdutl")?;
    etcdutl.args(["snapshot", "restore", "kv.db", "--initial-cluster-token=restored"]);
    failover.restore(&mut etcdutl).await?;
    Box::pin(failover.pair.judge()).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_primary_stays_after_a_snapshot_file_is_restored() -> Result<()> {
    let mut failover = Box::pin(Failover::record(Release::Debian, 0)).await?;
    failover.sidecar(&["fetch", &failover.before, "--skip-leased=false", "--output=kv.db"]).await?;
    let mut run = failover.command("etcd-restore-init")?;
    failover.restore(run.args(["run", "--from=kv.db", "--skip-leased"])).await?;
    Box::pin(failover.pair.judge()).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_primary_stays_after_put_back() -> Result<()> {
    let mut failover = Box::pin(Failover::record(Release::Debian, 0)).await?;
    let put_back = ["put-back", &failover.before, "--prefix=/service/", "--yes"];
    // It exits with 1 if Patroni writes its status at the same moment.
    until("put-back succeeds", TIMEOUT, async || {
        failover.sidecar(&put_back).await.map(Poll::Ready)
    })
    .await?;
    Box::pin(failover.pair.judge()).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_restore_in_place_names_the_leader_key_and_the_primary_stays() -> Result<()> {
    on_a_volume("patroni", async |sandbox, store| {
        let backup = store.policy(&json!({"changeLog": {}}));
        let (_, mut pair) = Box::pin(pair_on_a_cluster(sandbox, &backup)).await?;
        let revision = pair.fail_over().await?;
        start(sandbox, "unasked", json!({"target": {"revision": revision}})).await?;
        let message = ends(sandbox, "unasked", Failed).await?.message.unwrap_or_default();
        ensure!(message.contains(LEADER) && message.contains("skipLeased"), "{message}");
        restore(sandbox, "back", json!({"target": {"revision": revision}, "skipLeased": true}))
            .await?;
        Box::pin(pair.judge()).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_recreated_cluster_names_the_leader_key_and_the_primary_returns() -> Result<()> {
    on_a_volume("patroni-new", async |sandbox, store| {
        let backup = store.policy(&json!({"changeLog": {}}));
        let (cluster, mut pair) = Box::pin(pair_on_a_cluster(sandbox, &backup)).await?;
        let revision = pair.fail_over().await?;
        delete_and_wait(sandbox, &cluster).await?;
        let restore = json!({"backupClusterName": "kv", "target": {"revision": revision}});
        let cluster =
            sandbox.cluster("kv", json!({"size": 1, "backup": backup, "restore": restore})).await?;
        cluster.ready(1).await?;
        Box::pin(follow_the_message(&cluster, &mut pair)).await
    })
    .await
}

async fn pair_on_a_cluster(sandbox: &Sandbox, backup: &Value) -> Result<(TestCluster, Pair)> {
    let cluster = sandbox.cluster("kv", json!({"size": 1, "backup": backup})).await?;
    cluster.ready(1).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    let url = format!("http://kv-client.{}.svc:2379", sandbox.namespace());
    Ok((cluster, Box::pin(Pair::start(Release::Debian, &url, 30)).await?))
}

/// The manual says to keep the former holder stopped until its lease has expired.
async fn follow_the_message(cluster: &TestCluster, pair: &mut Pair) -> Result<()> {
    let message =
        cluster.status().await?.last_restore.and_then(|it| it.message).context("no message")?;
    ensure!(message.contains(LEADER) && !message.contains("--skip-leased"), "{message}");
    until("the restored lease expires", TIMEOUT, async || {
        let leader = pair.wait_for_leader().await?;
        Ok(Poll::ready_if(leader != "deposed", || leader.clone()))
    })
    .await?;
    Box::pin(pair.judge()).await
}
