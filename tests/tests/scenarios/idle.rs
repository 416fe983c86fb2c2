//! An idle cluster: the operator writes nothing, and no Event repeats another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::{Backup, Cluster};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::{Resource, ResourceExt};
use serde_json::json;
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, WriteCounter, holds_for, operator, request,
    until,
};

use crate::backups::{backups, recorded};
use crate::missing_resources::pods_refused_by_a_quota_are_reported_and_created_later;

/// Longer than two of the operator's intervals between reconciles of an idle cluster.
const IDLE: Duration = Duration::from_secs(40);

#[tokio::test]
async fn a_cluster_waits_for_a_quota_and_then_comes_to_rest() -> Result<()> {
    Sandbox::run("rest", async |sandbox| {
        let changes = sandbox.feature("counting writes", WriteCounter::start(sandbox)).await?;
        // The next backup is an hour away.
        let backup = BackupStore::Volume.policy(&json!({"backupIntervalInSecond": 3600}));
        let step = pods_refused_by_a_quota_are_reported_and_created_later(sandbox, backup);
        let cluster = sandbox.feature("resource quotas", sandbox.never_stalled(step)).await?;
        let step = at_rest_the_operator_writes_nothing(sandbox, &cluster, &changes);
        sandbox.feature("no writes at rest", step).await
    })
    .await
}

async fn at_rest_the_operator_writes_nothing(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    changes: &WriteCounter,
) -> Result<()> {
    cluster.ready(3).await?;
    backups(cluster, "the first backup", |events| events.backups == 1).await?;
    until("the Backup object", TIMEOUT, async || {
        let records = recorded(sandbox).await?;
        Ok(Poll::ready_if(records.len() == 1, || format!("{records:?}")))
    })
    .await?;
    // The last Events of the creation may come late.
    let before = settled(sandbox).await?;
    let asked = changes.count().await?;
    ensure!(asked > 10, "only {asked} write requests were counted for three new members");
    holds_for("everything as it was", IDLE, async || {
        unchanged(sandbox, &before).await?;
        let more = changes.count().await? - asked;
        ensure!(more == 0, "{more} write requests changed nothing");
        Ok(())
    })
    .await?;
    operator::leader(&sandbox.client).await?;
    ensure!(before.len() >= 16, "only {} objects were compared", before.len());
    Ok(())
}

/// Waits until the operator has written nothing for three seconds, and returns what it has written.
pub(crate) async fn settled(sandbox: &Sandbox) -> Result<BTreeMap<String, String>> {
    loop {
        ensure!(sandbox.age() < tests::scenario::TIMEOUT * 2, "the operator does not stop writing");
        let before = written(sandbox).await?;
        let settling =
            holds_for("rest", Duration::from_secs(3), async || unchanged(sandbox, &before).await);
        if settling.await.is_ok() {
            return Ok(before);
        }
    }
}

/// Fails if the operator has written something since, and names it.
pub(crate) async fn unchanged(sandbox: &Sandbox, before: &BTreeMap<String, String>) -> Result<()> {
    let now = written(sandbox).await?;
    let names: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    let both = names.into_iter().map(|name| (name, before.get(name), now.get(name)));
    let changes: Vec<_> = both.filter(|(_, before, now)| before != now).collect();
    ensure!(changes.is_empty(), "something was written: {changes:#?}");
    Ok(())
}

/// The objects that the operator writes, as texts that change with each write: the resourceVersion where only
/// the operator writes, else the fields that its field manager owns.
async fn written(sandbox: &Sandbox) -> Result<BTreeMap<String, String>> {
    let mut all = BTreeMap::new();
    let clusters = request(sandbox.api::<Cluster>().list(&ListParams::default())).await?;
    for cluster in &clusters {
        all.insert(key(cluster), serde_json::to_string(cluster)?);
    }
    all.extend(texts(sandbox, version::<Service>).await?);
    for event in request(sandbox.api::<Event>().list(&ListParams::default())).await? {
        if event.reporting_controller.as_deref() == Some(operator::NAME) {
            all.insert(key(&event), version(&event)?);
        }
    }
    all.extend(texts(sandbox, operators_fields::<PodDisruptionBudget>).await?);
    all.extend(texts(sandbox, operators_fields::<Pod>).await?);
    all.extend(texts(sandbox, operators_fields::<Deployment>).await?);
    all.extend(texts(sandbox, operators_fields::<PersistentVolumeClaim>).await?);
    all.extend(texts(sandbox, version::<ConfigMap>).await?);
    all.extend(texts(sandbox, version::<Secret>).await?);
    all.extend(texts(sandbox, version::<Backup>).await?);
    Ok(all)
}

/// Each object of a kind, by kind and name, with what `text` makes of it.
async fn texts<K>(
    sandbox: &Sandbox,
    text: fn(&K) -> Result<String>,
) -> Result<Vec<(String, String)>>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned,
{
    let list = request(sandbox.api::<K>().list(&ListParams::default())).await?;
    list.iter().map(|one| Ok((key(one), text(one)?))).collect()
}

fn version<K: Resource>(object: &K) -> Result<String> {
    object.resource_version().context("an object has no version")
}

fn operators_fields<K: Resource>(object: &K) -> Result<String> {
    let all = object.managed_fields().iter();
    let ours = all.filter(|one| one.manager.as_deref() == Some(api::names::FIELD_MANAGER));
    Ok(serde_json::to_string(&ours.collect::<Vec<_>>())?)
}

fn key<K: Resource<DynamicType = ()>>(object: &K) -> String {
    format!("{} {}", K::kind(&()), object.name_any())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn events_do_not_repeat_each_other() -> Result<()> {
    Sandbox::run("events", async |sandbox| {
        let cluster = sandbox.cluster("news", json!({"size": 3})).await?;
        let ready = cluster.ready(3).await?;
        cluster.kill(ready.follower()?).await?;
        cluster.ready(3).await?;

        let events = settled_events(sandbox).await?;
        let notes: BTreeSet<&String> = events.iter().map(|(_, note)| note).collect();
        // The Events Running and Healing may repeat if readiness changes on a busy machine.
        let repeated = events.len() - notes.len();
        ensure!(repeated <= 2, "{repeated} notes were repeated: {events:#?}");
        for reason in ["PodCreated", "LearnerAdded", "MemberPromoted", "MemberRemoved", "Running"] {
            ensure!(events.iter().any(|(word, _)| word == reason), "no {reason} among {events:#?}");
        }
        Ok(())
    })
    .await
}

/// Reason and note of the cluster's Events, as often as each was reported.
async fn settled_events(sandbox: &Sandbox) -> Result<Vec<(String, String)>> {
    settled(sandbox).await?;
    let events = request(sandbox.api::<Event>().list(&ListParams::default())).await?;
    let of_cluster = |event: &&Event| {
        event.regarding.as_ref().is_some_and(|object| object.kind.as_deref() == Some("Cluster"))
    };
    let mut reported = Vec::new();
    for event in events.iter().filter(of_cluster) {
        let times = event.series.as_ref().map_or(1, |series| series.count);
        for _ in 0..times {
            reported.push((
                event.reason.clone().unwrap_or_default(),
                event.note.clone().unwrap_or_default(),
            ));
        }
    }
    Ok(reported)
}
