//! The production example in three zones, at its most exposed: one node has a member, the sidecar and the leading
//! operator.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition::BACKUP_HEALTHY;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::bucket::Bucket;
use super::cluster::{TestCluster, preferring};
use super::data::is_logged;
use super::names::{MEMBERS, OPERATORS, SIDECARS};
use super::namespaced_operator::{self, Images};
use super::pod::{is_ready, node_of};
use super::protected::age;
use super::sandbox::Sandbox;
use super::storage_class::zonal_class;
use super::wait::{Poll, TIMEOUT, request, until};
use super::{operator, production};
use crate::localkube::node::FAULTY;

/// The cluster `kv` and its bucket.
pub struct Exposed {
    /// The cluster.
    pub cluster: TestCluster,
    /// Its bucket.
    pub bucket: Bucket,
}

impl Exposed {
    /// Starts the operator whose manifests are in `release`, and the cluster with the spec that `edit` leaves.
    pub async fn start(
        sandbox: &Sandbox,
        release: &Path,
        images: &Images,
        edit: impl FnOnce(&mut Value),
    ) -> Result<Self> {
        let deploying = Box::pin(namespaced_operator::deploy_exposed(sandbox, release, images));
        let (mut bucket, ()) = tokio::try_join!(Box::pin(Bucket::start(sandbox)), deploying)?;
        let mut spec = production::spec(&mut bucket, &age("age-keygen", &[]).await?)?;
        let class = zonal_class(&sandbox.client).await?;
        let placed = json!({
            // The members' spread outweighs this, but the sidecar follows it.
            "pod": {"affinity": preferring(FAULTY)},
            "storage": {"volumeClaimTemplate": {"spec": {"storageClassName": class}}},
        });
        production::merge(&mut spec, &placed);
        edit(&mut spec);
        production::create_credentials(sandbox).await?;
        let cluster = sandbox.cluster("kv", spec).await?;
        Box::pin(cluster.ready(3)).await?;
        Box::pin(cluster.until("changes are stored", TIMEOUT, is_logged)).await?;
        Box::pin(cluster.condition(BACKUP_HEALTHY)).await?;
        Box::pin(check_placement(sandbox)).await?;
        Ok(Self { cluster, bucket })
    }

    /// Waits until the bucket has every write that was acknowledged before this call.
    pub async fn log_catches_up(&self, limit: Duration) -> Result<()> {
        let read = async || Ok(Poll::Ready(self.cluster.client().await?.status().await?.revision));
        let revision = until("etcd's revision", TIMEOUT, read).await?;
        until(&format!("revision {revision} in the bucket"), limit, async || {
            let logged = self.bucket.logged_revision().await?;
            Ok(Poll::ready_if(logged >= revision, || format!("revision {logged}")))
        })
        .await
    }
}

/// Waits until exactly `count` pods with these labels are ready, and returns their nodes in order.
pub async fn nodes_of_ready(sandbox: &Sandbox, labels: &str, count: usize) -> Result<Vec<String>> {
    until(&format!("{count} ready pods with {labels}"), TIMEOUT, async || {
        let pods =
            request(sandbox.api::<Pod>().list(&ListParams::default().labels(labels))).await?;
        let ready = pods.iter().filter(|pod| is_ready(pod));
        let mut nodes: Vec<String> =
            ready.filter_map(|pod| pod.spec.as_ref()?.node_name.clone()).collect();
        nodes.sort();
        Ok(if nodes.len() == count {
            Poll::Ready(nodes)
        } else {
            Poll::Pending(format!("{nodes:?}"))
        })
    })
    .await
}

async fn check_placement(sandbox: &Sandbox) -> Result<()> {
    let members = nodes_of_ready(sandbox, MEMBERS, 3).await?;
    ensure!(members == ["n1", "n2", "n3"], "the members are on {members:?}");
    let sidecar = nodes_of_ready(sandbox, SIDECARS, 1).await?;
    ensure!(sidecar == [FAULTY], "the sidecar is on {sidecar:?}");
    nodes_of_ready(sandbox, OPERATORS, 2).await?;
    let lease = request(sandbox.api::<Lease>().get(operator::NAME)).await?;
    let leader = lease.spec.and_then(|spec| spec.holder_identity).context("no operator leads")?;
    let node = node_of(&request(sandbox.api::<Pod>().get(&leader)).await?)?;
    ensure!(node.to_string() == FAULTY, "the leading operator is on {node}");
    Ok(())
}
