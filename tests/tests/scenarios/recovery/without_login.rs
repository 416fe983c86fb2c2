//! Passwords without TLS: a login needs a quorum, so the survivor cannot be backed up.

use anyhow::{Result, ensure};
use etcd::User;
use serde_json::json;
use tests::scenario::data::{backup_now, is_logged, lose};
use tests::scenario::{BackupStore, Sandbox, TIMEOUT, TestCluster};

use crate::auth::has_three;

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_store_replaces_a_survivor_at_once_if_it_has_everything_and_else_after_one_answer()
-> Result<()> {
    Sandbox::run("no-login", async |sandbox| {
        sandbox.put_user("root", "root", "plum").await?;
        let backup = BackupStore::Volume.policy(&json!({"changeLog": {}}));
        let auth = json!({"enabled": true, "rootSecret": "root"});
        let cluster =
            sandbox.cluster("kv", json!({"size": 3, "auth": auth, "backup": backup})).await?;
        let cluster = cluster.without_tls(Some(User::new("root", "plum")));
        cluster.until("changes are logged", TIMEOUT, |it| has_three(it) && is_logged(it)).await?;
        backup_now(sandbox, "users").await?;
        cluster.client().await?.put(b"logged", b"1").await?;
        lose_two(sandbox, &cluster).await?;
        has_recovered(&cluster, 1).await?;

        // Without a change log, no backup follows a change of the users.
        cluster.change(json!({"backup": {"changeLog": {"enabled": false}}})).await?;
        cluster.until("no changes are logged", TIMEOUT, |it| !is_logged(it)).await?;
        sandbox.kubectl(&["rollout", "status", "deployment/kv-backup-sidecar"], "").await?;
        backup_now(sandbox, "keys").await?;
        cluster.client().await?.set_user(&User::new("till", "quince")).await?;
        lose_two(sandbox, &cluster).await?;
        sandbox.offers(&cluster, "recover").await?;
        let status = cluster.status().await?;
        let asked = format!("{:?}", status.records().questions);
        sandbox.say(&format!("{:?} {asked}", status.message));
        ensure!(asked.contains("\"any changes to users and roles"), "{asked}");
        sandbox.resolve(&cluster, "recover").await?;
        has_recovered(&cluster, 2).await
    })
    .await
}

async fn lose_two(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let ready = cluster.ready(3).await?;
    let leader = ready.leader()?;
    let others: Vec<_> = ready.pods.iter().filter(|pod| *pod != leader).cloned().collect();
    sandbox.say("two members go");
    lose(sandbox, cluster, &others).await
}

async fn has_recovered(cluster: &TestCluster, times: i32) -> Result<()> {
    let status = cluster
        .until("recovered", TIMEOUT, |it| {
            it.recoveries >= times && it.restore.is_none() && has_three(it)
        })
        .await?;
    ensure!(status.recoveries == times, "{} recoveries", status.recoveries);
    ensure!(cluster.client().await?.get(b"logged").await?.is_some(), "a stored key is missing");
    Ok(())
}
