//! Members are stuck for good, although their pods exist. They are replaced, or the status asks for help.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use api::names::condition::{MEMBERS_TOGETHER, STALLED};
use api::names::reason::Reason;
use api::names::{labels, objects, ports};
use api::resources::status::ClusterStatus;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::json;
use tests::localkube::layout::PAUSE_IMAGE;
use tests::scenario::storage_class::{storage_of, zonal_class};
use tests::scenario::{
    Poll, ReadyCluster, Sandbox, TIMEOUT, TestCluster, node_of, request, uids, until,
};

/// A `replaceAfter` that outlasts every scenario. A scenario shortens it only once the fault is there.
pub(crate) const NEVER: &str = "24h";

/// The `replaceAfter` of the clusters that wait for a deadline. A wait of under a minute does not delay `Stalled`.
const REPLACE_AFTER: (&str, Duration) = ("90s", Duration::from_secs(90));
/// The shortest time that a running etcd gets.
const REPLAY_TIME: Duration = Duration::from_mins(15);
/// The time without progress that sets `Stalled`.
const STALL_TIME: Duration = Duration::from_mins(10);
/// The time after which a move is given up if its successor has no node.
const MOVE_TIME: Duration = Duration::from_mins(5);
/// The status has its times in whole seconds.
const ROUNDING: Duration = Duration::from_secs(2);

/// The cluster must have three members with volumes.
pub(crate) async fn a_member_whose_disk_is_gone_is_replaced(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let before = cluster.ready(3).await?;
    let victim = before.follower()?;
    let name = victim.name_any();
    let (volume, folder) = volume_of(sandbox, &name).await?;
    // The running pod keeps its mount, so only the next one misses the folder.
    let lost = folder.with_extension("lost");
    std::fs::rename(&folder, &lost)?;
    cluster.kill(victim).await?;
    let failed_mounts = format!("--field-selector=reason=FailedMount,involvedObject.name={name}");
    until("the kubelet reports FailedMount", TIMEOUT, async || {
        let events = sandbox.kubectl(&["get", "events", &failed_mounts, "-o=json"], "").await?;
        Ok(Poll::ready_if(events.contains(&volume), || events.clone()))
    })
    .await?;

    remove_after(cluster, &name, "15s").await?;

    only_one_is_replaced(cluster, &before, &name).await?;
    Ok(std::fs::remove_dir_all(lost)?)
}

/// The three clusters wait side by side.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_running_member_is_replaced_after_15_minutes_and_those_that_are_kept_set_stalled()
-> Result<()> {
    Sandbox::run("stuck", async |sandbox| {
        tokio::try_join!(
            sandbox.feature("a member without peers", cut_off(sandbox)),
            sandbox.feature("a member that the operator cannot reach", unreachable(sandbox)),
            sandbox.feature("a member without a place", without_a_place(sandbox)),
        )?;
        Ok(())
    })
    .await
}

async fn cut_off(sandbox: &Sandbox) -> Result<()> {
    let spec = json!({"size": 3, "recovery": {"replaceAfter": REPLACE_AFTER.0}});
    let cluster = sandbox.cluster("cut-off", spec).await?;
    let before = cluster.ready(3).await?;
    let name = before.follower()?.name_any();

    let began = Instant::now();
    cut_off_from_peers(sandbox, before.follower()?, true).await?;

    until(&format!("{name} is replaced"), REPLAY_TIME + TIMEOUT, async || {
        let status = cluster.status().await?;
        if let Some(stalled) = condition(&status, STALLED) {
            return Ok(Poll::Failed(format!("the wait has a known end: {stalled:?}")));
        }
        let is_gone = status.member_statuses.iter().all(|row| row.name != name);
        Ok(Poll::ready_if(is_gone, || format!("{:?}", status.message)))
    })
    .await?;
    let took = began.elapsed();
    ensure!(took + ROUNDING >= REPLAY_TIME, "{name} was replaced after {took:?}");
    only_one_is_replaced(&cluster, &before, &name).await
}

