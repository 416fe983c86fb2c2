//! A bucket that only a proxy can reach.

use anyhow::{Result, ensure};
use kube::ResourceExt;
use serde_json::json;
use testbed::ForwardProxy;
use tests::scenario::bucket::{BUCKET, policy_at};
use tests::scenario::{Bucket, OwnOperator, Poll, Sandbox, TIMEOUT, TestCluster, data, until};

use super::{backup_now, started};

async fn pod_uids(cluster: &TestCluster) -> Result<Vec<String>> {
    Ok(cluster.pods().await?.iter().filter_map(ResourceExt::uid).collect())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_bucket_behind_a_proxy_gets_backups_and_restores_a_new_cluster() -> Result<()> {
    Sandbox::run("proxy", async |sandbox| {
        let mut bucket = Bucket::start(sandbox).await?;
        let proxy = ForwardProxy::before(&bucket.server().endpoint()).await;
        let inherited = ["HTTP_PROXY", "HTTPS_PROXY"].map(|name| (name, proxy.url.clone()));
        let operator = OwnOperator::deploy_with(sandbox, &inherited).await?;
        let policy = policy_at(&proxy.endpoint, BUCKET);
        let cluster = started(sandbox, json!({"size": 1, "backup": policy})).await?;
        data::fill(sandbox, &cluster).await?;
        let (keys, members) = (data::keys(&cluster).await?, pod_uids(&cluster).await?);
        let sidecar = format!("deployment/{}", api::names::objects::backup_sidecar("kv"));
        let list = ["set", "env", "--list", &sidecar];
        let variables = sandbox.kubectl(&list, "").await?;
        ensure!(!variables.contains("PROXY"), "the operator's own proxy was passed on");

        let setting = format!("STORE_PROXY={}", proxy.url);
        operator.kubectl(&["set", "env", "deployment/etcd-operator", &setting]).await?;
        until("the sidecar has the proxy", TIMEOUT, async || {
            let variables = sandbox.kubectl(&list, "").await?;
            Ok(Poll::ready_if(variables.contains("HTTP_PROXY"), || variables.clone()))
        })
        .await?;
        sandbox.kubectl(&["rollout", "status", &sidecar], "").await?;
        cluster.condition(api::names::condition::BACKUP_HEALTHY).await?;
        backup_now(sandbox, "now", &json!({})).await?;
        ensure!(pod_uids(&cluster).await? == members, "the setting has replaced a member");

        let from = json!({"backupClusterName": "kv", "storageType": "S3"});
        let spec = json!({"size": 1, "backup": policy, "restore": from});
        let restored = sandbox.cluster("restored", spec).await?;
        restored.ready(1).await?;
        data::same_keys(&restored, &keys).await?;
        ensure!(proxy.refused().is_empty(), "not for the store: {:?}", proxy.refused());
        Ok(())
    })
    .await
}
