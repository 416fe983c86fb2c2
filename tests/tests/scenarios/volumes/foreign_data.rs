//! A new PVC that gets the volume of a deleted cluster, as with minikube's provisioner.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use api::names::condition::STALLED;
use api::names::objects::data_claim;
use api::names::reason::Reason;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, request, until};

use crate::data::delete_and_wait;

#[tokio::test]
#[ignore = "runs with --all"]
async fn no_member_starts_on_the_volume_of_a_deleted_cluster_and_its_data_stays() -> Result<()> {
    Sandbox::run("vol-foreign", async |sandbox| {
        let spec = json!({"size": 1, "storage": {"size": "512Mi", "whenDeleted": "Delete"}});
        let old = sandbox.cluster("kv", spec.clone()).await?;
        let first = old.ready(1).await?.leader()?.name_any();
        let volume = Box::pin(UsedVolume::retain(sandbox, &first)).await?;
        delete_and_wait(sandbox, &old).await?;
        volume.offer_to(&first).await?;
        let database = volume.database()?;

        let new = sandbox.cluster("kv", spec).await?;
        refused(&new, &first, &old.uid).await?;
        // A drain would do the same.
        new.kill(&new.pod(&first).await?).await?;
        let next_number = new.ready(1).await?.status.next_member;
        let pvcs = sandbox.api::<PersistentVolumeClaim>();
        let kept = request(pvcs.get(&data_claim(&first))).await?.metadata;
        let has_owner = kept.owner_references.as_ref().is_some_and(|all| !all.is_empty());
        ensure!(kept.deletion_timestamp.is_none() && !has_owner, "the PVC is not kept: {kept:?}");
        sandbox.say("the first member has refused the data");

        request(pvcs.delete(&data_claim(&first), &DeleteParams::default())).await?;
        let joiner = format!("{}-{next_number:04}", new.name);
        volume.offer_to(&joiner).await?;
        new.change(json!({"size": 3})).await?;
        let message = refused(&new, &joiner, &old.uid).await?;
        let command = message.split('`').find_map(|part| part.strip_prefix("kubectl -n "));
        let args: Vec<_> = command.context("no command")?.split_whitespace().skip(1).collect();
        sandbox.kubectl(&args, "").await?;
        new.ready(3).await?;

        ensure!(volume.database()? == database, "the old database was changed");
        volume.change(json!({"persistentVolumeReclaimPolicy": "Delete"})).await
    })
    .await
}

/// Waits until the cluster asks for help because of this member's volume, and returns the message.
async fn refused(cluster: &TestCluster, member: &str, owner_uid: &str) -> Result<String> {
    let stalled = cluster
        .condition_that("the data is refused", |it| {
            it.type_ == STALLED && it.status == "True" && it.reason == Reason::ForeignData.name()
        })
        .await?;
    let message = stalled.message;
    ensure!(message.contains(&format!("pod/{member}")) && message.contains(owner_uid), "{message}");
    Ok(message)
}

/// A volume that outlives its PVCs.
struct UsedVolume {
    api: Api<PersistentVolume>,
    name: String,
    folder: PathBuf,
}

impl UsedVolume {
    async fn retain(sandbox: &Sandbox, member: &str) -> Result<Self> {
        let pvcs = sandbox.api::<PersistentVolumeClaim>();
        let claim = request(pvcs.get(&data_claim(member))).await?;
        let name = claim.spec.and_then(|spec| spec.volume_name).context("no volume")?;
        let api: Api<PersistentVolume> = Api::all(sandbox.client.clone());
        let local = request(api.get(&name)).await?.spec.and_then(|spec| spec.local);
        let volume = Self { api, name, folder: local.context("no folder")?.path.into() };
        volume.change(json!({"persistentVolumeReclaimPolicy": "Retain"})).await?;
        Ok(volume)
    }

    /// Waits until the last PVC is gone, and reserves the volume for the PVC of this member.
    async fn offer_to(&self, member: &str) -> Result<()> {
        until("the volume to be released", TIMEOUT, async || {
            let phase = request(self.api.get(&self.name)).await?.status.and_then(|it| it.phase);
            Ok(Poll::ready_if(phase.as_deref() == Some("Released"), || format!("{phase:?}")))
        })
        .await?;
        let claim = json!({"name": data_claim(member), "uid": null, "resourceVersion": null});
        self.change(json!({"claimRef": claim})).await
    }

    async fn change(&self, spec: Value) -> Result<()> {
        let (params, patch) = (PatchParams::default(), Patch::Merge(json!({"spec": spec})));
        Box::pin(request(self.api.patch(&self.name, &params, &patch))).await.map(drop)
    }

    fn database(&self) -> Result<Vec<u8>> {
        let path = self.folder.join("data/member/snap/db");
        std::fs::read(&path).with_context(|| format!("reading {}", path.display()))
    }
}