async fn unreachable(sandbox: &Sandbox) -> Result<()> {
    let spec = json!({"size": 3, "recovery": {"replaceAfter": REPLACE_AFTER.0}});
    let cluster = sandbox.cluster("unreachable", spec).await?;
    let before = cluster.ready(3).await?;
    let victim = before.follower()?;

    let began = Instant::now();
    cluster.black_hole(&sandbox.kube, victim, true).await?;

    let message = stalled(&cluster, STALL_TIME + REPLACE_AFTER.1 + TIMEOUT).await?.message;
    ensure!(message.contains(&victim.name_any()), "{message}");
    let watched = REPLAY_TIME + Duration::from_mins(2);
    until("the end of the time that a running etcd gets", watched, async || {
        let status = cluster.status().await?;
        if condition(&status, STALLED).is_none() {
            return Ok(Poll::Failed(format!("it is no longer Stalled: {:?}", status.message)));
        }
        Ok(Poll::ready_if(began.elapsed() >= watched, || format!("{:?}", began.elapsed())))
    })
    .await?;

    cluster.black_hole(&sandbox.kube, victim, false).await?;
    is_unharmed(&cluster, &before).await?;
    is_no_longer_stalled(&cluster).await
}

/// No node has room for the member's pod or for its successor, until the other node gets some.
async fn without_a_place(sandbox: &Sandbox) -> Result<()> {
    let placed =
        Box::pin(Placed::start(sandbox, "no-place", &["n1", "n2"], REPLACE_AFTER.0)).await?;
    let cluster = &placed.cluster;
    let before = cluster.ready(3).await?;
    let victim = before.follower()?;
    let (name, node) = (victim.name_any(), node_of(victim)?.to_string());
    placed.close_all().await?;

    let began = Instant::now();
    cluster.kill(victim).await?;

    let words = "kept until there is a place";
    let says_so = |it: &ClusterStatus| it.message.as_deref().is_some_and(|it| it.contains(words));
    cluster.until(words, TIMEOUT, says_so).await?;
    let message = stalled(cluster, STALL_TIME + TIMEOUT).await?.message;
    let took = began.elapsed();
    ensure!(took + ROUNDING >= REPLACE_AFTER.1 + STALL_TIME, "Stalled after {took:?}: {message}");
    ensure!(message.contains(&name), "{message}");
    let members = cluster.members().await?.members;
    ensure!(members == before.list.members, "the members are {members:?}");
    let claims = claims(sandbox).await?;
    ensure!(claims.contains(&objects::data_claim(&name)), "the PVCs are {claims:?}");

    placed.open(if node == "n1" { "n2" } else { "n1" }).await?;
    is_removed(cluster, &name).await?;
    only_one_is_replaced(cluster, &before, &name).await?;
    is_no_longer_stalled(cluster).await?;
    placed.close_all().await
}

/// Only the scheduler knows that the other node cannot take a member.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_move_whose_successor_finds_no_node_harms_nothing_and_needs_attention() -> Result<()> {
    Sandbox::run_unaided("no-move", async |sandbox| {
        let placed = Box::pin(Placed::start(sandbox, "kv", &["n1"], NEVER)).await?;
        let cluster = &placed.cluster;
        let (before, claims_before) = (cluster.ready(3).await?, claims(sandbox).await?);
        repel_members(sandbox, cluster, "n2").await?;

        let began = Instant::now();
        placed.open("n2").await?;

        for (what, pods, limit) in
            [("a successor", 4, TIMEOUT), ("the successor is deleted", 3, MOVE_TIME + TIMEOUT)]
        {
            until(what, limit, async || {
                let count = cluster.pods().await?.len();
                Ok(Poll::ready_if(count == pods, || format!("{count} pods")))
            })
            .await?;
        }
        let took = began.elapsed();
        ensure!(took + ROUNDING >= MOVE_TIME, "the move was given up after {took:?}");
        cluster
            .condition_that("the next attempt is announced", |it| {
                it.type_ == MEMBERS_TOGETHER
                    && it.reason == Reason::SameNode.name()
                    && it.message.contains("will be retried at")
            })
            .await?;
        until("the successor's PVC is deleted", TIMEOUT, async || {
            let claims = claims(sandbox).await?;
            Ok(Poll::ready_if(claims == claims_before, || format!("{claims:?}")))
        })
        .await?;
        is_unharmed(cluster, &before).await?;
        let screen = sandbox.plugin(&["status", "kv"]).await?;
        ensure!(screen.contains("\n- SameNode: "), "{screen}");
        placed.close_all().await
    })
    .await
}

