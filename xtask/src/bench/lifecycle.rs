//! Measures how long the operator takes to create and to heal a cluster.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::members::Members;
use crate::cluster::{
    Address, Connect, Namespace, Writer, at_once, client_url, is_cluster_ready, is_ready, leader,
    member_names, within,
};

pub(super) const CLUSTER: &str = "bench";
/// The sizes of the measured clusters.
const SIZES: [i32; 2] = [3, 5];
pub(super) const LIMIT: Duration = Duration::from_mins(5);
/// etcd accepts a new member only once its voters have been connected for five seconds. The benchmark waits for that,
/// since it holds for any cluster in use.
pub(super) const SETTLES: Duration = Duration::from_secs(6);
/// The precision with which the operator's first action is measured.
const INTERVAL: Duration = Duration::from_millis(10);

/// The result for a new cluster.
pub(super) struct Created {
    /// Seconds from apply until every member is Ready and votes.
    pub(super) seconds: f64,
    /// Puts to the first member that failed or took over a second during that time.
    pub(super) failed_puts: u32,
}

/// The result for a cluster that lost its leader.
pub(super) struct Healed {
    /// Seconds from the deletion of the pod until three members vote again.
    pub(super) seconds: f64,
    /// Seconds until the operator removed the lost member from etcd.
    pub(super) reaction: f64,
    /// Puts to another member that failed or took over a second during that time.
    pub(super) failed_puts: u32,
    /// The longest time without an acknowledged put, in seconds.
    pub(super) longest_gap: f64,
}

/// Each measurement has its own namespace. DNS caches the addresses of members, so a name that is used again would add
/// the cache's TTL to the measurement.
fn namespace(size: i32, run: u8) -> String {
    format!("bench-operator-{size}-{run}")
}

pub(super) fn namespaces(runs: u8) -> impl Iterator<Item = String> {
    (1..=runs).flat_map(|run| SIZES.map(|size| namespace(size, run)))
}

/// Measures the creation of a cluster of five.
pub(super) async fn create_five(client: &Client, run: u8) -> Result<Created> {
    let [_, size] = SIZES;
    create(client, &namespace(size, run), &json!({"size": size})).await
}

/// Measures the creation of a cluster with this spec.
pub(super) async fn create(client: &Client, namespace: &str, spec: &Value) -> Result<Created> {
    let namespace = Namespace::create(client, namespace).await?;
    let created = Box::pin(create_in(&namespace, spec)).await;
    namespace.delete().await?;
    created
}

/// Measures the creation of a cluster of three, and its healing after the leader is killed.
pub(super) async fn create_and_heal(client: &Client, run: u8) -> Result<(Created, Healed)> {
    let [size, _] = SIZES;
    let namespace = Namespace::create(client, &namespace(size, run)).await?;
    let both = async {
        let created = create_in(&namespace, &json!({"size": size})).await?;
        Ok((created, Box::pin(heal_in(&namespace)).await?))
    };
    let both = Box::pin(both).await;
    namespace.delete().await?;
    both
}

async fn create_in(namespace: &Namespace, spec: &Value) -> Result<Created> {
    let start = Instant::now();
    namespace.apply_spec(CLUSTER, spec).await?;
    let serves = |cluster: &Cluster| cluster.status.as_ref().is_some_and(|status| status.served);
    namespace.until(CLUSTER, LIMIT, |_| {}, serves).await?;
    let mut pods = namespace.member_pods(CLUSTER).await?;
    pods.sort_by_key(ResourceExt::name_any);
    pods.truncate(1);
    let writer = Writer::start(Members::of(namespace, CLUSTER, &pods).await?);
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let seconds = start.elapsed().as_secs_f64();
    Ok(Created { seconds, failed_puts: writer.stop().await?.failed })
}

async fn heal_in(namespace: &Namespace) -> Result<Healed> {
    let ready = namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let leader = leader(&ready)?;
    let pods = namespace.member_pods(CLUSTER).await?;
    let others = pods.iter().filter(|pod| pod.name_any() != leader && is_ready(pod));
    let other = client_url(others.into_iter().next().context("no other member is ready")?)?;
    let writer = Writer::start(Address(other.clone()));
    writer.wait_for_puts(50, LIMIT).await?;
    tokio::time::sleep(SETTLES).await;
    writer.stats();
    let start = Instant::now();
    let all: Api<Pod> = namespace.all();
    within("killing the leader", all.delete(&leader, &at_once())).await?;
    let is_healed = |now: &Cluster| is_cluster_ready(now) && !member_names(now).contains(&leader);
    let (reaction, healed) = tokio::join!(
        until_removed(&other, &leader, start),
        namespace.until(CLUSTER, LIMIT, |_| {}, is_healed)
    );
    healed?;
    let seconds = start.elapsed().as_secs_f64();
    let stats = writer.stop().await?;
    let longest_gap = stats.longest_gap.as_secs_f64();
    Ok(Healed { seconds, reaction: reaction?, failed_puts: stats.failed, longest_gap })
}

/// Seconds until another member no longer lists the lost one. That read needs no quorum.
async fn until_removed(other: &str, member: &str, start: Instant) -> Result<f64> {
    let looking = async {
        let client = Address(other.to_owned()).connect().await?;
        loop {
            let there = client.member_list_serializable().await?;
            if there.members.iter().all(|there| there.name != member) {
                return Ok(start.elapsed().as_secs_f64());
            }
            tokio::time::sleep(INTERVAL).await;
        }
    };
    Box::pin(tokio::time::timeout(LIMIT, looking))
        .await
        .context("the member was not removed in time")?
}
