//! A snapshot file is imported through a sidecar, and a new cluster starts from it.

use anyhow::Result;
use serde_json::json;
use tests::keys::same;
use tests::scenario::{Sandbox, TestCluster};

use super::{restored, volume_policy};
use crate::data::{all_keys, backup_now};

/// The snapshot is that of the cluster `kv`, which has its backups on a volume.
pub(crate) async fn import(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    backup_now(sandbox, "filled").await?;
    let sidecar = ["exec", "deploy/kv-backup-sidecar", "--", "etcd-backup-sidecar"];
    let import = ["import", "/tmp/kv.db", "--cluster=old", "--namespace", sandbox.namespace()];
    for command in [&["fetch", "latest", "-o", "/tmp/kv.db"][..], &import] {
        sandbox.kubectl(&[&sidecar[..], command].concat(), "").await?;
    }

    let restore = json!({"location": {"clusterName": "old", "pv": {"claimName": "kv-pvc"}}});
    let (new, _) = restored(sandbox, "new", 1, volume_policy(), restore).await?;
    same(&all_keys(cluster).await?, &all_keys(&new).await?)
}
