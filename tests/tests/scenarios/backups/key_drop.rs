//! The Event after most keys have vanished.

use anyhow::{Result, ensure};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::json;
use tests::scenario::{Sandbox, TestCluster, request};

use super::{backup_now, backups, id_of};
use crate::name_clash::wait_for_event;

const REASON: &str = "KeysVanished";
const KEYS: usize = 120;

/// The cluster's retention deletes nothing.
pub(super) async fn has_one_event(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let client = cluster.client().await?;
    let keys: Vec<_> = (0..KEYS).map(|number| format!("/cart/{number}")).collect();
    let mut transaction = client.transaction();
    for key in &keys {
        transaction.put(key.as_bytes(), b"plum", 0);
    }
    transaction.commit().await?;
    let full = id_of(&backup_now(sandbox, "full", &json!({})).await?)?;
    for key in &keys {
        client.delete(key.as_bytes()).await?;
    }
    let emptied = id_of(&backup_now(sandbox, "emptied", &json!({})).await?)?;

    let namespace = sandbox.namespace();
    let diff = ["diff", "-n", namespace, "kv", "--from", &full, "--to", &emptied];
    wait_for_event(sandbox, REASON, &format!("`kubectl etcd {}`", diff.join(" "))).await?;
    wait_for_event(sandbox, REASON, "keep: false in the Backup full.").await?;
    let missing = sandbox.plugin(&diff).await?;
    ensure!(missing.matches("deleted").count() == KEYS, "{missing}");

    let release = ["patch", "-n", namespace, "etcdbackup", "full", "--type=merge", "-p"];
    sandbox.kubectl(&[&release[..], &[r#"{"spec":{"keep":false}}"#]].concat(), "").await?;
    let is_released = "--for=jsonpath={.status.released}=true";
    sandbox
        .kubectl(&["wait", "-n", namespace, "etcdbackup/full", is_released, "--timeout=20s"], "")
        .await?;

    let next = id_of(&backup_now(sandbox, "next", &json!({})).await?)?;
    backups(cluster, "the next backup", |status| {
        status.recent_backup.as_ref().is_some_and(|recent| recent.id == next)
    })
    .await?;
    let mut events = request(sandbox.api::<Event>().list(&ListParams::default())).await?.items;
    events.retain(|event| event.reason.as_deref() == Some(REASON));
    ensure!(matches!(&events[..], [event] if event.series.is_none()), "{events:?}");
    cluster.condition(api::names::condition::BACKUP_HEALTHY).await.map(drop)
}
