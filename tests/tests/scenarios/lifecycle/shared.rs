//! What the steps of a scenario need to share one cluster.

use anyhow::{Context, Result};
use etcd_client::{Client, DeleteOptions};
use serde_json::Value;
use tests::scenario::{Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, ip_of, until};

/// The number of members of a shared cluster.
pub(crate) const SIZE: usize = 3;

/// Creates the cluster `kv` with these fields in its spec, and waits until it is ready. It must never be `Stalled`.
pub(crate) async fn created(sandbox: &Sandbox, mut spec: Value) -> Result<TestCluster> {
    spec.as_object_mut().context("the spec must be an object")?.insert("size".into(), SIZE.into());
    let creation = async {
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(SIZE).await?;
        Ok(cluster)
    };
    sandbox.never_stalled(creation).await
}

/// Deletes all keys of a cluster without TLS, and waits until it is ready. Every writer uses the same keys, so those of
/// an earlier step would hide a lost write.
pub(crate) async fn emptied(cluster: &TestCluster) -> Result<ReadyCluster> {
    let ready = cluster.ready(SIZE).await?;
    let url = format!("http://{}:{}", ip_of(ready.leader()?)?, api::names::ports::CLIENT);
    until("the deletion of all keys", TIMEOUT, async || {
        let mut etcd = Client::connect([&url], None).await?;
        etcd.delete("", Some(DeleteOptions::new().with_all_keys())).await?;
        Ok(Poll::Ready(()))
    })
    .await?;
    Ok(ready)
}
