//! Checks everything under `deploy/` against a real API server: the definitions with their rules, the messages
//! of refusals, the examples, the kustomizations. `name_lookups` checks the binaries that are released with them,
//! and `kubeconfigs` compares the plugin with kubectl.
//!
//! Nearly all requests are dry runs. The tests store only the definitions, the policy against deletion, a `ConfigMap`,
//! and clusters without members and a `Backup` in namespaces of their own. They run inside the local Kubernetes, as
//! `cargo xtask kube exec` does.

#![allow(clippy::indexing_slicing, reason = "a missing field of JSON reads as null")]

mod changes;
mod cost;
mod deletion;
mod flux;
mod installing;
mod kubeconfigs;
mod manifests;
mod merging;
mod name_lookups;
mod volume_sizes;

use std::{env, fs, future::Future, path::PathBuf, process::Stdio, time::Duration};

use anyhow::{Context, bail, ensure};
use api::resources::{Cluster, ClusterSpec};
use k8s_openapi::{
    api::core::v1::Namespace,
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams},
    core::{GroupVersionKind, TypeMeta},
    discovery::{self, Scope},
    runtime::wait::{await_condition, conditions::is_crd_established},
};
use serde::Deserialize;
use serde_json::{Value, json};
use testbed::DEADLINE;

/// Time limit of one request.
const LIMIT: Duration = Duration::from_secs(30);

/// The field manager of what these scenarios apply.
const MANAGER: &str = "etcd-operator-tests";

/// One entry of `crates/api/tests/admission.yaml`.
#[derive(Deserialize)]
struct Entry {
    case: String,
    name: Option<String>,
    spec: Value,
    old: Option<Value>,
    #[serde(default)]
    unserved: bool,
    runs: Option<String>,
    refused: Option<String>,
}

#[tokio::test]
async fn bad_specs_are_refused_with_a_sentence_that_says_what_to_write() -> anyhow::Result<()> {
    let client = Box::pin(client_with_definition()).await?;
    let clusters = Api::default_namespaced_with(client, &ApiResource::erase::<Cluster>(&()));
    let entries: Vec<Entry> =
        serde_saphyr::from_str(include_str!("../../../crates/api/tests/admission.yaml"))?;
    ensure!(entries.len() > 50, "the cases are gone");
    let mut failures = Vec::new();
    for entry in entries.into_iter().filter(|entry| entry.old.is_none()) {
        let name = entry.name.as_deref().unwrap_or("kv");
        let mut cluster = DynamicObject::new(name, &ApiResource::erase::<Cluster>(&()));
        cluster.data = json!({ "spec": entry.spec });
        let answer = refusal(&clusters, &cluster).await?;
        if !is_as_expected(answer.as_deref(), entry.refused.as_deref()) {
            failures.push(format!("{}: {answer:?}", entry.case));
        }
    }
    ensure!(failures.is_empty(), "{failures:#?}");
    Ok(())
}

#[tokio::test]
async fn changes_that_a_running_cluster_cannot_follow_are_refused() -> anyhow::Result<()> {
    in_a_namespace("changes-", async |client, namespace| Box::pin(changes(client, namespace)).await)
        .await
}

/// The clusters are paused, so that an operator on this Kubernetes leaves them alone.
async fn changes(client: Client, namespace: &str) -> anyhow::Result<()> {
    let clusters: Api<DynamicObject> =
        Api::namespaced_with(client, namespace, &ApiResource::erase::<Cluster>(&()));
    let entries: Vec<Entry> =
        serde_saphyr::from_str(include_str!("../../../crates/api/tests/admission.yaml"))?;
    let mut failures = Vec::new();
    for (index, entry) in entries.into_iter().enumerate() {
        let Some(mut old) = entry.old else { continue };
        old["paused"] = json!(true);
        let name = format!("kv-{index}");
        let mut cluster = DynamicObject::new(&name, &ApiResource::erase::<Cluster>(&()));
        cluster.data = json!({ "spec": old });
        in_time(clusters.create(&PostParams::default(), &cluster)).await??;
        let status = Patch::Merge(json!({"status": {
            "nextMember": 3, "reachedSize": 3, "served": !entry.unserved, "currentVersion": entry.runs,
        }}));
        let there =
            in_time(clusters.patch_status(&name, &PatchParams::default(), &status)).await??;
        cluster.metadata.resource_version = there.resource_version();
        cluster.data["spec"] = entry.spec;
        cluster.data["spec"]["paused"] = json!(true);
        let answer = change(&clusters, &cluster).await?;
        if !is_as_expected(answer.as_deref(), entry.refused.as_deref()) {
            failures.push(format!("{}: {answer:?}", entry.case));
        }
    }
    ensure!(failures.is_empty(), "{failures:#?}");
    Ok(())
}

