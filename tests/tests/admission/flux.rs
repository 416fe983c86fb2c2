//! The examples and the manual's commands under an imitation of a Flux Kustomization.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::{apply, deploy, documents, in_a_namespace, paused_example, run_line};

const EXAMPLES: [&str; 2] = ["production.yaml", "from-git.yaml"];
const AS_FLUX: &str = "--server-side --force-conflicts --field-manager=kustomize-controller --show-managed-fields -o json";

fn flux_option<'a>(object: &'a Value, name: &str) -> &'a Value {
    &object["metadata"]["annotations"][format!("kustomize.toolkit.fluxcd.io/{name}")]
}

/// Returns the synced Cluster. Flux takes over the fields of each manager whose name begins with `kubectl`, so its
/// next apply removes them.
async fn sync(namespace: &str, manifest: &Value) -> Result<Value> {
    loop {
        let live: Value = serde_json::from_str(&apply(namespace, AS_FLUX, manifest).await?)?;
        let mut managers =
            live["metadata"]["managedFields"].as_array().context("no managers")?.clone();
        managers.retain(|it| it["manager"] != "kustomize-controller");
        let kubectl = managers
            .iter_mut()
            .find(|it| it["manager"].as_str().is_some_and(|name| name.starts_with("kubectl")));
        let Some(entry) = kubectl.filter(|_| flux_option(manifest, "ssa") != "merge") else {
            return Ok(live);
        };
        entry["manager"] = json!("kustomize-controller");
        entry["operation"] = json!("Apply");
        let patch = json!({"metadata": {"managedFields": managers}});
        run_line(namespace, &format!("kubectl patch etcd kv --type=merge -p '{patch}'")).await?;
    }
}

#[tokio::test]
async fn a_sync_of_an_example_keeps_what_kubectl_has_added() -> Result<()> {
    for example in EXAMPLES {
        in_a_namespace("flux-", async |_, namespace| {
            let manifest = paused_example(example)?;
            sync(namespace, &manifest).await?;
            run_line(namespace, "kubectl annotate etcd kv approved=yes").await?;
            let live = sync(namespace, &manifest).await?;
            ensure!(live["metadata"]["annotations"]["approved"] == "yes", "{example}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_sync_of_a_manifest_without_annotations_keeps_the_patches_of_a_move() -> Result<()> {
    in_a_namespace("flux-move-", async |_, namespace| {
        // No member starts, because this Secret does not exist.
        let manifest = json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "metadata": {"name": "kv"},
            "spec": {"size": 1, "TLS": {"static": {"member": {"peerSecret": "absent"}}}},
        });
        sync(namespace, &manifest).await?;
        let page = include_str!("../../../docs/move.md");
        for line in page.lines().filter(|it| it.contains("--context old -n shop patch etcd")) {
            run_line(namespace, line).await?;
        }
        run_line(namespace, "kubectl annotate etcd kv approved=yes").await?;
        let live = sync(namespace, &manifest).await?;
        ensure!(live["metadata"]["annotations"]["approved"].is_null(), "the sync removes nothing");
        let spec = &live["spec"];
        ensure!(spec["paused"] == true && spec["hibernated"] == true, "{spec}");
        ensure!(spec["service"]["names"].is_array(), "{spec}");
        Ok(())
    })
    .await
}

#[test]
fn the_example_for_git_only_adds_a_restore_to_the_production_example() -> Result<()> {
    let mut from_git = paused_example("from-git.yaml")?;
    let spec = from_git["spec"].as_object_mut().context("no spec")?;
    spec.remove("restore").context("no restore")?;
    ensure!(from_git == paused_example("production.yaml")?, "the examples differ: {from_git}");
    Ok(())
}

#[test]
fn the_crds_and_the_examples_with_their_volumes_are_never_pruned() -> Result<()> {
    let mut kept = documents(&std::fs::read_to_string(deploy("install.yaml"))?)?;
    kept.retain(|it| it["kind"] == "CustomResourceDefinition");
    for example in EXAMPLES {
        ensure!(paused_example(example)?["spec"]["storage"]["keep"] == true, "{example}");
        kept.extend(documents(&std::fs::read_to_string(deploy("examples").join(example))?)?);
    }
    for object in &kept {
        ensure!(flux_option(object, "prune") == "disabled", "{}", object["metadata"]);
    }
    Ok(())
}
