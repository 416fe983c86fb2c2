//! Databases that are full or mostly free, and a member with a corrupt alarm. The operator compacts,
//! defragments, disarms and replaces, and clients are served again.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition::reason;
use api::resources::status::{ClusterStatus, MemberStatus};
use etcd::{Error, MemberClient};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, ip_of, until};

use crate::data::backup_now;
use crate::lifecycle::shared::emptied;
use crate::name_clash::wait_for_event;

const MEGABYTE: usize = 1_000_000;
/// Time limit of a compaction.
const COMPACTION: Duration = Duration::from_mins(1);

/// A `spec.etcd` with a quota that is soon reached.
pub(crate) fn small_quota() -> Value {
    json!({"quotaBackendBytes": "16Mi", "autoCompactionMode": "Revision", "autoCompactionRetention": 10})
}

/// The cluster must have the [`small_quota`].
pub(crate) async fn a_full_cluster_takes_deletes_and_then_writes_again(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let before = cluster.ready(3).await?;
    let client = cluster.client().await?;
    client.put(b"kept", b"plum").await?;
    fill(&client).await?;
    sandbox.say("it is full");

    let mut refused = Vec::new();
    until("a write", TIMEOUT, async || {
        // A change of the leader may fail one request.
        if client.delete(b"fig").await.is_err() {
            refused.extend(client.delete(b"fig").await.err());
        }
        client.put(b"fig", b"again").await?;
        Ok(Poll::Ready(()))
    })
    .await?;
    ensure!(refused.is_empty(), "deletes failed meanwhile: {refused:?}");

    sandbox.say("it takes writes");
    for word in [reason::NO_SPACE, "Compacting", "MemberDefragmenting", "AlarmDisarmed"] {
        wait_for_event(sandbox, word, "").await?;
    }
    let after = cluster.ready(3).await?;
    ensure!(after.list.members == before.list.members, "the membership changed");
    let kept = client.get(b"kept").await?.context("a key is missing that was never deleted")?;
    ensure!(kept.value == b"plum", "it became {:?}", kept.value);
    // The members' files grow in different steps. One that is within 90 % of the quota is not defragmented.
    smaller(cluster, (16 << 20) * 9 / 10).await?;
    let sizes = Box::pin(database_sizes(cluster)).await?;
    ensure!(sizes.iter().any(|size| *size < 8 * MEGABYTE), "none has shrunk: {sizes:?}");
    Ok(())
}

