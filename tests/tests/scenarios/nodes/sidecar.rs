//! The node of a backup sidecar stops. Kubernetes keeps the sidecar's pod until the node is back.

use anyhow::{Context, Result, ensure};
use api::resources::status::ClusterStatus;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::json;
use tests::scenario::{
    BackupStore, Sandbox, TIMEOUT, TestCluster, data, node_of, preferring, request, wait_for_node,
    wait_until_unreachable,
};

use super::{n3, restore_nodes};

/// Backups have to go on although the old pod still exists.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_changed_policy_takes_the_sidecar_off_a_dead_node_and_backups_go_on() -> Result<()> {
    on_a_dead_node("sidecar", async |sandbox| BackupStore::bucket(sandbox).await, backups_go_on)
        .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_backup_volume_on_a_dead_node_is_reported_with_the_command_that_frees_it() -> Result<()> {
    on_a_dead_node("sidecar-volume", async |_| Ok(BackupStore::Volume), names_commands_for_volume)
        .await
}

async fn on_a_dead_node(
    name: &str,
    store: impl AsyncFnOnce(&Sandbox) -> Result<BackupStore>,
    meanwhile: impl AsyncFnOnce(&Sandbox, &TestCluster, &Pod) -> Result<()>,
) -> Result<()> {
    Sandbox::run(name, async |sandbox| {
        restore_nodes(sandbox).await?;
        let store = store(sandbox).await?;
        // The user's toleration keeps the pod there. Volumes of the default class would follow it at once.
        let tolerations = json!([{
            "key": "node.kubernetes.io/unreachable", "operator": "Exists",
            "effect": "NoExecute", "tolerationSeconds": 300,
        }]);
        let pod =
            json!({"antiAffinity": true, "affinity": preferring("n3"), "tolerations": tolerations});
        let spec = json!({"size": 3, "pod": pod, "backup": store.policy(&json!({}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(3).await?;
        data::backup_now(sandbox, "before").await?;
        let lost = sidecars(sandbox, &cluster).await?.pop().context("there is no sidecar")?;
        ensure!(node_of(&lost)? == n3(), "it is on {}", node_of(&lost)?);
        sandbox.kube.kill_node(n3()).await?;
        let outcome = Box::pin(meanwhile(sandbox, &cluster, &lost)).await;
        sandbox.kube.start_node(n3()).await?;
        wait_for_node(&sandbox.client, n3()).await?;
        outcome
    })
    .await
}

async fn names_commands_for_volume(_: &Sandbox, cluster: &TestCluster, lost: &Pod) -> Result<()> {
    let commands = [
        "kubectl taint nodes n3 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
            .to_owned(),
        format!(
            "kubectl -n {} delete pod {} --force",
            lost.namespace().unwrap_or_default(),
            lost.name_any()
        ),
    ];
    let names_commands = |status: &ClusterStatus| {
        let mut conditions = status.conditions.iter();
        let condition = conditions.find(|one| one.type_ == api::names::condition::BACKUP_HEALTHY);
        condition.is_some_and(|condition| {
            commands.iter().all(|command| condition.message.contains(command))
        })
    };
    cluster.until("the commands that free the volume", TIMEOUT, names_commands).await.map(drop)
}

async fn backups_go_on(sandbox: &Sandbox, cluster: &TestCluster, lost: &Pod) -> Result<()> {
    wait_until_unreachable(&sandbox.client, n3()).await?;
    cluster.change(json!({"backup": {"maxBackups": 6}})).await?;
    data::backup_now(sandbox, "after").await?;
    let pods = sidecars(sandbox, cluster).await?;
    let is_there = pods.iter().any(|pod| pod.uid() == lost.uid());
    ensure!(is_there, "the pod on the dead node is gone, so this shows nothing");
    Ok(())
}

async fn sidecars(sandbox: &Sandbox, cluster: &TestCluster) -> Result<Vec<Pod>> {
    let ours = api::names::labels::sidecar_selector_text(&cluster.name, &cluster.uid);
    let list = ListParams::default().labels(&ours);
    Ok(request(sandbox.api::<Pod>().list(&list)).await?.items)
}
