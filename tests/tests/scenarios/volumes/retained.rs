//! Volumes that stay after their cluster is deleted, because the spec says so.

use anyhow::{Context, Result, ensure};
use api::names::objects::data_claim;
use api::resources::status::ClusterStatus;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Map, Value, json};
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, request, until};

use super::storage;
use crate::data::{self, delete_and_wait};

/// The label selector of a cluster's member volumes.
pub(crate) fn selector(cluster: &TestCluster) -> String {
    format!("app.kubernetes.io/component=member,etcd.coreos.com/cluster-uid={}", cluster.uid)
}

/// The number of a cluster's member volumes that are not being deleted.
pub(crate) async fn claims(sandbox: &Sandbox, cluster: &TestCluster) -> Result<usize> {
    let ours = ListParams::default().labels(&selector(cluster));
    let all = request(sandbox.api::<PersistentVolumeClaim>().list(&ours)).await?;
    Ok(all.iter().filter(|it| it.metadata.deletion_timestamp.is_none()).count())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_new_cluster_does_not_start_empty_beside_volumes_that_were_kept() -> Result<()> {
    Sandbox::run("vol-left", async |sandbox| {
        let mut storage = storage("1Gi");
        storage["keep"] = json!(true);
        let spec = json!({"size": 1, "storage": storage});
        let old = sandbox.cluster("left", spec.clone()).await?;
        let name = data_claim(&old.ready(1).await?.leader()?.name_any());
        let pvcs = sandbox.api::<PersistentVolumeClaim>();
        let before = request(pvcs.get(&name)).await?;
        delete_and_wait(sandbox, &old).await?;
        // A deleted PersistentVolumeClaim exists until no pod uses it.
        until("the old member to be gone", TIMEOUT, async || {
            let pods = old.pods().await?;
            Ok(Poll::ready_if(pods.is_empty(), || format!("{} pods", pods.len())))
        })
        .await?;
        let pvc = request(pvcs.get(&name)).await?;
        ensure!(
            pvc.metadata.deletion_timestamp.is_none(),
            "the PersistentVolumeClaim is deleted with the cluster"
        );

        let new = sandbox.cluster("left", spec).await?;
        let status = not_started(&new).await?;
        ensure!(
            new.pods().await?.is_empty() && status.next_member == 0,
            "a member was created: {status:?}"
        );
        let now = request(pvcs.get(&name)).await?;
        let is_left = now.uid() == before.uid() && now.metadata.deletion_timestamp.is_none();
        ensure!(is_left, "the PersistentVolumeClaim was changed: {:?}", now.metadata);

        // The command of the documentation.
        sandbox.kubectl(&["delete", "pvc", "-l", &selector(&old)], "").await?;
        new.ready(1).await.map(drop)
    })
    .await
}

/// Velero, and `kubectl create` from exported objects, restore names and labels, but no owners and no status.
#[tokio::test]
async fn a_restored_namespace_gets_its_data_back_by_the_command_in_the_message() -> Result<()> {
    Sandbox::run("vol-restored", async |sandbox| {
        let mut storage = storage("512Mi");
        storage["keep"] = json!(true);
        let spec = json!({"size": 3, "storage": storage, "TLS": {"auto": {}}});
        let old = sandbox.cluster("kv", spec.clone()).await?;
        let before = old.ready(3).await?;
        data::fill(sandbox, &old).await?;
        let keys = data::keys(&old).await?;
        let exported = exported(sandbox).await?;
        delete_and_wait(sandbox, &old).await?;
        until("all that belonged to the cluster to be gone", TIMEOUT, async || {
            let pods = old.pods().await?;
            let services = request(sandbox.api::<Service>().list(&ListParams::default())).await?;
            let left = (pods.len(), services.items.len());
            Ok(Poll::ready_if(left == (0, 0), || format!("{left:?}")))
        })
        .await?;
        // These outlive the Cluster, but not its namespace.
        sandbox.kubectl(&["delete", "secret", "kv-client-ca", "kv-connection"], "").await?;
        sandbox.kubectl(&["create", "-f", "-"], &exported).await?;
        sandbox.say("the objects are restored");

        let new = sandbox.cluster("kv", spec).await?;
        not_started(&new).await?;
        sandbox.resolve(&new, "take-over").await?;
        let after = new.ready(3).await?;
        ensure!(after.list.cluster_id == before.list.cluster_id, "it is another etcd cluster");
        ensure!(after.names() == before.names(), "{:?}", after.names());
        data::same_keys(&new, &keys).await?;
        // The cluster heals like any other.
        new.kill(after.leader()?).await?;
        new.ready(3).await.map(drop)
    })
    .await
}

/// Waits until the cluster reports volumes of an earlier one, and returns the status.
async fn not_started(cluster: &TestCluster) -> Result<ClusterStatus> {
    let words = "of an earlier cluster";
    let names_volumes = |message: &String| message.contains(words);
    let status = cluster
        .until("the volumes are named", TIMEOUT, |status| {
            status.message.as_ref().is_some_and(names_volumes)
        })
        .await?;
    let degraded = status.conditions.iter().find(|it| it.type_ == api::names::condition::DEGRADED);
    let is_said = degraded.is_some_and(|it| it.status == "True");
    ensure!(is_said, "{degraded:?}");
    Ok(status)
}

/// The cluster's Services and Secrets as users export them. The peer CA is left out, because a Cluster that is merely
/// recreated has lost it.
async fn exported(sandbox: &Sandbox) -> Result<String> {
    let selector = "app.kubernetes.io/managed-by=etcd-operator";
    let others = "--field-selector=metadata.name!=kv-peer-ca";
    let get = ["get", "service,secret", "-l", selector, others, "-o", "json"];
    let there = sandbox.kubectl(&get, "").await?;
    let mut all: Value = serde_json::from_str(&there)?;
    let written =
        ["uid", "resourceVersion", "ownerReferences", "creationTimestamp", "managedFields"];
    let items = all.get_mut("items").and_then(Value::as_array_mut).context("no list")?;
    for object in items.iter_mut().filter_map(Value::as_object_mut) {
        let part = |object: &mut Map<String, Value>, part: &str, stays: &dyn Fn(&str) -> bool| {
            if let Some(part) = object.get_mut(part).and_then(Value::as_object_mut) {
                part.retain(|field, _| stays(field));
            }
        };
        part(object, "metadata", &|field| !written.contains(&field));
        part(object, "spec", &|field| !field.starts_with("clusterIP"));
    }
    Ok(all.to_string())
}
