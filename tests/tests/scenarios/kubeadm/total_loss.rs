//! A control-plane node is lost with all its data and keys. Only the bucket and `key.txt` are left.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::kubeadm::Authority;
use tests::api_server::ApiServer;
use tests::keys::same;
use tests::localkube::Node;

use super::console::{Console, commands};
use super::member::{DATA, Member};
use super::nodes::on_control_plane;
use super::plane::{self, KEYS};
use super::releases::{Releases, with};

const ENCRYPTION: &str = "/etc/kubernetes/encryption/keys.json";
const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";
/// What kubeadm cannot create again.
const IRREPLACEABLE: [&str; 8] = [
    "ca.crt",
    "ca.key",
    "etcd/ca.crt",
    "etcd/ca.key",
    "front-proxy-ca.crt",
    "front-proxy-ca.key",
    "sa.key",
    "sa.pub",
];

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_printed_steps_bring_back_every_key_and_an_earlier_token_works() -> Result<()> {
    on_control_plane("loss", Node::FIRST, async |sandbox| {
        let authority = Authority::new();
        let member = Member::new(sandbox, &authority, Node::FIRST)?;
        plane::create_keys(&member)?;
        write(&member, ENCRYPTION, &encryption().to_string())?;
        member.start(&[]).await?;
        let mut server =
            plane::api_server("before", &member, Some(&member.path(ENCRYPTION))).await?;
        let releases = Box::pin(Releases::prepare(sandbox)).await?;
        let more = json!({"encryptionConfig": member.path(ENCRYPTION)});
        let values = with(plane::values(&member), &more);
        let notes = releases.install("prod", &values).await?;

        plane::create_shop(&server, "plum").await?;
        let token = plane::kubectl(&server, "create token till -n shop").await?;
        let shop = plane::shop(&server).await?;
        let files = irreplaceable(&member)?;
        server.kill().await?;
        let client = member.client().await?;
        let revision = client.status().await?.revision;
        let keys = client.get_prefix(b"").await?;
        let old = releases.stored("prod", revision).await?;

        // The backup pod is lost with the node.
        releases.uninstall("prod").await?;
        member.stop().await?;
        fs::remove_dir_all(member.path("/etc"))?;
        fs::remove_dir_all(member.path("/var"))?;
        sandbox.say("all data and keys are deleted");

        let console = Console::open(&member, &releases.key)?;
        for line in commands(&notes)? {
            console.run(line).await?;
            if line.contains("--files-to") {
                ensure!(irreplaceable(&member)? == files, "other keys came back");
                kubeadm_init(&member, &authority)?;
            }
        }
        ensure!(member.path(MANIFEST).is_file(), "the control plane is still stopped");
        member.start(&[]).await?;
        let client = member.client().await?;
        same(&keys, &client.get_prefix(b"").await?)?;
        let raised = client.status().await?.revision;
        ensure!(raised >= revision + 1_000_000_000, "revision {revision} became {raised}");

        let server = plane::api_server("after", &member, Some(&member.path(ENCRYPTION))).await?;
        ensure!(plane::shop(&server).await? == shop, "the API server has other objects");
        is_accepted(&server, token.trim()).await?;

        // A restored control plane has the Deployment again.
        releases.install("prod", &values).await?;
        let new = releases.stored("prod", client.put(b"after", b"the restore").await?).await?;
        sandbox.say(&format!("protected again: {} became {}", old["uid"], new["uid"]));
        let value = sandbox.plugin(&["get", "prod", "after"]).await?;
        ensure!(value.contains("the restore"), "{value}");
        releases.prove("prod").await
    })
    .await
}

fn encryption() -> Value {
    let provider =
        json!({"aescbc": {"keys": [{"name": "one", "secret": "cGx1bXBsdW1wbHVtcGx1bQ=="}]}});
    json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [provider]}],
    })
}

fn write(member: &Member<'_>, path: &str, text: &str) -> Result<()> {
    let file = member.path(path);
    fs::create_dir_all(file.parent().context("no folder")?)?;
    Ok(fs::write(file, text)?)
}

fn irreplaceable(member: &Member<'_>) -> Result<Vec<String>> {
    let read = |name: &&str| {
        fs::read_to_string(member.path(KEYS).join(name)).with_context(|| format!("reading {name}"))
    };
    IRREPLACEABLE.iter().map(read).collect()
}

/// Imitates `kubeadm init`, which keeps the CAs that it finds, signs new certificates and starts an empty etcd.
fn kubeadm_init(member: &Member<'_>, authority: &Authority) -> Result<()> {
    member.certify(authority);
    write(member, MANIFEST, "")?;
    write(member, &format!("{DATA}/member/snap/db"), "")
}

async fn is_accepted(server: &ApiServer, token: &str) -> Result<()> {
    let user = plane::kubectl(server, &format!("auth whoami --token={token}")).await?;
    ensure!(user.contains("system:serviceaccount:shop:till"), "{user}");
    Ok(())
}
