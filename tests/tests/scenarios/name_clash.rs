//! Objects of other owners that have names or labels which the operator uses.

use std::time::Duration;

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use k8s_openapi::api::events::v1::Event;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use planner::names::ClusterName;
use serde_json::json;
use tests::localkube::node::QUIET;
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until,
};

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_foreign_service_is_never_touched_and_the_clash_is_reported() -> Result<()> {
    Sandbox::run("clash", async |sandbox| {
        let theirs = foreign_service(sandbox, "clash", "10.0.0.1").await?;
        let cluster = sandbox.cluster("clash", json!({"size": 1})).await?;

        reported(&cluster, "Service clash exists and does not belong to this cluster").await?;
        is_untouched(sandbox, &theirs).await?;
        ensure!(
            cluster.pods().await?.is_empty(),
            "a member was started without the cluster's Service"
        );

        remove(sandbox, "clash").await?;
        cluster.ready(1).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_foreign_client_service_does_not_keep_the_members_from_being_healed() -> Result<()> {
    Sandbox::run("clash-client", async |sandbox| {
        let theirs = foreign_service(sandbox, "door-client", "10.0.0.2").await?;
        let cluster = sandbox.cluster("door", json!({"size": 2})).await?;

        reported(&cluster, "Service door-client exists and does not belong").await?;
        cluster
            .until("two healthy members", TIMEOUT, |status| status.ready.as_deref() == Some("2/2"))
            .await?;
        is_untouched(sandbox, &theirs).await?;

        remove(sandbox, "door-client").await?;
        cluster
            .until("no message about the clash", TIMEOUT, |status| {
                !status.message.as_ref().is_some_and(|message| message.contains("door-client"))
            })
            .await?;
        let ours = request(sandbox.api::<Service>().get("door-client")).await?;
        ensure!(ours.owner_references()[0].uid == cluster.uid, "the Service is not the cluster's");
        Ok(())
    })
    .await
}

/// Pods of another owner with the labels of a cluster's members.
pub(crate) struct ForeignPods {
    labelled: Pod,
    /// It also has the name of the first member.
    named: Pod,
}

/// Creates the pods for a cluster that does not exist yet.
pub(crate) async fn create_foreign_pods(sandbox: &Sandbox, cluster: &str) -> Result<ForeignPods> {
    let labelled = foreign_pod(sandbox, cluster, 9).await?;
    let named = foreign_pod(sandbox, cluster, 0).await?;
    Ok(ForeignPods { labelled, named })
}

pub(crate) async fn foreign_pods_are_not_touched(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    foreign: &ForeignPods,
) -> Result<()> {
    let taken = foreign.named.name_any();
    // The operator skips the number of a name that is taken.
    let members = cluster.ready(2).await?.names();
    ensure!(!members.contains(&taken), "a member has the foreign pod's name");
    wait_for_event(sandbox, "NameClash", &format!("Pod {taken} exists and does not belong"))
        .await?;
    still_there(sandbox, foreign).await
}

pub(crate) async fn foreign_pods_stay(sandbox: &Sandbox, foreign: &ForeignPods) -> Result<()> {
    holds_for("both pods", Duration::from_secs(5), async || still_there(sandbox, foreign).await)
        .await
}

/// Clients of `kv` connect to the Service `kv-client`, and a cluster of that name needs it for its own members.
#[tokio::test]
async fn clients_never_reach_the_members_of_a_cluster_that_is_named_like_their_service()
-> Result<()> {
    Sandbox::run("clash-clients", async |sandbox| {
        // It was applied first, and has its Service but no running member when `kv` arrives.
        let nowhere = json!({"nodeSelector": {"moon": "yes"}});
        let other = sandbox.cluster("kv-client", json!({"size": 1, "pod": nowhere})).await?;
        reported(&other, "its pod is pending").await?;
        let kv = sandbox.cluster("kv", json!({"size": 1})).await?;
        reported(&other, "because it needs Service kv-client, and so does the Cluster kv").await?;
        until("the Service of kv", TIMEOUT, async || {
            let service = request(sandbox.api::<Service>().get_opt("kv-client")).await?;
            let owner = service.and_then(|it| Some(it.owner_references().first()?.uid.clone()));
            Ok(Poll::ready_if(owner.as_ref() == Some(&kv.uid), || format!("{owner:?}")))
        })
        .await?;

        sandbox.say("without kv the name is as good as any other");
        crate::data::delete_and_wait(sandbox, &kv).await?;
        other.change(json!({"pod": {"nodeSelector": {"moon": null, QUIET.0: QUIET.1}}})).await?;
        other.ready(1).await?;
        let late = sandbox.cluster("kv", json!({"size": 1})).await?;
        reported(&late, "the address kv-client leads to that other cluster").await?;
        ensure!(late.pods().await?.is_empty(), "kv was started");
        Ok(())
    })
    .await
}

/// Both clusters need the Secrets `kv-backup-client-tls` and `kv-backup-server-tls`.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_that_needs_names_of_another_one_is_not_started() -> Result<()> {
    Sandbox::run("clash-names", async |sandbox| {
        let store = BackupStore::Volume;
        let first = sandbox.cluster("kv", store.spec(&json!({}))).await?;
        // Of two clusters that were created in the same second, either may count as the first.
        first.ready(1).await?;
        let second = sandbox.cluster("kv-backup", json!({"size": 1, "TLS": {"auto": {}}})).await?;
        reported(&second, "the cluster is not started, because it needs Secret kv-backup-").await?;
        first.condition(api::names::condition::BACKUP_HEALTHY).await?;
        let secret = request(sandbox.api::<Secret>().get("kv-backup-client-tls")).await?;
        ensure!(secret.owner_references()[0].uid == first.uid, "it is not the first cluster's");
        ensure!(second.pods().await?.is_empty(), "the second one was started");

        crate::data::delete_and_wait(sandbox, &first).await?;
        second.until("it serves", TIMEOUT, |status| status.served).await.map(drop)
    })
    .await
}

/// Checks that the pods are as they were created, but for the fields that Kubernetes writes.
async fn still_there(sandbox: &Sandbox, foreign: &ForeignPods) -> Result<()> {
    for pod in [&foreign.labelled, &foreign.named] {
        let now = request(sandbox.api::<Pod>().get(&pod.name_any())).await?;
        ensure!(now.uid() == pod.uid(), "{} was replaced", pod.name_any());
        ensure!(now.metadata.deletion_timestamp.is_none(), "{} is being deleted", pod.name_any());
        ensure!(now.labels() == pod.labels(), "{} has other labels", pod.name_any());
        ensure!(now.annotations() == pod.annotations(), "{} is annotated", pod.name_any());
    }
    Ok(())
}

pub(crate) async fn reported(cluster: &TestCluster, words: &str) -> Result<()> {
    let says = |status: &api::resources::status::ClusterStatus| {
        status.message.as_ref().is_some_and(|message| message.contains(words))
    };
    cluster.until(&format!("the message {words:?}"), TIMEOUT, says).await.map(drop)
}

/// Waits for an Event with this reason and these words in its note. An Event stays when the status has another
/// message.
pub(crate) async fn wait_for_event(sandbox: &Sandbox, reason: &str, words: &str) -> Result<()> {
    until(&format!("an Event {reason}"), TIMEOUT, async || {
        let events = request(sandbox.api::<Event>().list(&ListParams::default())).await?;
        let is_it = |event: &Event| {
            event.reason.as_deref() == Some(reason)
                && event.note.as_ref().is_some_and(|note| note.contains(words))
        };
        let notes = || format!("{:?}", events.iter().map(|event| &event.note).collect::<Vec<_>>());
        Ok(Poll::ready_if(events.iter().any(is_it), notes))
    })
    .await
}

async fn foreign_service(sandbox: &Sandbox, name: &str, external: &str) -> Result<Service> {
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": name},
        "spec": {"externalIPs": [external], "ports": [{"port": 80}]},
    });
    let params = PatchParams::apply("someone-else");
    request(sandbox.api::<Service>().patch(name, &params, &Patch::Apply(service))).await
}

