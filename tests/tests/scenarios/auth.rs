//! etcd's authentication is on, and the operator has no user. The operator reports that, changes nothing, and
//! goes on by itself once authentication is off or it has a user. The same holds for a cluster restored from a
//! backup that has authentication on.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::names::condition;
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, Health, Phase};
use etcd::KeyValue;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use kube::api::PostParams;
use serde_json::{Value, json};
use tests::scenario::{Sandbox, TIMEOUT, TestCluster, holds_for, request};

use crate::data::{filled, keys, same_keys};
use crate::idle::{settled, unchanged};
use crate::installation::helm::refused;

/// Longer than two intervals between reconciles of a cluster that has just failed, which are about 3 seconds.
const QUIET: Duration = Duration::from_secs(8);
const ROOT: &str = "--user=root:plum";

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_cluster_with_authentication_is_left_alone_until_the_operator_has_access() -> Result<()> {
    Sandbox::run("auth", async |sandbox| {
        let source = filled(sandbox, 3).await?;
        // With this setting the operator would at once replace a member that it counts as failed.
        source.change(json!({"recovery": {"replaceAfter": "1s"}})).await?;
        let ready = source.ready(3).await?;
        let before = keys(&source).await?;
        for command in [&["user", "add", "root:plum"][..], &["user", "grant-role", "root", "root"]]
        {
            etcdctl(sandbox, &source, command).await?;
        }
        etcdctl(sandbox, &source, &["auth", "enable"]).await?;
        let status = needs_root(&source).await?;
        ensure!(
            condition_status(&status, condition::AVAILABLE) == Some("True"),
            "clients are served: {status:?}"
        );
        let untouched = settled(sandbox).await?;
        holds_for("everything as it was", QUIET, async || unchanged(sandbox, &untouched).await)
            .await?;

        backup_as_root(sandbox, &source).await?;
        name_root_secret(sandbox, &source).await?;
        let names = source.pods().await?.iter().map(ResourceExt::name_any).collect::<BTreeSet<_>>();
        ensure!(names == ready.names(), "{names:?} were {:?}", ready.names());
        // A new member needs more than a second to start.
        source.change(json!({"recovery": {"replaceAfter": null}})).await?;
        heals_as_root(&source, ready.follower()?).await?;
        let restore = json!({"backupClusterName": "kv", "storageType": "PersistentVolume"});
        restores_as_root(sandbox, &restore, &before).await?;
        let spec = json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 64}}, "restore": restore});
        let restored = sandbox.cluster("again", spec).await?;
        let status = needs_root(&restored).await?;
        ensure!(condition_status(&status, condition::AVAILABLE) == Some("False"), "{status:?}");
        let first = restored.pods().await?.first().and_then(ResourceExt::uid);

        etcdctl(sandbox, &restored, &[ROOT, "auth", "disable"]).await?;
        restored.until("it serves", TIMEOUT, |status| status.served).await?;
        let back = restored.ready(1).await?;
        ensure!(back.pods.first().and_then(ResourceExt::uid) == first, "the pod was recreated");
        same_keys(&restored, &before).await?;
        etcdctl(sandbox, &source, &[ROOT, "auth", "disable"]).await?;
        source.ready(3).await?;
        same_keys(&source, &before).await
    })
    .await
}

/// A quota admits only the first of three members.
#[tokio::test]
async fn a_new_cluster_needs_a_login_from_its_first_member_on() -> Result<()> {
    Sandbox::run("auth-first", async |sandbox| {
        sandbox.kubectl(&["create", "quota", "one", "--hard=pods=1"], "").await?;
        let cluster = sandbox.cluster("kv", json!({"size": 3, "auth": {"enabled": true}})).await?;
        let status = cluster.until("it serves", TIMEOUT, |status| status.served).await?;
        ensure!(condition_status(&status, condition::AUTH_READY) == Some("True"), "{status:?}");
        refused(etcdctl(sandbox, &cluster, &["put", "a", "1"]).await, "user name is empty")
    })
    .await
}

