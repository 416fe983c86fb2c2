//! Databases that are full or mostly free, and a member with a corrupt alarm. The operator compacts,
//! defragments, disarms and replaces, and clients are served again.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition;
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, MemberStatus};
use etcd::{Error, MemberClient};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, ip_of, until};

use crate::data::{backup_now, is_logged};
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
    for word in [Reason::NoSpace.name(), "Compacting", "MemberDefragmenting", "AlarmDisarmed"] {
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

/// The cluster must have the [`small_quota`]. Its last ten revisions still have the keys that one request has deleted.
pub(crate) async fn one_answer_frees_the_space_of_deleted_keys(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    fill_until(cluster, "delete keys", |number| number).await?;
    let client = cluster.client().await?;
    let mut deletion = client.transaction();
    for it in client.get_prefix(b"fill/").await? {
        deletion.delete(&it.key, it.mod_revision);
    }
    ensure!(deletion.commit().await?.is_empty(), "a key has changed");
    sandbox.offers(cluster, "compact").await?;
    let conditions = cluster.status().await?.conditions;
    let is_stalled =
        |it: &Condition| it.type_ == condition::STALLED && it.reason == Reason::NoSpace.name();
    ensure!(conditions.iter().any(is_stalled), "{conditions:?}");
    sandbox.resolve(cluster, "compact").await?;
    accepts_writes(cluster).await?;
    cluster.ready(3).await.map(drop)
}

/// One member is silent while it is defragmented, and the default auto-compaction keeps an hour.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_that_is_full_again_and_again_needs_one_answer_each_time() -> Result<()> {
    Sandbox::run("full-asks", async |sandbox| {
        let store = BackupStore::bucket(sandbox).await?;
        let backup = store.policy(&json!({"changeLog": {}}));
        let spec = json!({"size": 1, "etcd": {"quotaBackendBytes": "16Mi"}, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.until("the change log runs", TIMEOUT, is_logged).await?;
        let client = cluster.client().await?;

        let status = fill_until(&cluster, "kubectl etcd resolve", |_| 0).await?;
        let questions = format!("{:?}", status.records().questions);
        ensure!(questions.contains("can still be restored"), "{questions}");
        sandbox.resolve(&cluster, "compact").await?;
        accepts_writes(&cluster).await?;
        let log = cluster.status().await?.backup_service_status.and_then(|it| it.change_log);
        ensure!(log.as_ref().is_some_and(|it| it.holes.is_empty()), "{log:?}");

        for is_compacted_by_hand in [false, true] {
            sandbox.say(&format!("live keys fill it; compacted by hand: {is_compacted_by_hand}"));
            fill_until(&cluster, "delete keys", |number| number).await?;
            for number in 4..100 {
                client.delete(format!("fill/{number}").as_bytes()).await?;
            }
            if is_compacted_by_hand {
                client.compact(client.status().await?.revision, COMPACTION).await?;
            } else {
                sandbox.resolve(&cluster, "compact").await?;
            }
            accepts_writes(&cluster).await?;
        }
        Ok(())
    })
    .await
}

/// Writes to the keys with these numbers until the status has these words, since the operator first makes what room it
/// can. Returns that status.
async fn fill_until(
    cluster: &TestCluster,
    words: &str,
    key: impl Fn(u32) -> u32,
) -> Result<ClusterStatus> {
    let (client, value, mut written) = (cluster.client().await?, vec![7; MEGABYTE / 5], 0);
    until(words, TIMEOUT, async || {
        while client.put(format!("fill/{}", key(written)).as_bytes(), &value).await.is_ok() {
            written += 1;
        }
        let status = cluster.status().await?;
        let message = status.message.clone().unwrap_or_default();
        if message.contains(words) {
            return Ok(Poll::Ready(status));
        }
        // Old revisions from earlier writes would keep live keys from filling it.
        if message.contains("kubectl etcd resolve") {
            client.compact(client.status().await?.revision, COMPACTION).await?;
        }
        Ok(Poll::Pending(message))
    })
    .await
}

async fn accepts_writes(cluster: &TestCluster) -> Result<()> {
    let client = cluster.client().await?;
    until("a write", TIMEOUT, async || Ok(Poll::Ready(client.put(b"fig", b"again").await?)))
        .await?;
    let is_over = |status: &ClusterStatus| {
        status.conditions.iter().all(|it| it.reason != Reason::NoSpace.name())
    };
    cluster.until("the status says so", TIMEOUT, is_over).await.map(drop)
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
        status.conditions.iter().any(|condition| condition.reason == Reason::NoSpace.name())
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
