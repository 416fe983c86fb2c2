//! Going back in time under the same name: the Cluster is deleted and created again from its backups.

use anyhow::{Context, Result, ensure};
use api::names::condition;
use api::names::reason::Reason;
use api::resources::status::Phase;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, until};

use crate::connection::{connection, has_user, switch_on, text};
use crate::data::{all_keys, backup_now, delete_and_wait, is_logged};
use crate::name_clash::{reported, wait_for_event};
use crate::restore::now;

#[tokio::test]
async fn clients_keep_working_and_a_time_finds_the_cluster_that_existed_then() -> Result<()> {
    Sandbox::run("recreate", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({"changeLog": {}}));
        let spec =
            json!({"size": 1, "TLS": {"auto": {}}, "auth": {"enabled": true}, "backup": backup});
        let first = sandbox.cluster("kv", spec.clone()).await?;
        switch_on(&first).await?;
        first.until("changes are stored", TIMEOUT, is_logged).await?;
        let password = text(&connection(sandbox, has_user).await?, "password")?;
        let certificates = first.tls("kv-connection").await?;
        let before_mistake = Box::pin(mistake_and_put_back(sandbox, &first)).await?;

        let restore = json!({"backupClusterName": "kv", "target": {"time": before_mistake}});
        first.change(json!({"restore": restore})).await?;
        wait_for_event(sandbox, Reason::ClusterHasData.name(), "spec.restore is ignored").await?;
        delete_and_wait(sandbox, &first).await?;

        sandbox.say("created again without spec.restore, as GitOps would");
        let restored = sandbox.cluster("kv", spec).await?;
        sandbox.offers(&restored, "start-empty").await?;
        is_refused(&restored, "an earlier cluster of this name has left backup").await?;
        let later = (now().parse::<Timestamp>()? + SignedDuration::from_hours(1)).to_string();
        restored
            .change(json!({"restore": {"backupClusterName": "kv", "target": {"time": later}}}))
            .await?;
        is_refused(&restored, "was in the future").await?;
        restored.change(json!({"restore": restore})).await?;
        let ready = restored.ready(1).await?;
        restored.condition(condition::AUTH_READY).await?;

        let old_client = restored.connect_with(ready.leader()?, &certificates).await?;
        let keys = old_client.get_prefix(b"").await?;
        ensure!(keys.len() == 1 && keys[0].value == b"ripe", "{keys:?}");
        ensure!(
            text(&connection(sandbox, has_user).await?, "password")? == password,
            "the password has changed"
        );
        let conditions = restored.status().await?.conditions;
        ensure!(conditions.iter().all(|it| it.type_ != condition::IGNORED_FIELD), "{conditions:?}");
        Ok(())
    })
    .await
}

/// Overwrites a key by mistake, undoes that from inside the sidecar, and repeats the mistake. Returns a time before it.
async fn mistake_and_put_back(sandbox: &Sandbox, cluster: &TestCluster) -> Result<Value> {
    let client = cluster.client().await?;
    let revision = client.put(b"/shop/fig", b"ripe").await?.to_string();
    backup_now(sandbox, "before").await?;
    let time = quiet_second().await?;
    client.put(b"/shop/fig", b"rotten").await?;
    let sidecar = ["exec", "deploy/kv-backup-sidecar", "--", "etcd-backup-sidecar"];
    let put_back = ["put-back", "--at", &revision, "--prefix", "/shop", "--yes"];
    sandbox.kubectl(&[&sidecar[..], &put_back].concat(), "").await?;
    let value = all_keys(cluster).await?.pop().context("no key")?.value;
    ensure!(value == b"ripe", "put-back left {}", String::from_utf8_lossy(&value));
    client.put(b"/shop/fig", b"rotten").await?;
    Ok(json!(time.to_string()))
}

/// Waits, and returns a target that is after all earlier writes and before all later ones.
pub(crate) async fn quiet_second() -> Result<Timestamp> {
    // A target has whole seconds, and the change log is exact to half a second.
    let time = Timestamp::from_second(now().parse::<Timestamp>()?.as_second() + 2)?;
    until("that second to pass", TIMEOUT, async || {
        let has_passed = now().parse::<Timestamp>()? > time + SignedDuration::from_secs(1);
        Ok(Poll::ready_if(has_passed, String::new))
    })
    .await?;
    Ok(time)
}

async fn is_refused(cluster: &TestCluster, words: &str) -> Result<()> {
    reported(cluster, words).await?;
    cluster.phase(Phase::Failed).await?;
    ensure!(cluster.pods().await?.is_empty(), "a member was started");
    Ok(())
}
