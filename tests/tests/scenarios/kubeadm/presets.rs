//! The presets, and the form without one. k3s and RKE2 are imitated by the names of their files.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};

use anyhow::{Context, Result, ensure};
use etcd::{ROOT, User};
use futures::future::try_join_all;
use serde_json::{Value, json};
use testbed::kubeadm::PKI;
use tests::localkube::Node;
use tests::localkube::node::QUIET;
use tests::scenario::{fingerprints, is_ready};

use super::console::Console;
use super::member::Member;
use super::nodes::on_control_plane;
use super::plane::KEYS;
use super::releases::{Releases, with};
use crate::installation::helm::chart;

const RANCHER: [&str; 2] = ["k3s", "rke2"];
const PRESETS: [&str; 3] = ["kubeadm", "k3s", "rke2"];

#[tokio::test]
#[ignore = "runs with --all"]
async fn each_preset_finds_its_certificates_and_survives_their_renewal() -> Result<()> {
    on_control_plane("presets", Node::FIRST, async |sandbox| {
        let member = Member::new(sandbox, Node::FIRST).await?;
        member.kubeadm_init(&["certs all"]).await?;
        write_rancher_files(&member)?;
        member.start(&[]).await?;
        let revision = member.client().await?.put(b"plum", b"green").await?;
        let releases = Box::pin(Releases::prepare(sandbox)).await?;
        let installs = PRESETS.iter().zip(19_990..);
        let installs =
            installs.map(|(name, port)| Box::pin(install(&releases, &member, name, port)));
        try_join_all(installs).await?;
        let mut pods = Vec::new();
        for name in PRESETS {
            releases.stored(name, revision).await?;
            pods.push(fingerprints(&releases.pods(name).await?));
        }

        // With a new CA, none of the old files works any longer.
        member.stop().await?;
        member.replace_certificates().await?;
        write_rancher_files(&member)?;
        member.start(&[]).await?;
        let client = member.client().await?;
        let revision = client.put(b"plum", b"ripe").await?;
        sandbox.say("the certificates are renewed");
        for (name, before) in PRESETS.into_iter().zip(pods) {
            releases.stored(name, revision).await?;
            let value = sandbox.plugin(&["get", name, "plum"]).await?;
            ensure!(value.trim() == "ripe", "{name}: {value}");
            ensure!(fingerprints(&releases.pods(name).await?) == before, "{name} was restarted");
            sandbox.plugin(&["backup", name]).await?;
        }
        try_join_all(PRESETS.map(|name| Box::pin(releases.prove(name)))).await?;
        ensure!(client.status().await?.revision == revision, "something has written to etcd");

        let mut console = Console::open(&member, &releases.key).await?;
        for name in RANCHER.repeat(2) {
            let steps = sandbox.plugin(&["restore", name, "--at", "latest"]).await?;
            // The last two steps need an API server.
            let output = console.follow(&steps, 1..=5).await?;
            ensure!(output.contains(&format!("reset with the token {name}")), "{output}");
        }
        Ok(())
    })
    .await
}

/// Sources: k3s's `pkg/daemons/control/deps/deps.go` and `pkg/server/server.go`.
fn write_rancher_files(member: &Member<'_>) -> Result<()> {
    for name in RANCHER {
        let server = member.path(&format!("/var/lib/rancher/{name}/server"));
        fs::create_dir_all(server.join("tls/etcd"))?;
        fs::create_dir_all(server.join("db"))?;
        fs::write(server.join("token"), name)?;
        let names = ["server-ca.crt", "client.crt", "client.key"];
        for (file, name) in member.client_files().iter().zip(names) {
            // A mount of the single file would keep the old one.
            let new = server.join("new");
            fs::copy(file, &new)?;
            fs::rename(new, server.join("tls/etcd").join(name))?;
        }
    }
    // As with a CIS profile, on a server that has joined: `chownr` in RKE2's `staticpod.go`.
    let ca = member.path("/var/lib/rancher/rke2/server/tls/etcd/server-ca.crt");
    fs::set_permissions(&ca, Permissions::from_mode(0o600))?;
    chown(ca, Some(999), Some(999))?;
    Ok(())
}

