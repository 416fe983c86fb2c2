//! Applications connect with the Secret `<cluster>-connection`, and go on when the operator switches etcd's
//! authentication on.

use anyhow::{Context, Result, ensure};
use api::names::reason::Reason;
use api::names::{condition, objects, ports};
use api::resources::status::ClusterStatus;
use etcd::{Endpoint, MemberClient, Timeouts, Tls, User};
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::node::QUIET;
use tests::scenario::{
    Poll, Sandbox, StrictWriter, TIMEOUT, TestCluster, in_url, node_of, request, until,
};

use crate::auth::has_three;
use crate::data::{backup_now, etcdctl, filled, keys, lose, on_a_volume, same_keys};
use crate::recovery::recovered;

/// A name that only the spec gives to the members.
const NAME: &str = "etcd.example.com";

/// The `spec.service` that the steps in this file expect.
pub(crate) fn exposed_service() -> Value {
    json!({"type": "NodePort", "annotations": {"example.com/a": "b"}, "names": [NAME]})
}

/// For the cluster `kv` with three members and `TLS.auto`. Authentication is on afterwards.
pub(crate) async fn applications_write_while_authentication_is_switched_on(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let ready = cluster.ready(3).await?;
    let secret = connection(sandbox, |secret| !has_user(secret)).await?;
    ensure!(text(&secret, "endpoints")? == url(sandbox), "{secret:?}");
    let tls = cluster.tls(&objects::connection("kv")).await?;
    Box::pin(writes_from_outside(sandbox, ready.leader()?, &tls)).await?;
    application(sandbox, cluster, "before").await?;
    Box::pin(crate::ctl::passes_on_input_exit_code_and_a_snapshot(sandbox)).await?;
    Box::pin(crate::ctl::the_pods_etcdctl_handles_only_small_data(sandbox)).await?;
    let annotations = client_service(sandbox).await?.annotations().clone();
    ensure!(annotations.contains_key("example.com/a"), "{annotations:?}");
    let pod = ready.leader()?.name_any();
    let health = ["endpoint", "health", "--endpoints=https://127.0.0.1:2379"];
    etcdctl(sandbox, cluster, &pod, &health).await?;

    let writer = StrictWriter::start(cluster);
    writer.wait_for_puts(20).await?;
    switch_on(cluster).await?;
    writer.wait_for_puts(100).await?;
    writer.finish().await?;
    let client = cluster.client().await?;
    let refused = client.set_user(&User::new("quince", "plum")).await;
    ensure!(matches!(refused, Err(etcd::Error::AuthRequired(_))), "{refused:?}");
    connection(sandbox, has_user).await?;
    Box::pin(crate::ctl::passes_on_input_exit_code_and_a_snapshot(sandbox)).await?;
    application(sandbox, cluster, "after").await
}

/// Switches authentication off, and removes `spec.service`.
pub(crate) async fn everything_is_reverted(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let client = cluster.client().await?;
    cluster.change(json!({"auth": {"enabled": false}, "service": null})).await?;
    connection(sandbox, |secret| !has_user(secret)).await?;
    client.set_user(&User::new("quince", "plum")).await?;
    until("the Service as it was at first", TIMEOUT, async || {
        let service = client_service(sandbox).await?;
        let spec = service.spec.clone().unwrap_or_default();
        let is_internal = spec.type_.as_deref() == Some("ClusterIP")
            && spec.ports.iter().flatten().all(|port| port.node_port.is_none())
            && service.annotations().is_empty();
        Ok(Poll::ready_if(is_internal, || format!("{service:?}")))
    })
    .await
}

/// Operator and sidecar log in with a password, and so does the operator in a cluster that is restored.
#[tokio::test]
#[ignore = "runs with --all"]
async fn without_tls_operator_and_sidecar_use_the_generated_root_password() -> Result<()> {
    Sandbox::run_unaided("password", async |sandbox| {
        let cluster = filled(sandbox, 3).await?;
        let (before, lost) = (keys(&cluster).await?, cluster.ready(3).await?.follower()?.clone());
        switch_on(&cluster).await?;
        let refused = cluster.client().await.err().map(|error| format!("{error:#}"));
        ensure!(refused.as_ref().is_some_and(|it| it.contains("authentication")), "{refused:?}");
        application(sandbox, &cluster, "with-password").await?;
        backup_now(sandbox, "by-root").await?;
        cluster.kill(&lost).await?;
        let lost = lost.name_any();
        let is_replaced = |status: &ClusterStatus| {
            has_three(status) && status.member_statuses.iter().all(|row| row.name != lost)
        };
        cluster.until("a new member has replaced it", TIMEOUT, is_replaced).await?;

        let restore = json!({"backup": "by-root"});
        let auth = json!({"enabled": true, "rootSecret": objects::root_secret("kv")});
        let spec = json!({"size": 3, "backup": {"pv": {"volumeSizeInMB": 64}}, "restore": restore, "auth": auth});
        let copy = sandbox.cluster("copy", spec).await?;
        copy.until("three members", TIMEOUT, has_three).await?;
        copy.change(json!({"auth": {"enabled": false}})).await?;
        copy.ready(3).await?;
        same_keys(&copy, &before).await
    })
    .await
}

