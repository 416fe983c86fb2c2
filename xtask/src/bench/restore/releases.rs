//! Measures the recovery from a survivor with this release, and then with an earlier one.
//!
//! Filling a cluster takes longest, so both get the same one. Only the operator's image changes in between.

use std::time::Duration;

use ::tests::progress::Progress;
use ::tests::scenario::{Poll, until};
use anyhow::{Context, Result};
use api::names::objects;
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::prepared::{CLUSTER, LIMIT, SIZE, back_up, backup_policy};
use super::recovery::{self, Loss};
use crate::bench::backup::data;
use crate::bench::figure::{Figure, Figures, median};
use crate::bench::kubernetes::deploy_operator;
use crate::cluster::{
    Namespace, S3Server, client_url, is_cluster_ready, is_ready, manifests, within,
};
use crate::images::{OPERATOR, TAG};
use crate::interrupt::unless_interrupted;

const NAMESPACE: &str = "bench-restore-releases";
/// The tag of the earlier release's image.
pub(super) const OLDER: &str = "older";

/// Measures inside the local Kubernetes, and prints.
pub(super) async fn run(megabytes: u64, runs: u8, json: bool) -> Result<()> {
    let progress = Progress::new();
    let (client, operator, was_there) = deploy_operator(&progress).await?;
    // A benchmark that was killed may have left the other image.
    operator.set_image(&image(TAG)).await?;
    let namespace = Namespace::create(&client, NAMESPACE).await?;
    let store = S3Server::start_locally(&namespace).await?;
    let measuring = async {
        let filling = Box::pin(fill(&namespace, &store, megabytes));
        progress.step("fill a cluster", Duration::from_secs(15 + megabytes / 10), filling).await?;
        let current = Box::pin(measure(&namespace, TAG, runs, &progress)).await?;
        operator.set_image(&image(OLDER)).await?;
        let older = Box::pin(measure(&namespace, OLDER, runs, &progress)).await?;
        let figures = Figures { runs, figures: figures(current, older) };
        if json {
            println!("{}", serde_json::to_string_pretty(&figures)?);
        } else {
            println!("{megabytes} MB, on Kubernetes\n{figures}");
        }
        Ok(())
    };
    let measured = unless_interrupted(Box::pin(measuring)).await;
    let deleted = namespace.delete().await;
    let reverted = if was_there {
        operator.set_image(&image(TAG)).await
    } else {
        operator.delete(&manifests("operator")).await
    };
    measured.and(deleted).and(reverted)
}

fn image(tag: &str) -> String {
    format!("localhost/{OPERATOR}:{tag}")
}

/// The backup policy comes last, because the filling would overload the change log.
async fn fill(namespace: &Namespace, store: &S3Server, megabytes: u64) -> Result<()> {
    // A database near its quota would be defragmented.
    let etcd = json!({"quotaBackendBytes": "8Gi"});
    namespace.apply_spec(CLUSTER, &json!({"size": SIZE, "etcd": etcd})).await?;
    namespace.until(CLUSTER, LIMIT, |_| {}, is_cluster_ready).await?;
    let pods = namespace.member_pods(CLUSTER).await?;
    let url = client_url(pods.first().context("there is no member")?)?;
    Box::pin(data::fill_in_batches(&url, megabytes * 1_000_000)).await?;
    let spec = json!({"size": SIZE, "etcd": etcd, "backup": backup_policy(store)});
    // The earlier release does not know `enabled: false`. Without it, a running cluster keeps what it has.
    namespace.apply_as_written(CLUSTER, &spec).await?;
    settle(namespace, None).await.map(drop)
}

/// The seconds from each loss to the first put.
async fn measure(
    namespace: &Namespace,
    tag: &str,
    runs: u8,
    progress: &Progress,
) -> Result<Vec<f64>> {
    let (image, expected) = (image(tag), Duration::from_secs(20));
    let starting = async {
        wait_for_sidecar(namespace, &image).await?;
        // This shows that the operator reaches that sidecar.
        back_up(namespace, tag).await?;
        settle(namespace, None).await
    };
    let mut ready =
        progress.step(&format!("a backup by {image}"), expected, Box::pin(starting)).await?;
    let mut seconds = Vec::new();
    for run in 1..=runs {
        let lost = ready.status.as_ref().and_then(|status| status.cluster_id.clone());
        let times = Box::pin(recovery::one(namespace, ready, Loss::AllButOne, progress)).await?;
        progress.say(&format!("        {image}, run {run}: {:.2} s", times.first_put));
        seconds.push(times.first_put);
        if tag == OLDER && run == runs {
            break;
        }
        ready = progress.step("three members", expected, Box::pin(settle(namespace, lost))).await?;
    }
    Ok(seconds)
}

async fn wait_for_sidecar(namespace: &Namespace, image: &str) -> Result<()> {
    let (pods, prefix): (Api<Pod>, _) = (namespace.all(), objects::backup_sidecar(CLUSTER));
    let has_image = |pod: &Pod| {
        let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        containers.any(|container| container.image.as_deref() == Some(image))
    };
    until(&format!("one sidecar, of {image}"), LIMIT, async || {
        let mut sidecars = within("listing pods", pods.list(&ListParams::default())).await?.items;
        sidecars.retain(|pod| pod.name_any().starts_with(&prefix));
        let is_there = matches!(sidecars.as_slice(), [only] if has_image(only) && is_ready(only));
        Ok(Poll::ready_if(is_there, || format!("{} sidecars", sidecars.len())))
    })
    .await
}

/// Waits until the etcd cluster that follows the `lost` one is whole, and has its first backup.
async fn settle(namespace: &Namespace, lost: Option<String>) -> Result<Cluster> {
    let is_settled = |cluster: &Cluster| {
        let Some(status) = &cluster.status else { return false };
        let recent = status.backup_service_status.as_ref().and_then(|it| it.recent_backup.as_ref());
        let first_revision = status.last_restore.as_ref().map_or(0, |last| last.revision);
        let has_backup = recent.is_some_and(|backup| backup.revision >= first_revision);
        is_cluster_ready(cluster) && status.cluster_id != lost && has_backup
    };
    namespace.until(CLUSTER, LIMIT, |_| {}, is_settled).await
}

fn figures(current: Vec<f64>, older: Vec<f64>) -> Vec<Figure> {
    let (now, before) = (median(&current), median(&older));
    vec![
        Figure::new("two of three members lost: the first put", "s", None, current),
        Figure::new("the same with the earlier release", "s", None, older),
        Figure::new("difference", "s", None, vec![now - before]),
        Figure::new("ratio", "×", None, vec![now / before]),
    ]
}
