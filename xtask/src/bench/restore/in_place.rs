//! Measures a restore in place and `kubectl etcd status` on the local Kubernetes.

use std::cell::OnceCell;
use std::time::{Duration, Instant};

use ::tests::plugin;
use ::tests::progress::Progress;
use ::tests::writer::Writer;
use anyhow::{Context, Result, bail};
use api::resources::Cluster;
use archive::formats::{log::RunInfo, manifest::Manifest};
use jiff::Timestamp;
use kube::{Client, ResourceExt};

use super::prepared::{BACKUP, CLUSTER, LIMIT, client_url, prepare};
use crate::bench::figure::Figure;
use crate::cluster::{Address, Kubectl, Namespace, S3Server};

pub(super) const NAMESPACE: &str = "bench-restore-in-place";
/// The default, in seconds.
const MAX_LOSS: f64 = 2.0;
/// Further backups would be taken by then: the change log checks its backup after 30 seconds.
const SETTLED: Duration = Duration::from_secs(35);

/// What a restore has done.
struct Restored {
    /// The longest time without a put, in seconds.
    pause: f64,
    /// When the status named the new etcd cluster. Clients are let in only after that.
    recorded: Timestamp,
    etcd_cluster_id: u64,
}

/// How the data was protected after a restore.
struct Protected {
    /// Seconds until a backup was stored from which the change log continues.
    after: f64,
    /// Seconds that this backup took at least.
    backup: f64,
    backups: u32,
}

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
    let cluster = namespace.until(CLUSTER, LIMIT, |_| {}, is_logged).await?;
    let folder = format!("v1/{NAMESPACE}/{CLUSTER}/{}", cluster.uid().unwrap_or_default());
    let mut protections = Vec::new();
    let (mut pauses, mut statuses, mut gets) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..runs {
        namespace.until(CLUSTER, LIMIT, |_| {}, crate::cluster::is_cluster_ready).await?;
        statuses.push(timed(plugin::run(NAMESPACE, &["status", CLUSTER])).await?);
        gets.push(timed(Kubectl::new(None).run(&["-n", NAMESPACE, "get", "etcd", CLUSTER])).await?);
        let restoring = Box::pin(restore(&namespace, progress));
        let restored = progress.step("a restore in place", SETTLED * 2, restoring).await?;
        pauses.push(restored.pause);
        protections.push(Box::pin(protected(&store, &folder, &restored)).await?);
    }
    namespace.delete().await?;
    let all = |of: fn(&Protected) -> f64| protections.iter().map(of).collect::<Vec<_>>();
    Ok(vec![
        Figure::new("a restore in place: longest time without a put", "s", Some(30.0), pauses),
        Figure::new("until new writes are protected", "s", None, all(|it| it.after))
            .beside("maxLoss plus one backup", all(|it| MAX_LOSS + it.backup)),
        Figure::new("backups after the restore", "", Some(1.0), all(|it| f64::from(it.backups))),
        Figure::new("kubectl etcd status", "s", Some(1.0), statuses)
            .beside("kubectl get etcd", gets),
    ])
}

async fn timed(command: impl Future<Output = Result<String>>) -> Result<f64> {
    let start = Instant::now();
    command.await.map(|_| start.elapsed().as_secs_f64())
}

fn is_logged(cluster: &Cluster) -> bool {
    let service = cluster.status.as_ref().and_then(|it| it.backup_service_status.as_ref());
    service.and_then(|it| it.change_log.as_ref()).is_some_and(|log| log.since.is_some())
}

fn etcd_cluster_id(cluster: &Cluster) -> Option<u64> {
    u64::from_str_radix(cluster.status.as_ref()?.cluster_id.as_deref()?, 16).ok()
}

/// A client puts keys through the client Service all the time.
async fn restore(namespace: &Namespace, progress: &Progress) -> Result<Restored> {
    let before = etcd_cluster_id(&namespace.until(CLUSTER, LIMIT, |_| {}, |_| true).await?);
    let writer = Writer::start(Address(client_url(namespace).await?));
    writer.wait_for_puts(5, LIMIT).await?;
    let start = Instant::now();
    let say = |message: &str| {
        progress.say(&format!("        {:5.1} s  {message}", start.elapsed().as_secs_f64()));
    };
    let replaced = OnceCell::new();
    #[allow(clippy::disallowed_methods, reason = "manifests have times of this machine's clock")]
    let note = |cluster: &Cluster| {
        if let Some(id) = etcd_cluster_id(cluster).filter(|id| Some(*id) != before) {
            replaced.get_or_init(|| (Timestamp::now(), id));
        }
        false
    };
    tokio::select! {
        restored = plugin::run(NAMESPACE, &["restore", CLUSTER, "--backup", BACKUP, "--yes"]) => drop(restored?),
        ended = namespace.until(CLUSTER, LIMIT, say, note) => drop(ended?),
    }
    writer.wait_for_puts(1, LIMIT).await?;
    let pause = writer.stats().longest_gap.as_secs_f64();
    tokio::time::sleep(SETTLED).await;
    writer.stop().await?;
    let (recorded, etcd_cluster_id) = *replaced.get().context("etcd has kept its cluster ID")?;
    Ok(Restored { pause, recorded, etcd_cluster_id })
}

/// Reads the restored cluster's manifests and runs in the archive's folder.
async fn protected(store: &S3Server, folder: &str, restored: &Restored) -> Result<Protected> {
    let S3Server::Local(bucket) = store else { bail!("the store is not on this machine") };
    let (mut manifests, mut runs) = (Vec::<Manifest>::new(), Vec::<RunInfo>::new());
    for file in bucket.files(folder).await? {
        let path = format!("{folder}/{file}");
        if file.contains("/manifest-") {
            manifests.push(serde_json::from_slice(&bucket.read(&path).await?)?);
        } else if file.ends_with("/run.json") {
            runs.push(serde_json::from_slice(&bucket.read(&path).await?)?);
        }
    }
    manifests.retain(|it| it.cluster.etcd_cluster_id.0 == restored.etcd_cluster_id);
    runs.retain(|it| it.cluster.etcd_cluster_id.0 == restored.etcd_cluster_id);
    let first = runs.iter().filter_map(|run| run.after).min().context("the log has not resumed")?;
    let bases = manifests.iter().filter(|it| it.revision >= first);
    let base = bases.min_by_key(|it| it.finished).context("no backup leads to the log")?;
    Ok(Protected {
        after: base.finished.duration_since(restored.recorded).as_secs_f64(),
        // The start is rounded down to the second.
        backup: (base.finished.duration_since(base.started).as_secs_f64() - 1.0).max(0.0),
        backups: manifests.len().try_into()?,
    })
}
