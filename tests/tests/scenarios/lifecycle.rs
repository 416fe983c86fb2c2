//! Clusters are created, kept apart, paused and deleted.

pub(crate) mod shared;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::labels::CLUSTER_UID;
use api::resources::{Cluster, status::Phase};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde_json::json;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, in_url, request, uids, until};

use crate::{name_clash, pod_policy, rolling, spec};

/// The cluster that is deleted beside another one.
const LEAVING: &str = "leaves";

#[tokio::test]
async fn two_small_clusters_follow_their_specs_and_one_is_deleted() -> Result<()> {
    Sandbox::run("small", async |sandbox| {
        let step = spec::a_corrected_spec_starts_the_cluster(sandbox, "leaves-more");
        let neighbour = sandbox.feature("an invalid spec", step).await?;
        sandbox.feature("status", the_status_names_the_ready_member(&neighbour)).await?;
        let step =
            sandbox.never_stalled(rolling::labels_and_annotations_follow_the_spec(&neighbour));
        sandbox.feature("labels and annotations without a restart", step).await?;

        let step = name_clash::create_foreign_pods(sandbox, LEAVING);
        let foreign = sandbox.feature("the creation of foreign pods", step).await?;
        let step =
            pod_policy::etcd_runs_in_pods_and_with_settings_as_the_spec_says(sandbox, LEAVING);
        let cluster = sandbox.feature("pod and etcd settings", step).await?;
        let step = name_clash::foreign_pods_are_not_touched(sandbox, &cluster, &foreign);
        sandbox.feature("foreign pods", step).await?;

        let step =
            a_deletion_leaves_nothing_of_it_and_everything_else(sandbox, &cluster, &neighbour);
        sandbox.feature("deletion", step).await?;
        let step = name_clash::foreign_pods_stay(sandbox, &foreign);
        sandbox.feature("foreign pods after the deletion", step).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_of_three_is_created() -> Result<()> {
    Sandbox::run_unaided("create", async |sandbox| {
        let cluster = sandbox.cluster("orchard", json!({"size": 3})).await?;
        let ready = cluster.ready(3).await?;
        sandbox.say("three members serve");
        let service = ready.status.service_name.unwrap_or_default();
        ensure!(service == "orchard-client", "the status names the service {service:?}");
        let service = request(sandbox.api::<Service>().get(&service)).await?;
        let address = service.spec.and_then(|spec| spec.cluster_ip).unwrap_or_default();
        serves_at(&in_url(&address)).await
    })
    .await
}

/// Waits until a client can write and read through the service's address.
async fn serves_at(address: &str) -> Result<()> {
    until("a key written and read by the client service", TIMEOUT, async || {
        let endpoint = etcd::Endpoint { url: format!("http://{address}:2379"), server_name: None };
        let timeouts = etcd::Timeouts::default();
        let client = Box::pin(etcd::MemberClient::connect(&endpoint, &timeouts)).await?;
        client.put(b"pears", b"12").await?;
        let read = client.get(b"pears").await?.map(|kv| kv.value);
        let is_right = read.as_deref() == Some(b"12");
        Ok(if is_right { Poll::Ready(()) } else { Poll::Failed(format!("it read {read:?}")) })
    })
    .await
}

async fn the_status_names_the_ready_member(cluster: &TestCluster) -> Result<()> {
    let ready = cluster.ready(1).await?;
    let members = ready.status.members.unwrap_or_default();
    let (pod, member) = ready.pods.first().zip(ready.list.members.first()).context("no member")?;
    ensure!(members.ready == [pod.name_any()], "ready are {:?}", members.ready);
    ensure!(members.unready.is_empty(), "unready are {:?}", members.unready);
    let row = ready.status.member_statuses.first().context("the member has no row")?;
    ensure!(row.id.as_deref() == Some(&*member.id.to_string()), "{row:?}");
    ensure!(row.version.as_deref() == ready.status.current_version.as_deref(), "{row:?}");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_client_of_the_api_creates_reads_updates_and_deletes() -> Result<()> {
    Sandbox::run_unaided("client", async |sandbox| {
        let api: Api<Cluster> = sandbox.api();
        let spec = serde_json::from_value(json!({"size": 1}))?;
        let made = Cluster::new("by-api", spec);
        request(api.create(&PostParams::default(), &made)).await?;

        let read = request(api.get("by-api")).await?;
        ensure!(read.spec.size == 1, "size is {}", read.spec.size);

        // The update is a conflict if the operator writes the status meanwhile, so it is tried again.
        until("an update", TIMEOUT, async || {
            let mut changed = request(api.get("by-api")).await?;
            changed.spec.size = 2;
            request(api.replace("by-api", &PostParams::default(), &changed)).await?;
            Ok(Poll::Ready(()))
        })
        .await?;
        until("two members", TIMEOUT, async || {
            let status = request(api.get("by-api")).await?.status.unwrap_or_default();
            let ready = status.ready.clone();
            Ok(Poll::ready_if(ready.as_deref() == Some("2/2"), || format!("{:?}", status.message)))
        })
        .await?;

        request(api.delete("by-api", &DeleteParams::default())).await?;
        until("NotFound", TIMEOUT, async || {
            let there = request(api.get_opt("by-api")).await?;
            Ok(Poll::ready_if(there.is_none(), || "it is still there".into()))
        })
        .await?;
        gone::<Pod>(sandbox, &read.uid().unwrap_or_default()).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn clusters_of_one_name_in_two_namespaces_are_independent() -> Result<()> {
    Sandbox::run("here", async |here| {
        Sandbox::run("there", async |there| {
            let (one, other) = tokio::try_join!(
                here.cluster("twin", json!({"size": 1})),
                there.cluster("twin", json!({"size": 1})),
            )?;
            let (whole_one, whole_other) = tokio::try_join!(one.ready(1), other.ready(1))?;
            ensure!(whole_one.list.cluster_id != whole_other.list.cluster_id, "one etcd cluster");
            one.client().await?.put(b"side", b"here").await?;
            other.client().await?.put(b"side", b"there").await?;

            one.delete().await?;
            all_gone(here, &one).await?;
            let kept = other.client().await?.get(b"side").await?.map(|kv| kv.value);
            ensure!(kept.as_deref() == Some(b"there"), "the other one holds {kept:?}");
            other.ready(1).await.map(drop)
        })
        .await
    })
    .await
}

async fn a_deletion_leaves_nothing_of_it_and_everything_else(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    neighbour: &TestCluster,
) -> Result<()> {
    create_foreign_object(sandbox).await?;
    cluster.ready(2).await?;
    let before = neighbour.ready(1).await?;

    cluster.delete().await?;

    all_gone(sandbox, cluster).await?;
    let after = neighbour.ready(1).await?;
    ensure!(after.list == before.list, "the neighbour's members changed");
    ensure!(uids(&after.pods) == uids(&before.pods), "the neighbour's pods changed");
    request(sandbox.api::<ConfigMap>().get(LEAVING)).await.map(drop)
}

/// Creates an object of another owner with the cluster's name and labels.
async fn create_foreign_object(sandbox: &Sandbox) -> Result<()> {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {
        "name": LEAVING, "labels": {"app": "etcd", "etcd_cluster": LEAVING}
    }});
    let params = PatchParams::apply("someone-else");
    request(sandbox.api::<ConfigMap>().patch(LEAVING, &params, &Patch::Apply(map))).await?;
    Ok(())
}

/// Waits until no object has the label with the cluster's UID.
async fn all_gone(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    gone::<Pod>(sandbox, &cluster.uid).await?;
    gone::<Service>(sandbox, &cluster.uid).await?;
    gone::<PodDisruptionBudget>(sandbox, &cluster.uid).await?;
    gone::<EndpointSlice>(sandbox, &cluster.uid).await
}

async fn gone<K>(sandbox: &Sandbox, uid: &str) -> Result<()>
where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned,
{
    let api: Api<K> = sandbox.api();
    let of_it = ListParams::default().labels(&format!("{CLUSTER_UID}={uid}"));
    until(&format!("no {} of the cluster", K::plural(&())), TIMEOUT, async || {
        let left: Vec<String> =
            request(api.list(&of_it)).await?.iter().map(ResourceExt::name_any).collect();
        Ok(Poll::ready_if(left.is_empty(), || format!("{left:?}")))
    })
    .await
}

/// Returns the new cluster.
pub(crate) async fn a_cluster_recreated_at_once_is_a_new_etcd_cluster(
    sandbox: &Sandbox,
    first: &TestCluster,
) -> Result<TestCluster> {
    let before = first.ready(3).await?;
    first.client().await?.put(b"ashes", b"cold").await?;

    first.delete().await?;
    let second = sandbox.cluster(&first.name, json!({"size": 3})).await?;

    ensure!(second.uid != first.uid, "the old object is still there");
    let after = second.ready(3).await?;
    ensure!(after.list.cluster_id != before.list.cluster_id, "the old etcd cluster goes on");
    let ids = |list: &etcd::MemberList| {
        list.members.iter().map(|member| member.id).collect::<BTreeSet<_>>()
    };
    ensure!(ids(&after.list).is_disjoint(&ids(&before.list)), "an old member is in it");
    let key = second.client().await?.get(b"ashes").await?;
    ensure!(key.is_none(), "it holds the old one's data");
    gone::<Pod>(sandbox, &first.uid).await?;
    Ok(second)
}

pub(crate) async fn a_paused_cluster_is_left_alone_and_then_healed(
    cluster: &TestCluster,
) -> Result<()> {
    let ready = cluster.ready(3).await?;
    cluster.change(json!({"paused": true})).await?;
    cluster.phase(Phase::Paused).await?;

    let killed = ready.follower()?;
    cluster.kill(killed).await?;

    let lost = killed.name_any();
    let message = "two pods and three members while it is paused";
    tests::scenario::holds_for(message, Duration::from_secs(10), async || {
        let pods: Vec<_> = cluster.pods().await?.iter().map(ResourceExt::name_any).collect();
        ensure!(pods.len() == 2 && !pods.contains(&lost), "the pods are {pods:?}");
        let members = cluster.members().await?.members.len();
        ensure!(members == 3, "there are {members} members");
        ensure!(cluster.status().await?.phase == Some(Phase::Paused), "the phase is not Paused");
        Ok(())
    })
    .await?;
    let named = cluster.status().await?.members.unwrap_or_default().unready;
    ensure!(named == [lost.clone()], "the status names {named:?} as unready");

    cluster.change(json!({"paused": false})).await?;
    let members = cluster.ready(3).await?.names();
    ensure!(!members.contains(&lost), "{lost} came back without its data");
    Ok(())
}