/// The message with which the API server refuses an update, if it does. An operator may write the status
/// meanwhile, so a conflict is tried again.
async fn change(
    api: &Api<DynamicObject>,
    object: &DynamicObject,
) -> anyhow::Result<Option<String>> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let mut object = object.clone();
    loop {
        match in_time(api.replace(&object.name_any(), &dry_run, &object)).await? {
            Ok(_) => return Ok(None),
            Err(kube::Error::Api(status)) if status.code == 409 => {
                let there = in_time(api.get(&object.name_any())).await??;
                object.metadata.resource_version = there.resource_version();
            }
            Err(kube::Error::Api(status)) => return Ok(Some(status.message)),
            Err(error) => return Err(error).context("asking the API server"),
        }
    }
}

fn is_as_expected(answer: Option<&str>, expected: Option<&str>) -> bool {
    match (answer, expected) {
        (None, None) => true,
        (Some(answer), Some(expected)) => answer.contains(expected),
        (Some(_), None) | (None, Some(_)) => false,
    }
}

/// The message with which the API server refuses to create `object`, if it does.
async fn refusal(
    api: &Api<DynamicObject>,
    object: &DynamicObject,
) -> anyhow::Result<Option<String>> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    match in_time(api.create(&dry_run, object)).await? {
        Ok(_) => Ok(None),
        Err(kube::Error::Api(status)) => Ok(Some(status.message)),
        Err(error) => Err(error).context("asking the API server"),
    }
}

#[tokio::test]
async fn scaling_obeys_the_same_rules() -> anyhow::Result<()> {
    in_a_namespace("admission-", async |client, namespace| {
        Box::pin(scale_to_five_and_to_none(client, namespace)).await
    })
    .await
}

/// The cluster is paused, so that an operator on this Kubernetes leaves it alone.
async fn scale_to_five_and_to_none(client: Client, namespace: &str) -> anyhow::Result<()> {
    let clusters: Api<Cluster> = Api::namespaced(client, namespace);
    let spec = ClusterSpec { size: 3, paused: true, ..ClusterSpec::default() };
    in_time(clusters.create(&PostParams::default(), &Cluster::new("kv", spec))).await??;

    in_time(scale(&clusters, 5)).await?.context("scaling to 5")?;
    let cluster = in_time(clusters.get("kv")).await??;
    ensure!(cluster.spec.size == 5, "size is {} and not 5", cluster.spec.size);

    match in_time(scale(&clusters, 0)).await? {
        Err(kube::Error::Api(status)) if status.message.contains("size must be 1 to 7") => Ok(()),
        other => bail!("scaling to 0 was answered with {other:?}"),
    }
}

async fn scale(clusters: &Api<Cluster>, size: i32) -> kube::Result<()> {
    let patch = Patch::Merge(json!({ "spec": { "replicas": size } }));
    clusters.patch_scale("kv", &PatchParams::default(), &patch).await.map(drop)
}

/// Every file counts, whatever its folder and its name.
#[tokio::test]
async fn examples_are_accepted() -> anyhow::Result<()> {
    let client = Box::pin(client_with_definition()).await?;
    let (mut accepted, mut paths) = (0, vec![deploy("examples"), deploy("network-policies")]);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        } else {
            let text = fs::read_to_string(&path)?;
            accept_all(&client, &text).await.with_context(|| path.display().to_string())?;
            accepted += 1;
        }
    }
    ensure!(accepted >= 10, "only {accepted} examples were found");
    Ok(())
}

/// Covers each block of YAML that is a whole object.
#[tokio::test]
async fn samples_in_the_manual_are_accepted() -> anyhow::Result<()> {
    let client = Box::pin(client_with_definition()).await?;
    let mut has_restore = false;
    for entry in fs::read_dir(deploy("../docs"))? {
        let path = entry?.path();
        if path.extension().is_none_or(|it| it != "md") {
            continue;
        }
        let page = fs::read_to_string(&path)?;
        let blocks = page.split("```").filter_map(|it| it.strip_prefix("yaml\n"));
        for sample in blocks.filter(|it| it.trim_start().starts_with("apiVersion:")) {
            accept_all(&client, sample).await.with_context(|| path.display().to_string())?;
            has_restore |= sample.contains("backupClusterName");
        }
    }
    ensure!(has_restore, "no sample has a restore");
    Ok(())
}

