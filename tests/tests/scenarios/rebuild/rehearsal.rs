//! The last step of the production checklist: a rehearsal of the rebuild in a new namespace.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::scenario::Sandbox;

use super::site::{Clients, EXPORT, MANUAL, Site};
use crate::data::all_keys;

const FLAG: &str = "--rehearse-in";

/// A part of the spec that gives production external addresses.
pub(super) fn exposed_service() -> Value {
    json!({"service": {"type": "NodePort", "names": ["etcd.example.com"]}})
}

/// Pastes the manual's commands. Returns what the bucket has gained besides pins, as paths from `v1`.
pub(super) async fn rehearse(
    site: &Site<'_>,
    noted: &str,
    clients: &Clients,
    members: usize,
) -> Result<Vec<String>> {
    let production = site.sandbox.namespace();
    let name = format!("{production}-rehearsal");
    let mut blocks = MANUAL.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let block = blocks.find(|it| it.contains(FLAG)).context("the manual has no rehearsal")?;
    let block = block.replace("shop-rehearsal", &name).replace(&format!("{EXPORT}…"), noted);
    let (deletion, steps): (Vec<_>, Vec<_>) =
        block.trim().lines().partition(|line| line.contains(" delete "));
    let (deletion, steps) = (&deletion.join("\n"), &steps.join("\n"));
    let creation = steps.lines().next().context("there is no command")?;

    let before = site.bucket.files("v1").await?;
    let refused = format!("if {noted} {FLAG} {production} >out; then exit 1; fi; test ! -s out");
    site.run(&refused).await.context("production's namespace must be refused")?;
    let in_namespace = async |sandbox: &Sandbox| {
        site.run(steps).await?;
        let cluster = sandbox.existing_cluster("kv").await?;
        Box::pin(clients.work_with(&cluster, members)).await?;
        Box::pin(is_isolated(sandbox)).await?;

        let client = Box::pin(cluster.client()).await?;
        Box::pin(client.put(b"only in the rehearsal", b"ripe")).await?;
        let keys = Box::pin(all_keys(&cluster)).await?;
        let said = site.run(&format!("{creation} || true")).await?;
        let has_created = said.lines().any(|line| line.ends_with(" created"));
        ensure!(said.contains("(AlreadyExists)") && !has_created, "a second run said: {said}");
        tests::keys::same(&keys, &Box::pin(all_keys(&cluster)).await?)?;

        site.run(deletion).await?;
        let left = sandbox.kubectl(&["get", "namespace", &name, "--ignore-not-found"], "").await?;
        ensure!(left.trim().is_empty(), "`{deletion}` has left {left}");
        Ok(())
    };
    Box::pin(site.sandbox.beside(&name, in_namespace)).await?;

    Box::pin(spares_an_existing_namespace(site, noted, &format!("{production}-used"))).await?;

    let after = site.bucket.files("v1").await?;
    let (pins, others): (Vec<_>, Vec<_>) =
        after.difference(&before).cloned().partition(|file| file.contains("/wanted-"));
    ensure!(!pins.is_empty(), "the restored backup is not pinned; the bucket gained {others:?}");
    Ok(others)
}

/// Applies a rehearsal in a namespace that has a Secret of the same name as production's key, and ends it as printed.
async fn spares_an_existing_namespace(site: &Site<'_>, noted: &str, name: &str) -> Result<()> {
    let script = format!(
        "kubectl create namespace {name}
        trap 'kubectl delete namespace {name} --wait=false' EXIT
        kubectl -n {name} create secret generic kv-backup-key --from-literal=key.txt=theirs
        theirs() {{ kubectl get namespace {name} -o yaml && kubectl -n {name} get secret kv-backup-key -o yaml; }}
        before=$(theirs)
        {noted} {FLAG} {name} >rehearsal.yaml 2>notes
        for verb in 'apply --server-side --force-conflicts' apply; do
          if kubectl $verb -f rehearsal.yaml; then exit 1; fi
          kubectl -n {name} get clusters.etcd/kv || exit 1
          eval \"$(tail -n 2 notes | grep -o 'kubectl .*')\"
          test \"$(theirs)\" = \"$before\" || exit 1
          test -z \"$(kubectl -n {name} get clusters.etcd,secrets -l etcd.coreos.com/rehearsal -o name)\" || exit 1
        done"
    );
    site.run(&script).await.context("a rehearsal in an existing namespace").map(drop)
}

/// Nothing outlives the namespace, and no client reaches it from outside.
async fn is_isolated(sandbox: &Sandbox) -> Result<()> {
    let cluster = sandbox.kubectl(&["get", "etcd", "kv", "-o=json"], "").await?;
    let cluster: Value = serde_json::from_str(&cluster)?;
    for field in [
        "/spec/backup",
        "/spec/storage/keep",
        "/spec/service/names",
        "/metadata/annotations/etcd.coreos.com~1deletion-protection",
    ] {
        let value = cluster.pointer(field).filter(|value| **value != false);
        ensure!(value.is_none(), "the rehearsal has {field}: {value:?}");
    }
    let get = ["get", "service", "-o=jsonpath={.items[*].spec.type}"];
    let types = sandbox.kubectl(&get, "").await?;
    let are_internal = types.split_whitespace().all(|it| it == "ClusterIP");
    ensure!(!types.is_empty() && are_internal, "its Services have the types {types:?}");
    Ok(())
}
