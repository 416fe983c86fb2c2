//! The last part: a cluster is lost with its namespace, and one command brings it back from the copy.
//!
//! This cluster has a namespace of its own, because the S3 server may be a pod in the first one.

use std::time::Instant;

use ::tests::keys;
use ::tests::scenario::{Poll, until};
use anyhow::{Context, Result};
use api::resources::Cluster;
use etcd::KeyValue;
use serde_json::{Value, json};

use super::demo_cluster::{CLUSTER, DemoCluster, LIMIT, all_keys};
use super::report::Report;
use crate::cluster::escrow::{Escrow, Rebuild, STOPPED};
use crate::cluster::{Address, Forward, S3Server, is_cluster_ready, member_names};
use crate::images::{Profile, programs_folder};

/// `first` is the cluster of the other parts, and `demo` is the one to create.
pub(super) async fn run(
    first: &DemoCluster<'_>,
    demo: &DemoCluster<'_>,
    store: &S3Server,
    report: &mut Report,
) -> Result<()> {
    let setup = demo.setup;
    let escrow = Escrow::generate()?;
    let copy = store.second_bucket(&first.namespace).await?;
    S3Server::share_credentials(&demo.namespace).await?;
    let protecting = Box::pin(protect(demo, store, &escrow, copy));
    let name = "a cluster with TLS: encrypt, copy to a second bucket, and drill";
    let before = setup.step_for(report, name, 40, protecting).await?;
    let old_client = Forward::keeping_certificate(&demo.namespace, CLUSTER).await?;

    let programs = programs_folder(Profile::Dev)?;
    let kubectl = setup.operator.kubectl();
    let mut rebuild =
        Rebuild::note(&escrow, kubectl, (&demo.namespace, CLUSTER), &programs).await?;
    let _tunnel = store.reach_from_here(&first.namespace, &mut rebuild.line).await?;
    let checking = Box::pin(check(demo, &rebuild, &before));
    setup.step(report, "write down one command, and test the escrow key", 5, checking).await?;
    let deleting = async {
        demo.namespace.clone().delete().await?;
        Ok("the Cluster, its members, its CA and its backup key are gone".to_owned())
    };
    setup.step(report, "delete the whole namespace", 20, Box::pin(deleting)).await?;
    let rebuilding = Box::pin(bring_back(demo, &rebuild));
    setup.step(report, "that command brings the cluster back", 25, rebuilding).await?;
    let comparing = Box::pin(compare(&old_client, &before));
    setup.step(report, "a client's old certificate still works", 2, comparing).await
}

/// Creates the cluster, and returns the keys that it has written.
async fn protect(
    demo: &DemoCluster<'_>,
    store: &S3Server,
    escrow: &Escrow,
    copy: Value,
) -> Result<(String, Vec<KeyValue>)> {
    let mut policy = store.policy();
    policy.as_object_mut().context("the backup policy has no fields")?.extend([
        ("changeLog".to_owned(), json!({})),
        ("encryption".to_owned(), escrow.policy()),
        ("copy".to_owned(), copy),
        ("drill".to_owned(), json!({"rto": "2m"})),
    ]);
    let spec = json!({"size": 3, "TLS": {"auto": {}}, "backup": policy});
    demo.namespace.apply_spec(CLUSTER, &spec).await?;
    demo.until(CLUSTER, is_cluster_ready).await?;
    let client = demo.address().patient_client().await.context("connecting to write keys")?;
    keys::fill(&client, "shop/").await.context("writing keys")?;
    let is_proven = |now: &Cluster| {
        now.status.iter().flat_map(|it| &it.drills).filter(|row| row.last_proven.is_some()).count()
            == 2
    };
    let status =
        demo.until(CLUSTER, is_proven).await?.status.context("the cluster has no status")?;
    demo.show().await?;
    let results: Vec<_> =
        status.drills.iter().map(|row| format!("{}: {}", row.store, row.message)).collect();
    Ok((results.join(". "), all_keys(&demo.address()).await?))
}

/// Waits until the copy has the last write.
async fn check(demo: &DemoCluster<'_>, rebuild: &Rebuild<'_>, keys: &[KeyValue]) -> Result<String> {
    demo.say(&format!("$ kubectl etcd status {CLUSTER}"));
    demo.plugin(&["status", CLUSTER]).await?.lines().for_each(|line| demo.say(line));
    let client =
        demo.address().patient_client().await.context("connecting to read the revision")?;
    let revision = client.status().await?.revision;
    let summary = until("the last write in the copy", LIMIT, async || {
        let summary = rebuild.check().await?;
        let is_complete = summary.contains(&format!("revision {revision} "));
        Ok(if is_complete { Poll::Ready(summary) } else { Poll::Pending(summary) })
    })
    .await?;
    demo.say("$ etcd-backup-sidecar export ... --check");
    summary.lines().for_each(|line| demo.say(line));
    Ok(format!("the escrow key opens the copy, which has all {} keys", keys.len()))
}

async fn bring_back(demo: &DemoCluster<'_>, rebuild: &Rebuild<'_>) -> Result<String> {
    let start = Instant::now();
    demo.say(&format!("$ {}", rebuild.line.replacen(" | ", &format!(" {STOPPED} | "), 1)));
    rebuild.run().await?.lines().for_each(|line| demo.say(line));
    let cluster = demo.until(CLUSTER, is_cluster_ready).await?;
    Ok(format!(
        "{} vote after {:.1} s; {STOPPED} has skipped the three minutes of silence after which a lost \
         cluster counts as stopped",
        member_names(&cluster).join(", "),
        start.elapsed().as_secs_f64(),
    ))
}

async fn compare(old_client: &Forward, before: &[KeyValue]) -> Result<String> {
    keys::same(before, &all_keys(&Address(old_client.url().to_owned())).await?)?;
    let count = before.len();
    Ok(format!(
        "with the CA file and certificate from before the loss, all {count} keys are as before"
    ))
}
