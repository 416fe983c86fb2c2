//! The previous release gave a Cluster neither TLS nor volumes by default. Its Clusters stay that way, whatever happens
//! to them after the upgrade. No spec here has `TLS`, so all clients are plain.

use anyhow::{Context, Result, ensure};
use api::names::labels;
use api::resources::status::{ClusterStatus, Phase};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::previous_release::{self, COMMIT};
use tests::scenario::namespaced_operator::{Images, deploy, deploy_from};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, request, restarts, uids, until,
};

use crate::data::{all_keys, backup_of, delete_and_wait, in_a_bucket, is_logged, lose};
use crate::stuck::{NEVER, replace_after};

#[tokio::test]
#[ignore = "runs with --all"]
async fn plain_clusters_keep_their_pods_and_their_clients_through_recoveries_and_a_rebuild()
-> Result<()> {
    in_a_bucket("upgrade-plain", async |sandbox, store| {
        Box::pin(without_volumes(sandbox, store)).await
    })
    .await
}

async fn without_volumes(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    deploy_from(sandbox, &previous_release::folder()?, &Images::tagged(COMMIT), &[]).await?;
    let spec = json!({"size": 1, "backup": store.policy(&json!({}))});
    let create = async |name: &str| {
        let cluster = Box::pin(with_a_key(sandbox, name, &spec)).await?;
        backup_of(sandbox, name, name, &json!({})).await?;
        anyhow::Ok(cluster)
    };
    let [running, paused, asleep] = ["running", "paused", "asleep"].map(|it| Box::pin(create(it)));
    let (running, paused, asleep) = tokio::try_join!(running, paused, asleep)?;
    ensure!(!is_logged(&running.status().await?), "the previous release has a log by default");
    paused.change(json!({"paused": true})).await?;
    asleep.change(json!({"hibernated": true})).await?;
    paused.phase(Phase::Paused).await?;
    asleep.phase(Phase::Hibernated).await?;
    has_no_pods(&asleep).await?;
    let before = [runs(&running).await?, runs(&paused).await?, runs(&asleep).await?];

    deploy(sandbox, &Images::tagged("dev"), &[]).await?;
    for cluster in [&running, &paused, &asleep] {
        is_reconciled(cluster).await?;
    }
    running.until("the backups gain a log", TIMEOUT, is_logged).await?;
    let after = [runs(&running).await?, runs(&paused).await?, runs(&asleep).await?];
    ensure!(before == after, "the members were {before:?} and are {after:?}");
    has_its_key(&running).await?;
    has_its_key(&paused).await?;

    sandbox.say("the next recovery of each");
    paused.change(json!({"paused": false})).await?;
    asleep.change(json!({"hibernated": false})).await?;
    paused.ready(1).await?;
    paused.until("the backups gain a log", TIMEOUT, is_logged).await?;
    let [_, was_paused, _] = &before;
    ensure!(*was_paused == runs(&paused).await?, "the end of the pause has restarted the member");
    let recoveries = [&running, &paused, &asleep].map(|it| Box::pin(recovers(sandbox, it)));
    futures::future::try_join_all(recoveries).await?;
    let claims =
        request(sandbox.api::<PersistentVolumeClaim>().list(&ListParams::default())).await?;
    ensure!(claims.items.is_empty(), "members have got volumes: {:?}", claims.items);

    sandbox.say("the same file and one answer");
    delete_and_wait(sandbox, &running).await?;
    has_no_pods(&running).await?;
    let rebuilt = sandbox.cluster_as_written("running", spec).await?;
    Box::pin(returns_after(sandbox, &rebuilt, "restore-from-")).await
}

/// Velero restores objects with new UIDs, and without owners or a status. Its backup of `older` is from before the
/// upgrade, so today's operator has recorded nothing on that volume.
#[tokio::test]
#[ignore = "runs with --all"]
async fn plain_clients_are_served_after_the_objects_are_restored_without_a_status() -> Result<()> {
    Sandbox::run("upgrade-velero", async |sandbox| {
        deploy_from(sandbox, &previous_release::folder()?, &Images::tagged(COMMIT), &[]).await?;
        let claim = json!({"spec": {"resources": {"requests": {"storage": "512Mi"}}}});
        let spec = json!({"size": 1, "storage": {"keep": true, "volumeClaimTemplate": claim}});
        let [older, newer] = ["older", "newer"].map(|it| Box::pin(with_a_key(sandbox, it, &spec)));
        let (older, newer) = tokio::try_join!(older, newer)?;
        let from_before = Box::pin(export_and_delete(sandbox, &older)).await?;
        let before = runs(&newer).await?;

        deploy(sandbox, &Images::tagged("dev"), &[]).await?;
        is_reconciled(&newer).await?;
        newer.ready(1).await?;
        ensure!(before == runs(&newer).await?, "the upgrade has restarted the member");
        let from_after = Box::pin(export_and_delete(sandbox, &newer)).await?;

        for (name, objects) in [("older", from_before), ("newer", from_after)] {
            let apply = ["apply", "--server-side", "--force-conflicts", "-f", "-"];
            sandbox.kubectl(&apply, &objects).await?;
            let restored = sandbox.existing_cluster(name).await?.without_tls(None);
            Box::pin(returns_after(sandbox, &restored, "take-over")).await?;
        }
        Ok(())
    })
    .await
}