/// The name that the operator gives to the member with this number.
pub(crate) fn member_name(cluster: &str, number: u32) -> String {
    ClusterName { namespace: String::new(), name: cluster.to_owned() }.member(number)
}

/// The pod stays Pending, since no node has this label.
async fn foreign_pod(sandbox: &Sandbox, cluster: &str, number: u32) -> Result<Pod> {
    let name = member_name(cluster, number);
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "labels": {
            "app": "etcd", "etcd_cluster": cluster, "etcd_node": name,
        }},
        "spec": {
            "nodeSelector": {"no-node": "has-this"},
            "containers": [{"name": "etcd", "image": "localhost/none:1"}],
        },
    });
    let params = PatchParams::apply("someone-else");
    request(sandbox.api::<Pod>().patch(&name, &params, &Patch::Apply(pod))).await
}

async fn is_untouched(sandbox: &Sandbox, theirs: &Service) -> Result<()> {
    let name = theirs.name_any();
    holds_for("the foreign service as it was", Duration::from_secs(5), async || {
        let now = request(sandbox.api::<Service>().get(&name)).await?;
        ensure!(now.resource_version() == theirs.resource_version(), "it was changed: {now:?}");
        Ok(())
    })
    .await
}

async fn remove(sandbox: &Sandbox, service: &str) -> Result<()> {
    let api = sandbox.api::<Service>();
    request(api.delete(service, &DeleteParams::default())).await.map(drop)
}
