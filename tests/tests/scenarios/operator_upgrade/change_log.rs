//! An upgrade from the previous release loses no write: at rest, with the CRDs forgotten, and during a recovery.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{ListParams, LogParams};
use serde_json::{Value, json};
use tests::localkube::node::QUIET;
use tests::localkube::workspace;
use tests::previous_release::{self, COMMIT};
use tests::scenario::namespaced_operator::{Images, deploy, deploy_from, leader, start_rollout};
use tests::scenario::operator::{apply_all, render};
use tests::scenario::{
    BackupStore, OPERATORS, Poll, SIDECARS, Sandbox, TIMEOUT, TestCluster, fingerprints, holds_for,
    is_ready, request, until,
};

use super::{made_with, sidecar_of};
use crate::data::{backup_now, is_logged, lose, on_a_volume, unaided_in_a_bucket};
use crate::recovery::recovered;

#[tokio::test]
#[ignore = "runs with --all"]
async fn no_member_restarts_and_every_acknowledged_write_is_in_the_log() -> Result<()> {
    unaided_in_a_bucket("upgrade-log", async |sandbox, store| {
        let upgrade = async { deploy(sandbox, &Images::tagged("dev"), &[]).await };
        Box::pin(while_a_client_writes(sandbox, store, Box::pin(upgrade))).await
    })
    .await
}

/// Runs alone, because all scenarios share the CRDs.
#[tokio::test]
#[ignore = "runs with --all"]
async fn with_the_crds_forgotten_the_previous_operator_works_until_they_are_applied() -> Result<()>
{
    on_a_volume("upgrade-crds", async |sandbox, store| {
        let present = render(&sandbox.kube, &workspace().join("deploy/crds")).await?;
        let previous = previous_release::folder()?.join("deploy/crds");
        let previous = render(&sandbox.kube, &previous).await?;
        let upgrade = async {
            Box::pin(waits_for_crds(sandbox)).await?;
            // Nothing but this lets the new operator start.
            apply_all(&sandbox.kube, &present).await
        };
        let steps = async {
            apply_all(&sandbox.kube, &previous).await?;
            Box::pin(while_a_client_writes(sandbox, store, Box::pin(upgrade))).await
        };
        let outcome = Box::pin(steps).await;
        outcome.and(apply_all(&sandbox.kube, &present).await)
    })
    .await
}

/// Rolls out the new operator, and checks that it names the remedy and leaves the work to the previous one.
async fn waits_for_crds(sandbox: &Sandbox) -> Result<()> {
    let (previous, newer) = (leader(sandbox).await?.name_any(), Images::tagged("dev"));
    start_rollout(sandbox, &newer).await?;
    let pods = sandbox.api::<Pod>();
    let waiting = until("the new operator to name the command", TIMEOUT, async || {
        let all = request(pods.list(&ListParams::default().labels(OPERATORS))).await?;
        let Some(new) = all.iter().find(|pod| runs(pod, &newer.operator)).map(Pod::name_any) else {
            return Ok(Poll::Pending("it has no pod".into()));
        };
        // There is no log before the container has started.
        let log = request(pods.logs(&new, &LogParams::default())).await.unwrap_or_default();
        Ok(if log.contains("-k deploy/crds") { Poll::Ready(new) } else { Poll::Pending(log) })
    })
    .await?;
    // The kubelet probes every ten seconds.
    holds_for("the previous operator leads", Duration::from_secs(25), async || {
        ensure!(!is_ready(&request(pods.get(&waiting)).await?), "the new operator is ready");
        let holder = leader(sandbox).await?.name_any();
        ensure!(holder == previous, "{holder} holds the Lease");
        Ok(())
    })
    .await?;
    backup_now(sandbox, "meanwhile").await?;
    sidecar_of(sandbox, &Images::tagged(COMMIT).sidecar).await.map(drop)
}

/// Creates a cluster with the previous release, and awaits `upgrade` while a client writes.
async fn while_a_client_writes(
    sandbox: &Sandbox,
    store: &BackupStore,
    upgrade: impl Future<Output = Result<()>>,
) -> Result<()> {
    let cluster = Box::pin(of_previous_release(sandbox, store, 3, json!({}))).await?;
    let before = fingerprints(&cluster.ready(3).await?.pods);
    let backup = backup_now(sandbox, "before").await?.status.and_then(|status| status.id);
    let backup = format!("--backup={}", backup.context("the backup has no ID")?);
    let writer = cluster.writer();
    writer.wait_for_puts(100).await?;

    upgrade.await?;
    sidecar_of(sandbox, &Images::tagged("dev").sidecar).await?;
    // The operator asks this only of a sidecar of its own release.
    backup_now(sandbox, "after").await?;
    writer.wait_for_puts(100).await?;
    let acknowledged = usize::try_from(writer.finish().await?)?;

    // The last revision can be rebuilt from a backup before the first only if the log has every revision between them.
    let last = format!("--at={}", cluster.client().await?.status().await?.revision);
    let keys = ["keys", "kv", "--prefix=written/", &backup, &last];
    let keys = until("the log to reach the last revision", TIMEOUT, async || {
        let listed = tests::plugin::run(sandbox.namespace(), &keys).await;
        Ok(listed.map_or_else(|error| Poll::Pending(format!("{error:#}")), Poll::Ready))
    })
    .await?;
    let stored = keys.lines().filter(|line| line.contains("written/")).count();
    ensure!(stored >= acknowledged, "the log has {stored} of {acknowledged} writes");

    let ready = cluster.ready(3).await?;
    let log = ready.status.backup_service_status.and_then(|status| status.change_log);
    ensure!(log.as_ref().is_some_and(|log| log.holes.is_empty()), "the log is {log:?}");
    let after = fingerprints(&ready.pods);
    ensure!(before == after, "the members were {before:?} and are {after:?}");
    made_with(&cluster, &Images::tagged(COMMIT).init).await
}

