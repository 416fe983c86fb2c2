//! A newer operator takes over from an older one. It replaces the sidecar and leaves the members alone.
//!
//! With `--all` the older one is the previous release. In the other scenarios both are the same build: an operator
//! compares the names of its images, so the second one names them by digest and not by tag.

mod change_log;
mod defaults;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::names::condition::BACKUP_HEALTHY;
use api::resources::{Cluster, status::ClusterStatus};
use futures::TryStreamExt;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::ListParams;
use kube::runtime::{WatchStreamExt, watcher};
use serde_json::json;
use tests::localkube::node::ZONE;
use tests::previous_release;
use tests::scenario::certificates::{Authority, OPERATOR, PEER, SERVER, put};
use tests::scenario::namespaced_operator::{self, Images};
use tests::scenario::protected::{Protection, drill};
use tests::scenario::storage_class::{storage_of, zonal_class};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, fingerprints, is_ready, request, restarts,
    uids, until,
};

use crate::data::{
    all_keys, backup_now, filled_in, in_a_bucket, is_logged, keys, kill_all, lose, same_keys,
    unaided_in_a_bucket, unaided_on_a_volume,
};
use crate::nodes::restore_nodes;
use crate::recovery::recovered;
use crate::stuck::{NEVER, is_spread, replace_after};

/// Corresponds to the upgrade tests `TestBackupForOldCluster` and `TestDisasterRecovery` of the 2017 operator.
#[tokio::test]
async fn a_newer_operator_replaces_the_sidecar_and_recovers_from_the_volume() -> Result<()> {
    unaided_on_a_volume("newer", async |sandbox, store| Box::pin(upgraded(sandbox, store, 1)).await)
        .await
}

/// The same with a bucket and three members.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_newer_operator_replaces_the_sidecar_and_recovers_from_the_bucket() -> Result<()> {
    unaided_in_a_bucket("newer-s3", async |sandbox, store| {
        Box::pin(upgraded(sandbox, store, 3)).await
    })
    .await
}

/// The previous release writes with TLS, passwords, a change log, encryption and a second store. The upgrade restarts
/// no member and raises no condition, and today's binaries restore from what that release has written.
#[tokio::test]
#[ignore = "runs with --all"]
async fn what_the_previous_release_has_created_is_kept_proven_and_recovered() -> Result<()> {
    in_a_bucket("previous", async |sandbox, store| Box::pin(from_previous(sandbox, store)).await)
        .await
}

async fn from_previous(sandbox: &Sandbox, store: &BackupStore) -> Result<()> {
    let (older, newer) = (Images::tagged(previous_release::COMMIT), Images::tagged("dev"));
    namespaced_operator::deploy_from(sandbox, &previous_release::folder()?, &older, &[]).await?;
    let protection = Protection::start(sandbox, store).await?;
    let backup = store.policy(&protection.fields()?);
    let spec = json!({"size": 3, "TLS": {"auto": {}}, "auth": {"enabled": true}, "backup": backup});
    let cluster = sandbox.cluster_as_written("kv", spec).await?;
    let before = cluster.ready(3).await?.pods;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    tests::keys::fill(&cluster.client().await?, "fill/").await?;
    protection.put_and_copy(sandbox, &cluster, "by the previous release").await?;
    sidecar_of(sandbox, &older.sidecar).await?;
    made_with(&cluster, &older.init).await?;
    drill(sandbox, &cluster, "before-the-upgrade", 2).await?;
    cluster.condition(BACKUP_HEALTHY).await?;
    let healthy = conditions(&cluster.ready(3).await?.status);
    Box::pin(our_plugin_works(sandbox)).await?;

    let stores = stores_in_use(sandbox).await?;

    let upgrade = async {
        namespaced_operator::deploy(sandbox, &newer, &[]).await?;
        sidecar_of(sandbox, &newer.sidecar).await?;
        protection.put_and_copy(sandbox, &cluster, "by this release").await?;
        drill(sandbox, &cluster, "after-the-upgrade", 2).await
    };
    Box::pin(raises_no_condition(sandbox, &healthy, upgrade)).await?;
    let (was, is) = (fingerprints(&before), fingerprints(&cluster.ready(3).await?.pods));
    ensure!(was == is, "the members were {was:?} and are {is:?}");
    ensure!(stores_in_use(sandbox).await? == stores, "the stores were {stores}");

    let written = all_keys(&cluster).await?;
    lose(sandbox, &cluster, &before).await?;
    recovered(sandbox, &cluster, 3).await?;
    tests::keys::same(&written, &all_keys(&cluster).await?)?;
    made_with(&cluster, &newer.init).await
}

