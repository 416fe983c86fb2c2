//! The second part: keys are deleted by mistake while a client writes. A new cluster has them as they were a second
//! before.

use std::time::Duration;

use ::tests::keys;
use ::tests::scenario::{Poll, until};
use anyhow::{Context, Result, ensure};
use etcd::KeyValue;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::json;

use super::demo_cluster::{CLUSTER, DemoCluster, LIMIT};
use super::report::Report;
use crate::cluster::{Address, Connect, Forward, Writer, is_cluster_ready, member_names};

/// The name of the new cluster.
const COPY: &str = "before";
const PREFIX: &str = "shop/";
/// How long the keys exist before their deletion. The restore's target is a second before the deletion, rounded down to
/// a whole second, and then to the last time mark in the change log.
const AGE: Duration = Duration::from_secs(5);

/// What `show --time` prints of one revision.
#[derive(Deserialize)]
struct ShownRevision {
    revision: i64,
    time: Timestamp,
    changes: Vec<Change>,
}

#[derive(Deserialize)]
struct Change {
    change: String,
    key: String,
}

#[derive(Deserialize)]
struct Shown {
    around: Vec<ShownRevision>,
}

/// `written` is the number of keys from an earlier writer. Returns that number afterwards.
pub(super) async fn run(demo: &DemoCluster<'_>, report: &mut Report, written: u32) -> Result<u32> {
    let writer = Writer::start_at(demo.address(), written);
    let deleting = Box::pin(delete(demo));
    let (before, noticed) =
        demo.setup.step_for(report, "delete a prefix by mistake", 7, deleting).await?;
    let finding = Box::pin(find(demo, &before, noticed));
    let mistake =
        demo.setup.step_for(report, "find the moment in the change log", 3, finding).await?;
    let restoring = Box::pin(restore(demo, &mistake));
    demo.setup.step(report, "make a cluster as it was the second before", 10, restoring).await?;
    let comparing = Box::pin(compare(demo, &before));
    demo.setup.step(report, "compare the prefix with before", 2, comparing).await?;
    Ok(writer.stop().await?.acknowledged)
}

/// Writes and deletes the keys. Returns them, and the time at which the user notices the mistake.
async fn delete(demo: &DemoCluster<'_>) -> Result<(String, (Vec<KeyValue>, Timestamp))> {
    let client = demo.address().connect().await.context("connecting to write keys")?;
    keys::fill(&client, PREFIX).await.context("writing keys")?;
    let keys = client.get_prefix(PREFIX.as_bytes()).await.context("reading the keys")?;
    tokio::time::sleep(AGE).await;
    let members = member_names(&demo.cluster().await?);
    let member = members.first().context("the status names no member")?;
    let exec = ["exec", member, "-c", "etcd", "--", "etcdctl"];
    demo.kubectl(&[&exec[..], demo.etcdctl_flags(), &["del", "--prefix", PREFIX]].concat()).await?;
    #[expect(clippy::disallowed_methods, reason = "the demo reads the time only here")]
    let noticed = Timestamp::now();
    Ok((format!("{} keys below {PREFIX} are gone", keys.len()), (keys, noticed)))
}

async fn find(
    demo: &DemoCluster<'_>,
    before: &[KeyValue],
    noticed: Timestamp,
) -> Result<(String, ShownRevision)> {
    let (sidecar, time) = (format!("deploy/{CLUSTER}-backup-sidecar"), noticed.to_string());
    let show = ["etcd-backup-sidecar", "show", "--cluster", CLUSTER, "--time", &time];
    demo.say(&format!("$ kubectl exec {sidecar} -- {}", show.join(" ")));
    let args = [&["exec", &sidecar, "--"], &show[..], &["--around=1000", "--json"]].concat();
    // `keys::fill` deletes keys too. Only the mistake deletes the first key after its last change.
    let key = before.first().context("the prefix had no keys")?;
    let deletes = |it: &Change| it.change == "deleted" && it.key.as_bytes() == key.key;
    let is_mistake =
        |it: &ShownRevision| it.revision > key.mod_revision && it.changes.iter().any(deletes);
    let mistake = until("the deletion is in the change log", LIMIT, async || {
        let shown: Shown = serde_json::from_str(&demo.kubectl(&args).await?)?;
        let found = shown.around.into_iter().find(is_mistake);
        Ok(found.map_or_else(|| Poll::Pending("not yet".into()), Poll::Ready))
    })
    .await?;
    Ok((format!("revision {} deleted them, at {}", mistake.revision, mistake.time), mistake))
}

async fn restore(demo: &DemoCluster<'_>, mistake: &ShownRevision) -> Result<String> {
    let mut spec = demo.spec(1);
    let fields = spec.as_object_mut().context("a spec without fields")?;
    let time = Timestamp::from_second((mistake.time - SignedDuration::from_secs(1)).as_second())?;
    let restore =
        json!({"backupClusterName": CLUSTER, "storageType": "S3", "target": {"time": time}});
    fields.insert("restore".to_owned(), restore);
    demo.namespace.apply_spec(COPY, &spec).await?;
    let copy = demo.until(COPY, is_cluster_ready).await?;
    demo.show().await?;
    let restore = copy.status.and_then(|status| status.last_restore);
    let up_to = restore.and_then(|it| it.up_to).context("the status has no restore")?;
    ensure!(up_to < mistake.revision, "the data is that of revision {up_to}");
    Ok(format!("it has revision {up_to}, that of {time}, and the first cluster runs on"))
}

async fn compare(demo: &DemoCluster<'_>, before: &[KeyValue]) -> Result<String> {
    let forward = Forward::open(&demo.namespace, COPY).await?;
    let client =
        Address(forward.url().to_owned()).connect().await.context("connecting to the copy")?;
    let after = client.get_prefix(PREFIX.as_bytes()).await.context("reading the keys")?;
    keys::same(before, &after)?;
    Ok(format!(
        "all {} keys are back: value, mod and create revision, version and lease of each are the same",
        after.len()
    ))
}
