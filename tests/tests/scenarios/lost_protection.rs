//! Protection that is lost while the cluster runs: it shows, and is repaired or worked around.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use api::names::condition::BACKUP_HEALTHY;
use api::resources::{Cluster, status::Phase};
use serde_json::json;
use tests::keys::same;
use tests::scenario::protected::{FAR, Protection};
use tests::scenario::{Bucket, Poll, Sandbox, TIMEOUT, TestCluster, backup_volume, request, until};

use crate::data::{all_keys, fill, is_logged, lose, on_a_volume};
use crate::name_clash::wait_for_event;
use crate::recovery::recovered;

async fn reason(cluster: &TestCluster, reason: &str) -> Result<String> {
    let condition =
        cluster.condition_that(reason, |it| it.type_ == BACKUP_HEALTHY && it.reason == reason);
    Ok(condition.await?.message)
}

async fn key_file(sandbox: &Sandbox) -> Result<String> {
    let template = r#"go-template={{index .data "key.txt" | base64decode}}"#;
    sandbox.kubectl(&["get", "secret", "kv-backup-key", "-o", template], "").await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn an_emptied_store_and_a_deleted_key_are_reported_and_get_a_new_backup() -> Result<()> {
    on_a_volume("emptied", async |sandbox, store| {
        let protection = Protection::start(sandbox, store).await?;
        let mut fields = protection.fields()?;
        fields.as_object_mut().context("no fields")?.remove("drill");
        let cluster = sandbox.cluster("kv", store.spec(&fields)).await?;
        cluster.ready(1).await?;
        cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
        let client = Box::pin(cluster.client()).await?;
        let early = Box::pin(client.put(b"fig", b"green")).await?.to_string();
        protection.put_and_copy(sandbox, &cluster, "fig").await?;

        store.destroy(sandbox, &cluster).await?;
        wait_for_event(sandbox, "BackupsLost", "disappeared from the store").await?;
        reason(&cluster, "BackedUp").await?;
        let history = sandbox.plugin(&["history", "kv", "fig"]).await?;
        ensure!(history.contains("created"), "{history}");
        sandbox.plugin(&["restore", "kv", "--at", &early, "--dry-run"]).await?;

        let old = key_file(sandbox).await?;
        sandbox.kubectl(&["delete", "secret", "kv-backup-key"], "").await?;
        sandbox.say("the key is deleted");
        sandbox.say(&reason(&cluster, "KeyMissing").await?);
        let both = format!("{old}\n{}", key_file(sandbox).await?);
        let patch = json!({"stringData": {"key.txt": both}}).to_string();
        sandbox.kubectl(&["patch", "secret", "kv-backup-key", "-p", &patch], "").await?;
        reason(&cluster, "BackedUp").await?;

        protection.put_and_copy(sandbox, &cluster, "last").await?;
        let before = all_keys(&cluster).await?;
        lose(sandbox, &cluster, &cluster.ready(1).await?.pods).await?;
        recovered(sandbox, &cluster, 1).await?;
        same(&before, &all_keys(&cluster).await?)
    })
    .await
}

/// A file system of four megabytes, unmounted at the end.
struct SmallDisk<'a> {
    sandbox: &'a Sandbox,
    folder: String,
}

impl<'a> SmallDisk<'a> {
    fn mount(sandbox: &'a Sandbox, folder: &Path) -> Result<Self> {
        let disk = Self { sandbox, folder: folder.display().to_string() };
        disk.run("mount", &["-t", "tmpfs", "-o", "size=4m", "tmpfs", &disk.folder])?;
        Ok(disk)
    }

    fn fill(&self) -> Result<()> {
        let file = format!("of={}/other", self.folder);
        let written = self.run("dd", &["if=/dev/zero", &file, "bs=1M", "count=8"]);
        ensure!(written.is_err(), "the volume is not full");
        Ok(())
    }

    fn clear(&self) -> Result<()> {
        self.run("rm", &[&format!("{}/other", self.folder)])
    }

    fn run(&self, program: &str, args: &[&str]) -> Result<()> {
        let mut command = self.sandbox.kube.command_on_nodes(program);
        let status = command.args(args).as_std_mut().status()?;
        ensure!(status.success(), "{program} {args:?} has failed");
        Ok(())
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        drop(self.run("umount", &["--lazy", &self.folder]));
    }
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_misspelt_copy_and_a_full_volume_are_reported_and_a_recovery_uses_the_copy() -> Result<()>
{
    on_a_volume("full", async |sandbox, store| {
        let server = Bucket::start(sandbox).await?;
        let copy = json!({"copy": {"s3": server.policy_for(FAR).get("s3")}});
        let spec = json!({"size": 3, "backup": store.policy(&copy)});
        let cluster = sandbox.cluster("kv", spec).await?;
        sandbox.offers(&cluster, "start-empty").await?;
        sandbox.resolve(&cluster, "start-empty").await?;
        cluster.ready(3).await?;
        let message = reason(&cluster, "CopyBehind").await?;
        ensure!(message.contains("does not exist"), "{message}");

        server.create(FAR).await;
        let volume = backup_volume(sandbox, "kv").await?.context("no backup volume")?;
        let disk = SmallDisk::mount(sandbox, &volume)?;
        // Only a new pod sees the mount.
        sandbox.kubectl(&["delete", "pod", "-l", "app=etcd_backup_tool"], "").await?;
        reason(&cluster, "BackedUp").await?;
        crate::data::backup_now(sandbox, "small").await?;
        disk.fill()?;
        sandbox.say("the volume is full");
        sandbox.say(&reason(&cluster, "Full").await?);

        fill(sandbox, &cluster).await?;
        let before = all_keys(&cluster).await?;
        let pods = cluster.ready(3).await?.pods;
        lose(sandbox, &cluster, pods.get(..2).context("too few members")?).await?;
        recovered(sandbox, &cluster, 3).await?;
        same(&before, &all_keys(&cluster).await?)?;

        disk.clear()?;
        reason(&cluster, "BackedUp").await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_says_that_its_namespace_is_being_deleted() -> Result<()> {
    on_a_volume("terminating", async |sandbox, store| {
        let cluster = sandbox.cluster("kv", store.spec(&json!({}))).await?;
        cluster.ready(1).await?;
        reason(&cluster, "BackedUp").await?;
        sandbox.kubectl(&["delete", "namespace", sandbox.namespace(), "--wait=false"], "").await?;
        until("the message to name the namespace", TIMEOUT, async || {
            let there = request(sandbox.api::<Cluster>().get_opt("kv")).await?;
            // Before 1.33, Kubernetes deletes the Cluster together with the pods.
            let Some(status) = there.and_then(|it| it.status) else { return Ok(Poll::Ready(())) };
            let message = status.message.unwrap_or_default();
            if status.phase == Some(Phase::QuorumLost) {
                return Ok(Poll::Failed(message));
            }
            Ok(Poll::ready_if(message.contains("is being deleted, and"), || message.clone()))
        })
        .await
    })
    .await
}