/// The NOSPACE alarm is stored in the database, so a backup has it too.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_from_the_backup_of_a_full_one_takes_writes() -> Result<()> {
    Sandbox::run("full-back", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let etcd = json!({"quotaBackendBytes": "16Mi", "autoCompactionRetention": "0"});
        let spec = json!({"size": 1, "etcd": etcd, "backup": store.policy(&json!({}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        let backup = Box::pin(backup_with_alarm(sandbox, &cluster)).await?;

        let restore = json!({"backup": backup});
        let spec = json!({"size": 1, "backup": store.policy(&json!({})), "restore": restore});
        let restored = sandbox.cluster("copy", spec).await?;
        restored.ready(1).await?;
        restored.client().await?.put(b"fig", b"again").await?;
        let last = restored.status().await?.last_restore.and_then(|last| last.message);
        ensure!(last.as_ref().is_some_and(|last| last.contains("NOSPACE")), "{last:?}");
        wait_for_event(sandbox, "Restored", "NOSPACE").await
    })
    .await
}

/// Fills the cluster, and returns the name of a Backup that has the alarm. The operator disarms it as long as a
/// defragmentation makes room. Only a write raises it, so an alarm that is there after the backup is also in it.
async fn backup_with_alarm(sandbox: &Sandbox, cluster: &TestCluster) -> Result<String> {
    let is_full = |status: &ClusterStatus| {
        status.conditions.iter().any(|condition| condition.reason == reason::NO_SPACE)
    };
    for attempt in 0..5 {
        fill(&cluster.client().await?).await?;
        let name = format!("full-{attempt}");
        backup_now(sandbox, &name).await?;
        if !cluster.client().await?.alarms().await?.is_empty() {
            cluster.until("it is full", TIMEOUT, is_full).await?;
            return Ok(name);
        }
    }
    anyhow::bail!("the operator disarms the alarm every time")
}

/// Writes one key until its history fills the database.
async fn fill(client: &MemberClient) -> Result<()> {
    let value = vec![7; MEGABYTE / 5];
    until("the cluster is full", TIMEOUT, async || {
        for _ in 0..20 {
            match client.put(b"fill", &value).await {
                Err(Error::NoSpace) => return Ok(Poll::Ready(())),
                written => written.map(drop)?,
            }
        }
        Ok(Poll::Pending("it takes writes".into()))
    })
    .await
}

/// Waits until every member's database is smaller than this.
async fn smaller(cluster: &TestCluster, bytes: usize) -> Result<()> {
    until(&format!("databases below {bytes} bytes"), TIMEOUT, async || {
        let sizes = Box::pin(database_sizes(cluster)).await?;
        Ok(Poll::ready_if(sizes.iter().all(|size| *size < bytes), || format!("{sizes:?}")))
    })
    .await
}

async fn database_sizes(cluster: &TestCluster) -> Result<Vec<usize>> {
    let mut sizes = Vec::new();
    for pod in cluster.pods().await? {
        let status = Box::pin(cluster.connect(&pod)).await?.status().await?;
        sizes.push(usize::try_from(status.db_size)?);
    }
    Ok(sizes)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn databases_that_are_mostly_free_are_defragmented_and_the_leader_hands_over_first()
-> Result<()> {
    Sandbox::run("loose", async |sandbox| {
        let cluster = sandbox.cluster("loose", json!({"size": 3})).await?;
        let before = cluster.ready(3).await?;
        let leader = before.leader()?.name_any();
        let writer = cluster.writer();
        let client = cluster.client().await?;
        let value = vec![7; MEGABYTE];
        for _ in 0..130 {
            client.put(b"fill", &value).await?;
        }
        let last = client.put(b"fill", b"").await?;
        client.compact(last, COMPACTION).await?;
        sandbox.say("more than 100 MB are free");

        smaller(&cluster, 30 * MEGABYTE).await?;
        let is_small = |row: &MemberStatus| {
            let sizes = [row.db_size_bytes, row.db_size_in_use_bytes];
            sizes.iter().all(|size| size.is_some_and(|size| size > 0 && size < 30_000_000))
        };
        let are_small = |status: &ClusterStatus| status.member_statuses.iter().all(is_small);
        cluster.until("the status says so", TIMEOUT, are_small).await?;
        let after = cluster.ready(3).await?;
        ensure!(after.leader()?.name_any() != leader, "{leader} was defragmented while it led");
        ensure!(after.list.members == before.list.members, "the membership changed");
        writer.finish().await.map(drop)
    })
    .await
}

pub(crate) async fn a_member_with_a_corrupt_alarm_is_replaced(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let before = emptied(cluster).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(20).await?;
    // The alarm is for the leader, which also has to transfer its leadership.
    let corrupt = before.leader()?;
    let url = format!("http://{}:{}", ip_of(corrupt)?, api::names::ports::CLIENT);
    let id = cluster.connect(corrupt).await?.status().await?.member_id;
    let mut options = AlarmOptions::new();
    options.with_member(id.0);
    let mut etcd = Client::connect([url], None).await?;
    etcd.alarm(AlarmAction::Activate, AlarmType::Corrupt, Some(options)).await?;
    sandbox.say("the leader has a corrupt alarm");

    let corrupt = corrupt.name_any();
    until("a new member in its place", TIMEOUT, async || {
        let after = cluster.ready(3).await?;
        let names = after.names();
        Ok(Poll::ready_if(!names.contains(&corrupt), || format!("{names:?}")))
    })
    .await?;
    let after = cluster.ready(3).await?;
    let kept = before.names().intersection(&after.names()).count();
    ensure!(kept == 2, "{kept} of the two others are left");
    writer.wait_for_puts(20).await?;
    wait_for_event(sandbox, "AlarmDisarmed", "").await?;
    writer.finish().await.map(drop)
}
