//! A Service of another etcd whose selector is `app: etcd`, a label that every member has.

use anyhow::{Result, ensure};
use api::names::reason::Reason;
use api::resources::status::Phase;
use fault::Timer;
use serde_json::{Value, json};
use tests::scenario::{OwnOperator, Sandbox};

use crate::name_clash::{reported, wait_for_event};

#[tokio::test]
async fn no_cluster_starts_behind_the_service_of_another_etcd_and_a_running_one_reports_it()
-> Result<()> {
    Sandbox::run("shared", async |sandbox| {
        OwnOperator::deploy_with(sandbox, &[Timer::ServiceList.shortened()]).await?;
        // The pod stays Pending, since no node has this label.
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "etcd-0", "labels": {"app": "etcd", "release": "old"}},
            "spec": {"nodeSelector": {"moon": "yes"}, "containers": [{"name": "etcd", "image": "localhost/none:1"}]},
        });
        sandbox.kubectl(&["apply", "-f", "-"], &pod.to_string()).await?;
        service(sandbox, "shared", json!({"app": "etcd"}), 2379).await?;
        service(sandbox, "own", json!({"app": "etcd", "etcd_cluster": "kv"}), 2379).await?;
        service(sandbox, "metrics", json!({"app": "etcd"}), 2381).await?;

        let cluster = sandbox.cluster("kv", json!({"size": 1})).await?;
        reported(&cluster, "Service shared (selector app=etcd) would send its clients").await?;
        cluster.phase(Phase::Failed).await?;
        ensure!(cluster.pods().await?.is_empty(), "a member was started");

        service(sandbox, "shared", json!({"app": "etcd", "release": "old"}), 2379).await?;
        cluster.ready(1).await?;

        service(sandbox, "late", json!({"app": "etcd"}), 2379).await?;
        wait_for_event(sandbox, Reason::ServiceClash.name(), "Service late (selector app=etcd) sends").await?;
        sandbox.say("without the other pod the Service is the user's own for this cluster");
        sandbox.kubectl(&["delete", "pod", "etcd-0"], "").await?;
        cluster.condition_that("no warning", |it| it.reason == Reason::MembersHealthy.name()).await.map(drop)
    })
    .await
}

async fn service(sandbox: &Sandbox, name: &str, selector: Value, port: u16) -> Result<()> {
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {"selector": selector, "ports": [{"port": port}]},
    });
    sandbox.kubectl(&["apply", "-f", "-"], &service.to_string()).await.map(drop)
}
