//! The pod fields of the spec change, and running members get new pods.

use anyhow::{Context, Result, ensure};
use api::names::condition::PROGRESSING;
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{
    Poll, ReadyCluster, Sandbox, StrictWriter, TIMEOUT, TestCluster, is_ready, uids, until,
};

use crate::data;
use crate::lifecycle::shared::{created, emptied};
use crate::pod_deletion::pods_deleted_one_after_the_other_lose_nothing;
use crate::storage::storage;

const CPU: &str = "11m";
/// What etcd logs when it exits because of [`invalid_setting`].
const INVALID_SETTING: &str = "failed to verify flags";

#[tokio::test]
async fn members_without_volumes_are_replaced_after_a_change_and_after_deletions() -> Result<()> {
    Sandbox::run("rolling", async |sandbox| {
        let cluster = sandbox.feature("creation", created(sandbox, json!({}))).await?;
        let step = members_without_volumes_are_replaced(&cluster);
        sandbox.feature("rolling updates", sandbox.never_stalled(step)).await?;
        let step = pods_deleted_one_after_the_other_lose_nothing(sandbox, &cluster);
        sandbox.feature("deleted pods", sandbox.never_stalled(step)).await
    })
    .await
}

async fn members_without_volumes_are_replaced(cluster: &TestCluster) -> Result<()> {
    let (before, after) = members_get_other_resources_without_a_failed_write(cluster).await?;
    ensure!(before.names().is_disjoint(&after.names()), "{:?}", after.names());
    ensure!(after.list.cluster_id == before.list.cluster_id, "it is another etcd cluster");
    ensure!(after.status.recoveries == 0, "the cluster was restored");
    Ok(())
}

pub(crate) async fn members_on_volumes_only_get_new_pods(cluster: &TestCluster) -> Result<()> {
    let (before, after) = members_get_other_resources_without_a_failed_write(cluster).await?;
    ensure!(before.list.members == after.list.members, "{:?}", after.list.members);
    Ok(())
}

/// Returns the cluster before and after the change.
async fn members_get_other_resources_without_a_failed_write(
    cluster: &TestCluster,
) -> Result<(ReadyCluster, ReadyCluster)> {
    let before = emptied(cluster).await?;
    let writer = StrictWriter::start(cluster);
    let after = with_other_cpu(cluster, 3).await?;
    writer.finish().await?;
    Ok((before, after))
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_only_member_gets_another_pod_and_keeps_every_key() -> Result<()> {
    Sandbox::run_unaided("rolling-one", async |sandbox| {
        let (in_pod, on_volume) = tokio::try_join!(
            sandbox.cluster("pod", json!({"size": 1})),
            sandbox.cluster("volume", json!({"size": 1, "storage": storage("1Gi")})),
        )?;
        for cluster in [&in_pod, &on_volume] {
            cluster.ready(1).await?;
            data::fill(sandbox, cluster).await?;
            let keys = data::keys(cluster).await?;
            with_other_cpu(cluster, 1).await?;
            data::same_keys(cluster, &keys).await?;
            sandbox.say(&cluster.name);
        }
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_placement_that_no_node_fits_stops_after_the_first_member_and_can_be_reverted()
-> Result<()> {
    Sandbox::run("rolling-nowhere", async |sandbox| {
        let (in_pods, on_volumes) = tokio::try_join!(
            sandbox.cluster("pods", json!({"size": 3})),
            sandbox.cluster("volumes", json!({"size": 3, "storage": storage("1Gi")})),
        )?;
        // The number of members that keep their old pod.
        for (cluster, untouched) in [(&in_pods, 3), (&on_volumes, 2)] {
            let before = cluster.ready(3).await?;
            let nowhere = json!({"pod": {"nodeSelector": {"no-node": "has-this"}}});
            cluster.change(nowhere).await?;
            let status =
                cluster.until("the change is reported as stopped", TIMEOUT, is_stopped).await?;
            let message = status.message.unwrap_or_default();
            ensure!(message.contains("correct spec.pod"), "{message}");
            let left = cluster.pods().await?;
            let left =
                left.iter().filter(|pod| is_ready(pod) && uids(&before.pods).contains(&pod.uid()));
            ensure!(left.count() == untouched, "{}: not {untouched} are left", cluster.name);
            let events = sandbox.kubectl(&["get", "events", "-o", "json"], "").await?;
            ensure!(events.contains(Reason::UpgradeStopped.name()), "there is no Event about it");
            sandbox.say(&format!("{} waits", cluster.name));

            cluster.change(json!({"pod": {"nodeSelector": {"no-node": null}}})).await?;
            let has_ended = |status: &ClusterStatus| status.upgrade.is_none();
            cluster.until("the change is over", TIMEOUT, has_ended).await?;
            let after = cluster.ready(3).await?;
            ensure!(after.list.members == before.list.members, "{:?}", after.list.members);
            sandbox.say(&format!("{} is as it was", cluster.name));
        }
        Ok(())
    })
    .await
}

/// The local volumes cannot grow, so the scenario writes what a driver would report.
#[tokio::test]
#[ignore = "runs with --all"]
async fn members_restart_once_for_a_file_system_that_waits_to_be_resized() -> Result<()> {
    Sandbox::run("rolling-resize", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 3, "storage": storage("1Gi")})).await?;
        let before = cluster.ready(3).await?;
        let writer = StrictWriter::start(&cluster);
        let since = before.pods.iter().filter_map(ResourceExt::creation_timestamp).max();
        let pending = json!({"type": "FileSystemResizePending", "status": "True", "lastTransitionTime": since});
        let patch = json!({"status": {"capacity": {"storage": "512Mi"}, "conditions": [pending]}}).to_string();
        let report = async || {
            for name in before.names() {
                let claim = format!("pvc/data-{name}");
                let args = ["patch", &claim, "--subresource=status", "--type=merge", "-p", &patch];
                sandbox.kubectl(&args, "").await?;
            }
            anyhow::Ok(())
        };
        report().await?;
        cluster.until("the restarts begin", TIMEOUT * 2, |it| it.upgrade.is_some()).await?;
        let after = cluster.ready(3).await?;
        writer.finish().await?;
        ensure!(after.list.members == before.list.members, "{:?}", after.list.members);
        let old = uids(&before.pods);
        ensure!(after.pods.iter().all(|pod| !old.contains(&pod.uid())), "a member kept its pod");
        // The kubelet has cleared the condition at the mount. With a broken driver it would have stayed.
        report().await?;
        let has_remedy = |it: &ClusterStatus| it.conditions.iter().any(|it| it.reason == Reason::VolumeNotGrown.name());
        cluster.until("the remedy is reported", TIMEOUT, has_remedy).await?;
        after.ensure_same_pods(&cluster.ready(3).await?)
    })
    .await
}

