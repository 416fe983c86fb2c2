//! Measures how long a running etcd with 100 MB takes to become a cluster, and how long a client cannot write.

use std::time::Instant;

use ::tests::scenario::OldEtcd;
use anyhow::Result;
use api::v1beta1::Cluster;
use kube::Client;
use serde_json::json;

use super::lifecycle::{CLUSTER, LIMIT, SETTLES};
use crate::cluster::{Namespace, Writer, check, is_cluster_ready};

const VERSION: &str = "3.6.16";
/// 400 values of 256 KiB are 100 MB.
const VALUES: u32 = 400;
const VALUE_SIZE: usize = 256 << 10;

/// The result of an adoption.
pub(super) struct Adopted {
    /// Seconds from apply until only new members vote and all are Ready.
    pub(super) seconds: f64,
    /// The longest time without an acknowledged put, in seconds.
    pub(super) longest_gap: f64,
}

fn namespace(run: u8) -> String {
    format!("bench-adopt-{run}")
}

pub(super) fn namespaces(runs: u8) -> impl Iterator<Item = String> {
    (1..=runs).map(namespace)
}

/// Starts an etcd of three members in a `StatefulSet` and takes it over while a client writes.
pub(super) async fn measure(client: &Client, run: u8) -> Result<Adopted> {
    let namespace = Namespace::create(client, &namespace(run)).await?;
    let adopted = Box::pin(adopt_in(client, &namespace)).await;
    namespace.delete().await?;
    adopted
}

async fn adopt_in(client: &Client, namespace: &Namespace) -> Result<Adopted> {
    let old = Box::pin(OldEtcd::start_in(client, namespace.name(), VERSION, None)).await?;
    let member = old.client().await?;
    for number in 0..VALUES {
        let byte = u8::try_from(number % 251)?;
        member.put(format!("large/{number:04}").as_bytes(), &vec![byte; VALUE_SIZE]).await?;
    }
    let writer = Writer::start(old.clone());
    writer.wait_for_puts(50, LIMIT).await?;
    tokio::time::sleep(SETTLES).await;
    writer.stats();
    let start = Instant::now();
    namespace.apply_spec(CLUSTER, &json!({"size": 3, "adopt": old.endpoints(1)})).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_adopted).await?;
    let seconds = start.elapsed().as_secs_f64();
    let stats = writer.stop().await?;
    check(&old, stats.acknowledged).await?;
    Ok(Adopted { seconds, longest_gap: stats.longest_gap.as_secs_f64() })
}

fn is_adopted(cluster: &Cluster) -> bool {
    let is_over = cluster.status.as_ref().is_some_and(|status| status.adoption.is_none());
    is_over && is_cluster_ready(cluster)
}