#[tokio::test]
async fn kustomizations_are_accepted() -> anyhow::Result<()> {
    let client = Box::pin(client_with_definition()).await?;
    for folder in ["crds", "operator", "namespaced", "local"] {
        let manifests = render(folder).await?;
        accept_all(&client, &manifests).await.with_context(|| format!("deploy/{folder}"))?;
    }
    Ok(())
}

/// kubectl reads names and columns from the API server, not from the files.
#[tokio::test]
async fn kubectl_knows_the_short_names_and_shows_the_columns() -> anyhow::Result<()> {
    in_a_namespace("columns-", async |client, namespace| Box::pin(columns(client, namespace)).await)
        .await
}

async fn columns(client: Client, namespace: &str) -> anyhow::Result<()> {
    let clusters: Api<Cluster> = Api::namespaced(client.clone(), namespace);
    let spec = ClusterSpec { size: 3, paused: true, ..ClusterSpec::default() };
    in_time(clusters.create(&PostParams::default(), &Cluster::new("kv", spec))).await??;
    let backup = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup",
                        "metadata": {"name": "now"}, "spec": {"clusterName": "kv"}});
    let backups: Api<api::resources::Backup> = Api::namespaced(client, namespace);
    in_time(backups.create(&PostParams::default(), &serde_json::from_value(backup)?)).await??;
    for (short, output, columns) in [
        ("etcd", "", "NAME PHASE READY VERSION BACKUP RESTORABLE PROVEN RESTORE AGE"),
        ("etcd", "wide", "NAME PHASE READY VERSION BACKUP RESTORABLE PROVEN RESTORE MESSAGE AGE"),
        ("etcdbackup", "", "NAME CLUSTER PHASE REVISION SIZE TAKEN AGE"),
        ("etcdbackups", "", "NAME CLUSTER PHASE REVISION SIZE TAKEN AGE"),
        ("etcdbackup", "wide", "NAME CLUSTER PHASE REVISION SIZE TAKEN KEPT MESSAGE AGE"),
    ] {
        let output = format!("--output={output}");
        let table = kubectl(&["--namespace", namespace, "get", short, &output]).await?;
        let header = table.lines().next().unwrap_or_default();
        let words: Vec<&str> = header.split_whitespace().collect();
        ensure!(words.join(" ") == columns, "get {short}: {table}");
        ensure!(table.lines().count() == 2, "get {short}: {table}");
    }
    Ok(())
}

/// The operator's applies rely on this (`expect_version` in `operator/src/k8s/owner.rs`): a resource version in an
/// apply is ignored if the object does not exist, and has to match if it does.
#[tokio::test]
async fn an_apply_with_a_resource_version_of_no_object_creates_and_never_updates()
-> anyhow::Result<()> {
    use k8s_openapi::api::core::v1::ConfigMap;
    let client = Box::pin(client_with_definition()).await?;
    let maps: Api<ConfigMap> = Api::namespaced(client, "default");
    let name = format!("pinned-{}", std::process::id());
    let map = |version: &str, value: &str| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"key": value},
               "metadata": {"name": name, "resourceVersion": version}})
    };
    let params = PatchParams::apply(MANAGER).force();
    let made = in_time(maps.patch(&name, &params, &Patch::Apply(map("1", "first")))).await?;
    let again = in_time(maps.patch(&name, &params, &Patch::Apply(map("1", "second")))).await?;
    let now = in_time(maps.get(&name)).await?;
    in_time(maps.delete(&name, &DeleteParams::default())).await??;
    made.context("creating it")?;
    let is_conflict = matches!(&again, Err(kube::Error::Api(status)) if status.is_conflict());
    ensure!(is_conflict, "applying over it was answered with {again:?}");
    let value = now?.data.and_then(|data| data.get("key").cloned());
    ensure!(value.as_deref() == Some("first"), "it holds {value:?}");
    Ok(())
}

/// Has the API server check every document of `manifests`, also for unknown fields. Namespaced objects are
/// checked in `default`, since the operator's namespace need not exist.
async fn accept_all(client: &Client, manifests: &str) -> anyhow::Result<()> {
    for manifest in documents(manifests)? {
        let object: DynamicObject = serde_json::from_value(manifest)?;
        let types = object.types.clone().context("a document has no kind")?;
        // The local Kubernetes has no cert-manager.
        if types.api_version == "cert-manager.io/v1" {
            continue;
        }
        let name = object.name_any();
        accept(client, &types, object).await.with_context(|| format!("{} {name}", types.kind))?;
    }
    Ok(())
}

