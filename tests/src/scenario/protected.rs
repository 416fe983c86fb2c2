//! A cluster with a change log, encryption, a second store and drills.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use api::names::condition::RESTORE_PROVEN;
use api::resources::status::{ClusterStatus, Phase};
use serde_json::{Value, json};

use super::backup_store::{BackupStore, folder};
use super::bucket::Bucket;
use super::cluster::TestCluster;
use super::data::lose;
use super::sandbox::Sandbox;
use super::wait::{Poll, until};
use crate::command::{command, run};
use crate::localkube::age;
use crate::progress::Progress;

/// The bucket of the copy.
pub const FAR: &str = "far";
/// Long enough for a drill that waits for its turn, or for a round of the copy after a restart.
const LIMIT: Duration = Duration::from_mins(4);

/// The two stores and the escrow key.
pub struct Protection<'a> {
    first: &'a BackupStore,
    /// The S3 server for the copy, if the first store has none.
    own: Option<Bucket>,
    /// The identity file of the escrow key.
    pub escrow: String,
}

impl<'a> Protection<'a> {
    /// Creates the second bucket and an escrow key.
    pub async fn start(sandbox: &Sandbox, first: &'a BackupStore) -> Result<Self> {
        let own = match first {
            BackupStore::Volume => Some(Bucket::start(sandbox).await?),
            BackupStore::Bucket(_) => None,
        };
        let protection = Self { first, own, escrow: age("age-keygen", &[]).await? };
        protection.server()?.create(FAR).await;
        Ok(protection)
    }

    /// The server with the bucket [`FAR`].
    pub fn server(&self) -> Result<&Bucket> {
        match self.first {
            BackupStore::Bucket(bucket) => Ok(bucket),
            BackupStore::Volume => self.own.as_ref().context("no S3 server runs"),
        }
    }

    /// The fields of a backup policy, without those of the first store.
    pub fn fields(&self) -> Result<Value> {
        let public = self.escrow.lines().find_map(|line| line.strip_prefix("# public key: "));
        let far = self.server()?.policy_for(FAR);
        Ok(json!({
            "changeLog": {}, "drill": {"rto": "5m"}, "copy": {"s3": far.get("s3")},
            "encryption": {"escrow": [public.context("age-keygen printed no public key")?]},
        }))
    }

    /// The cluster's objects in the copy, as paths from the root of the bucket.
    pub async fn copied(&self, sandbox: &Sandbox, cluster: &TestCluster) -> Result<Vec<String>> {
        let folder = folder(sandbox, cluster);
        let files = self.server()?.files_in(FAR, &folder).await?;
        Ok(files.into_iter().map(|file| format!("{folder}/{file}")).collect())
    }

    /// Writes a key, and waits until the copy's change log has it.
    pub async fn put_and_copy(
        &self,
        sandbox: &Sandbox,
        cluster: &TestCluster,
        key: &str,
    ) -> Result<()> {
        let client = Box::pin(cluster.client()).await?;
        let revision = Box::pin(client.put(key.as_bytes(), b"ripe")).await?;
        let end = format!("-{revision:016x}-");
        until("the copy to have the last change", LIMIT, async || {
            let files = self.copied(sandbox, cluster).await?;
            Ok(Poll::ready_if(files.iter().any(|file| file.contains(&end)), || {
                format!("{files:?}")
            }))
        })
        .await
    }

    /// Destroys all members and the first store. The cluster is paused meanwhile, so that neither saves the other.
    pub async fn lose_all_but_the_copy(
        &self,
        sandbox: &Sandbox,
        cluster: &TestCluster,
    ) -> Result<()> {
        cluster.change(json!({"paused": true})).await?;
        cluster.phase(Phase::Paused).await?;
        let mut members = cluster.pods().await?;
        members.retain(|pod| pod.metadata.name != Some(api::names::objects::drill(&cluster.name)));
        lose(sandbox, cluster, &members).await?;
        self.first.destroy(sandbox, cluster).await?;
        cluster.change(json!({"paused": false})).await
    }
}

/// Requests drills, and waits until those of all `stores` have succeeded.
pub async fn drill(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    request: &str,
    stores: usize,
) -> Result<ClusterStatus> {
    let annotation = format!("{}={request}", api::names::annotations::DRILL);
    sandbox.kubectl(&["annotate", "--overwrite", "etcd", &cluster.name, &annotation], "").await?;
    until(&format!("the drills {request}"), LIMIT, async || {
        let status = cluster.status().await?;
        let ended = || status.drills.iter().filter(|row| row.request.as_deref() == Some(request));
        if let Some(row) = ended().find(|row| row.result != "Proven") {
            return Ok(Poll::Failed(format!("{row:?}")));
        }
        let is_proven =
            status.conditions.iter().any(|it| it.type_ == RESTORE_PROVEN && it.status == "True");
        Ok(if is_proven && ended().count() == stores {
            Poll::Ready(status)
        } else {
            Poll::Pending(format!("{:?}", status.drills))
        })
    })
    .await
}

/// Runs `age` or `age-keygen`.
pub async fn age(program: &str, args: &[&Path]) -> Result<String> {
    let folder = age::install(&Progress::Silent).await?;
    Ok(run(command(folder.join(program)).args(args), LIMIT).await?)
}
