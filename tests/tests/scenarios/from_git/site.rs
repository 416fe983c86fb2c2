//! A bucket, and clusters of one member that are created from the same manifest again and again.

use anyhow::{Context, Result, ensure};
use api::names::labels;
use api::resources::status::Phase;
use etcd::KeyValue;
use serde_json::{Value, json};
use tests::scenario::{Bucket, Poll, Sandbox, TIMEOUT, TestCluster, until};

use crate::data::{all_keys, delete_and_wait, is_logged};
use crate::name_clash::reported;

pub(super) struct Site<'a> {
    pub(super) sandbox: &'a Sandbox,
    pub(super) bucket: Bucket,
}

impl<'a> Site<'a> {
    pub(super) async fn new(sandbox: &'a Sandbox) -> Result<Self> {
        Ok(Self { sandbox, bucket: Bucket::start(sandbox).await? })
    }

    /// Applies the manifest. `changes` replaces its fields, such as `backup.s3.bucket`.
    pub(super) async fn apply(&self, name: &str, changes: &[(&str, Value)]) -> Result<TestCluster> {
        let restore =
            json!({"backupClusterName": name, "storageType": "S3", "ifNoBackup": "StartEmpty"});
        let mut spec = json!({"size": 1, "backup": self.bucket.policy(), "restore": restore});
        for (path, value) in [("backup.changeLog", json!({})), ("backup.s3.site", json!("Outside"))]
            .iter()
            .chain(changes)
        {
            let mut steps = path.split('.');
            let field = steps.next_back().context("an empty path")?;
            let parent = steps.try_fold(&mut spec, |parent, step| parent.get_mut(step));
            let parent = parent.and_then(Value::as_object_mut).context("no such field")?;
            if value.is_null() {
                parent.remove(field);
            } else {
                parent.insert(field.to_owned(), value.clone());
            }
        }
        Box::pin(self.sandbox.cluster(name, spec)).await
    }

    pub(super) async fn kubectl(&self, line: &str) -> Result<String> {
        self.sandbox.kubectl(&line.split_whitespace().collect::<Vec<_>>(), "").await
    }

    /// Writes a new key, and returns all keys once the bucket can restore them.
    pub(super) async fn write(&self, cluster: &TestCluster) -> Result<Vec<KeyValue>> {
        Box::pin(cluster.until("changes are stored", TIMEOUT, is_logged)).await?;
        let client = Box::pin(cluster.client()).await?;
        let revision = Box::pin(client.put(cluster.uid.as_bytes(), b"ripe")).await?;
        self.object(cluster, "/manifest-").await?;
        self.object(cluster, &format!("-{revision:016x}-")).await?;
        all_keys(cluster).await
    }

    /// Waits for an object of the cluster with `part` in its path, and returns that path.
    pub(super) async fn object(&self, cluster: &TestCluster, part: &str) -> Result<String> {
        let folder = format!("v1/{}/{}/{}", self.sandbox.namespace(), cluster.name, cluster.uid);
        until(&format!("{part} in the bucket"), TIMEOUT, async || {
            let files = self.bucket.files(&folder).await?;
            Ok(match files.iter().find(|file| file.contains(part)) {
                Some(file) => Poll::Ready(format!("{folder}/{file}")),
                None => Poll::Pending(format!("{files:?}")),
            })
        })
        .await
    }

    /// Deletes the Cluster without a final backup.
    pub(super) async fn lose(&self, cluster: &TestCluster) -> Result<()> {
        Box::pin(cluster.change(json!({"paused": true}))).await?;
        Box::pin(cluster.phase(Phase::Paused)).await?;
        let patch = json!({"metadata": {"finalizers": null}});
        self.kubectl(&format!("patch etcd {} --type=merge -p {patch}", cluster.name)).await?;
        self.delete(cluster).await
    }

    /// Deletes the Cluster, and does not wait for its pods to terminate.
    pub(super) async fn delete(&self, cluster: &TestCluster) -> Result<()> {
        Box::pin(delete_and_wait(self.sandbox, cluster)).await?;
        let its = format!("-l {}={} --ignore-not-found", labels::CLUSTER, cluster.name);
        let delete = format!("delete deployment,replicaset,pod {its} --grace-period=0 --force");
        self.kubectl(&delete).await.map(drop)
    }

    /// Waits for these words in the message. Checks that there is no member, and no generated key, CA or password.
    pub(super) async fn waits(&self, cluster: &TestCluster, words: &str) -> Result<()> {
        Box::pin(reported(cluster, words)).await?;
        let name = &cluster.name;
        ensure!(cluster.pods().await?.is_empty(), "{name} has started a member");
        let secrets = format!("{name}-backup-key {name}-client-ca {name}-peer-ca {name}-root");
        let found =
            self.kubectl(&format!("get secret {secrets} --ignore-not-found -o name")).await?;
        ensure!(found.trim().is_empty(), "{name} has generated {found}");
        Ok(())
    }
}

/// Waits until the cluster is ready, and compares its keys.
pub(super) async fn has(cluster: &TestCluster, keys: &[KeyValue]) -> Result<()> {
    // This may include the three minutes of silence.
    let status = Box::pin(cluster.ready_within(1, TIMEOUT * 2)).await?.status;
    let ignored =
        status.conditions.iter().find(|it| it.type_ == api::names::condition::IGNORED_FIELD);
    ensure!(ignored.is_none(), "{ignored:?}");
    tests::keys::same(keys, &all_keys(cluster).await?)
}
