//! Measures a rebuild on the local Kubernetes: from the command, or from applying the manifests in Git, to the first
//! write of a client with its old certificate.
//!
//! The cluster has no change log, so neither way waits for its silence.

use std::time::{Duration, Instant};

use ::tests::progress::Progress;
use ::tests::scenario::{Poll, until};
use anyhow::{Context, Result, bail};
use kube::Client;
use serde_json::{Value, json};

use super::from_git::Manifests;
use crate::bench::baseline;
use crate::bench::data;
use crate::bench::figure::{Figure, kib};
use crate::bench::kubernetes::deploy_operator;
use crate::cluster::escrow::{Escrow, Rebuild};
use crate::cluster::{
    Address, Connect, Forward, Kubectl, Namespace, S3Server, is_cluster_ready, manifests,
};
use crate::images::{Profile, programs_folder};
use crate::interrupt::unless_interrupted;

const NAMESPACE: &str = "bench-rebuild";
const CLUSTER: &str = "bench";
const BACKUP: &str = "last";
const LIMIT: Duration = Duration::from_mins(5);
/// The precision with which the first write is measured.
const INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn measure(megabytes: u64, runs: u8, progress: &Progress) -> Result<Vec<Figure>> {
    let (client, operator, was_there) = deploy_operator(progress).await?;
    let measured = unless_interrupted(Box::pin(lose(&client, megabytes, runs, progress))).await;
    Namespace::existing(&client, NAMESPACE).delete().await?;
    if !was_there {
        operator.delete(&manifests("operator")).await?;
    }
    measured
}

/// One cluster is lost `runs` times for each way.
async fn lose(
    client: &Client,
    megabytes: u64,
    runs: u8,
    progress: &Progress,
) -> Result<Vec<Figure>> {
    let empty_etcd = Box::pin(baseline::static_pods(client, 1)).await?;
    let namespace = Namespace::create(client, NAMESPACE).await?;
    let store = S3Server::start_locally(&namespace).await?;
    let escrow = Escrow::generate()?;
    let spec = spec(&store, &escrow)?;
    let preparing = Box::pin(prepare(&namespace, &spec, megabytes));
    let expected = Duration::from_secs(20 + megabytes / 3);
    let old_client = progress.step("a cluster with a backup", expected, preparing).await?;
    let attached = attached_bytes(&store).await?;
    let kubectl = Kubectl::new(None);
    let programs = programs_folder(Profile::Release)?;
    let rebuild = Rebuild::note(&escrow, &kubectl, (&namespace, CLUSTER), &programs).await?;
    let in_git = Box::pin(Manifests::save(&namespace, CLUSTER, spec)).await?;
    let (mut took, mut from_git) = (Vec::new(), Vec::new());
    for _ in 0..runs {
        Box::pin(delete(&namespace, progress)).await?;
        let rebuilding = Box::pin(first_write(Box::pin(rebuild.run()), &old_client));
        took.push(progress.step("rebuild the cluster", Duration::from_secs(20), rebuilding).await?);
        Box::pin(delete(&namespace, progress)).await?;
        let applying = Box::pin(in_git.apply(&kubectl, &namespace));
        let rebuilding = Box::pin(first_write(applying, &old_client));
        from_git
            .push(progress.step("rebuild it from Git", Duration::from_secs(20), rebuilding).await?);
    }
    Ok(vec![
        Figure::ratio("from Git / the rebuild command", 1.25, &from_git, &took),
        Figure::new("from Git to the first put", "s", None, from_git),
        Figure::new("from the command to the first put", "s", Some(45.0), took)
            .beside(baseline::STATIC_PODS, vec![empty_etcd]),
        Figure::new("the spec and the Secrets in a backup", "KiB", Some(32.0), vec![kib(attached)]),
    ])
}

async fn delete(namespace: &Namespace, progress: &Progress) -> Result<()> {
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let deleting = Box::pin(namespace.clone().delete());
    progress.step("delete the namespace", Duration::from_secs(20), deleting).await
}

fn spec(store: &S3Server, escrow: &Escrow) -> Result<Value> {
    let mut policy = store.policy();
    policy.as_object_mut().context("the backup policy has no fields")?.extend([
        ("backupIntervalInSecond".to_owned(), json!(3600)),
        ("encryption".to_owned(), escrow.policy()),
    ]);
    Ok(json!({"size": 3, "TLS": {"auto": {}}, "backup": policy}))
}

/// Returns a client's connection.
async fn prepare(namespace: &Namespace, spec: &Value, megabytes: u64) -> Result<Forward> {
    namespace.apply_spec(CLUSTER, spec).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let forward = Forward::keeping_certificate(namespace, CLUSTER).await?;
    Box::pin(data::fill(forward.url(), megabytes * 1_000_000)).await?;
    namespace.back_up(CLUSTER, BACKUP).await?;
    until("the backup", LIMIT, async || {
        let stored = namespace.stored(CLUSTER).await?;
        let is_stored = stored.iter().any(|it| it.metadata.name.as_deref() == Some(BACKUP));
        Ok(Poll::ready_if(is_stored, || "it is not stored".to_owned()))
    })
    .await?;
    Ok(forward)
}

/// The size of the newest backup's attachments.
async fn attached_bytes(store: &S3Server) -> Result<u64> {
    let S3Server::Local(bucket) = store else { bail!("the S3 server is not local") };
    let files = bucket.files("v1").await?;
    let newest = files.iter().rfind(|file| file.ends_with("/files.age"));
    let newest = newest.context("no backup has attachments")?;
    Ok(bucket.read(&format!("v1/{newest}")).await?.len().try_into()?)
}

async fn first_write(
    rebuild: impl Future<Output = Result<String>>,
    old_client: &Forward,
) -> Result<f64> {
    let start = Instant::now();
    rebuild.await?;
    let address = Address(old_client.url().to_owned());
    let put = async || anyhow::Ok(address.connect().await?.put(b"bench/rebuilt", b"1").await?);
    let putting = async {
        while Box::pin(put()).await.is_err() {
            tokio::time::sleep(INTERVAL).await;
        }
    };
    tokio::time::timeout(LIMIT, putting).await.context("no put was acknowledged in time")?;
    Ok(start.elapsed().as_secs_f64())
}
