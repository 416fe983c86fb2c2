//! `TLS.auto`: certificates and their authorities are replaced while a client writes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::objects;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde_json::json;
use tests::scenario::{
    Poll, Sandbox, StrictWriter, TestCluster, namespaced_operator, request, until,
};

use super::{all_present_new_certificates, presented_certificates};
use crate::data::backup_now;
use crate::operator::{end_namespaced, start_namespaced};

/// How long this operator's certificates and authorities are valid. The operator renews them when a third of
/// that is left, and the members have to use the new ones within that third.
const LIFE: Duration = Duration::from_mins(3);
/// For the second rotation all members are replaced within that third, which takes over a minute on a busy machine.
const LONG_LIFE: Duration = Duration::from_mins(7);

/// Ends after the first rotation. The next scenario also waits for the old certificates to expire.
#[tokio::test]
async fn members_present_certificates_of_new_cas_without_a_failed_write() -> Result<()> {
    Sandbox::run_unaided("tls-renewal", async |sandbox| {
        start_operator(sandbox, LIFE).await?;
        let cluster = sandbox.cluster("kv", json!({"size": 3, "TLS": {"auto": {}}})).await?;
        cluster.ready(3).await?;
        let writer = StrictWriter::start(&cluster);
        rotated(sandbox, &cluster, LIFE).await?;
        writer.wait_for_puts(20).await?;
        writer.finish().await?;
        end_namespaced(sandbox).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn certificates_and_authorities_are_replaced_under_load_before_the_old_ones_end() -> Result<()>
{
    Sandbox::run_unaided("tls-rotation", async |sandbox| {
        start_operator(sandbox, LONG_LIFE).await?;
        let backup = json!({"pv": {"volumeSizeInMB": 64}});
        let spec = json!({"size": 3, "TLS": {"auto": {}}, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        let ready = cluster.ready(3).await?;
        let end = sandbox.age() + LONG_LIFE;
        let first = cluster.tls(&objects::client_tls(&cluster.name)).await?;
        cluster.connect_with(&ready.pods[0], &first).await?.status().await?;
        let writer = StrictWriter::start(&cluster);
        rotated(sandbox, &cluster, LONG_LIFE).await?;

        until("the end of the first certificates", LONG_LIFE, async || {
            Ok(Poll::ready_if(sandbox.age() > end, || {
                format!("{:?}", end.saturating_sub(sandbox.age()))
            }))
        })
        .await?;
        let refused = match cluster.connect_with(&ready.pods[0], &first).await {
            Ok(client) => client.status().await.is_err(),
            Err(_) => true,
        };
        ensure!(refused, "a certificate that has ended was accepted");
        writer.wait_for_puts(50).await?;
        // The members started before the next authorities existed and do not trust them, so the operator replaces all
        // members.
        rotated(sandbox, &cluster, LONG_LIFE).await?;
        let after = cluster.ready(3).await?;
        ensure!(ready.names().is_disjoint(&after.names()), "{:?}", after.names());
        sandbox.say("a follower is killed");
        cluster.kill(cluster.ready(3).await?.follower()?).await?;
        cluster.ready(3).await?;
        writer.finish().await?;
        // The certificates with which the sidecar was started have expired by now.
        backup_now(sandbox, &cluster.name).await?;
        end_namespaced(sandbox).await
    })
    .await
}

/// Starts an operator whose certificates last for `life`.
async fn start_operator(sandbox: &Sandbox, life: Duration) -> Result<()> {
    let life = format!("{}s", life.as_secs());
    let lives = [("TLS_CERTIFICATE_LIFE", life.as_str()), ("TLS_AUTHORITY_LIFE", life.as_str())];
    start_namespaced(sandbox, &lives).await?;
    namespaced_operator::wait_ready(sandbox).await
}

/// Waits until new authorities have signed new certificates and every member presents its own.
async fn rotated(sandbox: &Sandbox, cluster: &TestCluster, life: Duration) -> Result<()> {
    let before = presented_certificates(cluster).await?;
    let first = certificates(sandbox, &cluster.name).await?;
    until("certificates of both new authorities", life, async || {
        let now = certificates(sandbox, &cluster.name).await?;
        let old = now.iter().filter(|one| first.contains(one)).count();
        Ok(Poll::ready_if(old == 0, || format!("{old} of {} are as before", now.len())))
    })
    .await?;
    sandbox.say("the new authorities sign");
    all_present_new_certificates(sandbox, cluster, &before).await?;
    sandbox.say("all members present new certificates");
    Ok(())
}

/// The certificates of both authorities, and those that they signed for members.
async fn certificates(sandbox: &Sandbox, cluster: &str) -> Result<Vec<ByteString>> {
    let mut all = Vec::new();
    for name in [objects::peer_ca, objects::client_ca, objects::peer_tls, objects::server_tls] {
        let secret = request(sandbox.api::<Secret>().get(&name(cluster))).await?;
        let certificate = secret.data.unwrap_or_default().remove("tls.crt");
        all.push(certificate.filter(|it| !it.0.is_empty()).context("a certificate is missing")?);
    }
    Ok(all)
}
