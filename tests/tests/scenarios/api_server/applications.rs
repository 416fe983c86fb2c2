//! Kubernetes confirms what `put-back` warns of, and the advice works.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::scenario::{Poll, TIMEOUT, until};

use super::bindings::reaches;
use super::control_plane::{ControlPlane, V};
use super::live::{Live, claim, secret, widget};

/// An encryption configuration with one key.
fn encryption(resource: &str, key: &str) -> String {
    let keys = json!([{"name": key, "secret": "c2l4dGVlbiBieXRlcyAhIQ=="}]);
    json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": [resource], "providers": [{"aescbc": {"keys": keys}}]}],
    })
    .to_string()
}

/// Also returns the flag that passes the configuration to `put-back`.
async fn encrypting(resource: &str) -> Result<(Live, String)> {
    let plane = ControlPlane::start().await?;
    let file = plane.write("encryption.json", &encryption(resource, "old"))?;
    let flag = format!("--encryption-provider-config={}", file.display());
    let live = Box::pin(Live::start_with(plane, &[&flag])).await?;
    Ok((live, format!("--encryption-config={}", file.display())))
}

/// Runs a `put-back` that must fail, and returns its message between two texts.
async fn refusal(live: &Live, args: &str, [start, end]: [&str; 2]) -> Result<String> {
    let done = live.put_back(args).await?;
    ensure!(done.code == Some(1), "{}", done.stderr);
    let found = done.stderr.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    Ok(found.with_context(|| format!("no {start:?} in {}", done.stderr))?.0.to_owned())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_dropped_key_or_version_breaks_lists_until_the_write_is_undone() -> Result<()> {
    let (mut live, config) = Box::pin(encrypting("secrets")).await?;
    live.create_all(vec![secret("default", "db"), widget("default", "db")]).await?;
    live.kubectl("delete secret/db widget/db -n default").await?;
    live.back_up().await?;
    let schema = json!({"openAPIV3Schema": {"type": "object"}});
    let version =
        |name| json!({"name": name, "served": true, "storage": name == "v2", "schema": schema});
    for (flags, patch) in [
        ("-p", json!({"spec": {"versions": [version("v1"), version("v2")]}})),
        ("--subresource=status -p", json!({"status": {"storedVersions": ["v2"]}})),
        ("-p", json!({"spec": {"versions": [version("v2")]}})),
    ] {
        live.kubectl(&format!("patch crd widgets.example.com --type=merge {flags} {patch}"))
            .await?;
    }
    live.plane.write("encryption.json", &encryption("secrets", "new"))?;
    live.server.kill().await?;
    live.server.restart().await?;

    for (name, path) in
        [("secret/db", "/api/v1/secrets"), ("widget/db", "/apis/example.com/v2/widgets")]
    {
        let args = format!("--deleted {name} -n default {config} --settle-seconds=0");
        let key = refusal(&live, &args, ["`etcdctl del KEY` for ", ". "]).await?;
        live.every_type_lists().await?;

        let forced = format!("{args} --strict=false");
        Box::pin(live.plane.put_back(&forced, async || Ok(()))).await?.ensure_success()?;
        until("the type no longer lists", TIMEOUT, async || {
            let listed = live.kubectl(&format!("get --raw={path}?limit=500")).await;
            Ok(Poll::ready_if(listed.is_err(), || format!("{listed:?}")))
        })
        .await?;
        V.etcdctl(live.plane.endpoint(), &["del", &key]);
    }
    live.every_type_lists().await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_advice_brings_back_an_encrypted_namespace_that_was_emptied_first() -> Result<()> {
    let (live, config) = Box::pin(encrypting("*.*")).await?;
    live.create_namespace("shop").await?;
    live.create_all(vec![secret("shop", "db"), widget("shop", "red")]).await?;
    let before = live.objects("shop").await?;
    live.kubectl("delete secret/db namespace/shop -n shop").await?;
    live.back_up().await?;

    let args = "--deleted namespace/shop";
    refusal(&live, args, ["cannot tell when", "nothing was written"]).await?;
    let at = refusal(&live, &format!("{args} {config}"), ["To include them, add ", ";"]).await?;
    live.put_back(&format!("{args} {at}")).await?.ensure_success()?;
    ensure!(live.objects("shop").await? == before, "the objects differ");
    live.every_type_lists().await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_advice_keeps_the_volume_of_a_claim_that_is_in_use() -> Result<()> {
    let live = Live::start().await?;
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "persistentVolumeReclaimPolicy": "Delete",
            "csi": {"driver": "disks.example.com", "volumeHandle": "disk"},
        },
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "default", "name": "db"},
        "spec": {
            "nodeName": "n1",
            "containers": [{"name": "db", "image": "db:1"}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
        },
    });
    live.create_all(vec![volume, claim("default", "data"), pod]).await?;
    reaches(&live, "PersistentVolumeClaim", "default", "data", "Bound").await?;
    live.kubectl("delete pvc data -n default --wait=false").await?;
    live.back_up().await?;

    let args = "--deleted pvc/data -n default";
    let patch = refusal(&live, args, ["`kubectl ", "`"]).await?;
    live.kubectl(&patch.replace('\'', "")).await?;
    live.kubectl("delete pod db -n default --force").await?;
    reaches(&live, "PersistentVolume", "", "disk", "Released").await?;
    live.put_back(args).await?.ensure_success()?;
    reaches(&live, "PersistentVolume", "", "disk", "Bound").await
}
