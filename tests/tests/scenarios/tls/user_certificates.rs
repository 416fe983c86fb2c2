//! `TLS.static`: the user's certificates. Unusable ones are reported before a member starts, and renewed ones
//! are used while a client writes.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use api::names::condition;
use api::names::reason::Reason;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use tests::keys;
use tests::scenario::certificates::{Authority, OPERATOR, PEER, SERVER, put};
use tests::scenario::{Sandbox, StrictWriter, TIMEOUT, TestCluster, restarts};

use super::{COPY, all_present_new_certificates, heals_and_recovers, presented_certificates};
use crate::data::on_a_volume;

/// The user's certificates for the clusters `kv` and its copy. Members trust both authorities from the start, because
/// etcd reads its authorities only then. The operator at first trusts only the first.
struct User {
    first: Authority,
    second: Authority,
    both: String,
    /// The members' names for peers, with the cluster domain.
    peers: Vec<String>,
    /// The members' names for clients, without it.
    servers: Vec<String>,
}

impl User {
    fn new(namespace: &str) -> Result<Self> {
        let (first, second) = (Authority::new()?, Authority::new()?);
        let both = format!("{}{}", first.pem, second.pem);
        let all = ["kv", COPY].map(|cluster| format!("*.{cluster}.{namespace}.svc"));
        let peers = all.iter().map(|name| format!("{name}.cluster.local")).collect();
        Ok(Self { first, second, both, peers, servers: all.into() })
    }

    /// Writes the members' Secrets for peers and for clients.
    async fn write_secrets(&self, sandbox: &Sandbox, by: &Authority) -> Result<()> {
        put(sandbox, "servers", SERVER, by.sign(&self.both, "members", &self.servers, false)?)
            .await?;
        put(sandbox, "peers", PEER, by.sign(&self.both, "members", &self.peers, false)?).await
    }
}

/// The two Secrets have different keys, and their certificates have the two forms of the members' names.
#[tokio::test]
#[ignore = "runs with --all"]
async fn with_static_unusable_certificates_are_reported_and_renewal_under_load_drops_no_write()
-> Result<()> {
    on_a_volume("tls-static", async |sandbox, store| {
        let tls = json!({"static": {
            "member": {"peerSecret": "peers", "serverSecret": "servers"},
            "operatorSecret": "operators",
        }});
        let spec = json!({"size": 3, "TLS": tls, "backup": store.policy(&json!({}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        nothing_starts(&cluster, Reason::CertificateMissing.name(), "Secret peers, which").await?;
        let user = User::new(sandbox.namespace())?;
        let User { first, both, .. } = &user;
        let elsewhere = vec!["*.kv.elsewhere.svc".to_owned()];
        let own = first.sign(&first.pem, "root", &[], false)?;
        put(sandbox, "operators", OPERATOR, own).await?;
        user.write_secrets(sandbox, first).await?;
        put(sandbox, "peers", PEER, first.sign(both, "members", &elsewhere, false)?).await?;
        let unusable = Reason::CertificateUnusable.name();
        nothing_starts(&cluster, unusable, "does not cover the members' names").await?;
        put(sandbox, "peers", PEER, first.sign(both, "members", &user.peers, true)?).await?;
        nothing_starts(&cluster, unusable, "it has expired").await?;
        user.write_secrets(sandbox, first).await?;
        cluster.condition(condition::TLS_READY).await?;
        let ready = cluster.ready(3).await?;
        Box::pin(keys::fill(&cluster.client().await?, "fill/")).await?;
        Box::pin(renewed(sandbox, &cluster, &user)).await?;
        ensure!(same_pods(&ready.pods, &cluster.ready(3).await?.pods), "a member was recreated");
        Box::pin(heals_and_recovers(sandbox, &cluster, &tls)).await
    })
    .await
}

/// Renews all certificates while a client writes. The second authority signs the new ones, so the operator and
/// the sidecar have to read their new Secret to trust the members.
async fn renewed(sandbox: &Sandbox, cluster: &TestCluster, user: &User) -> Result<()> {
    let User { second, both, .. } = user;
    let before = presented_certificates(cluster).await?;
    let writer = StrictWriter::start(cluster);
    writer.wait_for_puts(20).await?;
    put(sandbox, "operators", OPERATOR, second.sign(both, "root", &[], false)?).await?;
    user.write_secrets(sandbox, second).await?;
    all_present_new_certificates(sandbox, cluster, &before).await?;
    writer.wait_for_puts(50).await?;
    writer.finish().await.map(drop)
}

fn same_pods(before: &[Pod], after: &[Pod]) -> bool {
    let ids = |pods: &[Pod]| -> BTreeMap<Option<String>, i32> {
        pods.iter().map(|pod| (pod.uid(), restarts(pod))).collect()
    };
    ids(before) == ids(after)
}

/// Waits until the condition has this reason and these words, and checks that there is no pod.
async fn nothing_starts(cluster: &TestCluster, reason: &str, words: &str) -> Result<()> {
    let status = cluster
        .until(words, TIMEOUT, |status| {
            let mut all = status.conditions.iter();
            all.any(|one| {
                one.type_ == condition::TLS_READY
                    && one.status == "False"
                    && one.reason == reason
                    && one.message.contains(words)
            })
        })
        .await?;
    let message = status.message.unwrap_or_default();
    ensure!(message.contains(words), "the message does not say so: {message}");
    ensure!(cluster.pods().await?.is_empty(), "a member was created");
    Ok(())
}
