//! `TLS.static` is added to a cluster that has a password.

use anyhow::Result;
use api::names::condition::TLS_READY;
use api::names::reason::Reason;
use api::resources::status::TlsMode::{Both, Plain, Secure};
use etcd::User;
use serde_json::json;
use tests::scenario::certificates::{Authority, OPERATOR, PEER, SERVER, put};
use tests::scenario::{Sandbox, TestCluster};

use super::checks::{have_mode, reports, settled};
use crate::connection::switch_on;
use crate::data::{backup_now, filled, keys, same_keys};

#[tokio::test]
#[ignore = "runs with --all"]
async fn plain_members_are_healed_and_backed_up_until_the_certificates_are_usable() -> Result<()> {
    Sandbox::run_unaided("change-static", async |sandbox| {
        let cluster = Box::pin(filled(sandbox, 3)).await?;
        let before = keys(&cluster).await?;
        sandbox.put_user("kv-password", "root", "plum").await?;
        cluster.change(json!({"auth": {"enabled": true, "rootSecret": "kv-password"}})).await?;
        switch_on(&cluster).await?;
        let plain = cluster.without_tls(Some(User::new("root", "plum")));
        settled(sandbox, &plain, Plain, None).await?;

        let secrets = json!({
            "member": {"peerSecret": "peers", "serverSecret": "servers"},
            "operatorSecret": "operators",
        });
        plain.change(json!({"TLS": {"static": secrets, "plainClients": "Allow"}})).await?;
        reports(&plain, TLS_READY, Reason::CertificateMissing.name(), "Secret peers").await?;
        Box::pin(is_healed_and_backed_up(sandbox, &plain, "while-missing")).await?;

        let ca = Authority::new()?;
        let members = format!("*.kv.{}.svc", sandbox.namespace());
        let (peers, servers) = ([format!("{members}.cluster.local")], [members]);
        put(sandbox, "servers", SERVER, ca.sign(&ca.pem, "root", &servers, false)?).await?;
        put(sandbox, "peers", PEER, ca.sign(&ca.pem, "members", &peers, false)?).await?;
        put(sandbox, "operators", OPERATOR, ca.sign(&ca.pem, "root", &[], false)?).await?;
        reports(&plain, TLS_READY, Reason::CertificateUnusable.name(), "common name root").await?;
        Box::pin(is_healed_and_backed_up(sandbox, &plain, "while-unusable")).await?;

        put(sandbox, "servers", SERVER, ca.sign(&ca.pem, "members", &servers, false)?).await?;
        settled(sandbox, &plain, Both, None).await?;
        let secure = sandbox.existing_cluster("kv").await?;
        secure.change(json!({"TLS": {"plainClients": null}})).await?;
        settled(sandbox, &secure, Secure, None).await?;
        backup_now(sandbox, "over-tls").await?;
        same_keys(&secure, &before).await
    })
    .await
}

async fn is_healed_and_backed_up(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    backup: &str,
) -> Result<()> {
    let ready = cluster.ready(3).await?;
    cluster.kill(ready.follower()?).await?;
    have_mode(&cluster.ready(3).await?.pods, Plain)?;
    backup_now(sandbox, backup).await.map(drop)
}
