//! An etcd with a password and without TLS, as charts set it up by default.

use anyhow::{Context, Result, ensure};
use api::names::image::DEFAULT_VERSION;
use api::names::reason::Reason;
use api::resources::status::{ClusterStatus, Phase};
use etcd::{Endpoint, MemberClient, ROOT, Timeouts, Token, User};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::data::etcdctl;
use tests::scenario::{OldEtcd, OldEtcdSetup, Sandbox, TIMEOUT, TestCluster, ip_of};

use super::refused;
use crate::name_clash::wait_for_event;

#[tokio::test]
async fn an_etcd_with_a_password_is_joined() -> Result<()> {
    Sandbox::run("adopt-password", async |sandbox| {
        let old = with_password(sandbox, OldEtcdSetup::default()).await?;
        put_signing_key(sandbox, "signing-key").await?;
        let mut with_jwt = join(&old, "root");
        with_jwt["etcd"] = json!({"jwt": {"keySecret": "signing-key"}});
        refused(sandbox, "mixed", with_jwt, "it issues simple tokens").await?;
        has_moved(sandbox, "kv", join(&old, "root")).await.map(drop)
    })
    .await
}

/// The old member also has short URLs and no volume, so it returns as an empty etcd once it is removed.
#[tokio::test]
async fn an_etcd_with_jwt_is_joined_only_with_its_key_and_its_empty_return_is_reported()
-> Result<()> {
    Sandbox::run("adopt-jwt", async |sandbox| {
        for secret in ["signing-key", "other-key"] {
            put_signing_key(sandbox, secret).await?;
        }
        let setup = OldEtcdSetup {
            jwt_secret: Some("signing-key"),
            has_short_names: true,
            ..OldEtcdSetup::default()
        };
        let old = with_password(sandbox, setup).await?;
        let mut spec = join(&old, "root");
        spec["adopt"] = json!({"endpoints": ["http://etcd-0.etcd:2379"], "removeOldMembers": true});
        refused(
            sandbox,
            "without-key",
            spec.clone(),
            "spec.etcd.jwt.keySecret, or use spec.adopt.mode: Copy",
        )
        .await?;
        spec["etcd"] = json!({"jwt": {"keySecret": "other-key"}});
        refused(sandbox, "other-key", spec.clone(), "with another key").await?;

        spec["etcd"] = json!({"jwt": {"keySecret": "signing-key", "ttl": "10m"}});
        let cluster = has_moved(sandbox, "kv", spec).await?;
        let url = format!("http://{}:2379", ip_of(&only_member(&cluster).await?)?);
        let member =
            MemberClient::connect(&Endpoint { url, server_name: None }, &Timeouts::default())
                .await?;
        let token = member.token(&User::new(ROOT, "plum")).await?;
        ensure!(matches!(token, Token::Jwt(_)), "the new member issues simple tokens");

        sandbox.kubectl(&["delete", "pod", "etcd-0"], "").await?;
        wait_for_event(sandbox, Reason::OldEtcdServes.name(), "http://etcd-0.etcd:2379").await?;
        sandbox.kubectl(&["scale", "statefulset", "etcd", "--replicas=0"], "").await?;
        cluster
            .condition_that("no warning", |it| it.reason == Reason::MembersHealthy.name())
            .await
            .map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn joining_or_copying_an_etcd_with_passwords_needs_the_root_password() -> Result<()> {
    needs_the_root_password("adopt-root", DEFAULT_VERSION).await
}

/// etcd before 3.5.28 answers most calls without a login.
#[tokio::test]
#[ignore = "runs with --all"]
async fn etcd_3_5_17_needs_the_root_password_although_it_gives_its_status_to_everyone() -> Result<()>
{
    needs_the_root_password("adopt-root-old", "3.5.17").await
}

async fn needs_the_root_password(name: &str, version: &str) -> Result<()> {
    Sandbox::run(name, async |sandbox| {
        let setup = OldEtcdSetup { version, ..OldEtcdSetup::default() };
        let old = with_password(sandbox, setup).await?;
        old.etcdctl(sandbox, "--user=root:plum user add app:pear").await?;
        sandbox.put_user("typo", ROOT, "plun").await?;
        sandbox.put_user("app", "app", "pear").await?;
        let copy = |secret: &str, freeze: bool| {
            let adopt = json!({"endpoints": old.urls(1), "mode": "Copy", "freeze": freeze, "auth": {"rootSecret": secret}});
            json!({"size": 1, "adopt": adopt, "auth": {"rootSecret": "root"}})
        };
        for secret in ["typo", "app"] {
            for spec in [copy(secret, true), join(&old, secret)] {
                refused(sandbox, "wrong", spec, "root's credentials").await?;
            }
        }
        old.etcdctl(sandbox, "--user=root:plum put fig leaf").await?;
        has_moved(sandbox, "copy", copy("root", false)).await?;
        has_moved(sandbox, "kv", join(&old, "root")).await.map(drop)
    })
    .await
}

/// Starts an etcd of one member with one key. The Secret `root` has its password.
async fn with_password(sandbox: &Sandbox, mut setup: OldEtcdSetup<'_>) -> Result<OldEtcd> {
    setup.members = 1;
    let old = Box::pin(OldEtcd::start_with(&sandbox.client, sandbox.namespace(), setup)).await?;
    for words in ["put fig leaf", "user add root:plum", "user grant-role root root", "auth enable"]
    {
        old.etcdctl(sandbox, words).await?;
    }
    sandbox.put_user("root", ROOT, "plum").await?;
    Ok(old)
}

fn join(old: &OldEtcd, secret: &str) -> Value {
    json!({"size": 1, "adopt": old.endpoints(1), "auth": {"rootSecret": secret}})
}

/// Creates the cluster, and waits until it serves the key alone.
async fn has_moved(sandbox: &Sandbox, name: &str, spec: Value) -> Result<TestCluster> {
    let is_ready =
        |status: &ClusterStatus| status.phase == Some(Phase::Running) && status.adoption.is_none();
    let moving = async {
        let cluster = sandbox.cluster(name, spec).await?;
        cluster.until("it serves alone", TIMEOUT, is_ready).await?;
        Ok(cluster)
    };
    let cluster = sandbox.never_stalled(moving).await?;
    let get = ["--user=root:plum", "get", "--prefix", ""];
    let keys = etcdctl(sandbox, &cluster, &only_member(&cluster).await?.name_any(), &get).await?;
    ensure!(keys.split_whitespace().eq(["fig", "leaf"]), "{name}: {keys}");
    Ok(cluster)
}

async fn only_member(cluster: &TestCluster) -> Result<Pod> {
    let rows = cluster.status().await?.member_statuses;
    cluster.pod(&rows.first().context("the status names no member")?.name).await
}

async fn put_signing_key(sandbox: &Sandbox, name: &str) -> Result<()> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256)?.serialize_pem();
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"jwt-token.pem": key},
    });
    sandbox.kubectl(&["apply", "-f", "-"], &secret.to_string()).await.map(drop)
}