/// Without a change log, nothing but the operator orders a backup of the new user.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_user_that_was_added_after_authentication_was_on_survives_a_recovery() -> Result<()> {
    on_a_volume("added-user", async |sandbox, store| {
        let spec = json!({"size": 1, "TLS": {"auto": {}}, "backup": store.policy(&json!({}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        let pods = cluster.ready(1).await?.pods;
        let member = pods.first().context("no member")?.name_any();
        for words in ["user add root:plum", "user grant-role root root", "auth enable"] {
            etcdctl(sandbox, &cluster, &member, &words.split(' ').collect::<Vec<_>>()).await?;
        }
        backup_now(sandbox, "without-the-user").await?;
        switch_on(&cluster).await?;

        let as_root = cluster.as_root();
        lose(sandbox, &as_root, &pods).await?;
        recovered(sandbox, &as_root, 1).await?;
        cluster.client().await?.put(b"recovered", b"1").await?;
        Ok(())
    })
    .await
}

/// Lets the operator switch authentication on, and waits until it is.
pub(crate) async fn switch_on(cluster: &TestCluster) -> Result<()> {
    cluster.change(json!({"auth": {"enabled": true}})).await?;
    let is_on = |it: &Condition| {
        it.type_ == condition::AUTH_READY
            && it.status == "True"
            && it.reason == Reason::AuthEnabled.name()
    };
    cluster.condition_that("authentication is on", is_on).await.map(drop)
}

/// The Secret for applications, once it is as expected.
pub(crate) async fn connection(
    sandbox: &Sandbox,
    is_so: impl Fn(&Secret) -> bool,
) -> Result<Secret> {
    until("the Secret for applications", TIMEOUT, async || {
        let there = request(sandbox.api::<Secret>().get_opt(&objects::connection("kv"))).await?;
        Ok(match there {
            Some(secret) if is_so(&secret) => Poll::Ready(secret),
            other => {
                Poll::Pending(format!("{:?}", other.and_then(|it| it.data).map(|it| it.len())))
            }
        })
    })
    .await
}

pub(crate) fn has_user(secret: &Secret) -> bool {
    text(secret, "username").is_ok() && text(secret, "password").is_ok()
}

pub(crate) fn text(secret: &Secret, key: &str) -> Result<String> {
    let value = secret.data.as_ref().and_then(|data| data.get(key));
    Ok(String::from_utf8(value.with_context(|| format!("no {key}"))?.0.clone())?)
}

async fn client_service(sandbox: &Sandbox) -> Result<Service> {
    request(sandbox.api::<Service>().get(&objects::client_service("kv"))).await
}

/// Writes a key through the Service's node port, and verifies the member's certificate for the name in the spec.
async fn writes_from_outside(sandbox: &Sandbox, member: &Pod, tls: &Tls) -> Result<()> {
    let service = client_service(sandbox).await?.spec.context("no spec")?;
    let port = service.ports.iter().flatten().find_map(|port| port.node_port);
    let node = in_url(&node_of(member)?.address().to_string());
    let url = format!("https://{node}:{}", port.context("no port of the nodes")?);
    let endpoint = Endpoint { url, server_name: Some(NAME.to_owned()) };
    until("a key written from outside", TIMEOUT, async || {
        let client = MemberClient::connect_tls(&endpoint, tls, &Timeouts::default()).await;
        let written = match client {
            Ok(client) => client.put(b"outside", b"1").await,
            Err(error) => Err(error),
        };
        Ok(Poll::ready_if(written.is_ok(), || format!("{written:?}")))
    })
    .await
}

/// Puts a key with etcdctl from a pod that has nothing but the Secret, and waits until the pod has succeeded.
async fn application(sandbox: &Sandbox, cluster: &TestCluster, name: &str) -> Result<()> {
    let member = cluster.pods().await?.into_iter().next().context("no pod")?;
    let image = member.spec.and_then(|spec| spec.containers.into_iter().next()?.image);
    let secret = objects::connection("kv");
    let from = |variable: &str, key: &str| {
        let key = json!({"name": secret, "key": key, "optional": true});
        json!({"name": format!("ETCDCTL_{variable}"), "valueFrom": {"secretKeyRef": key}})
    };
    let file = |variable: &str, key: &str| json!({"name": format!("ETCDCTL_{variable}"), "value": format!("/etc/kv/{key}")});
    let mut env = vec![
        from("ENDPOINTS", "endpoints"),
        from("USER", "username"),
        from("PASSWORD", "password"),
    ];
    if cluster.etcdctl_flags().len() > 1 {
        env.extend([file("CACERT", "ca.crt"), file("CERT", "tls.crt"), file("KEY", "tls.key")]);
    }
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "restartPolicy": "OnFailure",
            // Other scenarios may stop node n3.
            "nodeSelector": {QUIET.0: QUIET.1},
            "containers": [{
                "name": "etcdctl", "image": image, "imagePullPolicy": "IfNotPresent", "env": env,
                "command": ["/usr/local/bin/etcdctl", "put", name, "1"],
                "volumeMounts": [{"name": "connection", "mountPath": "/etc/kv", "readOnly": true}],
            }],
            "volumes": [{"name": "connection", "secret": {"secretName": secret}}],
        },
    });
    sandbox.kubectl(&["apply", "-f", "-"], &pod.to_string()).await?;
    until("the application has written", TIMEOUT, async || {
        let pod = request(sandbox.api::<Pod>().get(name)).await?;
        let phase = pod.status.and_then(|status| status.phase).unwrap_or_default();
        Ok(Poll::ready_if(phase == "Succeeded", || phase.clone()))
    })
    .await
}

/// The URL of the Service for clients.
fn url(sandbox: &Sandbox) -> String {
    let service = objects::client_service("kv");
    format!("https://{service}.{}.svc:{}", sandbox.namespace(), ports::CLIENT)
}
