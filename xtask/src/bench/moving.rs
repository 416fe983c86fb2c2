//! Measures how soon data that moves serves again: a running etcd with 100 MB is joined or copied, and a cluster
//! returns from hibernation. Finally that cluster is deleted.

use std::time::{Duration, Instant};

use ::tests::progress::Progress;
use ::tests::scenario::{OldEtcd, Poll, until};
use anyhow::Result;
use api::resources::{Cluster, status::Phase};
use kube::Client;
use serde_json::{Value, json};

use super::figure::Figure;
use super::lifecycle::{CLUSTER, LIMIT, SETTLES};
use crate::cluster::{Namespace, Writer, check, is_cluster_ready};

const VERSION: &str = "3.6.16";
/// 400 values of 256 KiB are 100 MB.
const VALUES: u32 = 400;
const VALUE_SIZE: usize = 256 << 10;
/// The length of the hibernation. DNS caches the addresses of the old pods for 30 seconds.
const HIBERNATION: Duration = Duration::from_secs(31);

/// The result of an adoption.
struct Adopted {
    /// Seconds from apply until only new members vote and all are Ready.
    seconds: f64,
    /// The longest time without an acknowledged put, in seconds.
    longest_gap: f64,
}

/// The seconds that a cluster of three on volumes takes.
struct Hibernated {
    created: f64,
    returned: f64,
    /// Until its pods are gone.
    deleted: f64,
}

fn namespaces_of(run: u8) -> [String; 3] {
    ["join", "copy", "hibernate"].map(|what| format!("bench-{what}-{run}"))
}

pub(super) fn namespaces(runs: u8) -> impl Iterator<Item = String> {
    (1..=runs).flat_map(namespaces_of)
}

pub(super) async fn measure(client: &Client, runs: u8, progress: &Progress) -> Result<Vec<Figure>> {
    let (mut joined, mut copied, mut hibernated) = (Vec::new(), Vec::new(), Vec::new());
    let minute = Duration::from_mins(1);
    for [join, copy, hibernation] in (1..=runs).map(namespaces_of) {
        let joining = Box::pin(adopt(client, &join, |old| old.endpoints(1)));
        joined.push(progress.step("a running etcd is joined", minute, joining).await?);
        let copying = Box::pin(adopt(client, &copy, OldEtcd::copy));
        copied.push(progress.step("a running etcd is copied", minute, copying).await?);
        let hibernating = Box::pin(hibernate(client, &hibernation));
        hibernated.push(progress.step("a cluster hibernates", minute, hibernating).await?);
    }
    let gaps = |all: &[Adopted]| all.iter().map(|it| it.longest_gap).collect();
    let of = |what: fn(&Hibernated) -> f64| hibernated.iter().map(what).collect();
    let taken_over = joined.iter().map(|it| it.seconds).collect();
    Ok(vec![
        Figure::new("an etcd with 100 MB taken over", "s", Some(45.0), taken_over),
        Figure::new("longest time without a put meanwhile", "s", Some(1.0), gaps(&joined)),
        Figure::new("the same if it is frozen and copied", "s", Some(15.0), gaps(&copied)),
        Figure::new("three members back from hibernation", "s", Some(12.0), of(|it| it.returned))
            .beside("the same cluster is created", of(|it| it.created)),
        Figure::new("the pods of a deleted cluster are gone", "s", Some(2.0), of(|it| it.deleted)),
    ])
}

/// Starts an etcd of three members in a `StatefulSet` and takes it over while a client writes.
async fn adopt(client: &Client, namespace: &str, policy: fn(&OldEtcd) -> Value) -> Result<Adopted> {
    let namespace = Namespace::create(client, namespace).await?;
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
    namespace.apply_spec(CLUSTER, &json!({"size": 3, "adopt": policy(&old)})).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_adopted).await?;
    let seconds = start.elapsed().as_secs_f64();
    writer.wait_for_puts(1, LIMIT).await?;
    let stats = writer.stop().await?;
    check(&old, stats.acknowledged).await?;
    delete(namespace).await?;
    Ok(Adopted { seconds, longest_gap: stats.longest_gap.as_secs_f64() })
}

fn is_adopted(cluster: &Cluster) -> bool {
    let is_over = cluster.status.as_ref().is_some_and(|status| status.adoption.is_none());
    is_over && is_cluster_ready(cluster)
}

async fn hibernate(client: &Client, namespace: &str) -> Result<Hibernated> {
    let namespace = Namespace::create(client, namespace).await?;
    let claim = json!({"spec": {"resources": {"requests": {"storage": "1Gi"}}}});
    let change = async |hibernated: bool, is_done: fn(&Cluster) -> bool| {
        let start = Instant::now();
        let spec =
            json!({"size": 3, "storage": {"volumeClaimTemplate": claim}, "hibernated": hibernated});
        namespace.apply_spec(CLUSTER, &spec).await?;
        namespace.until(CLUSTER, LIMIT, |_| {}, is_done).await?;
        anyhow::Ok(start.elapsed().as_secs_f64())
    };
    let created = change(false, is_cluster_ready).await?;
    change(true, |it| it.status.as_ref().and_then(|it| it.phase) == Some(Phase::Hibernated))
        .await?;
    tokio::time::sleep(HIBERNATION).await;
    let returned = change(false, is_cluster_ready).await?;
    Ok(Hibernated { created, returned, deleted: delete(namespace).await? })
}

/// Deletes the cluster and then its namespace. Returns the seconds until the cluster's pods were gone.
async fn delete(namespace: Namespace) -> Result<f64> {
    let start = Instant::now();
    namespace.delete_clusters().await?;
    until("the end of the members", LIMIT, async || {
        let left = namespace.member_pods(CLUSTER).await?.len();
        Ok(Poll::ready_if(left == 0, || format!("{left} pods")))
    })
    .await?;
    let seconds = start.elapsed().as_secs_f64();
    namespace.delete().await?;
    Ok(seconds)
}