/// Checks the preset's folders, and installs it with the same folders below the node's root.
async fn install(
    releases: &Releases<'_>,
    member: &Member<'_>,
    name: &str,
    port: u16,
) -> Result<()> {
    let server = format!("/var/lib/rancher/{name}/server");
    let (tls, keys) = match name {
        "kubeadm" => (PKI.to_owned(), KEYS.to_owned()),
        _ => (format!("{server}/tls/etcd"), server),
    };
    let preset = json!({"preset": name, "attachKeys": true, "healthPort": port, "readAnyFile": name == "rke2"});
    let objects = releases.helm.render(&chart("etcd-backup")?, &releases.values(&preset)).await?;
    let deployment =
        objects.iter().find(|it| it["kind"] == "Deployment").context("no Deployment")?;
    let volumes = deployment["spec"]["template"]["spec"]["volumes"].as_array();
    let paths: Vec<_> = volumes.into_iter().flatten().map(|it| &it["hostPath"]["path"]).collect();
    ensure!(paths.contains(&&json!(tls)) && paths.contains(&&json!(keys)), "{name}: {paths:?}");
    let folder = |path: &str| json!({"hostFolder": member.path(path)});
    let folders = json!({"tls": folder(&tls), "keys": folder(&keys)});
    releases.install(name, &with(preset, &folders)).await.map(drop)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn without_a_preset_it_runs_in_a_restricted_namespace() -> Result<()> {
    on_control_plane("restricted", Node::FIRST, async |sandbox| {
        let member = Member::new(sandbox, Node::FIRST).await?;
        member.start(&[]).await?;
        let client = member.client().await?;
        let revision = client.put(b"plum", b"ripe").await?;
        client.set_user(&User::new(ROOT, "quince")).await?;
        client.grant_role(ROOT, ROOT).await?;
        client.enable_authentication().await?;
        sandbox.put_user("etcd-user", ROOT, "quince").await?;
        sandbox.kubectl(&["create", "-f", "-"], &tls_secret(&member)?.to_string()).await?;
        // etcd's own pod keeps running.
        let restricted = "pod-security.kubernetes.io/enforce=restricted";
        sandbox.kubectl(&["label", "namespace", sandbox.namespace(), restricted], "").await?;

        let releases = Box::pin(Releases::prepare(sandbox)).await?;
        let values = json!({
            "endpoints": [member.url(2379)], "tlsSecret": "etcd-tls", "userSecret": "etcd-user",
            "nodeSelector": {QUIET.0: QUIET.1},
        });
        let notes = releases.install("other", &values).await?;
        ensure!(releases.pods("other").await?.iter().any(is_ready), "no pod is ready");
        releases.stored("other", revision).await?;
        sandbox.plugin(&["backup", "other"]).await?;
        releases.prove("other").await?;

        releases.uninstall("other").await?;
        let unrestricted = "pod-security.kubernetes.io/enforce-";
        sandbox.kubectl(&["label", "namespace", sandbox.namespace(), unrestricted], "").await?;
        Box::pin(restore_on_a_machine(&member, &notes, &releases.key)).await
    })
    .await
}

async fn restore_on_a_machine(member: &Member<'_>, notes: &str, key: &str) -> Result<()> {
    let steps = notes
        .replace("ALL_MEMBERS", &member.peer())
        .replace("MEMBER_NAME", &member.node.to_string())
        .replace("DATA_DIR", "/var/lib/etcd")
        .replace("ETCD_UID", "0");
    let mut console = Console::open(member, key).await?;
    let login = format!(
        "export ETCDCTL_ENDPOINTS='{}' ETCDCTL_USER=root:quince ETCDCTL_CACERT={PKI}/ca.crt \
         ETCDCTL_CERT={PKI}/peer.crt ETCDCTL_KEY={PKI}/peer.key",
        member.url(2379)
    );
    console.run(&login).await?;
    for _ in 0..2 {
        console.run("etcdctl put plum rotten").await?;
        console.follow(&steps, 1..=2).await?;
        member.stop().await?;
        console.follow(&steps, 3..=3).await?;
        member.start(&[]).await?;
        console.follow(&steps, 5..=5).await?;
        let plum = console.run("etcdctl get plum").await?;
        ensure!(plum.contains("ripe"), "{plum}");
    }
    Ok(())
}

fn tls_secret(member: &Member<'_>) -> Result<Value> {
    let [ca, certificate, key] = member.client_files().map(fs::read_to_string);
    Ok(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "etcd-tls"},
        "stringData": {"ca.crt": ca?, "tls.crt": certificate?, "tls.key": key?},
    }))
}
