//! A real API server runs on a cluster with TLS. Its deleted objects come back while it keeps running.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use api::names::objects;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};
use tests::api_server::ApiServer;
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, request, until};

use crate::access;
use crate::data::is_logged;

const SHOP: &str = "shop";

#[tokio::test]
async fn an_api_server_gets_its_objects_back_and_patroni_keeps_its_narrow_access() -> Result<()> {
    Sandbox::run("in-place-k8s", async |sandbox| {
        let cluster =
            sandbox.feature("a cluster with TLS and a change log", logged(sandbox)).await?;
        sandbox.feature("the objects of a running API server", objects_come_back(sandbox)).await?;
        let access = access::is_narrowed_and_restored(sandbox, &cluster);
        sandbox.feature("the JSON API, and users after a restore", access).await
    })
    .await
}

async fn logged(sandbox: &Sandbox) -> Result<TestCluster> {
    let backup = BackupStore::Volume.policy(&json!({"changeLog": {}}));
    let spec = json!({"size": 1, "TLS": {"auto": {}}, "backup": backup});
    let cluster = sandbox.cluster("kv", spec).await?;
    cluster.ready(1).await?;
    cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
    Ok(cluster)
}

/// First by `put-back`, then by a restore in place.
async fn objects_come_back(sandbox: &Sandbox) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let server = Box::pin(api_server(sandbox, folder.path())).await?;
    let client = &server.client;
    create(client).await?;
    let before = objects_of(client).await?;
    ensure!(before.len() == 4, "{before:?}");

    let (all, now) = (ListParams::default(), DeleteParams::background());
    request(Api::<Secret>::namespaced(client.clone(), SHOP).delete_collection(&now, &all)).await?;
    request(Api::<Deployment>::namespaced(client.clone(), SHOP).delete_collection(&now, &all))
        .await?;
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), SHOP);
    let later = serde_json::from_value(json!({"metadata": {"name": "later"}}))?;
    request(maps.create(&PostParams::default(), &later)).await?;
    let at = (first_deletion(sandbox).await? - 1).to_string();

    let selection = ["secrets", "deployments", "--object-namespace", SHOP];
    sandbox.plugin(&[&["put-back", "kv", "--at", &at, "--yes"], &selection[..]].concat()).await?;
    sees(client, &before).await?;
    ensure!(request(maps.get_opt("later")).await?.is_some(), "a later object is gone");

    request(Api::<Secret>::namespaced(client.clone(), SHOP).delete_collection(&now, &all)).await?;
    sandbox.plugin(&["restore", "kv", "--at", &at, "--yes"]).await?;
    sees(client, &before).await?;
    until("the later object is gone", TIMEOUT, async || {
        let cached = request(maps.list(&ListParams::default().match_any())).await?;
        Ok(Poll::ready_if(cached.items.is_empty(), || "the watch cache still has it".into()))
    })
    .await?;
    request(maps.create(&PostParams::default(), &later)).await.map(drop)
}

/// It reaches etcd through the client Service, with the certificate for clients.
async fn api_server(sandbox: &Sandbox, folder: &std::path::Path) -> Result<ApiServer> {
    let secret = request(sandbox.api::<Secret>().get(&objects::client_tls("kv"))).await?;
    let mut flags = Vec::new();
    for (flag, key) in [("cafile", "ca.crt"), ("certfile", "tls.crt"), ("keyfile", "tls.key")] {
        let bytes = secret.data.as_ref().and_then(|data| data.get(key)).context(key)?;
        std::fs::write(folder.join(key), &bytes.0)?;
        flags.push(format!("--etcd-{flag}={}", folder.join(key).display()));
    }
    let url = format!("https://kv-client.{}.svc:2379", sandbox.namespace());
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    ApiServer::start_with("tenant", folder, &url, &flags).await
}

async fn create(client: &Client) -> Result<()> {
    let post = PostParams::default();
    let namespace = serde_json::from_value(json!({"metadata": {"name": SHOP}}))?;
    request(Api::<Namespace>::all(client.clone()).create(&post, &namespace)).await?;
    for name in ["db", "web"] {
        let (metadata, labels) = (json!({"name": name}), json!({"app": name}));
        let secret = json!({"metadata": metadata, "stringData": {"password": name}});
        request(
            Api::<Secret>::namespaced(client.clone(), SHOP)
                .create(&post, &serde_json::from_value(secret)?),
        )
        .await?;
        let pod = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": name, "image": name}]}});
        let deployment = json!({"metadata": metadata, "spec": {"selector": {"matchLabels": labels}, "template": pod}});
        let deployment = serde_json::from_value(deployment)?;
        request(Api::<Deployment>::namespaced(client.clone(), SHOP).create(&post, &deployment))
            .await?;
    }
    Ok(())
}

/// The Secrets and Deployments, without the revisions that `put-back` changes.
async fn objects_of(client: &Client) -> Result<BTreeMap<String, Value>> {
    let (all, mut found) = (ListParams::default(), BTreeMap::new());
    for mut it in request(Api::<Secret>::namespaced(client.clone(), SHOP).list(&all)).await? {
        it.metadata.resource_version = None;
        found.insert(format!("secret/{}", it.name_any()), serde_json::to_value(it)?);
    }
    for mut it in request(Api::<Deployment>::namespaced(client.clone(), SHOP).list(&all)).await? {
        it.metadata.resource_version = None;
        found.insert(format!("deployment/{}", it.name_any()), serde_json::to_value(it)?);
    }
    Ok(found)
}

async fn sees(client: &Client, expected: &BTreeMap<String, Value>) -> Result<()> {
    until("the objects are back", TIMEOUT, async || {
        let found = objects_of(client).await?;
        Ok(Poll::ready_if(found == *expected, || format!("{:?}", found.keys())))
    })
    .await
}

/// The revision of the mistake, as someone finds it who does not know its time.
async fn first_deletion(sandbox: &Sandbox) -> Result<i64> {
    until("the deletions in the history", TIMEOUT, async || {
        let history = sandbox.plugin(&["history", "kv", "--object-namespace", SHOP]).await?;
        let deleted = history.lines().filter(|line| line.contains(" deleted "));
        let revisions: Vec<i64> =
            deleted.filter_map(|line| line.split(' ').next()?.parse().ok()).collect();
        Ok(match revisions.iter().min() {
            Some(first) if revisions.len() == 4 => Poll::Ready(*first),
            _ => Poll::Pending(history),
        })
    })
    .await
}