async fn our_plugin_works(sandbox: &Sandbox) -> Result<()> {
    let status = sandbox.plugin(&["status", "kv"]).await?;
    ensure!(status.contains("Clients      served\nData         protected"), "{status}");
    let users = sandbox.plugin(&["ctl", "kv", "--", "user", "list"]).await?;
    ensure!(users.contains("root"), "{users}");
    let refusal = sandbox.plugin(&["resolve", "kv", "recover"]).await.err().context("recorded")?;
    let said = format!("{refusal:#}");
    ensure!(
        said.contains("has no question") && said.contains("the operator is of release"),
        "{said}"
    );
    Ok(())
}

/// Each member has its own node and zone, and a volume that cannot move. This needs node n3.
#[tokio::test]
#[ignore = "runs with --all"]
async fn spread_members_of_the_previous_release_are_neither_restarted_nor_replaced() -> Result<()> {
    Sandbox::run_unaided("previous-spread", async |sandbox| {
        restore_nodes(sandbox).await?;
        let (folder, older) =
            (previous_release::folder()?, Images::tagged(previous_release::COMMIT));
        namespaced_operator::deploy_from(sandbox, &folder, &older, &[]).await?;
        let clusters = Box::pin(spread_clusters(sandbox)).await?;
        let (mut before, mut healthy) = (Vec::new(), BTreeSet::new());
        for cluster in &clusters {
            let ready = is_spread(cluster, 3).await?;
            made_with(cluster, &older.init).await?;
            healthy.extend(conditions(&ready.status));
            before.push(ready);
        }

        let newer = Images::tagged("dev");
        let upgrade = Box::pin(namespaced_operator::deploy(sandbox, &newer, &[]));
        Box::pin(raises_no_condition(sandbox, &healthy, upgrade)).await?;

        for (cluster, before) in clusters.iter().zip(before) {
            // A status of this generation shows that the new operator manages the cluster.
            replace_after(cluster, NEVER).await?;
            let after = cluster.ready(3).await?;
            let runs = |pods: &[Pod]| (uids(pods), pods.iter().map(restarts).collect::<Vec<_>>());
            let (was, is) = (runs(&before.pods), runs(&after.pods));
            ensure!(was == is, "the pods of {} were {was:?} and are {is:?}", cluster.name);
            ensure!(after.list.members == before.list.members, "{:?}", after.list.members);
        }
        Ok(())
    })
    .await
}

/// One cluster with `TLS.auto` and a spread constraint, and one with the user's certificates and anti-affinity.
async fn spread_clusters(sandbox: &Sandbox) -> Result<[TestCluster; 2]> {
    let storage = storage_of(zonal_class(&sandbox.client).await?);
    let spread = json!({"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"});
    let pod = json!({"antiAffinity": false, "topologySpreadConstraints": [spread]});
    let auto = json!({"size": 3, "pod": pod, "storage": storage, "TLS": {"auto": {}}});

    let ca = Authority::new()?;
    let host = format!("*.own.{}.svc", sandbox.namespace());
    let hosts = [format!("{host}.cluster.local"), host];
    for (secret, keys) in [("peers", PEER), ("servers", SERVER), ("operators", OPERATOR)] {
        put(sandbox, secret, keys, ca.sign(&ca.pem, secret, &hosts, false)?).await?;
    }
    let member = json!({"peerSecret": "peers", "serverSecret": "servers"});
    let tls = json!({"static": {"member": member, "operatorSecret": "operators"}});
    let selector = json!({"matchLabels": {api::names::labels::INSTANCE: "own"}});
    let rule = json!({"topologyKey": ZONE, "labelSelector": selector});
    let rules = json!({"requiredDuringSchedulingIgnoredDuringExecution": [rule]});
    let pod = json!({"affinity": {"podAntiAffinity": rules}});
    let own = json!({"size": 3, "pod": pod, "storage": storage, "TLS": tls});
    Ok([
        sandbox.cluster_as_written("auto", auto).await?,
        sandbox.cluster_as_written("own", own).await?,
    ])
}

/// The backup policy, and the addresses of the stores that the drills have read.
async fn stores_in_use(sandbox: &Sandbox) -> Result<String> {
    let fields = "-o=jsonpath={.spec.backup} {.status.records.drilledStores}";
    sandbox.kubectl(&["get", "etcd/kv", fields], "").await
}

/// The type and the status of each condition.
fn conditions(status: &ClusterStatus) -> BTreeSet<(String, String)> {
    status.conditions.iter().map(|it| (it.type_.clone(), it.status.clone())).collect()
}

