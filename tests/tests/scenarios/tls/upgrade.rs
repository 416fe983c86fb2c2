//! Clusters with TLS are upgraded from 3.5 to 3.7. The user's certificates have the members' names without the
//! cluster domain, and reverse DNS gives them with it. 3.5 and 3.7 have different flags to accept that.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::scenario::certificates::{PEER, put};
use tests::scenario::{Sandbox, StrictWriter, TIMEOUT, TestCluster};

use super::self_signed::self_signed;
use crate::storage::storage;

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_accept_each_others_certificates_through_an_upgrade_from_3_5_to_3_7() -> Result<()>
{
    Sandbox::run_unaided("tls-upgrade", async |sandbox| {
        let user_certificates = user_certificates(sandbox).await?;
        let spec = |tls| json!({"size": 3, "version": "3.5.35", "TLS": tls});
        let (auto, user_certificates) = tokio::try_join!(
            sandbox.cluster("auto", spec(json!({"auto": {}}))),
            sandbox.cluster("given", spec(user_certificates)),
        )?;
        tokio::try_join!(upgraded(&auto), upgraded(&user_certificates)).map(drop)
    })
    .await
}

/// Both members are needed for the quorum, so the operator would change only the image in the pod. But a pod
/// for 3.5 does not have the flag that 3.7 needs.
#[tokio::test]
#[ignore = "runs with --all"]
async fn two_members_on_volumes_accept_each_others_certificates_through_an_upgrade_from_3_5_to_3_7()
-> Result<()> {
    Sandbox::run_unaided("tls-upgrade-two", async |sandbox| {
        let user_certificates = user_certificates(sandbox).await?;
        let spec = json!({"size": 2, "version": "3.5.35", "TLS": user_certificates, "storage": storage("1Gi")});
        let cluster = sandbox.cluster("given", spec).await?;
        let before = cluster.ready(2).await?;
        for version in ["3.6.16", "3.7.3"] {
            cluster.upgrade(version, TIMEOUT).await?;
        }
        let after = cluster.ready(2).await?;
        ensure!(after.list.members == before.list.members, "{:?}", after.list.members);
        Ok(())
    })
    .await
}

/// Writes a user's certificate for the members of the cluster `given`, which they use as servers and as
/// clients.
async fn user_certificates(sandbox: &Sandbox) -> Result<Value> {
    let names = vec![format!("*.given.{}.svc", sandbox.namespace())];
    let [own, key] = self_signed("peers", names)?;
    put(sandbox, "peers", PEER, [own.clone(), own, key]).await?;
    Ok(json!({"static": {"member": {"peerSecret": "peers"}}}))
}

async fn upgraded(cluster: &TestCluster) -> Result<()> {
    cluster.ready(3).await?;
    let writer = StrictWriter::start(cluster);
    for version in ["3.6.16", "3.7.3"] {
        cluster.upgrade(version, TIMEOUT).await?;
    }
    let ready = cluster.ready(3).await?;
    let mut peers = ready.list.members.iter().flat_map(|member| &member.peer_urls);
    ensure!(peers.all(|url| url.starts_with("https://")), "{:?}", ready.list.members);
    writer.finish().await.map(drop)
}