/// Three members whose volumes cannot move. They select nodes by a label of their own, so a scenario can open and close
/// a node for them without a rollout, and without affecting another scenario.
pub(crate) struct Placed<'a> {
    sandbox: &'a Sandbox,
    label: String,
    pub(crate) cluster: TestCluster,
}

impl<'a> Placed<'a> {
    /// Waits until the members are on all of these nodes.
    pub(crate) async fn start(
        sandbox: &'a Sandbox,
        name: &str,
        nodes: &[&str],
        replace_after: &str,
    ) -> Result<Self> {
        let label = format!("tests.etcd.coreos.com/{}-{name}", sandbox.namespace());
        let open = format!("{label}=open");
        sandbox.kubectl(&[&["label", "nodes"], nodes, &[open.as_str()]].concat(), "").await?;
        let storage = storage_of(zonal_class(&sandbox.client).await?);
        let spec = json!({
            "size": 3, "pod": {"nodeSelector": {label.as_str(): "open"}}, "storage": storage,
            "recovery": {"replaceAfter": replace_after},
        });
        let cluster = sandbox.cluster(name, spec).await?;
        is_spread(&cluster, nodes.len()).await?;
        Ok(Self { sandbox, label, cluster })
    }

    pub(crate) async fn open(&self, node: &str) -> Result<()> {
        let open = format!("{}=open", self.label);
        self.sandbox.kubectl(&["label", "node", node, &open], "").await.map(drop)
    }

    /// Pods that run stay where they are.
    pub(crate) async fn close_all(&self) -> Result<()> {
        let closed = format!("{}-", self.label);
        self.sandbox.kubectl(&["label", "nodes", "--all", &closed], "").await.map(drop)
    }
}

/// Starts a pod on the node whose anti-affinity keeps the cluster's pods away.
async fn repel_members(sandbox: &Sandbox, cluster: &TestCluster, node: &str) -> Result<()> {
    let selector = json!({"matchLabels": {labels::CLUSTER: cluster.name}});
    let rule = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": selector});
    let rules = json!({"requiredDuringSchedulingIgnoredDuringExecution": [rule]});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "neighbor"},
        "spec": {
            "nodeName": node, "affinity": {"podAntiAffinity": rules},
            "containers": [{"name": "pause", "image": PAUSE_IMAGE}],
        },
    });
    sandbox.kubectl(&["create", "-f", "-"], &pod.to_string()).await?;
    let wait = ["wait", "pod/neighbor", "--for=condition=Ready", "--timeout=20s"];
    until("the neighbor runs", TIMEOUT, async || sandbox.kubectl(&wait, "").await.map(Poll::Ready))
        .await
        .map(drop)
}

/// Drops all Raft traffic of the member, or lets it through again. Its etcd keeps running and passes its liveness probe.
pub(crate) async fn cut_off_from_peers(sandbox: &Sandbox, pod: &Pod, is_cut: bool) -> Result<()> {
    let uid = pod.uid().context("the pod has no UID")?;
    let ports: &[u16] = if is_cut { &[ports::PEER] } else { &[] };
    Ok(sandbox.kube.black_hole(node_of(pod)?, &uid, "etcd", ports).await?)
}

pub(crate) async fn replace_after(cluster: &TestCluster, duration: &str) -> Result<()> {
    cluster.change(json!({"recovery": {"replaceAfter": duration}})).await
}

/// Shortens `replaceAfter` only until the member is removed, so that no later restart costs a member.
pub(crate) async fn remove_after(cluster: &TestCluster, member: &str, after: &str) -> Result<()> {
    replace_after(cluster, after).await?;
    is_removed(cluster, member).await?;
    replace_after(cluster, NEVER).await
}