/// Checks every status that is written during `work` and the two minutes in which lost protection would show.
async fn raises_no_condition<T>(
    sandbox: &Sandbox,
    healthy: &BTreeSet<(String, String)>,
    work: impl Future<Output = Result<T>>,
) -> Result<()> {
    let watching = async {
        let clusters = watcher(sandbox.api::<Cluster>(), watcher::Config::default());
        let mut clusters = Box::pin(clusters.applied_objects());
        while let Some(cluster) = clusters.try_next().await? {
            let status = cluster.status.unwrap_or_default();
            let is_raised = |it: &&Condition| {
                // The forecast is unknown until the new sidecar has answered.
                let is_forecast =
                    it.type_ == api::names::condition::REBUILDABLE && it.status != "False";
                !is_forecast && !healthy.contains(&(it.type_.clone(), it.status.clone()))
            };
            let raised: Vec<_> = status.conditions.iter().filter(is_raised).collect();
            ensure!(raised.is_empty(), "the upgrade has raised {raised:?}");
        }
        bail!("the watch has ended")
    };
    let working = async { tokio::join!(work, tokio::time::sleep(Duration::from_mins(2))).0 };
    tokio::select! {
        raised = watching => raised,
        done = working => done.map(drop),
    }
}

async fn upgraded(sandbox: &Sandbox, store: &BackupStore, size: usize) -> Result<()> {
    namespaced_operator::deploy(sandbox, &Images::tagged("dev"), &[]).await?;
    let cluster = filled_in(sandbox, "kv", size, store).await?;
    let sidecar = sidecar_of(sandbox, &Images::tagged("dev").sidecar).await?;
    let before = cluster.ready(size).await?.pods;
    sandbox.say("made by the old operator");

    let newer = by_digest(sandbox, &before, &sidecar).await?;
    namespaced_operator::deploy(sandbox, &newer, &[]).await?;
    sidecar_of(sandbox, &newer.sidecar).await?;
    sandbox.say("the sidecar is replaced");
    backup_now(sandbox, "newer").await?;
    let (was, is) = (fingerprints(&before), fingerprints(&cluster.pods().await?));
    ensure!(was == is, "the members were {was:?} and are {is:?}");

    let filled = keys(&cluster).await?;
    kill_all(&cluster, &before).await?;
    recovered(sandbox, &cluster, size).await?;
    same_keys(&cluster, &filled).await?;
    made_with(&cluster, &newer.init).await
}

/// Waits until the sidecar has one pod, which runs this image, and returns it.
pub(crate) async fn sidecar_of(sandbox: &Sandbox, image: &str) -> Result<Pod> {
    let ours = ListParams::default().labels("app=etcd_backup_tool");
    until(&format!("a sidecar of the image {image} alone"), TIMEOUT, async || {
        let pods = request(sandbox.api::<Pod>().list(&ours)).await?.items;
        let images = |pod: &Pod| {
            let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
            containers.filter_map(|container| container.image.clone()).collect::<Vec<_>>()
        };
        match pods.as_slice() {
            [pod] if is_ready(pod) && images(pod) == [image] => Ok(Poll::Ready(pod.clone())),
            _ => Ok(Poll::Pending(format!("{:?}", pods.iter().map(images).collect::<Vec<_>>()))),
        }
    })
    .await
}

/// The images that run now, named by their digests.
async fn by_digest(sandbox: &Sandbox, members: &[Pod], sidecar: &Pod) -> Result<Images> {
    let ours = ListParams::default().labels("app.kubernetes.io/name=etcd-operator");
    let operators = request(sandbox.api::<Pod>().list(&ours)).await?.items;
    let (operator, member) = (operators.first(), members.first());
    let init_container =
        member.and_then(|pod| pod.status.as_ref()?.init_container_statuses.as_ref());
    Ok(Images {
        operator: digest(containers(operator.context("no operator")?))?,
        init: digest(init_container)?,
        sidecar: digest(containers(sidecar))?,
    })
}

fn containers(pod: &Pod) -> Option<&Vec<ContainerStatus>> {
    pod.status.as_ref()?.container_statuses.as_ref()
}

fn digest(statuses: Option<&Vec<ContainerStatus>>) -> Result<String> {
    let image = &statuses.and_then(|all| all.first()).context("no container has run")?.image_id;
    ensure!(image.contains("@sha256:"), "{image:?} is no name by digest");
    Ok(image.clone())
}

/// Checks that the members' init containers have this image, which shows what operator created them.
pub(crate) async fn made_with(cluster: &TestCluster, init: &str) -> Result<()> {
    for pod in cluster.pods().await? {
        let spec = pod.spec.as_ref().context("a pod without a spec")?;
        let init_container =
            spec.init_containers.iter().flatten().next().context("no init container")?;
        let image = init_container.image.as_deref().unwrap_or_default();
        ensure!(image == init, "the init container of {} is {image}, not {init}", pod.name_any());
    }
    Ok(())
}
