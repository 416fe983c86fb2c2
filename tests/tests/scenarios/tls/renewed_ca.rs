//! `TLS.static`: the CA is renewed with the same key shortly before it expires, as cert-manager does.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::names::condition::TLS_READY;
use api::names::reason::Reason;
use api::resources::status::ClusterStatus;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::json;
use tests::scenario::certificates::{OPERATOR, PEER, SERVER, put};
use tests::scenario::{Poll, Sandbox, StrictWriter, TestCluster, until};

use crate::storage::storage;

/// What is left of the first CA's life. The cluster starts and all members restart within that time.
const LEFT: Duration = Duration::from_mins(7);

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_restart_in_turn_for_a_renewed_ca_and_outlive_the_previous_one() -> Result<()> {
    Sandbox::run_unaided("tls-renewed-ca", async |sandbox| {
        let key = KeyPair::generate()?;
        let expiry = sandbox.age() + LEFT;
        write_secrets(sandbox, &key, LEFT).await?;
        let tls = json!({"static": {
            "member": {"peerSecret": "peers", "serverSecret": "servers"},
            "operatorSecret": "operators",
        }});
        let spec = json!({"size": 3, "TLS": tls, "storage": storage("1Gi")});
        let cluster = sandbox.cluster("kv", spec).await?;
        let before = cluster.ready(3).await?;
        reports(&cluster, Reason::CertificateEnding.name()).await?;

        let writer = StrictWriter::start(&cluster);
        writer.wait_for_puts(20).await?;
        sandbox.say("the CA is renewed");
        write_secrets(sandbox, &key, Duration::from_hours(365 * 24)).await?;
        reports(&cluster, Reason::CertificatesValid.name()).await?;
        for pod in cluster.pods().await? {
            let is_old = before.pods.iter().any(|old| old.uid() == pod.uid());
            let stays = pod.metadata.deletion_timestamp.is_none();
            ensure!(!(is_old && stays), "the warning has cleared beside {}", pod.name_any());
        }
        let after = cluster.ready(3).await?;
        ensure!(after.names() == before.names(), "members were replaced: {:?}", after.names());
        writer.finish().await?;

        until("the expiry of the previous CA", LEFT, async || {
            let left = expiry.saturating_sub(sandbox.age());
            Ok(Poll::ready_if(left.is_zero(), || format!("{left:?}")))
        })
        .await?;
        sandbox.say("a follower is killed, and needs new connections");
        cluster.kill(cluster.ready(3).await?.follower()?).await?;
        cluster.ready(3).await.map(drop)
    })
    .await
}

async fn reports(cluster: &TestCluster, why: &str) -> Result<()> {
    let is_reported = |status: &ClusterStatus| {
        status.conditions.iter().any(|one| one.type_ == TLS_READY && one.reason == why)
    };
    cluster.until(why, LEFT, is_reported).await.map(drop)
}

/// Writes all Secrets with a CA that has this key and expires after `left`.
#[expect(clippy::disallowed_methods, reason = "certificates expire by the clock")]
async fn write_secrets(sandbox: &Sandbox, key: &KeyPair, left: Duration) -> Result<()> {
    let since_epoch = Duration::from_secs(Timestamp::now().as_second().unsigned_abs());
    let now = rcgen::date_time_ymd(1970, 1, 1) + since_epoch;
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, "a user's CA");
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.not_before = now - Duration::from_hours(1);
    ca.not_after = now + left;
    let trusted = ca.self_signed(key)?.pem();
    let issuer = Issuer::from_params(&ca, key);
    let sign = |name: &str, hosts: Vec<String>| -> Result<[String; 3]> {
        let mut params = CertificateParams::new(hosts)?;
        params.distinguished_name.push(DnType::CommonName, name);
        let own = KeyPair::generate()?;
        Ok([trusted.clone(), params.signed_by(&own, &issuer)?.pem(), own.serialize_pem()])
    };
    let members = sign("members", vec![format!("*.kv.{}.svc", sandbox.namespace())])?;
    let operator = sign("root", Vec::new())?;
    put(sandbox, "peers", PEER, members.clone()).await?;
    put(sandbox, "servers", SERVER, members).await?;
    put(sandbox, "operators", OPERATOR, operator).await
}
