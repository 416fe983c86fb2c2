//! Objects that were deleted by mistake are found and put back by their names, while the API server keeps running.

#![allow(clippy::indexing_slicing, reason = "a missing field of JSON reads as null")]

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::scenario::{Poll, TIMEOUT, until};

use super::control_plane::{ApiServer, ControlPlane};
use super::decoding::create_samples;

const PREFIX: &str = "--etcd-prefix=/plane";

#[tokio::test]
async fn deleted_objects_are_found_and_put_back_by_their_names() -> Result<()> {
    let plane = ControlPlane::start().await?;
    let server = plane.api_server_with("only", &[PREFIX]).await?;
    create_samples(&server).await?;
    let kubectl = async |line: &str| server.kubectl(&words(line), "").await;
    let before = listed(&server).await?;
    kubectl("delete secrets,deployments,widgets --all -n shop").await?;
    kubectl("delete pod web --wait=false -n shop").await?;
    kubectl("create configmap later -n shop").await?;
    plane.backup().await?;

    let history = plane.sidecar_json(&["history", "-n=shop", PREFIX, "--json"]).await?;
    let changes = history.as_array().context("no changes")?;
    let deletions: Vec<_> = changes.iter().filter(|it| it["change"] == "deleted").collect();
    let keys: Vec<_> = deletions.iter().map(|it| &it["key"]).collect();
    let deleted = ["secrets/shop/db", "deployments/shop/web", "example.com/widgets/shop/red"];
    ensure!(keys.into_iter().eq(&deleted.map(|key| format!("/plane/{key}"))), "{deletions:?}");
    let good = deletions[0]["revision"].as_u64().context("no revision")? - 1;

    let endpoint = plane.endpoint();
    let put_back = format!(
        "put-back secrets deploy wd -n shop {PREFIX} --at {good} --endpoints {endpoint} --yes --json"
    );
    let done = plane.sidecar_json(&words(&put_back)).await?;
    ensure!(done["written"] == 3 && done["deleted"] == 0, "{done}");
    until("the API server has the objects again", TIMEOUT, async || {
        let now = listed(&server).await?;
        Ok(Poll::ready_if(now == before, || now.to_string()))
    })
    .await?;
    kubectl("get configmap later -n shop").await?;

    let patch =
        plane.sidecar(&words(&format!("diff pods -n shop {PREFIX} --from {good} -p"))).await?;
    ensure!(patch.contains("\n+  deletionTimestamp: "), "{patch}");
    let manifest = plane.sidecar(&["get", "pod/web", "-n=shop", PREFIX, "--for-apply"]).await?;
    ensure!(manifest.contains("example.com/keep") && !manifest.contains("deletion"), "{manifest}");
    Ok(())
}

/// The objects that get deleted, without the revisions, which `put-back` raises.
async fn listed(server: &ApiServer) -> Result<Value> {
    let get = words("get secrets,deployments,widgets -n shop -o json --show-managed-fields");
    let mut list: Value = serde_json::from_str(&server.kubectl(&get, "").await?)?;
    for item in list["items"].as_array_mut().context("no items")? {
        item["metadata"]["resourceVersion"].take();
    }
    Ok(list)
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}
