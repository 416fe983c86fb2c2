//! Changes to a cluster that the chart `etcd` has installed.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::localkube::node::QUIET;
use tests::scenario::Sandbox;

use super::helm::{Helm, chart, refused};

async fn field(sandbox: &Sandbox, path: &str) -> Result<String> {
    sandbox.kubectl(&["get", "etcd", "kv-etcd", &format!("-o=jsonpath={{{path}}}")], "").await
}

#[tokio::test]
async fn an_upgrade_that_waits_hibernates_the_cluster() -> Result<()> {
    Sandbox::run_unaided("helm-hibernate", async |sandbox| {
        let (helm, etcd) = (Helm::new(sandbox.namespace()).await?, chart("etcd")?);
        let values = json!({
            "replicaCount": 1, "persistence": {"size": "256Mi", "keep": false},
            "nodeSelector": {QUIET.0: QUIET.1},
        });
        helm.run(&["install", "kv", &etcd, "--wait"], &values).await?;
        let hibernate = ["--reuse-values", "--set=spec.hibernated=true", "--wait", "--timeout=2m"];
        helm.run(&[&["upgrade", "kv", &etcd][..], &hibernate].concat(), &Value::Null).await?;
        let phase = field(sandbox, ".status.phase").await?;
        ensure!(phase == "Hibernated", "Helm did not wait: the phase is {phase}");
        Ok(())
    })
    .await
}

/// A paused cluster starts no pods.
#[tokio::test]
async fn an_upgrade_undoes_kubectl_scale_only_when_it_is_forced() -> Result<()> {
    Sandbox::run("helm-scale", async |sandbox| {
        let (helm, etcd) = (Helm::new(sandbox.namespace()).await?, chart("etcd")?);
        let values = |size: u8| json!({"replicaCount": size, "spec": {"paused": true}});
        let notes = helm.run(&["install", "kv", &etcd], &values(1)).await?;
        ensure!(notes.contains("--force-conflicts"), "{notes}");
        ensure!(notes.contains("takes no backups"), "{notes}");
        sandbox.kubectl(&["scale", "etcd", "kv-etcd", "--replicas=3"], "").await?;
        refused(helm.run(&["upgrade", "kv", &etcd], &values(1)).await, ".spec.size")?;
        helm.run(&["upgrade", "kv", &etcd], &values(3)).await?;
        helm.run(&["upgrade", "kv", &etcd, "--force-conflicts"], &values(5)).await?;
        let size = field(sandbox, ".spec.size").await?;
        ensure!(size == "5", "the size is {size}");
        Ok(())
    })
    .await
}
