//! What `kubectl etcd status` says that a cluster would survive. Scenarios ask before they cause that loss.

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use serde_json::{Value, json};
use tests::scenario::{Poll, Sandbox, TIMEOUT, backup_volume, until};

use crate::data::{filled, lose};

/// Waits until each of these losses has that outcome, and returns the plugin's whole output.
pub(crate) async fn forecasts(
    sandbox: &Sandbox,
    cluster: &str,
    expected: &[(&str, &str)],
) -> Result<Value> {
    until(&format!("the forecasts {expected:?}"), TIMEOUT, async || {
        let output =
            tests::plugin::run(sandbox.namespace(), &["status", cluster, "-o", "json"]).await?;
        let output: Value = serde_json::from_str(&output)?;
        let answers = output.get("ifYouLose").and_then(Value::as_array).context("no forecasts")?;
        let is_given = |(loss, outcome): &(&str, &str)| {
            answers.iter().any(|it| it["loss"] == *loss && it["outcome"] == *outcome)
        };
        Ok(if expected.iter().all(is_given) {
            Poll::Ready(output)
        } else {
            Poll::Pending(json!(answers).to_string())
        })
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_of_two_without_backups_stops_and_loses_everything_as_forecast() -> Result<()> {
    Sandbox::run("forecast-bare", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 2})).await?;
        let pods = cluster.ready(2).await?.pods;
        forecasts(sandbox, "kv", &[("Member", "Downtime"), ("AllMembers", "NothingBack")]).await?;
        lose(sandbox, &cluster, &pods[..1]).await?;
        cluster.phase(Phase::QuorumLost).await?;
        lose(sandbox, &cluster, &pods[1..]).await?;
        cluster.phase(Phase::Unrecoverable).await.map(drop)
    })
    .await
}

/// Deleting the namespace stands in for the loss of Kubernetes.
#[tokio::test]
#[ignore = "runs with --all"]
async fn backups_on_a_volume_are_lost_with_their_namespace_as_forecast() -> Result<()> {
    Sandbox::run("forecast-volume", async |sandbox| {
        filled(sandbox, 1).await?;
        forecasts(sandbox, "kv", &[("AllMembers", "Recovery"), ("Kubernetes", "NothingBack")])
            .await?;
        let folder = backup_volume(sandbox, "kv").await?.context("no backup volume")?;
        ensure!(folder.exists(), "{} is missing", folder.display());
        sandbox.kubectl(&["delete", "namespace", sandbox.namespace(), "--wait=false"], "").await?;
        until("the backups to be gone", TIMEOUT * 2, async || {
            Ok(Poll::ready_if(!folder.exists(), || "their folder exists".into()))
        })
        .await
    })
    .await
}
