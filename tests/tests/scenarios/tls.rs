//! Clusters with TLS do all that others do, and refuse clients without a certificate.

mod renewed_ca;
mod rotation;
mod self_signed;
mod upgrade;
mod user_certificates;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::reason::Reason;
use api::names::{condition, objects};
use api::resources::status::ClusterStatus;
use etcd::{Endpoint, KeyValue, MemberClient, Timeouts};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, in_url, ip_of, request, until,
};
use tokio::process::Command;

use crate::connection;
use crate::data::{
    backup_now, etcdctl, filled_with, keys, kill_all, same_keys, unaided_on_a_volume,
};
use crate::recovery::recovered;

/// The cluster that is restored from another one's backup.
const COPY: &str = "copy";

#[tokio::test]
async fn with_auto_applications_connect_others_are_refused_and_the_cluster_recovers() -> Result<()>
{
    Sandbox::run("tls", async |sandbox| {
        let spec =
            json!({"size": 3, "TLS": {"auto": {}}, "service": connection::exposed_service()});
        let creation = sandbox.never_stalled(closed(sandbox, spec, &BackupStore::Volume));
        let cluster = sandbox.feature("TLS.auto", creation).await?;

        let on =
            connection::applications_write_while_authentication_is_switched_on(sandbox, &cluster);
        let on = sandbox.never_stalled(on);
        sandbox.feature("authentication, the connection Secret and outside clients", on).await?;

        let losses = sandbox.never_stalled(async {
            let cluster = cluster.as_root();
            let before = keys(&cluster).await?;
            follower_lost(sandbox, &cluster).await?;
            cluster.ready(3).await?;
            same_keys(&cluster, &before).await?;
            Box::pin(majority_lost(sandbox, &cluster)).await.map(drop)
        });
        sandbox.feature("TLS.auto", losses).await?;

        let off = sandbox.never_stalled(connection::everything_is_reverted(sandbox, &cluster));
        sandbox.feature("authentication, the connection Secret and outside clients", off).await
    })
    .await
}

/// A user has switched etcd's authentication on, not the operator.
#[tokio::test]
#[ignore = "runs with --all"]
async fn with_auto_and_authentication_a_cluster_grows_recovers_twice_and_is_copied() -> Result<()> {
    unaided_on_a_volume("tls-losses", async |sandbox, store| {
        let spec = json!({"size": 3, "TLS": {"auto": {}}});
        let cluster = Box::pin(closed(sandbox, spec, store)).await?;

        sandbox.say("authentication is switched on");
        let pod = cluster.pods().await?.first().context("no pod")?.name_any();
        for args in [
            &["user", "add", "root:plum"][..],
            &["user", "grant-role", "root", "root"],
            &["auth", "enable"],
        ] {
            etcdctl(sandbox, &cluster, &pod, args).await?;
        }
        let cluster = cluster.as_root();
        Box::pin(heals_and_recovers(sandbox, &cluster, &json!({"auto": {}}))).await
    })
    .await
}

/// Creates and fills the cluster `kv`, and checks that it admits no client without a certificate.
async fn closed(sandbox: &Sandbox, spec: Value, store: &BackupStore) -> Result<TestCluster> {
    let cluster = filled_with(sandbox, "kv", spec, store).await?;
    let condition = cluster.condition(condition::TLS_READY).await?;
    ensure!(condition.reason == Reason::CertificatesValid.name(), "{condition:?}");
    Box::pin(clients_without_certificate_are_refused(sandbox, &cluster)).await?;
    turning_it_off_is_refused(&cluster).await?;
    Ok(cluster)
}

async fn follower_lost(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let ready = cluster.ready(3).await?;
    sandbox.say("a follower is killed");
    cluster.kill(ready.follower()?).await
}

/// Two of three members are lost after a write that no backup has. Returns the keys, which are all back.
async fn majority_lost(sandbox: &Sandbox, cluster: &TestCluster) -> Result<Vec<KeyValue>> {
    cluster.client().await?.put(b"fill/after-the-backup", b"1").await?;
    let before = keys(cluster).await?;
    let ready = cluster.ready(3).await?;
    let survivor = ready.leader()?.name_any();
    let others = ready.pods.iter().filter(|pod| pod.name_any() != survivor).cloned();
    sandbox.say(&format!("only {survivor} is left"));
    kill_all(cluster, &others.collect::<Vec<Pod>>()).await?;
    let recoveries = ready.status.recoveries + 1;
    let is_over =
        |status: &ClusterStatus| status.recoveries == recoveries && status.restore.is_none();
    cluster.until("restored from the survivor", TIMEOUT, is_over).await?;
    cluster.ready(3).await?;
    same_keys(cluster, &before).await?;
    Ok(before)
}

