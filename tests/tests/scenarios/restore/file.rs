//! A snapshot file is imported through a sidecar, and a new cluster starts from it.

use anyhow::Result;
use serde_json::json;
use tests::keys::same;

use super::{restored, volume_policy};
use crate::data::{all_keys, backup_now, fill, on_a_volume};

#[tokio::test]
async fn an_imported_snapshot_becomes_a_cluster() -> Result<()> {
    on_a_volume("import", async |sandbox, store| {
        let backup = store.policy(&json!({}));
        let cluster = sandbox.cluster("kv", json!({"size": 1, "backup": backup})).await?;
        cluster.ready(1).await?;
        fill(sandbox, &cluster).await?;
        backup_now(sandbox, "filled").await?;
        let sidecar = ["exec", "deploy/kv-backup-sidecar", "--", "etcd-backup-sidecar"];
        let import = ["import", "/tmp/kv.db", "--cluster=old", "--namespace", sandbox.namespace()];
        for command in [&["fetch", "latest", "-o", "/tmp/kv.db"][..], &import] {
            sandbox.kubectl(&[&sidecar[..], command].concat(), "").await?;
        }

        let restore = json!({"location": {"clusterName": "old", "pv": {"claimName": "kv-pvc"}}});
        let (new, _) = restored(sandbox, "new", 1, volume_policy(), restore).await?;
        same(&all_keys(&cluster).await?, &all_keys(&new).await?)
    })
    .await
}
