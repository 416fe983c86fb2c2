//! The old pods leave no room for new members, and the user corrects the spec.

use anyhow::{Result, ensure};
use api::resources::status::ClusterStatus;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::scenario::{Sandbox, StrictWriter, TIMEOUT, TestCluster};

use crate::storage::storage;

/// Creates a cluster that gets no further than `members`, for the reason that `words` name.
async fn short(
    sandbox: &Sandbox,
    name: &str,
    spec: Value,
    members: usize,
    words: &str,
) -> Result<TestCluster> {
    let ready = format!("{members}/{}", spec["size"]);
    let cluster = sandbox.cluster(name, spec).await?;
    let is_stuck = |it: &ClusterStatus| {
        it.ready.as_ref() == Some(&ready)
            && it.message.as_ref().is_some_and(|it| it.contains(words))
    };
    cluster.until(words, TIMEOUT, is_stuck).await?;
    Ok(cluster)
}

async fn reaches_its_spec(cluster: &TestCluster, pod: Value, size: usize) -> Result<()> {
    cluster.change(json!({"pod": pod})).await?;
    let status = cluster.ready_within(size, TIMEOUT * 3).await?.status;
    ensure!(status.failed_pods.is_none() && status.recoveries == 0, "{status:?}");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_reaches_its_size_once_anti_affinity_is_off() -> Result<()> {
    Sandbox::run_unaided("kept-out-rule", async |sandbox| {
        let pod = json!({"antiAffinity": true, "nodeSelector": {"kubernetes.io/hostname": "n1"}});
        let in_pods = json!({"size": 3, "pod": pod});
        let on_volumes =
            json!({"size": 5, "pod": {"antiAffinity": true}, "storage": storage("1Gi")});
        let all = [("pods", in_pods, 1, 3), ("volumes", on_volumes, 3, 5)];
        let each = all.map(|(name, spec, members, size)| async move {
            let cluster = short(sandbox, name, spec, members, "anti-affinity").await?;
            let writer = StrictWriter::start(&cluster);
            reaches_its_spec(&cluster, json!({"antiAffinity": false}), size).await?;
            writer.finish().await.map(drop)
        });
        try_join_all(each).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_without_volumes_reach_their_number_once_they_fit_into_the_quota() -> Result<()> {
    Sandbox::run_unaided("kept-out-quota", async |sandbox| {
        sandbox.kubectl(&["create", "quota", "all", "--hard=requests.cpu=60m"], "").await?;
        let cpu = |amount: &str| json!({"resources": {"requests": {"cpu": amount}}});
        let spec = json!({"size": 4, "pod": cpu("20m")});
        let cluster = short(sandbox, "kv", spec, 3, "exceeded quota").await?;
        let writer = StrictWriter::start(&cluster);
        reaches_its_spec(&cluster, cpu("15m"), 4).await?;
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_on_volumes_reach_their_number_once_they_fit_on_the_node() -> Result<()> {
    Sandbox::run_unaided("kept-out-node", async |sandbox| {
        // No other scenario requests ephemeral storage, so all of it can be taken.
        let path = "-o=jsonpath={.status.allocatable.ephemeral-storage}";
        let all = sandbox.kubectl(&["get", "node", "n1", path], "").await?;
        let all = api::resources::quantity::bytes(all.trim()).unwrap_or_default();
        let share = |percent: u128| json!({"resources": {"requests": {"ephemeral-storage": (all / 100 * percent).to_string()}}});
        let mut pod = share(90);
        pod["nodeSelector"] = json!({"kubernetes.io/hostname": "n1"});
        let spec = json!({"size": 3, "pod": pod, "storage": storage("1Gi")});
        let cluster = short(sandbox, "kv", spec, 1, "Insufficient").await?;
        reaches_its_spec(&cluster, share(30), 3).await
    })
    .await
}