/// Waits until etcd no longer lists the member. The member itself is not asked, since that may take a timeout.
pub(crate) async fn is_removed(cluster: &TestCluster, member: &str) -> Result<()> {
    let url = format!("//{member}.");
    until(&format!("{member} is removed"), TIMEOUT, async || {
        let pods = cluster.pods().await?;
        let other = pods.iter().find(|pod| pod.name_any() != member).context("no other pod")?;
        let list = Box::pin(cluster.connect(other).await?.member_list()).await?;
        let mut urls = list.members.iter().flat_map(|member| &member.peer_urls);
        Ok(Poll::ready_if(!urls.any(|it| it.contains(&url)), || "etcd lists it".into()))
    })
    .await
}

/// Waits until three members are ready on this many nodes.
pub(crate) async fn is_spread(cluster: &TestCluster, nodes: usize) -> Result<ReadyCluster> {
    until(&format!("{} is on {nodes} nodes", cluster.name), TIMEOUT * 2, async || {
        let ready = Box::pin(cluster.ready_within(3, Duration::ZERO)).await?;
        let used = ready.pods.iter().map(|pod| Ok(node_of(pod)?.to_string()));
        let used: BTreeSet<String> = used.collect::<Result<_>>()?;
        Ok(if used.len() == nodes {
            Poll::Ready(ready)
        } else {
            Poll::Pending(format!("{used:?}"))
        })
    })
    .await
}

/// The condition of this type, if it is True.
pub(crate) fn condition<'a>(status: &'a ClusterStatus, type_: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|it| it.type_ == type_ && it.status == "True")
}

/// The names of the PVCs that are not being deleted.
pub(crate) async fn claims(sandbox: &Sandbox) -> Result<BTreeSet<String>> {
    let all = request(sandbox.api::<PersistentVolumeClaim>().list(&ListParams::default())).await?;
    let staying = all.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());
    Ok(staying.map(ResourceExt::name_any).collect())
}

/// The name and the folder of the member's volume.
pub(crate) async fn volume_of(sandbox: &Sandbox, member: &str) -> Result<(String, PathBuf)> {
    let claim = objects::data_claim(member);
    let volume =
        sandbox.kubectl(&["get", "pvc", &claim, "-o=jsonpath={.spec.volumeName}"], "").await?;
    let folder =
        sandbox.kubectl(&["get", "pv", &volume, "-o=jsonpath={.spec.local.path}"], "").await?;
    let folder = PathBuf::from(folder);
    ensure!(folder.ends_with(&volume) && folder.is_absolute(), "{claim} has no folder");
    Ok((volume, folder))
}

async fn stalled(cluster: &TestCluster, limit: Duration) -> Result<Condition> {
    let status = cluster.until(STALLED, limit, |it| condition(it, STALLED).is_some()).await?;
    condition(&status, STALLED).cloned().context("the condition is gone")
}

async fn is_no_longer_stalled(cluster: &TestCluster) -> Result<()> {
    cluster.until("not Stalled", TIMEOUT, |it| condition(it, STALLED).is_none()).await.map(drop)
}

pub(crate) async fn only_one_is_replaced(
    cluster: &TestCluster,
    before: &ReadyCluster,
    one: &str,
) -> Result<()> {
    let after = cluster.ready(3).await?;
    let gone: Vec<String> = before.names().difference(&after.names()).cloned().collect();
    ensure!(gone == [one], "{gone:?} were replaced, and not only {one}");
    ensure!(after.list.cluster_id == before.list.cluster_id, "it is another etcd cluster");
    Ok(())
}

pub(crate) async fn is_unharmed(cluster: &TestCluster, before: &ReadyCluster) -> Result<()> {
    let after = cluster.ready(3).await?;
    ensure!(after.list.members == before.list.members, "the members are {:?}", after.list.members);
    ensure!(uids(&after.pods) == uids(&before.pods), "the members have other pods");
    Ok(())
}
