//! Self-signed certificates, as users without an authority make them and as the tests of the 2017 operator do.

use anyhow::{Result, ensure};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, PKCS_RSA_SHA256, RsaKeySize,
};
use serde_json::json;
use tests::scenario::Sandbox;
use tests::scenario::certificates::{OPERATOR, PEER, SERVER, put};

/// A self-signed certificate and its key, for these hosts.
pub fn self_signed(name: &str, hosts: Vec<String>) -> Result<[String; 2]> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)?;
    Ok([params.self_signed(&key)?.pem(), key.serialize_pem()])
}

fn members(cluster: &str, sandbox: &Sandbox) -> Vec<String> {
    let all = format!("*.{cluster}.{}.svc", sandbox.namespace());
    vec![format!("{all}.cluster.local"), all]
}

/// TLS between members and plain connections for clients, as in `TestPeerTLS` of the 2017 operator.
#[tokio::test]
#[ignore = "runs with --all"]
async fn members_encrypt_with_one_self_signed_certificate_and_clients_stay_plain() -> Result<()> {
    Sandbox::run_unaided("tls-peer", async |sandbox| {
        let [own, key] = self_signed("peers", members("kv", sandbox))?;
        put(sandbox, "peers", PEER, [own.clone(), own, key]).await?;
        let tls = json!({"static": {"member": {"peerSecret": "peers"}}});
        let cluster = sandbox.cluster("kv", json!({"size": 3, "TLS": tls})).await?;
        let ready = cluster.ready(3).await?;
        let mut peers = ready.list.members.iter().flat_map(|member| &member.peer_urls);
        ensure!(peers.all(|url| url.starts_with("https://")), "{:?}", ready.list.members);
        let client = cluster.client().await?;
        client.put(b"foo", b"bar").await?;
        let read = client.get(b"foo").await?;
        ensure!(read.is_some_and(|read| read.value == b"bar"), "foo is not bar");
        cluster.kill(ready.follower()?).await?;
        cluster.ready(3).await.map(drop)
    })
    .await
}

/// TLS for clients too, as in `TestTLS` of the 2017 operator. Each side trusts the other's certificate as an authority.
#[tokio::test]
async fn everything_is_encrypted_with_self_signed_certificates() -> Result<()> {
    Sandbox::run_unaided("tls-pinned", async |sandbox| {
        let [peer, peer_key] = self_signed("peers", members("kv", sandbox))?;
        let [server, server_key] = self_signed("servers", members("kv", sandbox))?;
        let [client, client_key] = self_signed("root", Vec::new())?;
        put(sandbox, "peers", PEER, [peer.clone(), peer, peer_key]).await?;
        let both = format!("{client}{server}");
        put(sandbox, "servers", SERVER, [both, server.clone(), server_key]).await?;
        put(sandbox, "operators", OPERATOR, [server, client, client_key]).await?;
        let tls = json!({"static": {
            "member": {"peerSecret": "peers", "serverSecret": "servers"},
            "operatorSecret": "operators",
        }});
        let cluster = sandbox.cluster("kv", json!({"size": 2, "TLS": tls})).await?;
        cluster.ready(2).await?;
        Box::pin(crate::ctl::passes_on_input_exit_code_and_a_snapshot(sandbox)).await
    })
    .await
}
