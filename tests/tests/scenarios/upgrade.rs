//! Upgrades, under load and with faults.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use api::names::condition::PROGRESSING;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Health, Phase};
use futures::StreamExt;
use futures::future::{ready, try_join_all};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::{WatchStreamExt, watcher};
use serde_json::{Value, json};
use tests::localkube::ProcessFault;
use tests::localkube::layout::ETCD_REPOSITORY;
use tests::localkube::node::QUIET;
use tests::scenario::{
    BackupStore, OwnOperator, Poll, ReadyCluster, Sandbox, StrictWriter, TIMEOUT, TestCluster,
    holds_for, restarts, until,
};

use crate::data;

const OLD: &str = "3.5.35";
const MIDDLE: &str = "3.6.16";
const NEW: &str = "3.7.3";
/// A second name for the same images.
const MIRROR: &str = "mirror.test/etcd";

#[tokio::test]
async fn two_minor_versions_up_without_a_failed_write() -> Result<()> {
    Sandbox::run_unaided("upgrade", async |sandbox| {
        let policy = BackupStore::Volume.policy(&json!({}));
        // The upgrade waits for a Raft snapshot, which comes sooner with a low count.
        let etcd = json!({"snapshotCount": 2000});
        let spec = json!({"size": 3, "version": OLD, "backup": policy, "etcd": etcd});
        let cluster = sandbox.cluster("up", spec).await?;
        let before = cluster.ready(3).await?;
        let writer = StrictWriter::start(&cluster);

        upgrade_twice(sandbox, &cluster, &before).await?;
        before.ensure_same_pods(&cluster.ready(3).await?)?;
        writer.finish().await?;
        backed_up(&cluster, sandbox).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn an_idle_cluster_of_any_kind_is_upgraded_twice_in_place() -> Result<()> {
    Sandbox::run_unaided("idle", async |sandbox| {
        let storage = json!({"volumeClaimTemplate": {"spec": {
            "resources": {"requests": {"storage": "1Gi"}}
        }}});
        let storage = json!({"storage": storage});
        // Several of each kind, since the WAL of one member may be readable by chance.
        let all = [
            ("idle", 3, json!({})),
            ("idle-too", 3, json!({})),
            ("durable", 3, storage.clone()),
            ("durable-too", 3, storage.clone()),
            ("one", 1, json!({})),
            ("one-durable", 1, storage),
        ];
        let through = all.map(|(name, size, more)| upgrades(sandbox, name, size, more));
        try_join_all(through).await.map(drop)
    })
    .await
}

async fn upgrades(sandbox: &Sandbox, name: &str, size: usize, more: Value) -> Result<()> {
    let mut spec = more;
    if let Some(fields) = spec.as_object_mut() {
        fields.extend([("size".into(), size.into()), ("version".into(), OLD.into())]);
    }
    let cluster = sandbox.cluster(name, spec).await?;
    let before = cluster.ready(size).await?;
    upgrade_twice(sandbox, &cluster, &before).await?;
    before.ensure_same_pods(&cluster.ready(size).await?)
}

/// Each upgrade restarts each member once. The second follows at once, so that the members' WALs still have entries of
/// 3.5.
async fn upgrade_twice(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &ReadyCluster,
) -> Result<()> {
    for (version, restarts) in [(MIDDLE, 1), (NEW, 2)] {
        let upgrade = cluster.upgrade(version, TIMEOUT);
        Box::pin(never_says(sandbox, cluster, &["crash-looping", "exited with"], upgrade)).await?;
        let pods = cluster.pods().await?;
        ensure_restarts(before, &pods, restarts)?;
        ensure_one_down_at_a_time(&pods)?;
        sandbox.say(&format!("{} runs {version}", cluster.name));
    }
    Ok(())
}

/// etcd 3.6 ends at once because of this variable, which 3.5 does not know. The image pull before the upgrade
/// does not notice, since its pod does not have the members' environment.
#[tokio::test]
async fn a_member_that_does_not_start_in_an_upgrade_is_rolled_back_and_the_others_are_not_touched()
-> Result<()> {
    Sandbox::run("put-back", async |sandbox| {
        let gates = json!([{"name": "ETCD_FEATURE_GATES", "value": "NoSuchGate=true"}]);
        let pod = json!({"etcdEnv": gates, "nodeSelector": {QUIET.0: QUIET.1}});
        let spec = json!({"size": 3, "version": OLD, "pod": pod});
        let cluster = sandbox.cluster("back", spec).await?;
        let before = cluster.ready(3).await?;
        let writer = StrictWriter::start(&cluster);
        let rollback = async {
            cluster.change(json!({"version": MIDDLE})).await?;
            let stopped = |status: &ClusterStatus| says(status, Reason::UpgradeStopped.name());
            cluster.until("the upgrade stops", TIMEOUT, stopped).await?;
            cluster.ready(3).await
        };
        let after = Box::pin(never_says(sandbox, &cluster, &["exited with 0"], rollback)).await?;
        before.ensure_same_pods(&after)?;
        let touched = after.pods.iter().filter(|pod| restarts(pod) > 0).count();
        ensure!(touched == 1, "{touched} members were touched");

        cluster.change(json!({"version": OLD})).await?;
        cluster.wait_for_version(OLD, TIMEOUT).await?;
        cluster.phase(Phase::Running).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// Until all members are upgraded, the old version can read what the new one has written.
#[tokio::test]
#[ignore = "runs with --all"]
async fn an_upgrade_can_be_reverted_after_its_first_member() -> Result<()> {
    Sandbox::run_unaided("way-back", async |sandbox| {
        tokio::try_join!(reverted(sandbox, OLD, MIDDLE), reverted(sandbox, MIDDLE, NEW)).map(drop)
    })
    .await
}

async fn reverted(sandbox: &Sandbox, old: &str, new: &str) -> Result<()> {
    let name = format!("back-to-{}", old.replace('.', "-"));
    let cluster = sandbox.cluster(&name, json!({"size": 3, "version": old})).await?;
    let before = cluster.ready(3).await?;
    data::fill(sandbox, &cluster).await?;
    let keys = data::keys(&cluster).await?;
    let writer = StrictWriter::start(&cluster);
    cluster.change(json!({"version": new})).await?;
    let has_one_upgraded = |status: &ClusterStatus| {
        let mut rows = status.member_statuses.iter();
        rows.any(|row| row.version.as_deref() == Some(new) && row.health == Health::Healthy)
    };
    let status = cluster.until("one member is upgraded", TIMEOUT, has_one_upgraded).await?;
    cluster.change(json!({"version": old})).await?;
    let all = status.member_statuses.iter();
    let upgraded = all.filter(|row| row.version.as_deref() == Some(new)).count();
    ensure!(upgraded < 3, "all members were upgraded before the change was reverted");
    cluster.wait_for_version(old, TIMEOUT).await?;
    before.ensure_same_pods(&cluster.ready(3).await?)?;
    writer.finish().await?;
    data::same_keys(&cluster, &keys).await
}

/// All containers have the wanted version before the change too, so only their restarts show which members were
/// changed.
#[tokio::test]
#[ignore = "runs with --all"]
async fn another_repository_of_the_same_version_costs_no_write() -> Result<()> {
    Sandbox::run_unaided("mirror", async |sandbox| {
        let cluster = sandbox.cluster("kv", json!({"size": 3, "version": MIDDLE})).await?;
        let before = cluster.ready(3).await?;
        let image = |repository: &str| format!("{repository}:v{MIDDLE}");
        sandbox.kube.name_image(&image(ETCD_REPOSITORY), &image(MIRROR)).await?;
        let writer = StrictWriter::start(&cluster);
        cluster.change(json!({"repository": MIRROR})).await?;
        until("the members to run the mirror's image", TIMEOUT, async || {
            let pods = cluster.pods().await?;
            let containers =
                pods.iter().flat_map(|pod| pod.spec.iter().flat_map(|it| &it.containers));
            let images: Vec<_> = containers.filter_map(|it| it.image.clone()).collect();
            let is_new = images.iter().all(|it| *it == image(MIRROR));
            Ok(Poll::ready_if(is_new && images.len() == 3, || format!("{images:?}")))
        })
        .await?;
        cluster.wait_for_version(MIDDLE, TIMEOUT).await?;
        let after = cluster.ready(3).await?;
        before.ensure_same_pods(&after)?;
        ensure_restarts(&before, &after.pods, 1)?;
        ensure_one_down_at_a_time(&after.pods)?;
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_version_without_an_image_changes_nothing_and_an_upgrade_waits_for_a_hung_member()
-> Result<()> {
    Sandbox::run("upgrade-ill", async |sandbox| {
        let cluster = sandbox.cluster("ill", json!({"size": 3, "version": MIDDLE})).await?;
        let before = cluster.ready(3).await?;

        cluster.change(json!({"version": "3.6.99"})).await?;
        let stopped = |status: &ClusterStatus| says(status, Reason::UpgradeStopped.name());
        let status = cluster.until("the missing image is reported", TIMEOUT, stopped).await?;
        let message = status.message.unwrap_or_default();
        ensure!(message.contains("v3.6.99 does not run on the node"), "{message}");
        holds_for("no member is touched", Duration::from_secs(3), async || {
            ensure_restarts(&before, &cluster.pods().await?, 0)
        })
        .await?;
        sandbox.say("another version, but a member hangs");

        let hung = before.follower()?;
        cluster.fault(&sandbox.kube, hung, ProcessFault::Stop).await?;
        let is_hung = |status: &ClusterStatus| {
            let mut rows = status.member_statuses.iter();
            rows.any(|row| row.name == hung.name_any() && row.health != Health::Healthy)
        };
        cluster.until("the hung member is seen", TIMEOUT, is_hung).await?;
        cluster.change(json!({"version": NEW})).await?;
        let waits = |status: &ClusterStatus| {
            let message = status.message.as_deref().unwrap_or_default();
            message.contains("is waiting until every member is healthy")
        };
        cluster.until("the upgrade waits", TIMEOUT, waits).await?;
        cluster.fault(&sandbox.kube, hung, ProcessFault::Continue).await?;
        cluster.wait_for_version(NEW, TIMEOUT).await?;
        cluster.ready(3).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn killed_at_every_stage_an_upgrade_goes_on() -> Result<()> {
    Sandbox::run_unaided("upgrade-killed", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let cluster = sandbox.cluster("killed", json!({"size": 3, "version": MIDDLE})).await?;
        let before = cluster.ready(3).await?;
        let writer = StrictWriter::start(&cluster);
        cluster.change(json!({"version": NEW})).await?;
        for changed in [0, 1, 2, 3] {
            let is_so = |status: &ClusterStatus| {
                let rows = status.member_statuses.iter();
                let new = rows.filter(|row| row.version.as_deref() == Some(NEW)).count();
                status.upgrade.is_none() && changed == 3
                    || status.upgrade.is_some() && new >= changed
            };
            cluster.until(&format!("{changed} members are changed"), TIMEOUT, is_so).await?;
            operator.crash().await?;
            sandbox.say(&format!("killed with {changed} members changed"));
        }
        cluster.wait_for_version(NEW, TIMEOUT).await?;
        before.ensure_same_pods(&cluster.ready(3).await?)?;
        writer.finish().await.map(drop)
    })
    .await
}

/// Checks that each pod of `before` is still there and was restarted `expected` times.
fn ensure_restarts(before: &ReadyCluster, pods: &[Pod], expected: i32) -> Result<()> {
    for known in &before.pods {
        let count = pods.iter().find(|pod| pod.uid() == known.uid()).map(restarts);
        ensure!(count == Some(expected), "{}: {count:?} restarts", known.name_any());
    }
    Ok(())
}

/// Checks that in their last restarts, each member had started again before the next one stopped. A writer's retries
/// would hide a short loss of quorum.
fn ensure_one_down_at_a_time(pods: &[Pod]) -> Result<()> {
    let down = |pod: &Pod| {
        let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
        let etcd = containers.iter().find(|container| container.name == "etcd")?;
        let from = etcd.last_state.as_ref()?.terminated.as_ref()?.finished_at.as_ref()?;
        let to = etcd.state.as_ref()?.running.as_ref()?.started_at.as_ref()?;
        Some((from.0, to.0))
    };
    let mut times: Vec<_> = pods.iter().filter_map(down).collect();
    times.sort_unstable();
    ensure!(!times.is_empty(), "no pod reports a restart");
    let in_order = times.iter().flat_map(|(from, to)| [from, to]).is_sorted();
    ensure!(in_order, "members were down together: {times:?}");
    Ok(())
}

/// Runs `work`, and fails as soon as a status of the cluster contains one of these phrases.
async fn never_says<T>(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    phrases: &[&str],
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let only_it = watcher::Config::default().fields(&format!("metadata.name={}", cluster.name));
    let versions = watcher(sandbox.api::<Cluster>(), only_it).default_backoff().applied_objects();
    let mut wrong = Box::pin(versions.filter_map(|version| {
        let status = version.ok().and_then(|version| serde_json::to_string(&version.status).ok());
        ready(status.filter(|status| phrases.iter().any(|phrase| status.contains(phrase))))
    }));
    tokio::select! {
        biased;
        Some(status) = wrong.next() => bail!("the status has one of {phrases:?}: {status}"),
        done = Box::pin(work) => done,
    }
}

fn says(status: &ClusterStatus, reason: &str) -> bool {
    status
        .conditions
        .iter()
        .any(|one| one.type_ == PROGRESSING && one.status == "False" && one.reason == reason)
}

/// Checks that a verified backup was stored before each of the two upgrades.
async fn backed_up(cluster: &TestCluster, sandbox: &Sandbox) -> Result<()> {
    let listed = sandbox.kubectl(&["get", "backups.etcd.coreos.com", "-o", "json"], "").await?;
    let listed: Value = serde_json::from_str(&listed)?;
    let field_of = |one: &Value, field: &str| one.pointer(&format!("/status/{field}")).cloned();
    let is_verified = |one: &&Value| {
        field_of(one, "reason") == Some(json!("before-upgrade"))
            && field_of(one, "phase") == Some(json!("Verified"))
    };
    let items = listed.get("items").and_then(Value::as_array);
    let count = items.into_iter().flatten().filter(is_verified).count();
    ensure!(count >= 2, "{}: {count} verified backups before an upgrade: {listed}", cluster.name);
    Ok(())
}
