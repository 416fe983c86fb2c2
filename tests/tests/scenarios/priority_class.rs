//! The sidecar shares the members' `PriorityClass`, but not a quota that was sized for them alone.

use anyhow::{Result, ensure};
use serde_json::json;
use tests::scenario::{BackupStore, SIDECARS, Sandbox};

use crate::data::backup_now;

const CLASS: &str = "scenario-high";

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_sidecar_gives_up_its_priority_class_when_a_member_needs_the_quota() -> Result<()> {
    Sandbox::run_unaided("priority", async |sandbox| {
        let scope = json!({"scopeName": "PriorityClass", "operator": "In", "values": [CLASS]});
        let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": CLASS},
             "value": 1, "preemptionPolicy": "Never"},
            {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "members"},
             "spec": {"hard": {"pods": 3}, "scopeSelector": {"matchExpressions": [scope]}}},
        ]});
        sandbox.kubectl(&["apply", "-f", "-"], &objects.to_string()).await?;
        let backup = BackupStore::Volume.policy(&json!({}));
        let spec = json!({"size": 1, "pod": {"priorityClassName": CLASS}, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        for (size, expected) in [(1, CLASS), (3, "")] {
            cluster.change(json!({"size": size})).await?;
            cluster.ready(size).await?;
            backup_now(sandbox, &format!("of-{size}")).await?;
            let field = "-o=jsonpath={.items[*].status.phase} {.items[*].spec.priorityClassName}";
            let found = sandbox.kubectl(&["get", "pod", "-l", SIDECARS, field], "").await?;
            ensure!(found.trim() == format!("Running {expected}").trim(), "with {size} members: {found}");
        }
        Ok(())
    })
    .await
}
