//! Measures a restore in place and `kubectl etcd status` on the local Kubernetes.

use std::time::{Duration, Instant};

use ::tests::plugin;
use ::tests::progress::Progress;
use ::tests::writer::Writer;
use anyhow::Result;
use kube::Client;

use super::prepared::{BACKUP, CLUSTER, LIMIT, client_url, prepare};
use crate::bench::figure::Figure;
use crate::cluster::{Address, Kubectl, Namespace, S3Server};

pub(super) const NAMESPACE: &str = "bench-restore-in-place";

/// One cluster is restored `runs` times.
pub(super) async fn measure(
    client: &Client,
    megabytes: u64,
    runs: u8,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let namespace = Namespace::create(client, NAMESPACE).await?;
    let store = S3Server::start_locally(&namespace).await?;
    let preparing = Box::pin(prepare(&namespace, &store, megabytes));
    progress
        .step("a cluster with a backup", Duration::from_secs(15 + megabytes / 10), preparing)
        .await?;
    let (mut pauses, mut statuses, mut gets) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..runs {
        namespace.until(CLUSTER, LIMIT, |_| {}, crate::cluster::is_cluster_ready).await?;
        statuses.push(timed(plugin::run(NAMESPACE, &["status", CLUSTER])).await?);
        gets.push(timed(Kubectl::new(None).run(&["-n", NAMESPACE, "get", "etcd", CLUSTER])).await?);
        let restoring = Box::pin(pause(&namespace, progress));
        pauses.push(progress.step("a restore in place", Duration::from_secs(30), restoring).await?);
    }
    namespace.delete().await?;
    Ok(vec![
        Figure::new("a restore in place: longest time without a put", "s", Some(30.0), pauses),
        Figure::new("kubectl etcd status", "s", Some(1.0), statuses)
            .beside("kubectl get etcd", gets),
    ])
}

async fn timed(command: impl Future<Output = Result<String>>) -> Result<f64> {
    let start = Instant::now();
    command.await.map(|_| start.elapsed().as_secs_f64())
}

/// A client puts keys through the client Service all the time.
async fn pause(namespace: &Namespace, progress: &Progress) -> Result<f64> {
    let writer = Writer::start(Address(client_url(namespace).await?));
    writer.wait_for_puts(5, LIMIT).await?;
    let start = Instant::now();
    let say = |message: &str| {
        progress.say(&format!("        {:5.1} s  {message}", start.elapsed().as_secs_f64()));
    };
    tokio::select! {
        restored = plugin::run(NAMESPACE, &["restore", CLUSTER, "--backup", BACKUP, "--yes"]) => drop(restored?),
        ended = namespace.until(CLUSTER, LIMIT, say, |_| false) => drop(ended?),
    }
    writer.wait_for_puts(1, LIMIT).await?;
    Ok(writer.stop().await?.longest_gap.as_secs_f64())
}
