//! Changes of a backup policy, of every field, while the members run.

use anyhow::{Context, Result, ensure};
use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::SidecarConfig;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::scenario::{
    BackupStore, Bucket, Poll, Sandbox, TIMEOUT, TestCluster, fingerprints, request, until,
};

use super::backups;

/// A change of each field. Each value differs from the one before.
fn changes(bucket: &Bucket) -> Vec<Value> {
    // A new field does not compile here until this list has a change of it.
    let BackupPolicy {
        storage_type: _,
        pv: _,
        s3: _,
        gcs: _,
        azure: _,
        backup_interval_in_second: _,
        schedule: _,
        time_zone: _,
        suspend: _,
        max_backups: _,
        retention: _,
        hold_before_key_drop: _,
        change_log: _,
        encryption: _,
        copy: _,
        drill: _,
        rpo: _,
        cleanup_backups_on_cluster_delete: _,
        service_account_name: _,
        resources: _,
    } = BackupPolicy::default();
    let mut to_bucket = bucket.policy();
    if let Some(to_bucket) = to_bucket.as_object_mut() {
        to_bucket.insert("pv".into(), Value::Null);
    }
    vec![
        json!({"backupIntervalInSecond": 600}),
        json!({"backupIntervalInSecond": null, "schedule": "0 3 * * *"}),
        json!({"timeZone": "Europe/Berlin"}),
        json!({"suspend": true}),
        json!({"suspend": false}),
        json!({"maxBackups": 9}),
        json!({"retention": {"keepLast": 3, "keepDaily": 7}}),
        json!({"rpo": "48h"}),
        json!({"copy": {"s3": bucket.policy_for("far").get("s3")}}),
        // The example in age's manual.
        json!({"encryption": {"escrow": ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]}, "drill": {}}),
        json!({"encryption": null, "drill": null, "copy": null}),
        json!({"holdBeforeKeyDrop": false}),
        json!({"changeLog": {"enabled": null, "maxLoss": "5s"}}),
        json!({"changeLog": null}),
        json!({"changeLog": {"enabled": false}}),
        json!({"cleanupBackupsOnClusterDelete": true}),
        json!({"cleanupBackupsOnClusterDelete": false}),
        json!({"resources": {"requests": {"cpu": "20m"}}}),
        json!({"resources": null, "serviceAccountName": "default"}),
        json!({"pv": {"volumeSizeInMB": 128}}),
        to_bucket,
        json!({"s3": {"prefix": "moved"}}),
        json!({"storageType": "GCS", "s3": null, "gcs": {"bucket": "nowhere"}}),
        json!({"storageType": "Azure", "gcs": null, "azure": {"account": "no-account", "container": "nowhere"}}),
        json!({"storageType": "PersistentVolume", "azure": null, "pv": {"volumeSizeInMB": 64}}),
    ]
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn no_change_of_a_policy_touches_a_member() -> Result<()> {
    Sandbox::run_unaided("policy-fields", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let cluster = sandbox.cluster("kv", BackupStore::Volume.spec(&json!({}))).await?;
        cluster.ready(1).await?;
        backups(&cluster, "a first backup", |status| status.backups >= 1).await?;
        let before = fingerprints(&cluster.pods().await?);
        for change in changes(&bucket) {
            let hash = config_hash(sandbox).await?;
            cluster.change(json!({"backup": change})).await?;
            has_reached_the_sidecar(sandbox, &cluster, &hash)
                .await
                .with_context(|| change.to_string())?;
            let mut now = fingerprints(&cluster.pods().await?);
            now.remove("kv-drill");
            ensure!(now == before, "after {change} the members are {now:?}, not {before:?}");
            sandbox.say(&change.to_string());
        }
        backups(&cluster, "the backups on the volume", |status| status.backups >= 1).await.map(drop)
    })
    .await
}

async fn deployment(sandbox: &Sandbox) -> Result<Deployment> {
    request(sandbox.api::<Deployment>().get("kv-backup-sidecar")).await
}

async fn config_hash(sandbox: &Sandbox) -> Result<String> {
    let template = deployment(sandbox).await?.spec.context("no spec")?.template;
    let annotations = template.metadata.and_then(|meta| meta.annotations).unwrap_or_default();
    annotations.get(api::names::annotations::CONFIG_HASH).cloned().context("no hash")
}

/// Waits until the `ConfigMap` has the policy and a new pod of the sidecar has it too.
async fn has_reached_the_sidecar(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &str,
) -> Result<()> {
    until("the sidecar has the policy", TIMEOUT, async || {
        // The sidecar knows nothing of drills.
        let wanted = cluster.get().await?.spec.backup.map(|it| BackupPolicy { drill: None, ..it });
        let map = request(sandbox.api::<ConfigMap>().get("kv-backup-sidecar")).await?;
        let text = map.data.unwrap_or_default().remove("config.json").context("no file")?;
        let has: SidecarConfig = serde_json::from_str(&text)?;
        if Some(&has.policy) != wanted.as_ref() || config_hash(sandbox).await? == before {
            return Ok(Poll::Pending(text));
        }
        let deployment = deployment(sandbox).await?;
        let status = deployment.status.unwrap_or_default();
        let is_new = status.observed_generation == deployment.metadata.generation
            && status.updated_replicas == Some(1)
            && status.replicas == Some(1)
            && runs(sandbox).await?;
        Ok(Poll::ready_if(is_new, || format!("{status:?}")))
    })
    .await
}

/// Whether a container of the sidecar's pod runs. The next change waits for that: a sidecar that gets SIGTERM before it
/// handles signals uses its whole grace period.
async fn runs(sandbox: &Sandbox) -> Result<bool> {
    let pods = request(sandbox.api::<Pod>().list(&ListParams::default())).await?;
    let running = |pod: &Pod| {
        let containers = pod.status.iter().flat_map(|status| &status.container_statuses).flatten();
        let mut states = containers.filter_map(|container| container.state.as_ref());
        states.any(|state| state.running.is_some())
    };
    let is_one = |pod: &Pod| pod.name_any().starts_with("kv-backup-sidecar") && running(pod);
    Ok(pods.items.iter().any(is_one))
}

/// The storage class of the local Kubernetes cannot expand volumes.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_volume_that_cannot_grow_is_reported_while_backups_stay_healthy() -> Result<()> {
    Sandbox::run_unaided("policy-grow", async |sandbox| {
        let cluster = sandbox.cluster("kv", BackupStore::Volume.spec(&json!({}))).await?;
        cluster.ready(1).await?;
        backups(&cluster, "a first backup", |status| status.backups >= 1).await?;
        cluster.change(json!({"backup": {"pv": {"volumeSizeInMB": 128}}})).await?;
        let says = |condition: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition| {
            condition.type_ == api::names::condition::BACKUP_HEALTHY
                && condition.status == "True"
                && condition.message.contains("the backup volume stays at 64Mi")
                && condition.message.contains("storageclass")
        };
        cluster
            .until("the message about the volume", TIMEOUT, |status| {
                status.conditions.iter().any(says)
            })
            .await
            .map(drop)
    })
    .await
}
