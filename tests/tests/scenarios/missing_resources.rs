//! Kubernetes refuses pods or does not provide volumes. The status has its message, and the cluster goes on by
//! itself once Kubernetes provides them.

use anyhow::{Context, Result, ensure};
use api::names::condition::{BACKUP_HEALTHY, DEGRADED, STORAGE_READY};
use api::names::objects::data_claim;
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use k8s_openapi::api::core::v1::ResourceQuota;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{DeleteParams, PostParams};
use serde_json::{Value, json};
use tests::scenario::{Sandbox, TIMEOUT, TestCluster, request};

use crate::name_clash::{member_name, wait_for_event};

/// Waits until the condition has this reason, and returns it.
async fn with_reason(cluster: &TestCluster, type_: &str, reason: &str) -> Result<Condition> {
    let what = format!("{type_} for {reason}");
    cluster.condition_that(&what, |one| one.type_ == type_ && one.reason == reason).await
}

/// Creates a cluster of three members with this backup policy, and returns it.
pub(crate) async fn pods_refused_by_a_quota_are_reported_and_created_later(
    sandbox: &Sandbox,
    backup: Value,
) -> Result<TestCluster> {
    let quota = json!({"metadata": {"name": "one"}, "spec": {"hard": {"count/pods": "1"}}});
    let quota: ResourceQuota = serde_json::from_value(quota)?;
    request(sandbox.api().create(&PostParams::default(), &quota)).await?;
    let cluster = sandbox.cluster("kv", json!({"size": 3, "backup": backup})).await?;

    let member = with_reason(&cluster, DEGRADED, Reason::FailedCreate.name()).await?;
    let sidecar = with_reason(&cluster, BACKUP_HEALTHY, Reason::FailedCreate.name()).await?;
    for (condition, status) in [(&member, "True"), (&sidecar, "False")] {
        sandbox.say(&condition.message);
        let words = "exceeded quota: one, requested: count/pods=1, used: count/pods=1";
        ensure!(condition.status == status, "{condition:?}");
        ensure!(condition.message.matches(words).count() == 1, "{}", condition.message);
        ensure!(!condition.message.contains("Status {"), "{}", condition.message);
    }
    ensure!(member.message.contains(&member_name(&cluster.name, 1)), "{}", member.message);
    wait_for_event(sandbox, Reason::FailedCreate.name(), "exceeded quota").await?;

    let quotas = sandbox.api::<ResourceQuota>();
    request(quotas.delete("one", &DeleteParams::default())).await?;
    cluster.ready(3).await?;
    cluster.condition(BACKUP_HEALTHY).await?;
    Ok(cluster)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_misspelt_storage_class_is_reported_and_can_be_corrected_before_the_cluster_has_served()
-> Result<()> {
    Sandbox::run("class", async |sandbox| {
        let storage = |class: &str| {
            let requests = json!({"requests": {"storage": "64Mi"}});
            let pvc = json!({"storageClassName": class, "resources": requests});
            json!({"volumeClaimTemplate": {"spec": pvc}})
        };
        let backup = |class: &str| json!({"pv": {"volumeSizeInMB": 64, "storageClassName": class}});
        let spec = json!({"size": 1, "storage": storage("fsat"), "backup": backup("fsat")});
        let cluster = sandbox.cluster("kv", spec).await?;
        let condition = with_reason(&cluster, STORAGE_READY, Reason::VolumePending.name()).await?;
        sandbox.say(&condition.message);
        let pvc = format!("PersistentVolumeClaim {}", data_claim(&member_name(&cluster.name, 0)));
        for words in [&pvc, "StorageClass fsat"] {
            ensure!(condition.message.contains(words), "{}", condition.message);
        }
        let class = sandbox.kubectl(&["get", "storageclass", "--output=name"], "").await?;
        let class = class.trim().rsplit('/').next().context("no class")?.to_owned();
        cluster.change(json!({"storage": storage(&class)})).await?;
        cluster.ready(1).await?;
        sandbox.say("the member has its volume");

        let says = |status: &ClusterStatus| {
            let mut all = status.conditions.iter().filter(|one| one.type_ == BACKUP_HEALTHY);
            all.any(|one| one.message.contains("kv-pvc") && one.message.contains("fsat"))
        };
        cluster
            .until("the PersistentVolumeClaim of the backups is reported", TIMEOUT, says)
            .await?;
        cluster.change(json!({"backup": backup(&class)})).await?;
        cluster.condition(BACKUP_HEALTHY).await.map(drop)
    })
    .await
}

/// An empty class name gets no volume, as in a Kubernetes without a default class.
#[tokio::test]
#[ignore = "runs with --all"]
async fn without_a_storage_class_the_status_names_both_ways_and_a_cluster_starts_without_volumes()
-> Result<()> {
    Sandbox::run("no-class", async |sandbox| {
        let storage = json!({"volumeClaimTemplate": {"spec": {"storageClassName": ""}}});
        let cluster = sandbox.cluster("kv", json!({"size": 1, "storage": storage})).await?;
        let message =
            with_reason(&cluster, STORAGE_READY, Reason::VolumePending.name()).await?.message;
        for words in ["a default StorageClass", "spec.storageClassName", "{enabled: false}"] {
            ensure!(message.contains(words), "{message}");
        }
        cluster.change(json!({"storage": {"enabled": false, "volumeClaimTemplate": null}})).await?;
        cluster.ready(1).await?;
        ensure!(crate::volumes::retained::claims(sandbox, &cluster).await? == 0, "a PVC is left");
        Ok(())
    })
    .await
}
