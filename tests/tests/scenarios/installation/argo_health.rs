//! The health checks in `deploy/argocd`, run by Lua 5.1, the version that Argo CD implements.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tests::command::{command, run_with_input};

use super::helm::LIMIT;

const PATCH: &str = include_str!("../../../../deploy/argocd/health.yaml");
const KEY_PREFIX: &str = "/data/resource.customizations.health.etcd.coreos.com_";

/// The health of an object, as `STATUS: MESSAGE`.
pub(super) async fn health(object: &Value) -> Result<String> {
    let patch: Value = serde_saphyr::from_str(PATCH)?;
    let key = format!("{KEY_PREFIX}{}", object["kind"].as_str().context("no kind")?);
    let script = patch.pointer(&key).and_then(Value::as_str).context("no check for this kind")?;
    // By default, Argo CD runs a check without most of Lua's libraries, including that for strings.
    let program = format!(
        "local function check() {script} end
         getmetatable('').__index = nil
         local health = setfenv(check, {{obj = {}, ipairs = ipairs}})()
         io.write(health.status, ': ', health.message)",
        literal(object)
    );
    Ok(run_with_input(command("lua5.1").arg("-"), &program, LIMIT).await?)
}

fn literal(value: &Value) -> String {
    let entries: Vec<String> = match value {
        Value::Null => return "nil".to_owned(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => return value.to_string(),
        Value::Array(items) => items.iter().map(literal).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, field)| format!("[{key:?}] = {}", literal(field))).collect()
        }
    };
    format!("{{{}}}", entries.join(", "))
}

/// A Cluster whose conditions in `active` are true. The message of each condition is its type.
fn cluster(generation: u8, phase: &str, active: &str) -> Value {
    let conditions = ["Ready", "Reconciling", "Stalled", "Degraded", "LaterData"].map(|name| {
        let status = if active.contains(name) { "True" } else { "False" };
        json!({"type": name, "status": status, "message": name})
    });
    json!({
        "kind": "Cluster",
        "metadata": {"generation": generation},
        "status": {"observedGeneration": 1, "phase": phase, "message": phase, "conditions": conditions},
    })
}

#[tokio::test]
async fn a_cluster_is_healthy_only_when_it_is_ready_for_its_current_spec() -> Result<()> {
    let unread = "Progressing: waiting for the operator to read the spec";
    for (object, expected) in [
        (json!({"kind": "Cluster", "metadata": {"generation": 1}}), unread),
        (cluster(2, "Running", "Ready"), unread),
        (cluster(1, "Running", "Ready"), "Healthy: Running"),
        (cluster(1, "Creating", ""), "Progressing: Creating"),
        (cluster(1, "Healing", "Ready Reconciling Degraded"), "Progressing: Reconciling"),
        (cluster(1, "Running", "Ready Stalled"), "Degraded: Stalled"),
        (cluster(1, "Running", "Degraded"), "Degraded: Degraded"),
        (cluster(1, "Running", "Ready LaterData"), "Degraded: LaterData"),
        (cluster(1, "NoQuorum", ""), "Degraded: NoQuorum"),
        (cluster(1, "QuorumLost", "Reconciling"), "Degraded: QuorumLost"),
        (cluster(1, "Paused", "Ready"), "Suspended: Paused"),
        (cluster(1, "Hibernated", ""), "Suspended: Hibernated"),
    ] {
        assert_eq!(health(&object).await?, expected, "{object}");
    }
    Ok(())
}

#[tokio::test]
async fn a_restore_or_a_backup_is_healthy_only_when_it_has_ended_well() -> Result<()> {
    for (kind, phases, expected) in [
        ("EtcdRestore", "Pending Checking Saving Restoring", "Progressing"),
        ("EtcdRestore", "Succeeded Skipped", "Healthy"),
        ("EtcdRestore", "Failed", "Degraded"),
        ("Backup", "Pending Uploading", "Progressing"),
        ("Backup", "Stored Verified Proven", "Healthy"),
        ("Backup", "Failed", "Degraded"),
    ] {
        assert_eq!(health(&json!({"kind": kind})).await?, "Progressing: ");
        for phase in phases.split(' ') {
            let object = json!({"kind": kind, "status": {"phase": phase, "message": "why"}});
            assert_eq!(health(&object).await?, format!("{expected}: why"), "{object}");
        }
    }
    Ok(())
}
