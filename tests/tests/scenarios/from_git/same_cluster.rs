//! A rebuild brings back the same cluster, or says what differs.

use anyhow::{Context, Result, ensure};
use api::names::condition::{AUTH_READY, READY, REBUILDABLE, STALLED, STORAGE_READY};
use api::names::reason::Reason;
use etcd::User;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{Sandbox, TestCluster};

use super::ESCROW;
use super::site::{Site, has};
use crate::data::all_keys;
use crate::name_clash::wait_for_event;

/// The version and TLS were set with kubectl, and never committed.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_manifest_without_version_and_tls_gets_the_old_version_and_needs_approval() -> Result<()>
{
    Sandbox::run("from-git-drift", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let in_git = [("backup.encryption", json!({"escrow": [ESCROW]}))];
        let patches = [("version", json!("3.7.3")), ("TLS", json!({"auto": {}}))];
        let old = site.apply("kv", &[&in_git[..], &patches].concat()).await?;
        let keys = site.write(&old).await?;
        old.condition(REBUILDABLE).await?;
        site.delete(&old).await?;

        let new = site.apply("kv", &in_git).await?;
        new.condition(STALLED).await?;
        ensure!(new.pods().await?.is_empty(), "a member has started without TLS");
        sandbox.resolve(&new, "allow-plain-clients").await?;
        has(&new, &keys).await?;
        let version = new.status().await?.current_version;
        ensure!(version.as_deref() == Some("3.7.3"), "{version:?}");
        wait_for_event(sandbox, "RestoreDiffers", "only over TLS").await?;

        new.condition(REBUILDABLE).await?;
        let earlier = sandbox.plugin(&["restore", "kv", "--at=1", "--dry-run"]).await;
        let error = format!("{:#}", earlier.err().context("the moment was found")?);
        ensure!(error.contains(&format!("uid: {}", old.uid)), "{error}");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_password_that_no_backup_has_is_reported_and_tls_is_the_way_out() -> Result<()> {
    Sandbox::run("from-git-password", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let auth = [("auth", json!({"enabled": true}))];
        let old = site.apply("kv", &auth).await?;
        let keys = site.write(&with_password(&site, &old).await?).await?;
        is_at_risk(&old, "kv-root").await?;
        site.delete(&old).await?;
        site.kubectl("delete secret kv-root kv-connection").await?;

        site.waits(&site.apply("kv", &auth).await?, "set spec.TLS to {auto: {}}").await?;
        let tls = [("TLS", json!({"auto": {}}))];
        let new = site.apply("kv", &[auth, tls].concat()).await?;
        new.condition(AUTH_READY).await?;
        has(&new, &keys).await?;
        new.condition(REBUILDABLE).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_late_secret_does_not_stall_and_clients_get_their_old_rights() -> Result<()> {
    Sandbox::run_unaided("from-git-late", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let deliver =
            "create secret generic own --from-literal=username=root --from-literal=password=plum";
        site.kubectl(deliver).await?;
        let auth = [("auth", json!({"enabled": true, "rootSecret": "own"}))];
        let old = site.apply("kv", &auth).await?;
        old.condition(AUTH_READY).await?;
        let member = old.pods().await?.first().context("no member")?.name_any();
        for line in [
            "role add app",
            "role grant-permission app readwrite --prefix /app/",
            "user grant-role kv-client app",
            "user revoke-role kv-client kv-client",
        ] {
            let args: Vec<_> = line.split(' ').chain(["--user=root:plum"]).collect();
            sandbox.etcdctl(&member, &args).await?;
        }
        site.write(&old.without_tls(Some(User::new("root", "plum")))).await?;
        site.delete(&old).await?;
        site.kubectl("delete secret own kv-connection").await?;

        let new = site.apply("kv", &auth).await?;
        new.condition_that("the wait", |it| it.reason == Reason::SecretMissing.name()).await?;
        site.kubectl(deliver).await?;
        let client = with_password(&site, &new).await?.client().await?;
        client.put(b"/app/a", b"1").await?;
        ensure!(client.put(b"/other", b"1").await.is_err(), "the client has wider rights");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_lowered_size_and_volumes_that_are_passed_over_are_reported() -> Result<()> {
    Sandbox::run("from-git-kept", async |sandbox| {
        let site = Site::new(sandbox).await?;
        let manifest = |size: &str| {
            let claim = json!({"spec": {"resources": {"requests": {"storage": size}}}});
            let storage = json!({"keep": true, "volumeClaimTemplate": claim});
            [("storage", storage), ("backup.changeLog", Value::Null)]
        };
        let old = site.apply("kv", &manifest("1Gi")).await?;
        old.condition(REBUILDABLE).await?;
        let (client, value) = (old.client().await?, vec![0; 1 << 20]);
        for _ in 0..32 {
            client.put(b"large", &value).await?;
        }
        sandbox.plugin(&["backup", "kv"]).await?;
        site.apply("kv", &manifest("64Mi")).await?;
        is_at_risk(&old, "writes fail at 32 MiB").await?;
        old.condition(STORAGE_READY).await?;
        let keys = all_keys(&old).await?;
        site.delete(&old).await?;

        let new = site.apply("kv", &manifest("1Gi")).await?;
        has(&new, &keys).await
    })
    .await
}

/// The cluster stays ready meanwhile.
async fn is_at_risk(cluster: &TestCluster, words: &str) -> Result<()> {
    let at_risk = cluster.condition_that(words, |it| {
        it.reason == Reason::RebuildAtRisk.name() && it.message.contains(words)
    });
    Box::pin(at_risk).await?;
    Box::pin(cluster.condition(READY)).await.map(drop)
}

/// The cluster as a client with the password in `kv-connection` reaches it.
async fn with_password(site: &Site<'_>, cluster: &TestCluster) -> Result<TestCluster> {
    Box::pin(cluster.condition(AUTH_READY)).await?;
    let read = "get secret kv-connection -o go-template={{.data.password|base64decode}}";
    let password = site.kubectl(read).await?;
    Ok(cluster.without_tls(Some(User::new("kv-client", password.trim()))))
}
