//! Clients reach only members that serve, and a program in a pod can manage clusters through the API.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::Cluster;
use api::resources::status::{Phase, Role};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::localkube::ProcessFault;
use tests::localkube::node::QUIET;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, holds_for, request, until};

/// The dynamic loader. The kubectl of conda-forge does not start without it.
const LOADER: &str = if cfg!(target_arch = "aarch64") {
    "/lib/ld-linux-aarch64.so.1"
} else {
    "/lib64/ld-linux-x86-64.so.2"
};

/// The pods that are ready endpoints of a cluster's client service.
pub(crate) async fn served_by(sandbox: &Sandbox, cluster: &str) -> Result<BTreeSet<String>> {
    let service = api::names::objects::client_service(cluster);
    let of_it = ListParams::default().labels(&format!("kubernetes.io/service-name={service}"));
    let slices = request(sandbox.api::<EndpointSlice>().list(&of_it)).await?;
    let endpoints = slices.items.into_iter().flat_map(|slice| slice.endpoints);
    let ready = endpoints.filter(|endpoint| {
        endpoint.conditions.as_ref().is_some_and(|conditions| conditions.ready == Some(true))
    });
    Ok(ready.filter_map(|endpoint| endpoint.target_ref?.name).collect())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_learner_is_never_behind_the_client_service() -> Result<()> {
    Sandbox::run_unaided("learner", async |sandbox| {
        let cluster = sandbox.cluster("pupil", json!({"size": 1})).await?;
        let voter = cluster.ready(1).await?.names();
        cluster.change(json!({"size": 2})).await?;
        until("a learner", TIMEOUT, async || {
            let members = Box::pin(cluster.members()).await?.members;
            Ok(Poll::ready_if(members.iter().any(|one| one.is_learner), || format!("{members:?}")))
        })
        .await?;
        // While the cluster is paused, the operator does not promote the learner.
        cluster.change(json!({"paused": true})).await?;
        let status = cluster
            .until("a started learner while it is paused", TIMEOUT, |status| {
                let learns = status.member_statuses.iter().any(|row| row.role == Role::Learner);
                learns && status.phase == Some(Phase::Paused)
            })
            .await?;
        let learner = status.member_statuses.iter().find(|row| row.role == Role::Learner);
        let learner = learner.context("no learner")?.name.clone();
        sandbox.say("it learns");
        holds_for("the voter alone serves clients", Duration::from_secs(20), async || {
            let serving = served_by(sandbox, "pupil").await?;
            ensure!(serving == voter, "{serving:?} serve, and {learner} learns");
            Ok(())
        })
        .await?;
        cluster.change(json!({"paused": false})).await?;
        let both = cluster.ready(2).await?.names();
        until("both serve clients", TIMEOUT, async || {
            let serving = served_by(sandbox, "pupil").await?;
            Ok(Poll::ready_if(serving == both, || format!("{serving:?}")))
        })
        .await
    })
    .await
}

pub(crate) async fn a_member_that_is_not_ready_is_taken_out_of_the_client_service(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let ready = cluster.ready(3).await?;
    let hung = ready.follower()?;
    cluster.fault(&sandbox.kube, hung, ProcessFault::Stop).await?;
    let mut others = ready.names();
    others.remove(&hung.name_any());
    until("the two others serve clients", TIMEOUT, async || {
        let serving = served_by(sandbox, &cluster.name).await?;
        Ok(Poll::ready_if(serving == others, || format!("{serving:?}")))
    })
    .await?;
    drop(cluster.fault(&sandbox.kube, hung, ProcessFault::Continue).await);
    cluster.ready(3).await.map(drop)
}

/// Each step is a container: create, read, update, read, delete.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_pod_creates_reads_grows_and_deletes_a_cluster() -> Result<()> {
    Sandbox::run_unaided("in-pod", async |sandbox| {
        let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "user"}});
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": {"name": "user"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "ServiceAccount", "name": "user", "namespace": sandbox.namespace()}],
        });
        let manifest = json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "by-pod"},
            "spec": {"size": 3, "pod": {"nodeSelector": {QUIET.0: QUIET.1}}},
        });
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "manifest"},
                         "data": {"cluster.json": manifest.to_string()}});
        for object in [account, binding, map, user_pod()?] {
            sandbox.kubectl(&["apply", "-f", "-"], &object.to_string()).await?;
        }
        until("the pod has succeeded", Duration::from_mins(5), async || {
            let pod = request(sandbox.api::<Pod>().get("user")).await?;
            let phase = pod.status.and_then(|status| status.phase).unwrap_or_default();
            if phase == "Failed" {
                return Ok(Poll::Failed("the pod failed".into()));
            }
            Ok(Poll::ready_if(phase == "Succeeded", || phase.clone()))
        })
        .await?;
        let left = request(sandbox.api::<Cluster>().get_opt("by-pod")).await?;
        ensure!(left.is_none(), "the cluster is still there");
        Ok(())
    })
    .await
}

fn user_pod() -> Result<Value> {
    let mut init = vec![kubectl_in_pod("create", &["create", "-f", "/manifest/cluster.json"])];
    let is_ready = |name, ready| {
        let ready = format!("--for=jsonpath={{.status.ready}}={ready}");
        kubectl_in_pod(name, &["wait", "etcd/by-pod", &ready, "--timeout=180s"])
    };
    init.push(is_ready("read", "3/3"));
    let grow = ["patch", "etcd", "by-pod", "--type=merge", "-p", r#"{"spec":{"size":5}}"#];
    init.push(kubectl_in_pod("update", &grow));
    init.push(is_ready("read-again", "5/5"));
    let delete = kubectl_in_pod("delete", &["delete", "etcd", "by-pod", "--wait", "--timeout=60s"]);
    Ok(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "user"}, "spec": {
        "serviceAccountName": "user", "restartPolicy": "Never",
        // Other scenarios may stop node n3.
        "nodeSelector": {QUIET.0: QUIET.1},
        "initContainers": init, "containers": [delete],
        "volumes": [
            {"name": "kubectl", "hostPath": {"path": kubectl()?, "type": "File"}},
            {"name": "loader", "hostPath": {"path": LOADER, "type": "File"}},
            {"name": "manifest", "configMap": {"name": "manifest"}},
        ],
    }}))
}

/// The pod uses the operator's image and kubectl from this machine, which is the nodes' machine.
fn kubectl_in_pod(name: &str, args: &[&str]) -> Value {
    json!({
        "name": name, "image": "localhost/etcd-operator:dev", "imagePullPolicy": "IfNotPresent",
        "command": ["/kubectl"], "args": args,
        "volumeMounts": [
            {"name": "kubectl", "mountPath": "/kubectl", "readOnly": true},
            {"name": "loader", "mountPath": LOADER, "readOnly": true},
            {"name": "manifest", "mountPath": "/manifest", "readOnly": true},
        ],
    })
}

fn kubectl() -> Result<PathBuf> {
    let path = std::env::var_os("PATH").context("PATH is not set")?;
    let found = std::env::split_paths(&path).map(|dir| dir.join("kubectl")).find(|it| it.is_file());
    found.context("kubectl is not on PATH: run this with `cargo xtask kube exec`")
}