/// Deploys the previous release, and creates a cluster `kv` whose changes are stored.
async fn of_previous_release(
    sandbox: &Sandbox,
    store: &BackupStore,
    size: usize,
    pod: Value,
) -> Result<TestCluster> {
    let older = Images::tagged(COMMIT);
    deploy_from(sandbox, &previous_release::folder()?, &older, &[]).await?;
    let backup = store.policy(&json!({"changeLog": {"maxLoss": "2s"}}));
    let cluster = sandbox
        .cluster_as_written("kv", json!({"size": size, "pod": pod, "backup": backup}))
        .await?;
    cluster.ready(size).await?;
    sidecar_of(sandbox, &older.sidecar).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    Ok(cluster)
}

/// The first member is downloading from the previous release's sidecar when the new operator replaces that.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_recovery_that_the_previous_release_has_begun_brings_back_every_write() -> Result<()> {
    Sandbox::run("upgrade-recovery", async |sandbox| {
        let label = format!("tests.etcd.coreos.com/{}", sandbox.namespace());
        let outcome = Box::pin(during_a_recovery(sandbox, &label)).await;
        outcome.and(label_nodes(sandbox, &format!("{label}-")).await)
    })
    .await
}

/// The cluster's pods need nodes with `label`. Without it, the first member waits until the store has been stopped.
async fn during_a_recovery(sandbox: &Sandbox, label: &str) -> Result<()> {
    let (open, newer) = (format!("{label}=open"), Images::tagged("dev"));
    let mut store = BackupStore::bucket(sandbox).await?;
    label_nodes(sandbox, &open).await?;
    let pod = json!({"nodeSelector": {label: "open"}});
    let cluster = Box::pin(of_previous_release(sandbox, &store, 1, pod)).await?;
    let writer = cluster.writer();
    writer.wait_for_puts(100).await?;
    let acknowledged = writer.finish().await?;

    let members = cluster.ready(1).await?.pods;
    label_nodes(sandbox, &format!("{label}-")).await?;
    lose(sandbox, &cluster, &members).await?;
    first_member(&cluster, "is created", |_| true).await?;
    let BackupStore::Bucket(bucket) = &mut store else { bail!("no bucket") };
    bucket.server().signal("STOP");
    let upgrade = async {
        label_nodes(sandbox, &open).await?;
        first_member(&cluster, "downloads", has_begun_to_restore).await?;
        deploy(sandbox, &newer, &[]).await?;
        // The new sidecar is not ready while its store hangs.
        until("the sidecar to be replaced", TIMEOUT, async || {
            let sidecars = ListParams::default().labels(SIDECARS);
            let mut pods = request(sandbox.api::<Pod>().list(&sidecars)).await?.items;
            pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
            let is_replaced = matches!(pods.as_slice(), [pod] if runs(pod, &newer.sidecar));
            Ok(Poll::ready_if(is_replaced, || format!("{} pods", pods.len())))
        })
        .await?;
        let status = cluster.status().await?;
        ensure!(status.last_restore.is_none(), "the recovery ended before the upgrade");
        Ok(())
    };
    let upgraded: Result<()> = Box::pin(upgrade).await;
    bucket.server().signal("CONT");
    upgraded?;

    let status = recovered(sandbox, &cluster, 1).await?;
    ensure!(status.recoveries == 1, "{} recoveries", status.recoveries);
    Box::pin(tests::writer::check(&cluster, acknowledged)).await?;
    sidecar_of(sandbox, &newer.sidecar).await?;
    backup_now(sandbox, "after").await.map(drop)
}

/// Changes a label of the nodes that get no faults, in the syntax of `kubectl label`.
async fn label_nodes(sandbox: &Sandbox, change: &str) -> Result<()> {
    let quiet = format!("--selector={}={}", QUIET.0, QUIET.1);
    sandbox.kubectl(&["label", "nodes", &quiet, change], "").await.map(drop)
}

/// Waits until the pod of the recovery's first member is in this state.
async fn first_member(cluster: &TestCluster, state: &str, is_so: fn(&Pod) -> bool) -> Result<()> {
    until(&format!("the first member {state}"), TIMEOUT, async || {
        let pods = cluster.pods().await?;
        let is_first =
            |pod: &&Pod| pod.annotations().contains_key(api::names::annotations::RESTORED_FROM);
        let first = pods.iter().find(is_first);
        Ok(Poll::ready_if(first.is_some_and(is_so), || format!("{:?}", first.map(|it| &it.status))))
    })
    .await
}

fn has_begun_to_restore(pod: &Pod) -> bool {
    let mut init = pod.status.iter().flat_map(|it| it.init_container_statuses.iter().flatten());
    init.any(|it| {
        it.name == "restore" && it.state.as_ref().is_some_and(|state| state.running.is_some())
    })
}

fn runs(pod: &Pod, image: &str) -> bool {
    let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.any(|container| container.image.as_deref() == Some(image))
}
