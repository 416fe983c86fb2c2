//! The last part: backups are encrypted, copied and proven, and then only the copy is left.

use ::tests::keys;
use anyhow::{Context, Result};
use api::v1beta1::{Cluster, Phase};
use etcd::KeyValue;
use serde_json::{Value, json};

use super::demo_cluster::{CLUSTER, DemoCluster, all_keys};
use super::loss::{Lost, recovered};
use super::report::Report;
use crate::cluster::{S3Server, member_names};

const KEY_SECRET: &str = "demo-key";

pub(super) async fn run(
    demo: &DemoCluster<'_>,
    store: &S3Server,
    report: &mut Report,
) -> Result<()> {
    let proving = Box::pin(protect(demo, store));
    demo.setup.step(report, "encrypt, copy to a second bucket, and drill", 30, proving).await?;
    let destroying = Box::pin(destroy(demo, store));
    let (lost, before) = demo
        .setup
        .step_for(report, "destroy the first bucket and all members", 5, destroying)
        .await?;
    let back = async {
        let (sentence, _) = Box::pin(recovered(demo, &lost)).await?;
        keys::same(&before, &all_keys(&demo.address()).await?)?;
        Ok(format!("{sentence}; all {} keys are as before", before.len()))
    };
    demo.setup.step(report, "the copy brings every key back", 25, Box::pin(back)).await
}

async fn patch(demo: &DemoCluster<'_>, spec: Value) -> Result<()> {
    let patch = json!({"spec": spec}).to_string();
    demo.kubectl(&["patch", "etcd", CLUSTER, "--type=merge", "-p", &patch]).await.map(drop)
}

async fn protect(demo: &DemoCluster<'_>, store: &S3Server) -> Result<String> {
    let key = format!("--from-literal={}={}", api::objects::KEY_FILE, encryption::Keys::generate());
    demo.kubectl(&["create", "secret", "generic", KEY_SECRET, &key]).await?;
    let copy = store.second_bucket(&demo.namespace).await?;
    patch(demo, json!({"backup": {"encryption": {"keySecret": KEY_SECRET}, "copy": copy, "drill": {"rto": "2m"}}})).await?;
    let is_proven = |now: &Cluster| {
        now.status.iter().flat_map(|it| &it.drills).filter(|row| row.last_proven.is_some()).count()
            == 2
    };
    let status =
        demo.until(CLUSTER, is_proven).await?.status.context("the cluster has no status")?;
    demo.show().await?;
    let results: Vec<_> =
        status.drills.iter().map(|row| format!("{}: {}", row.store, row.message)).collect();
    Ok(results.join(". "))
}

/// The cluster is paused meanwhile, so that the recovery does not begin before the bucket is gone.
async fn destroy(
    demo: &DemoCluster<'_>,
    store: &S3Server,
) -> Result<(String, (Lost, Vec<KeyValue>))> {
    let before = all_keys(&demo.address()).await?;
    patch(demo, json!({"paused": true})).await?;
    let cluster = demo
        .until(CLUSTER, |now| now.status.as_ref().is_some_and(|it| it.phase == Some(Phase::Paused)))
        .await?;
    let (names, lost) = (member_names(&cluster), Lost::now(&cluster));
    demo.kill(&names).await?;
    store.lose_first_bucket(&demo.namespace).await?;
    patch(demo, json!({"paused": false})).await?;
    Ok((format!("the bucket is empty, and {} are gone", names.join(", ")), (lost, before)))
}
