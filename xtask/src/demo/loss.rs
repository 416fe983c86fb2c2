//! The data of a majority is lost, twice, and the operator restores it.

use std::time::{Duration, Instant};

use ::tests::keys::{self, until_revision};
use ::tests::writer::count;
use anyhow::{Context, Result, ensure};
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, LastRestoreStatus};
use etcd::KeyValue;

use super::demo_cluster::{CLUSTER, DemoCluster, LIMIT, all_keys};
use super::report::Report;
use crate::cluster::{Writer, check, is_cluster_ready, leader, member_names};

/// Writes before the loss.
const BEFORE: u32 = 20;
/// What may be missing after the loss of all members: two seconds as a rule, more on a busy machine.
const MAX_LOSS: Duration = Duration::from_secs(5);
/// How many puts show that clients are served again.
const SERVED: u32 = 20;

/// What to compare with after a loss.
struct Lost {
    /// The time of the kill.
    at: Instant,
    /// The number of recoveries before.
    recoveries: i32,
}

impl Lost {
    fn now(cluster: &Cluster) -> Self {
        Self { at: Instant::now(), recoveries: recoveries(cluster) }
    }
}

/// `written` is the number of keys from an earlier writer.
pub(super) async fn run(demo: &DemoCluster<'_>, report: &mut Report, written: u32) -> Result<()> {
    let writer = Writer::start_at(demo.address(), written);
    let killing = Box::pin(kill_all(demo, writer));
    let (lost, before, writer) =
        demo.setup.step_for(report, "kill all three members with their data", 4, killing).await?;
    let back = Box::pin(back_from_backup(demo, &lost));
    let name = "the operator brings the data back by itself";
    let end = demo.setup.step_for(report, name, 15, back).await?;
    let comparing = Box::pin(compare_all(demo, before, &writer, end));
    let found = demo.setup.step_for(report, "compare it with what was there", 2, comparing).await?;

    let writer = Writer::start_at(demo.address(), found);
    let killing = Box::pin(kill_all_but_one(demo, &writer));
    let (lost, before) =
        demo.setup.step_for(report, "kill two of three with their data", 4, killing).await?;
    let back = Box::pin(demo.watched(&writer, back_from_survivor(demo, &lost, &writer)));
    demo.setup.step(report, "the survivor is saved, the cluster comes back", 25, back).await?;
    let comparing = Box::pin(compare_survived(demo, &before, writer));
    demo.setup.step(report, "compare it with what was acknowledged", 2, comparing).await
}

/// Kills all members while a client writes. Returns the keys shortly before.
async fn kill_all(
    demo: &DemoCluster<'_>,
    mut writer: Writer,
) -> Result<(String, (Lost, Vec<KeyValue>, Writer))> {
    writer.wait_for_puts(BEFORE, LIMIT).await?;
    let cluster = demo.cluster().await?;
    let names = member_names(&cluster);
    let before = all_keys(&demo.address()).await?;
    let lost = Lost::now(&cluster);
    demo.kill(&names).await?;
    writer.halt().await?;
    Ok((format!("{} are gone", names.join(", ")), (lost, before, writer)))
}

/// Returns the last revision that was restored.
async fn back_from_backup(demo: &DemoCluster<'_>, lost: &Lost) -> Result<(String, i64)> {
    let (sentence, restore) = recovered(demo, lost).await?;
    demo.show().await?;
    let end = restore.up_to.context("the status does not say how far the restore went")?;
    Ok((sentence, end))
}

/// Waits until the recovery is finished, and shows the status meanwhile.
async fn recovered(demo: &DemoCluster<'_>, lost: &Lost) -> Result<(String, LastRestoreStatus)> {
    let is_new = |now: &Cluster| recoveries(now) > lost.recoveries;
    demo.until(CLUSTER, is_new).await?;
    demo.show().await?;
    demo.until(CLUSTER, |now| is_new(now) && !is_restoring(now)).await?;
    let served = lost.at.elapsed();
    let ready = demo.until(CLUSTER, |now| is_new(now) && is_cluster_ready(now)).await?;
    let ready_after = lost.at.elapsed();
    let restore = ready.status.as_ref().and_then(|status| status.last_restore.clone());
    let restore = restore.context("the status has no restore")?;
    let sentence = format!(
        "revision {} is restored from backup {} and the change log; it served {} after the loss, {} vote after {}",
        restore.up_to.unwrap_or(restore.backup.revision),
        restore.backup.id,
        in_seconds(served),
        member_names(&ready).join(", "),
        in_seconds(ready_after),
    );
    Ok((sentence, restore))
}

fn in_seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

fn recoveries(cluster: &Cluster) -> i32 {
    cluster.status.as_ref().map_or(0, |status| status.recoveries)
}

fn is_restoring(cluster: &Cluster) -> bool {
    let restore = |status: &ClusterStatus| status.restore.is_some();
    cluster.status.as_ref().is_some_and(restore)
}

/// Checks that nothing is missing or changed but what was written last. Returns how many keys of the writer are there.
async fn compare_all(
    demo: &DemoCluster<'_>,
    before: Vec<KeyValue>,
    writer: &Writer,
    end: i64,
) -> Result<(String, u32)> {
    let after = all_keys(&demo.address()).await?;
    let both = before.iter().map(|key| key.mod_revision).max().unwrap_or_default().min(end);
    let found = count(&after, "")?;
    keys::same(&until_revision(before, both), &until_revision(after, both))?;
    let missing = writer.time_after(found);
    ensure!(missing <= MAX_LOSS, "the writes of the last {} are missing", in_seconds(missing));
    let all = writer.stats().acknowledged;
    let sentence = format!(
        "{found} of {all} writes are back, all else is as before: value, mod and create revision, version and lease \
         of each key; the last {} are missing",
        in_seconds(missing)
    );
    Ok((sentence, found))
}

/// Kills all but the leader, which has every write that was acknowledged.
async fn kill_all_but_one(
    demo: &DemoCluster<'_>,
    writer: &Writer,
) -> Result<(String, (Lost, Vec<KeyValue>))> {
    writer.wait_for_puts(SERVED, LIMIT).await?;
    let cluster = demo.until(CLUSTER, is_cluster_ready).await?;
    let before = all_keys(&demo.address()).await?;
    let survivor = leader(&cluster)?;
    let mut names = member_names(&cluster);
    names.retain(|name| *name != survivor);
    let lost = Lost::now(&cluster);
    demo.kill(&names).await?;
    let sentence = format!("{} are gone; {survivor}, which led, is left", names.join(" and "));
    Ok((sentence, (lost, before)))
}

async fn back_from_survivor(
    demo: &DemoCluster<'_>,
    lost: &Lost,
    writer: &Writer,
) -> Result<String> {
    let (sentence, _) = recovered(demo, lost).await?;
    writer.wait_for_puts(SERVED, LIMIT).await?;
    demo.show().await?;
    Ok(sentence)
}

async fn compare_survived(
    demo: &DemoCluster<'_>,
    before: &[KeyValue],
    writer: Writer,
) -> Result<String> {
    let stats = writer.stop().await?;
    check(&demo.address(), stats.acknowledged).await?;
    keys::unchanged(before, &all_keys(&demo.address()).await?)?;
    Ok(format!(
        "all {} acknowledged writes are there, to the last one; of the {} keys from before the loss \
         value, mod and create revision, version and lease are the same",
        stats.acknowledged,
        before.len()
    ))
}