/// The user names a Secret with root's password. The operator and its backups go on.
async fn name_root_secret(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/basic-auth",
        "metadata": {"name": "etcd-root"}, "stringData": {"username": "root", "password": "plum"},
    });
    let api: kube::Api<Secret> = sandbox.api();
    request(api.create(&PostParams::default(), &serde_json::from_value(secret)?)).await?;
    cluster.change(json!({"auth": {"rootSecret": "etcd-root"}})).await?;
    cluster.phase(Phase::Running).await?;
    cluster.condition(condition::AUTH_READY).await?;
    crate::data::backup_now(sandbox, "by-root").await.map(drop)
}

/// With a user, the operator replaces a member as usual.
async fn heals_as_root(cluster: &TestCluster, lost: &Pod) -> Result<()> {
    cluster.kill(lost).await?;
    let lost = lost.name_any();
    let is_replaced = |status: &ClusterStatus| {
        has_three(status) && status.member_statuses.iter().all(|row| row.name != lost)
    };
    cluster.until("a new member has replaced it", TIMEOUT, is_replaced).await.map(drop)
}

pub(crate) fn has_three(status: &ClusterStatus) -> bool {
    let rows = &status.member_statuses;
    let are_healthy = rows.iter().all(|row| row.health == Health::Healthy);
    status.phase == Some(Phase::Running) && rows.len() == 3 && are_healthy
}

/// A restored cluster with root's password in its spec grows to its size without help.
async fn restores_as_root(sandbox: &Sandbox, restore: &Value, before: &[KeyValue]) -> Result<()> {
    let spec = json!({"size": 3, "backup": {"pv": {"volumeSizeInMB": 64}}, "restore": restore,
                      "auth": {"rootSecret": "etcd-root"}});
    let restored = sandbox.cluster("signed", spec).await?;
    restored.until("it serves", TIMEOUT, |status| status.served).await?;
    restored.until("three members", TIMEOUT, has_three).await?;
    etcdctl(sandbox, &restored, &[ROOT, "auth", "disable"]).await?;
    restored.ready(3).await?;
    same_keys(&restored, before).await?;
    restored.delete().await
}

/// Waits until the status says that the operator needs access, and which command helps.
async fn needs_root(cluster: &TestCluster) -> Result<ClusterStatus> {
    let status = cluster.phase(Phase::Failed).await?;
    let message = status.message.clone().unwrap_or_default();
    ensure!(message.contains(" -- --user=root auth disable`"), "{message}");
    for type_ in [condition::AVAILABLE, condition::DEGRADED, condition::PROGRESSING] {
        let condition = status.conditions.iter().find(|one| one.type_ == type_);
        let condition = condition.with_context(|| format!("no condition {type_}"))?;
        ensure!(condition.reason == Reason::AuthRequired.name(), "{condition:?}");
    }
    Ok(status)
}

fn condition_status<'a>(status: &'a ClusterStatus, type_: &str) -> Option<&'a str> {
    let found = status.conditions.iter().find(|one| one.type_ == type_);
    found.map(|one| one.status.as_str())
}

async fn etcdctl(sandbox: &Sandbox, cluster: &TestCluster, args: &[&str]) -> Result<()> {
    let pod = cluster.pods().await?.into_iter().next().context("no pod")?.name_any();
    sandbox.etcdctl(&pod, args).await.map(drop)
}

/// Takes a backup by hand, as root: the sidecar has no user either.
async fn backup_as_root(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let endpoints =
        format!("--endpoints=http://{}-client:{}", cluster.name, api::names::ports::CLIENT);
    let (namespace, uid) = (sandbox.namespace(), &cluster.uid);
    let whose = [format!("--namespace={namespace}"), format!("--uid={uid}")];
    let deployment = format!("deployment/{}-backup-sidecar", cluster.name);
    let program = "/usr/local/bin/etcd-backup-sidecar";
    let mut args = vec!["exec", &deployment, "--", program, "once", &endpoints, ROOT];
    args.extend(["--cluster", &cluster.name, "--store=file:///var/lib/etcd-backups"]);
    args.extend(whose.iter().map(String::as_str));
    sandbox.kubectl(&args, "").await.map(drop)
}