/// The cluster loses a member, grows, shrinks, loses all members, then all but one, and is restored into
/// another cluster.
async fn heals_and_recovers(sandbox: &Sandbox, cluster: &TestCluster, tls: &Value) -> Result<()> {
    let before = keys(cluster).await?;
    follower_lost(sandbox, cluster).await?;
    cluster.change(json!({"size": 4})).await?;
    cluster.ready(4).await?;
    cluster.change(json!({"size": 3})).await?;
    let ready = cluster.ready(3).await?;
    backup_now(sandbox, "last").await?;

    sandbox.say("all members are killed");
    kill_all(cluster, &ready.pods).await?;
    let recoveries = recovered(sandbox, cluster, 3).await?.recoveries;
    ensure!(recoveries == 1, "{recoveries} recoveries");
    same_keys(cluster, &before).await?;

    let before = Box::pin(majority_lost(sandbox, cluster)).await?;

    backup_now(sandbox, "for-the-copy").await?;
    let backup = json!({"pv": {"volumeSizeInMB": 64}});
    let restore = json!({"backup": "for-the-copy"});
    let spec = json!({"size": 1, "TLS": tls, "backup": backup, "restore": restore});
    let copy = sandbox.cluster(COPY, spec).await?;
    // The copy's own backup volume is created once it serves.
    copy.until("the copy serves", TIMEOUT, |status| status.served).await?;
    // The backup has etcd's users too. With authentication on, only root may read.
    let copy = if tls.get("auto").is_some() { copy.as_root() } else { copy };
    copy.ready(1).await?;
    sandbox.say("restored into another cluster");
    same_keys(&copy, &before).await
}

/// The certificates that the members present, by pod and port.
async fn presented_certificates(cluster: &TestCluster) -> Result<BTreeMap<(String, u16), String>> {
    let mut all = BTreeMap::new();
    for pod in cluster.pods().await? {
        for port in [api::names::ports::CLIENT, api::names::ports::PEER] {
            all.insert((pod.name_any(), port), certificate_at(&pod, port).await?);
        }
    }
    Ok(all)
}

async fn certificate_at(pod: &Pod, port: u16) -> Result<String> {
    let ip = ip_of(pod)?;
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-connect", &format!("{ip}:{port}")]);
    let out = openssl.stdin(std::process::Stdio::null()).output().await?;
    let text = String::from_utf8_lossy(&out.stdout);
    let (begin, end) = ("-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----");
    let certificate = text.split_once(begin).and_then(|(_, rest)| rest.split_once(end));
    let (certificate, _) =
        certificate.with_context(|| format!("{ip}:{port} presents none: {text}"))?;
    Ok(certificate.to_owned())
}

/// Waits until every member presents a new certificate. The Secrets have changed already.
async fn all_present_new_certificates(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    before: &BTreeMap<(String, u16), String>,
) -> Result<()> {
    // The kubelet updates mounted Secrets at once when the pod's object changes. The sidecar's pod is among
    // these.
    let all = ["annotate", "pods", "--all", "--overwrite", "example.com/renewed=1"];
    sandbox.kubectl(&all, "").await?;
    until("the renewed certificates of all members", TIMEOUT, async || {
        let now = presented_certificates(cluster).await?;
        let old = now.iter().filter(|(at, one)| before.get(at) == Some(one)).map(|(at, _)| at);
        let old: Vec<_> = old.collect();
        Ok(Poll::ready_if(old.is_empty(), || format!("old ones at {old:?}")))
    })
    .await
}

/// Checks that members and sidecar refuse clients without a certificate.
async fn clients_without_certificate_are_refused(
    sandbox: &Sandbox,
    cluster: &TestCluster,
) -> Result<()> {
    let pods = cluster.pods().await?;
    let ip = ip_of(pods.first().context("no pod")?)?;
    let url = format!("http://{ip}:{}", api::names::ports::CLIENT);
    let plain = Endpoint { url, server_name: None };
    let limits = Timeouts { read: Duration::from_secs(5), ..Timeouts::default() };
    let answered = match MemberClient::connect(&plain, &limits).await {
        Ok(client) => client.status().await.is_ok(),
        Err(_) => false,
    };
    ensure!(!answered, "a plain client was answered");
    // The members can be ready before the sidecar listens.
    cluster.condition(condition::BACKUP_HEALTHY).await?;
    let services: kube::Api<Service> = sandbox.api();
    let service = request(services.get(&objects::backup_sidecar(&cluster.name))).await?;
    let sidecar = service.spec.and_then(|spec| spec.cluster_ip).context("no address")?;
    let sidecar = in_url(&sidecar);
    for address in [
        format!("https://{ip}:{}/version", api::names::ports::CLIENT),
        format!("https://{ip}:{}/members", api::names::ports::PEER),
        format!("https://{sidecar}:{}/v1/backups", api::names::ports::SIDECAR),
        format!("https://{sidecar}:{}/v1/backup", api::names::ports::SIDECAR),
    ] {
        let mut curl = Command::new("curl");
        let out = curl
            .args(["--silent", "--insecure", "--http1.1", "--max-time", "10", &address])
            .output();
        let out = out.await.context("running curl")?;
        let handshake = matches!(out.status.code(), Some(35 | 56));
        ensure!(
            handshake && out.stdout.is_empty(),
            "{address} answered without a certificate: {out:?}"
        );
    }
    Ok(())
}

async fn turning_it_off_is_refused(cluster: &TestCluster) -> Result<()> {
    let refused = cluster
        .change(
            json!({"TLS": {"enabled": false, "auto": null, "static": null, "plainClients": null}}),
        )
        .await;
    let error = format!("{:#}", refused.err().context("TLS was turned off")?);
    ensure!(error.contains("TLS cannot be turned off until"), "{error}");
    Ok(())
}
