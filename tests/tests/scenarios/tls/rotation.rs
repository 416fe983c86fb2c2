//! `TLS.auto`: certificates and their authorities are replaced while a client writes.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use api::names::objects;
use fault::Timer;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::api::{Patch, PatchParams};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, KeyPair, KeyUsagePurpose,
};
use serde_json::json;
use tests::scenario::{
    OwnOperator, Poll, Sandbox, StrictWriter, TIMEOUT, TestCluster, request, until,
};
use x509_parser::pem::parse_x509_pem;

use super::{all_present_new_certificates, presented_certificates};
use crate::data::backup_now;

/// How long certificates and CAs are valid where the scenario waits for them to age. The operator renews them
/// when a third of that is left. For the second rotation all members are replaced within that third, which takes over a
/// minute on a busy machine.
const LIFE: Duration = Duration::from_mins(7);

/// Nothing expires during this scenario. The next one waits for two rotations in real time.
#[tokio::test]
async fn members_present_certificates_of_new_cas_without_a_failed_write() -> Result<()> {
    Sandbox::run_unaided("tls-renewal", async |sandbox| {
        // A release build reads the Secrets again after a tenth of this life.
        let variables =
            [Timer::SecretReread.shortened(), ("TLS_CERTIFICATE_LIFE", "20m".to_owned())];
        OwnOperator::deploy_with(sandbox, &variables).await?;
        let cluster = sandbox.cluster("kv", json!({"size": 3, "TLS": {"auto": {}}})).await?;
        cluster.ready(3).await?;
        let writer = StrictWriter::start(&cluster);
        writer.wait_for_puts(20).await?;
        let before = presented_certificates(&cluster).await?;
        let mut old = certificates(sandbox, &cluster.name).await?;
        for secret in [objects::peer_ca, objects::client_ca] {
            old.push(Box::pin(backdate(sandbox, &secret(&cluster.name))).await?);
        }
        all_replaced(sandbox, &cluster, &old, TIMEOUT).await?;
        all_present_new_certificates(sandbox, &cluster, &before).await?;
        writer.wait_for_puts(20).await?;
        writer.finish().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn certificates_and_authorities_are_replaced_under_load_before_the_old_ones_end() -> Result<()>
{
    Sandbox::run_unaided("tls-rotation", async |sandbox| {
        let life = format!("{}s", LIFE.as_secs());
        let lives = ["TLS_CERTIFICATE_LIFE", "TLS_AUTHORITY_LIFE"].map(|name| (name, life.clone()));
        OwnOperator::deploy_with(sandbox, &lives).await?;
        let backup = json!({"pv": {"volumeSizeInMB": 64}});
        let spec = json!({"size": 3, "TLS": {"auto": {}}, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        let ready = cluster.ready(3).await?;
        let end = sandbox.age() + LIFE;
        let first = cluster.tls(&objects::client_tls(&cluster.name)).await?;
        cluster.connect_with(&ready.pods[0], &first).await?.status().await?;
        let writer = StrictWriter::start(&cluster);
        rotated(sandbox, &cluster).await?;

        until("the end of the first certificates", LIFE, async || {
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
        rotated(sandbox, &cluster).await?;
        let after = cluster.ready(3).await?;
        ensure!(ready.names().is_disjoint(&after.names()), "{:?}", after.names());
        sandbox.say("a follower is killed");
        cluster.kill(cluster.ready(3).await?.follower()?).await?;
        cluster.ready(3).await?;
        writer.finish().await?;
        // The certificates with which the sidecar was started have expired by now.
        backup_now(sandbox, &cluster.name).await.map(drop)
    })
    .await
}

/// Waits until new authorities have signed new certificates and every member presents its own.
async fn rotated(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    let before = presented_certificates(cluster).await?;
    let old = certificates(sandbox, &cluster.name).await?;
    all_replaced(sandbox, cluster, &old, LIFE).await?;
    all_present_new_certificates(sandbox, cluster, &before).await?;
    sandbox.say("all members present new certificates");
    Ok(())
}

/// Waits until the Secrets hold none of the `old` certificates.
async fn all_replaced(
    sandbox: &Sandbox,
    cluster: &TestCluster,
    old: &[ByteString],
    limit: Duration,
) -> Result<()> {
    until("certificates of both new CAs", limit, async || {
        let now = certificates(sandbox, &cluster.name).await?;
        let left = now.iter().filter(|one| old.contains(one)).count();
        Ok(Poll::ready_if(left == 0, || format!("{left} of {} are as before", now.len())))
    })
    .await?;
    sandbox.say("the new authorities sign");
    Ok(())
}

/// Gives the CA in this Secret a certificate that is in the last third of its life, and returns it. The name
/// and the key stay, so everything that the CA has signed remains valid.
async fn backdate(sandbox: &Sandbox, secret: &str) -> Result<ByteString> {
    let secrets = sandbox.api::<Secret>();
    let data = request(secrets.get(secret)).await?.data.unwrap_or_default();
    let file = |name: &str| data.get(name).with_context(|| format!("{secret} has no {name}"));
    let key = KeyPair::from_pem(str::from_utf8(&file("tls.key")?.0)?)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name(&file("tls.crt")?.0)?);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_before = rcgen::date_time_ymd(1970, 1, 1);
    params.not_after = rcgen::date_time_ymd(2049, 1, 1);
    let certificate = ByteString(params.self_signed(&key)?.pem().into_bytes());
    let patch = Patch::Merge(json!({"data": {"tls.crt": certificate}}));
    request(secrets.patch(secret, &PatchParams::default(), &patch)).await?;
    Ok(certificate)
}

fn common_name(pem: &[u8]) -> Result<String> {
    let (_, pem) = parse_x509_pem(pem).map_err(|error| anyhow!("{error}"))?;
    let certificate = pem.parse_x509().map_err(|error| anyhow!("{error}"))?;
    let name = certificate.subject().iter_common_name().find_map(|it| it.as_str().ok());
    Ok(name.context("the certificate has no common name")?.to_owned())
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