async fn accept(
    client: &Client,
    types: &TypeMeta,
    mut object: DynamicObject,
) -> anyhow::Result<()> {
    let gvk = GroupVersionKind::try_from(types)?;
    let (resource, capabilities) = in_time(discovery::pinned_kind(client, &gvk)).await??;
    let api: Api<DynamicObject> = match capabilities.scope {
        Scope::Cluster => Api::all_with(client.clone(), &resource),
        Scope::Namespaced => Api::namespaced_with(client.clone(), "default", &resource),
    };
    object.metadata.namespace =
        (capabilities.scope == Scope::Namespaced).then(|| "default".to_owned());
    // An object for `kubectl create` may have only `generateName`, and an apply needs a name.
    if let Some(beginning) = object.metadata.generate_name.take() {
        object.metadata.name = Some(format!("{beginning}1"));
    }
    let params = PatchParams::apply(MANAGER).force().dry_run().validation_strict();
    in_time(api.patch(&object.name_any(), &params, &Patch::Apply(&object))).await??;
    Ok(())
}

/// A client for the Kubernetes that `KUBECONFIG` names, with the definitions installed. Without that variable
/// the client would use `~/.kube/config`, which may name a user's own cluster.
async fn client_with_definition() -> anyhow::Result<Client> {
    env::var_os("KUBECONFIG").context(
        "KUBECONFIG is not set: run this inside the local Kubernetes with `cargo xtask kube exec`",
    )?;
    let client = Client::try_default().await.context("connecting to Kubernetes")?;
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    for definition in [
        api::resources::crd::cluster(),
        api::resources::crd::backup(),
        api::resources::crd::etcd_restore(),
    ] {
        let name = definition.name_any();
        let params = PatchParams::apply(MANAGER).force();
        in_time(definitions.patch(&name, &params, &Patch::Apply(&definition))).await??;
        in_time(await_condition(definitions.clone(), &name, is_crd_established())).await??;
    }
    Ok(client)
}

/// Runs a test in a new namespace whose name begins with `prefix`.
async fn in_a_namespace(
    prefix: &str,
    test: impl AsyncFnOnce(Client, &str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let client = Box::pin(client_with_definition()).await?;
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let mut namespace = Namespace::default();
    namespace.meta_mut().generate_name = Some(prefix.to_owned());
    let made = in_time(namespaces.create(&PostParams::default(), &namespace)).await??.name_any();
    let outcome = Box::pin(test(client, &made)).await;
    in_time(namespaces.delete(&made, &DeleteParams::default())).await??;
    outcome
}

/// Renders a kustomization below `deploy/`.
async fn render(folder: &str) -> anyhow::Result<String> {
    let folder = deploy(folder);
    kubectl(&["kustomize", folder.to_str().context("the checkout's path is not text")?]).await
}

async fn kubectl(args: &[&str]) -> anyhow::Result<String> {
    let mut kubectl = tokio::process::Command::new("kubectl");
    kubectl.args(args).stdin(Stdio::null()).kill_on_drop(true);
    let output = in_time(kubectl.output()).await?.context("running kubectl")?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "kubectl {args:?}: {stderr}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a line of the manual, or of a message, in `namespace`.
async fn run_line(namespace: &str, line: &str) -> anyhow::Result<String> {
    let line = line.replace("--context old ", "").replace("-n shop ", "");
    let script = line.replace("kubectl ", &format!("kubectl -n {namespace} "));
    Ok(tests::command::run(tests::command::command("sh").args(["-ec", &script]), LIMIT).await?)
}

/// The Cluster of an example, named `kv`. It is paused, so that an operator on this Kubernetes leaves it alone.
fn paused_example(file: &str) -> anyhow::Result<Value> {
    let objects = documents(&fs::read_to_string(deploy("examples").join(file))?)?;
    let mut cluster =
        objects.into_iter().find(|it| it["kind"] == "Cluster").context("no Cluster")?;
    cluster["metadata"]["name"] = json!("kv");
    cluster["spec"]["paused"] = json!(true);
    Ok(cluster)
}

async fn apply(namespace: &str, flags: &str, object: &Value) -> anyhow::Result<String> {
    run_line(namespace, &format!("kubectl apply {flags} -f - <<'END'\n{object}\nEND")).await
}

fn documents(manifests: &str) -> anyhow::Result<Vec<Value>> {
    Ok(serde_saphyr::from_multiple(manifests)?)
}

fn deploy(folder: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(folder)
}

async fn in_time<T>(future: impl Future<Output = T>) -> anyhow::Result<T> {
    let outcome = tokio::time::timeout(LIMIT, future).await;
    outcome.with_context(|| format!("no answer from Kubernetes: {DEADLINE} after {LIMIT:?}"))
}