/// The cluster must have one member.
pub(crate) async fn labels_and_annotations_follow_the_spec(cluster: &TestCluster) -> Result<()> {
    let before = cluster.ready(1).await?;
    for team in [Some("orders"), Some("billing"), None] {
        let pod = json!({"labels": {"team": team}, "annotations": {"example.com/team": team}});
        cluster.change(json!({"pod": pod})).await?;
        until(&format!("the pod's team is {team:?}"), TIMEOUT, async || {
            let pods = cluster.pods().await?;
            let pod = pods.first().context("no pod")?;
            let label = pod.labels().get("team").map(String::as_str);
            let annotation = pod.annotations().get("example.com/team").map(String::as_str);
            Ok(Poll::ready_if(label == team && annotation == team, || format!("{label:?}")))
        })
        .await?;
    }
    let after = cluster.ready(1).await?;
    ensure!(uids(&after.pods) == uids(&before.pods), "the pod was recreated");
    Ok(())
}

/// The operator checks the new pod first. Otherwise it would delete members that have no successors.
#[tokio::test]
#[ignore = "runs with --all"]
async fn members_keep_their_pods_when_kubernetes_refuses_the_new_ones() -> Result<()> {
    Sandbox::run("rolling-refused", async |sandbox| {
        let (in_pods, on_volume) = tokio::try_join!(
            sandbox.cluster("pods", json!({"size": 3})),
            sandbox.cluster("volume", json!({"size": 1, "storage": storage("1Gi")})),
        )?;
        for (cluster, size) in [(&in_pods, 3), (&on_volume, 1)] {
            let before = cluster.ready(size).await?;
            let writer = StrictWriter::start(cluster);
            cluster.change(json!({"pod": {"priorityClassName": "does-not-exist"}})).await?;
            let status = cluster.until("the refusal is reported", TIMEOUT, is_stopped).await?;
            let message = status.message.unwrap_or_default();
            ensure!(message.contains("refuses a pod with these settings"), "{message}");
            sandbox.say(&message);
            cluster.change(json!({"pod": {"priorityClassName": null}})).await?;
            let has_ended = |status: &ClusterStatus| status.upgrade.is_none();
            cluster.until("the change is over", TIMEOUT, has_ended).await?;
            before.ensure_same_pods(&cluster.ready(size).await?)?;
            writer.finish().await?;
        }
        Ok(())
    })
    .await
}

/// The cluster does not serve until the rollback.
#[tokio::test]
async fn the_only_member_is_rolled_back_if_it_does_not_start_in_its_new_pod() -> Result<()> {
    Sandbox::run("rolling-back", async |sandbox| {
        let cluster = sandbox.cluster("one", json!({"size": 1, "storage": storage("1Gi")})).await?;
        let before = cluster.ready(1).await?;
        is_rolled_back(sandbox, &cluster, &before, &invalid_setting(), INVALID_SETTING).await?;
        revert(&cluster, 1, json!({"etcdEnv": null})).await
    })
    .await
}

