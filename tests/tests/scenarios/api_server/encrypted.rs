//! What `get` decrypts from a backup is what the API server returns, for each provider and across key rotations.

#![allow(clippy::indexing_slicing, reason = "a missing field of JSON reads as null")]

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::control_plane::ControlPlane;

/// The provider, name and secret of each key, in the order of their use. A name may contain colons.
const KEYS: [(&str, &str, &str); 4] = [
    ("aescbc", "one", "c2l4dGVlbiBieXRlcyAhIQ=="),
    ("aescbc", "one:b", "dGhpcnR5LXR3byBieXRlcyBmb3IgdGhlIDJuZCBrZXk="),
    ("aesgcm", "three", "dGhpcnR5LXR3byBieXRlcyBmb3IgdGhlIDNyZCBrZXk="),
    ("secretbox", "four", "dGhpcnR5LXR3byBieXRlcyBmb3IgdGhlIDR0aCBrZXk="),
];

#[tokio::test]
#[ignore = "runs with --all"]
async fn secrets_are_decrypted_as_the_api_server_returns_them_across_rotations() -> Result<()> {
    let plane = ControlPlane::start().await?;
    let in_use = plane.write("in-use.json", &configuration(0))?;
    let flag = format!("--encryption-provider-config={}", in_use.display());
    let mut server =
        plane.api_server_with("only", &[&flag, "--etcd-compaction-interval=0"]).await?;
    let (mut flags, mut moments) = (Vec::new(), Vec::new());
    for rotation in 0..KEYS.len() {
        if rotation > 0 {
            server.kill().await?;
            plane.write("in-use.json", &configuration(rotation))?;
            server.restart().await?;
        }
        let copy = plane.write(&format!("{rotation}.json"), &configuration(rotation))?;
        flags.push(format!("--encryption-config={}", copy.display()));
        let name = format!("db-{rotation}");
        let create = ["create", "secret", "generic", &name, "--from-literal=password=größe"];
        server.kubectl(&create, "").await?;
        // Now the new Secret has the new key, and the others still have the previous one.
        let get = ["get", "secrets", "--output=json", "--show-managed-fields"];
        let listed = server.kubectl(&get, "").await?;
        let list: Value = serde_json::from_str(&listed)?;
        moments.push((format!("--at={}", plane.revision().await?), list));
        server.kubectl(&["replace", "--filename=-"], &listed).await?;
    }
    plane.backup().await?;

    let all: Vec<_> = flags.iter().map(String::as_str).collect();
    for ((at, expected), own) in moments.iter().zip(&all) {
        for flags in [&[*own][..], &all] {
            let ours = get(&plane, at, flags).await?;
            ensure!(ours["items"] == expected["items"], "{flags:?}: {ours} is not {expected}");
        }
    }
    let refusal = get(&plane, &moments[0].0, &all[2..]).await.err().context("no error")?;
    ensure!(format!("{refusal:#}").contains("aescbc key \"one\""), "{refusal:#}");
    Ok(())
}

async fn get(plane: &ControlPlane, at: &str, flags: &[&str]) -> Result<Value> {
    plane.sidecar_json(&[&["get", "secrets", "-n=default", "-o=json", at], flags].concat()).await
}

/// The API server writes with the key of this rotation, and can still read the previous one.
fn configuration(rotation: usize) -> String {
    let keys = KEYS[..=rotation].iter().rev().take(2);
    let providers: Vec<_> = keys
        .map(|&(provider, name, secret)| json!({provider: {"keys": [{"name": name, "secret": secret}]}}))
        .collect();
    let configuration = json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": providers}],
    });
    configuration.to_string()
}
