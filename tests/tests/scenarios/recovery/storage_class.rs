//! Backups on a volume whose storage class the policy names.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::Api;
use kube::api::PostParams;
use serde_json::json;
use tests::localkube::layout::PROVISIONER;
use tests::scenario::{BackupStore, Sandbox, request};

use super::majority_lost;
use crate::data::fill;

/// Two of three members are lost, as in `TestDisasterRecoveryMajWithCustomStorageClass` of the 2017 operator.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_survivor_is_saved_on_a_volume_of_the_class_that_the_policy_names() -> Result<()> {
    Sandbox::run("class", async |sandbox| {
        let class = create_class(sandbox).await?;
        let volume = json!({"pv": {"volumeSizeInMB": 64, "storageClassName": class}});
        let spec = json!({"size": 3, "backup": BackupStore::Volume.policy(&volume)});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(3).await?;
        let pvc = request(sandbox.api::<PersistentVolumeClaim>().get("kv-pvc")).await?;
        let has = pvc.spec.and_then(|spec| spec.storage_class_name);
        ensure!(has.as_deref() == Some(&class), "the volume has the class {has:?}");
        fill(sandbox, &cluster).await?;
        Box::pin(majority_lost(sandbox, &cluster)).await
    })
    .await
}

/// Creates another class with the same provisioner. It is deleted with the sandbox.
async fn create_class(sandbox: &Sandbox) -> Result<String> {
    let name = sandbox.namespace().to_owned();
    let class = json!({
        "metadata": {"name": name, "ownerReferences": [sandbox.owner().await?]},
        "provisioner": PROVISIONER,
    });
    let classes: Api<StorageClass> = Api::all(sandbox.client.clone());
    request(classes.create(&PostParams::default(), &serde_json::from_value(class)?)).await?;
    Ok(name)
}