/// Runs with three members that exit at once, and with a single one that no node takes.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_member_that_does_not_start_in_its_new_pod_is_rolled_back() -> Result<()> {
    Sandbox::run("rolling-returned", async |sandbox| {
        let wrong = invalid_setting();
        let nowhere = json!({"nodeSelector": {"no-node": "has-this"}});
        let (in_pods, on_volumes) = (json!({}), json!({"storage": storage("1Gi")}));
        let mut soon = on_volumes.clone();
        soon["recovery"] = json!({"replaceAfter": "30s"});
        let fails = (&wrong, json!({"etcdEnv": null}), INVALID_SETTING);
        let waits =
            (&nowhere, json!({"nodeSelector": {"no-node": null}}), "it cannot be scheduled");
        let all = [
            ("in-pods", 3, in_pods, fails.clone()),
            ("three", 3, on_volumes, fails),
            ("nowhere", 1, soon, waits),
        ];
        let each = all.map(|(name, size, mut spec, (wrong, reverted, why))| async move {
            spec["size"] = json!(size);
            let cluster = sandbox.cluster(name, spec).await?;
            let before = cluster.ready(size).await?;
            is_rolled_back(sandbox, &cluster, &before, wrong, why).await?;
            revert(&cluster, size, reverted).await
        });
        try_join_all(each).await.map(drop)
    })
    .await
}

/// Pod fields with which etcd exits at once.
fn invalid_setting() -> Value {
    json!({"etcdEnv": [{"name": "ETCD_MAX_REQUEST_BYTES", "value": "plenty"}]})
}

/// Changes the spec to pods in which no member starts, and waits until all members serve as before.
async fn is_rolled_back(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &ReadyCluster,
    wrong: &Value,
    why: &str,
) -> Result<()> {
    data::fill(sandbox, cluster).await?;
    let keys = data::keys(cluster).await?;
    cluster
        .until("the last good pods are recorded", TIMEOUT, |it| it.proven_pods.is_some())
        .await?;
    cluster.change(json!({"pod": wrong})).await?;
    cluster.until("the change has failed", TIMEOUT, |it| it.failed_pods.is_some()).await?;
    let after = cluster.ready(before.pods.len()).await?;
    ensure!(after.list.members == before.list.members, "{:?}", after.list.members);
    data::same_keys(cluster, &keys).await?;
    let status = cluster.until("the failure is reported", TIMEOUT, is_stopped).await?;
    let message = status.message.unwrap_or_default();
    ensure!(message.contains(why) && message.contains("revert it and apply it again"), "{message}");
    sandbox.say(&format!("{}: {message}", cluster.name));
    Ok(())
}

/// Reverts the change of the spec, and checks that no pod is replaced for it.
async fn revert(cluster: &TestCluster, size: usize, reverted: Value) -> Result<()> {
    let before = cluster.ready(size).await?;
    cluster.change(json!({"pod": reverted})).await?;
    let is_as_before = |status: &ClusterStatus| {
        status.upgrade.is_none() && status.failed_pods.is_none() && !is_stopped(status)
    };
    cluster.until("no failed change is left", TIMEOUT, is_as_before).await?;
    before.ensure_same_pods(&cluster.ready(size).await?)
}

/// Changes the CPU request, and waits until every member's pod has it.
pub(crate) async fn with_other_cpu(cluster: &TestCluster, size: usize) -> Result<ReadyCluster> {
    cluster.change(json!({"pod": {"resources": {"requests": {"cpu": CPU}}}})).await?;
    until(&format!("{} with other resources", cluster.name), TIMEOUT * 2, async || {
        let (pods, status) = (cluster.pods().await?, cluster.status().await?);
        let is_new = pods.len() == size && pods.iter().all(|pod| cpu(pod).as_deref() == Some(CPU));
        Ok(Poll::ready_if(is_new && status.upgrade.is_none(), || format!("{:?}", status.message)))
    })
    .await?;
    cluster.ready(size).await
}

/// The CPU request of etcd's container.
fn cpu(pod: &Pod) -> Option<String> {
    let etcd = pod.spec.as_ref()?.containers.first()?;
    let requests = etcd.resources.as_ref()?.requests.as_ref()?;
    requests.get("cpu").map(|cpu| cpu.0.clone())
}

fn is_stopped(status: &ClusterStatus) -> bool {
    let mut conditions = status.conditions.iter();
    conditions.any(|one| one.type_ == PROGRESSING && one.reason == Reason::UpgradeStopped.name())
}
