//! A member with sound data is down for longer than `replaceAfter`, and its successor has no place.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition::STALLED;
use api::names::objects;
use api::resources::status::ClusterStatus;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use tests::localkube::{ProcessFault, layout::Paths};
use tests::scenario::storage_class::storage_of;
use tests::scenario::{OwnOperator, Sandbox, TIMEOUT, TestCluster, holds_for};

use crate::stuck::{
    NEVER, Placed, claims, condition, is_removed, is_unharmed, only_one_is_replaced, replace_after,
    volume_of,
};

/// Long enough for the operator to take any step that it has planned.
const WATCHED: Duration = Duration::from_secs(5);

/// The cluster must have three members with volumes.
pub(crate) async fn a_volume_that_uses_its_successor_s_quota_is_deleted_only_on_request(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let before = cluster.ready(3).await?;
    let name = before.follower()?.name_any();
    let hard = format!("--hard=persistentvolumeclaims={}", claims(sandbox).await?.len());
    sandbox.kubectl(&["create", "quota", "tight", &hard], "").await?;
    let counted = "--for=jsonpath={.status.used.persistentvolumeclaims}";
    sandbox.kubectl(&["wait", "quota/tight", counted, "--timeout=60s"], "").await?;
    crash(sandbox, cluster, before.follower()?).await?;
    replace_after(cluster, "5s").await?;

    sandbox.offers(cluster, "delete-volume").await?;
    ensure!(condition(&cluster.status().await?, STALLED).is_some(), "it is not Stalled");
    is_kept(sandbox, cluster, &name).await?;

    sandbox.resolve(cluster, "delete-volume").await?;
    is_removed(cluster, &name).await?;
    replace_after(cluster, NEVER).await?;
    only_one_is_replaced(cluster, &before, &name).await?;
    sandbox.kubectl(&["delete", "quota", "tight"], "").await.map(drop)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_crashing_member_without_a_successor_returns_once_the_cause_is_gone() -> Result<()> {
    Sandbox::run_unaided("kept", async |sandbox| {
        let placed = Box::pin(Placed::start(sandbox, "kv", &["n1", "n2"], "10s")).await?;
        let cluster = &placed.cluster;
        let before = cluster.ready(3).await?;
        placed.close_all().await?;

        let stray = crash(sandbox, cluster, before.follower()?).await?;

        let words = "kept until there is a place";
        let says_so = |it: &ClusterStatus| it.message.as_ref().is_some_and(|it| it.contains(words));
        cluster.until(words, TIMEOUT, says_so).await?;
        is_kept(sandbox, cluster, &before.follower()?.name_any()).await?;
        stray.iter().try_for_each(std::fs::remove_file)?;
        is_unharmed(cluster, &before).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_keeps_one_of_three_volumes_that_were_made_by_hand() -> Result<()> {
    Sandbox::run("by-hand", async |sandbox| {
        let class = volumes_by_hand(sandbox).await?;
        let spec =
            json!({"size": 3, "storage": storage_of(class), "recovery": {"replaceAfter": NEVER}});
        let cluster = sandbox.cluster("kv", spec).await?;
        let before = cluster.ready(3).await?;

        let stray = crash(sandbox, &cluster, before.follower()?).await?;
        replace_after(&cluster, "5s").await?;

        sandbox.offers(&cluster, "delete-volume").await?;
        is_kept(sandbox, &cluster, &before.follower()?.name_any()).await?;
        stray.iter().try_for_each(std::fs::remove_file)?;
        is_unharmed(&cluster, &before).await?;
        let questions = cluster.status().await?.records().questions;
        ensure!(questions.is_empty(), "it still asks {questions:?}");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_clock_stands_still_without_an_operator_and_then_continues() -> Result<()> {
    Sandbox::run_unaided("clock", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let spec = json!({"size": 3, "storage": crate::storage::storage("512Mi"), "recovery": {"replaceAfter": "50s"}});
        let cluster = sandbox.cluster("kv", spec).await?;
        let before = cluster.ready(3).await?;
        let name = before.follower()?.name_any();
        let counted = |status: &ClusterStatus| {
            let all = status.records().downtimes;
            all.iter().find(|it| it.member == name).map_or(0, |it| it.seconds)
        };
        crash(sandbox, &cluster, before.follower()?).await?;
        cluster.until("twenty seconds are counted", TIMEOUT, |it| counted(it) >= 20).await?;

        let absence = async || {
            let recorded = counted(&cluster.status().await?);
            holds_for("nothing is counted", Duration::from_mins(1), async || {
                ensure!(counted(&cluster.status().await?) == recorded, "an operator still runs");
                Ok(())
            })
            .await?;
            Ok(recorded)
        };
        let recorded = operator.without(absence).await?;

        let status = cluster.until("it counts on", TIMEOUT, |it| counted(it) != recorded).await?;
        let seconds = counted(&status);
        ensure!((recorded..recorded + 60).contains(&seconds), "{recorded} s became {seconds} s");
        is_removed(&cluster, &name).await?;
        only_one_is_replaced(&cluster, &before, &name).await
    })
    .await
}

/// Makes the member crash at each start until the returned files are deleted. etcd refuses a gap between its WAL files.
async fn crash(sandbox: &Sandbox, cluster: &TestCluster, pod: &Pod) -> Result<[PathBuf; 2]> {
    let (_, folder) = volume_of(sandbox, &pod.name_any()).await?;
    let stray = [0xf0, 0xff]
        .map(|it| folder.join(format!("data/member/wal/{it:016x}-00000000ffffffff.wal")));
    stray.iter().try_for_each(|file| std::fs::write(file, "")).context("creating a stray file")?;
    cluster.fault(&sandbox.kube, pod, ProcessFault::Kill).await?;
    Ok(stray)
}

async fn is_kept(sandbox: &Sandbox, cluster: &TestCluster, name: &str) -> Result<()> {
    holds_for(&format!("{name} is kept"), WATCHED, async || {
        let rows = cluster.status().await?.member_statuses;
        ensure!(rows.iter().any(|row| row.name == name), "it was removed");
        ensure!(claims(sandbox).await?.contains(&objects::data_claim(name)), "its PVC is gone");
        Ok(())
    })
    .await
}

/// Creates three volumes without a provisioner, and returns their class.
async fn volumes_by_hand(sandbox: &Sandbox) -> Result<&str> {
    let (class, owner) = (sandbox.namespace(), sandbox.owner().await?);
    let mut objects = vec![json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {"name": class, "ownerReferences": [owner]},
        "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
    })];
    for (index, node) in ["n1", "n2", "n1"].into_iter().enumerate() {
        let name = format!("pvc-{class}-{index}");
        let folder = Paths::machine().volumes().join(&name);
        std::fs::create_dir_all(&folder)?;
        let host = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
        objects.push(json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": name, "ownerReferences": [owner]},
            "spec": {
                "capacity": {"storage": "512Mi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": class,
                "local": {"path": folder},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [host]}]}},
            },
        }));
    }
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    sandbox.kubectl(&["create", "-f", "-"], &list.to_string()).await?;
    Ok(class)
}
