//! Measures how long an upgrade of three members to the next minor version takes, and how long a client cannot
//! write.

use std::time::Instant;

use anyhow::Result;
use api::resources::Cluster;
use kube::Client;
use serde_json::json;

use super::lifecycle::{CLUSTER, LIMIT, SETTLES};
use super::members::Members;
use crate::cluster::{Namespace, Writer, check, is_cluster_ready};

const FROM: &str = "3.6.16";
const TO: &str = "3.7.3";

/// The result of an upgrade.
pub(super) struct Upgraded {
    /// Seconds from the change of the spec until all members run the new version and are Ready.
    pub(super) seconds: f64,
    /// The longest time without an acknowledged put, in seconds.
    pub(super) longest_gap: f64,
}

/// Each measurement has its own namespace, as for the others.
fn namespace(run: u8) -> String {
    format!("bench-upgrade-{run}")
}

pub(super) fn namespaces(runs: u8) -> impl Iterator<Item = String> {
    (1..=runs).map(namespace)
}

/// Creates a cluster of three and upgrades it while a client writes.
pub(super) async fn measure(client: &Client, run: u8) -> Result<Upgraded> {
    let namespace = Namespace::create(client, &namespace(run)).await?;
    let upgraded = Box::pin(upgrade_in(&namespace)).await;
    namespace.delete().await?;
    upgraded
}

async fn upgrade_in(namespace: &Namespace) -> Result<Upgraded> {
    let spec = |version: &str| json!({"size": 3, "version": version});
    namespace.apply_spec(CLUSTER, &spec(FROM)).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let pods = namespace.member_pods(CLUSTER).await?;
    let writer = Writer::start(Members::of(namespace, CLUSTER, &pods).await?);
    writer.wait_for_puts(50, LIMIT).await?;
    tokio::time::sleep(SETTLES).await;
    writer.stats();
    let start = Instant::now();
    namespace.apply_spec(CLUSTER, &spec(TO)).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_upgraded).await?;
    let seconds = start.elapsed().as_secs_f64();
    let stats = writer.stop().await?;
    // An upgrade that loses writes does not count.
    check(&Members::of(namespace, CLUSTER, &pods).await?, stats.acknowledged).await?;
    Ok(Upgraded { seconds, longest_gap: stats.longest_gap.as_secs_f64() })
}

fn is_upgraded(cluster: &Cluster) -> bool {
    let is_there = cluster.status.as_ref().is_some_and(|status| {
        status.upgrade.is_none() && status.current_version.as_deref() == Some(TO)
    });
    is_there && is_cluster_ready(cluster)
}