async fn with_a_key(sandbox: &Sandbox, name: &str, spec: &Value) -> Result<TestCluster> {
    let cluster = sandbox.cluster_as_written(name, spec.clone()).await?;
    cluster.ready(1).await?;
    cluster.client().await?.put(b"owner", name.as_bytes()).await?;
    Ok(cluster)
}

async fn has_its_key(cluster: &TestCluster) -> Result<()> {
    let keys = all_keys(cluster).await?;
    let is_there = matches!(keys.as_slice(), [key] if key.value == cluster.name.as_bytes());
    ensure!(is_there, "{} has {keys:?}", cluster.name);
    Ok(())
}

/// The members' pods and their restarts.
async fn runs(cluster: &TestCluster) -> Result<String> {
    let pods: Vec<Pod> = cluster.pods().await?;
    Ok(format!("{:?} {:?}", uids(&pods), pods.iter().map(restarts).collect::<Vec<_>>()))
}

async fn has_no_pods(cluster: &TestCluster) -> Result<()> {
    until("the members to end", TIMEOUT, async || {
        let pods = cluster.pods().await?;
        Ok(Poll::ready_if(pods.is_empty(), || format!("{} pods", pods.len())))
    })
    .await
}

/// A status of a new generation shows that the new operator has seen the cluster.
async fn is_reconciled(cluster: &TestCluster) -> Result<()> {
    replace_after(cluster, NEVER).await?;
    let generation = cluster.get().await?.metadata.generation;
    cluster
        .until("a new status", TIMEOUT, |it| it.observed_generation == generation)
        .await
        .map(drop)
}

async fn recovers(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let before = cluster.ready(1).await?;
    lose(sandbox, cluster, &before.pods).await?;
    let is_over =
        |it: &ClusterStatus| it.recoveries > before.status.recoveries && it.restore.is_none();
    cluster.until("recovered", TIMEOUT, is_over).await?;
    cluster.ready(1).await?;
    has_its_key(cluster).await
}

/// Makes the choice whose name has this prefix, for which the cluster must have waited.
async fn returns_after(sandbox: &Sandbox, cluster: &TestCluster, prefix: &str) -> Result<()> {
    let offered = |status: &ClusterStatus| {
        let questions = status.records.iter().flat_map(|it| &it.questions);
        let mut names = questions.flat_map(|it| &it.choices).map(|it| it.name.clone());
        names.find(|it| it.starts_with(prefix))
    };
    let status = cluster.until("a question", TIMEOUT, |it| offered(it).is_some()).await?;
    ensure!(cluster.pods().await?.is_empty(), "a member has started unasked");
    sandbox.resolve(cluster, &offered(&status).context("no choice")?).await?;
    cluster.ready(1).await?;
    has_its_key(cluster).await
}

/// Returns the Cluster with its Services and Secrets as Velero restores them. The volume stays.
async fn export_and_delete(sandbox: &Sandbox, cluster: &TestCluster) -> Result<String> {
    let selector = format!("--selector={}={}", labels::INSTANCE, cluster.name);
    let listed = sandbox.kubectl(&["get", "service,secret", &selector, "-o=json"], "").await?;
    let mut list: Value = serde_json::from_str(&listed)?;
    let items = list.get_mut("items").and_then(Value::as_array_mut).context("no list")?;
    let own = sandbox.kubectl(&["get", "etcd", &cluster.name, "-o=json"], "").await?;
    items.push(serde_json::from_str(&own)?);
    for object in items.iter_mut().filter_map(Value::as_object_mut) {
        object.remove("status");
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.retain(|field, _| ["name", "labels", "annotations"].contains(&field.as_str()));
        }
        if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
            spec.retain(|field, value| {
                field != "clusterIPs" && (field != "clusterIP" || value == "None")
            });
        }
    }
    delete_and_wait(sandbox, cluster).await?;
    has_no_pods(cluster).await?;
    until("the Services to be deleted", TIMEOUT, async || {
        let left = sandbox.kubectl(&["get", "service", &selector, "-o=name"], "").await?;
        Ok(Poll::ready_if(left.trim().is_empty(), || left.clone()))
    })
    .await?;
    Ok(list.to_string())
}
