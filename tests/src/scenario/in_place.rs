//! Restores of the cluster `kv` in place.

use anyhow::{Context, Result, ensure};
use api::resources::{EtcdRestore, EtcdRestorePhase, EtcdRestoreStatus};
use kube::api::PostParams;
use serde_json::{Value, json};

use super::sandbox::Sandbox;
use super::wait::{Poll, TIMEOUT, request, until};

/// Creates an `EtcdRestore` with these fields in its spec.
pub async fn start(sandbox: &Sandbox, name: &str, mut spec: Value) -> Result<()> {
    spec.as_object_mut().context("a spec")?.insert("clusterName".into(), "kv".into());
    let object = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec}))?;
    request(sandbox.api::<EtcdRestore>().create(&PostParams::default(), &object)).await.map(drop)
}

/// Waits until the restore has ended, and checks its phase.
pub async fn ends(
    sandbox: &Sandbox,
    name: &str,
    phase: EtcdRestorePhase,
) -> Result<EtcdRestoreStatus> {
    let status = until(&format!("the end of the restore {name}"), TIMEOUT * 2, async || {
        let status =
            request(sandbox.api::<EtcdRestore>().get(name)).await?.status.unwrap_or_default();
        Ok(match status.phase {
            Some(phase) if phase.is_final() => Poll::Ready(status),
            phase => Poll::Pending(format!("{phase:?}: {:?}", status.message)),
        })
    })
    .await?;
    sandbox.say(&format!(
        "{name}: {:?}: {}",
        status.phase,
        status.message.as_deref().unwrap_or_default()
    ));
    ensure!(status.phase == Some(phase), "{name} has not ended as {phase:?}: {status:?}");
    Ok(status)
}

/// Restores, and returns the name of the `Backup` that undoes it.
pub async fn restore(sandbox: &Sandbox, name: &str, spec: Value) -> Result<String> {
    start(sandbox, name, spec).await?;
    ends(sandbox, name, EtcdRestorePhase::Succeeded).await?.undo_backup.context("nothing undoes it")
}
