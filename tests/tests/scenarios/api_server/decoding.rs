//! What `get` decodes from a backup is what the API server returns, for every kind that it stores.

#![allow(clippy::indexing_slicing, reason = "a missing field of JSON reads as null")]

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use kube::api::{ListParams, Request, VersionMatch};
use kube_objects::{Names, Namespaces};
use serde_json::{Value, json};
use tests::localkube::LocalKube;
use tests::localkube::programs::Kubernetes;
use tests::scenario::{Poll, TIMEOUT, request, until};

use super::control_plane::{ApiServer, ControlPlane};

/// For one release after a kind has become stable, it is still stored in a beta version, which is not served by default.
const BETA: &str = "--runtime-config=admissionregistration.k8s.io/v1beta1=true,resource.k8s.io/v1beta1=true,\
                    resource.k8s.io/v1beta2=true,storage.k8s.io/v1beta1=true";
/// The oldest Kubernetes has no such kind, and refuses a version that it does not know.
const NO_BETA: &str = "--runtime-config=api/ga=true";
/// The group of the sample that is encrypted, and of a CRD without objects.
const NOT_COMPARED: &str = "example.net/";
const ENCRYPTION: &str = "
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [vaults.example.net]
    providers: [{aescbc: {keys: [{name: one, secret: c2l4dGVlbiBieXRlcyAhIQ==}]}}]
";

/// A resource type that the API server stores.
struct Stored {
    api_version: String,
    kind: String,
    plural: String,
    /// The singular and the short names.
    aliases: Vec<String>,
    is_namespaced: bool,
}

#[tokio::test]
async fn every_stored_kind_is_decoded_as_the_api_server_returns_it_and_can_be_applied_again()
-> Result<()> {
    let plane = ControlPlane::start().await?;
    let file = plane.write("encryption.yaml", ENCRYPTION)?;
    let encryption = format!("--encryption-provider-config={}", file.display());
    let is_oldest = LocalKube::attach()?.version()? == Kubernetes::Oldest;
    let served = if is_oldest { NO_BETA } else { BETA };
    let flags = [[served, &encryption], [served, "--etcd-prefix=/second/plane"]];
    let (first, second) = tokio::try_join!(
        plane.api_server_with("first", &flags[0]),
        plane.api_server_with("second", &flags[1])
    )?;
    let samples = create_samples(&first).await?;
    plane.backup().await?;
    let revision =
        plane.sidecar_json(&["show", "latest", "--json"]).await?["manifest"]["revision"].clone();
    plane.say("the samples are in a backup");

    let all = stored_types(&first).await?;
    let fewest = if is_oldest { 50 } else { 56 };
    ensure!(all.len() >= fewest, "only {} types were discovered", all.len());
    let mut failures = Vec::new();
    for stored in all.iter().filter(|it| !it.api_version.starts_with(NOT_COMPARED)) {
        let compared = compare(&plane, &first, stored, &revision.to_string()).await;
        failures.extend(compared.err().map(|error| format!("{}: {error:#}", stored.plural)));
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    let refusal = plane.sidecar(&["get", "vault/gold", "-A"]).await.err().context("no error")?;
    ensure!(format!("{refusal:#}").contains("encrypted at rest"), "{refusal:#}");
    plane.say("all kinds are equal");

    // Through YAML and kubectl into an empty API server, and out again.
    let cluster_scoped = samples.iter().filter(|it| {
        it["metadata"]["namespace"].is_null() && it["kind"] != "Vault" && it["kind"] != "Namespace"
    });
    let names: Vec<_> = cluster_scoped
        .map(|it| format!("{}/{}", text(&it["kind"]), text(&it["metadata"]["name"])))
        .collect();
    for arguments in [names.iter().map(String::as_str).collect(), Vec::new()] {
        // Both API servers have this namespace, below their own prefixes.
        let get = [&["get", "-n=shop", "--for-apply", "--strict=false"], &arguments[..]].concat();
        second.kubectl(&["create", "--filename=-"], &plane.sidecar(&get).await?).await?;
        plane.backup().await?;
        let before = plane.sidecar_json(&[&get[..], &["-o=json"]].concat()).await?;
        let after = [&get[..], &["-o=json", "--etcd-prefix=/second/plane"]].concat();
        ensure_same(&before, &plane.sidecar_json(&after).await?)?;
        established(&second).await?;
    }
    Ok(())
}

/// Creates the objects of `kinds.yaml`, and returns those whose kind is served.
pub(super) async fn create_samples(server: &ApiServer) -> Result<Vec<Value>> {
    let all: Vec<Value> = serde_saphyr::from_str(include_str!("kinds.yaml"))?;
    let types = stored_types(server).await?;
    let (custom, mut built_in): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|it| text(&it["apiVersion"]).starts_with("example."));
    built_in.retain(|sample| types.iter().any(|it| sample["kind"] == it.kind));
    for items in [&built_in, &custom] {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        server.kubectl(&["create", "--filename=-"], &list.to_string()).await?;
        established(server).await?;
    }
    Ok([built_in, custom].concat())
}

async fn established(server: &ApiServer) -> Result<()> {
    until("the CRDs are served", TIMEOUT, async || {
        let names = server.kubectl(&["api-resources", "--output=name"], "").await?;
        let has_all = names.contains("widgets.example.com") && names.contains("vaults.example.net");
        Ok(Poll::ready_if(has_all, || names.clone()))
    })
    .await
}

/// Each type in its group's preferred version.
async fn stored_types(server: &ApiServer) -> Result<Vec<Stored>> {
    let groups = get(server, "apis").await?;
    let versions = items(&groups["groups"]).map(|it| text(&it["preferredVersion"]["groupVersion"]));
    let mut all = Vec::new();
    for api_version in versions.chain(["v1"]) {
        let listed = get(server, &path(api_version)).await?;
        let is_stored = |it: &&Value| items(&it["verbs"]).any(|verb| verb == "watch");
        all.extend(items(&listed["resources"]).filter(is_stored).map(|it| {
            let aliases = items(&it["shortNames"]).chain([&it["singularName"]]);
            Stored {
                api_version: api_version.to_owned(),
                kind: text(&it["kind"]).to_owned(),
                plural: text(&it["name"]).to_owned(),
                aliases: aliases.map(|alias| text(alias).to_owned()).collect(),
                is_namespaced: it["namespaced"] == true,
            }
        }));
    }
    Ok(all)
}

async fn compare(
    plane: &ControlPlane,
    server: &ApiServer,
    stored: &Stored,
    revision: &str,
) -> Result<()> {
    let Stored { plural, kind, .. } = stored;
    let group = stored.api_version.split_once('/').map_or("", |(group, _)| group);
    let ours = plane.sidecar_json(&["get", &format!("{plural}.{group}"), "-A", "-o=json"]).await?;
    let api_version = ours["items"][0]["apiVersion"].as_str();
    let api_version = api_version.with_context(|| format!("add a {kind} to kinds.yaml"))?;
    let exact = ListParams::default().at(revision).matching(VersionMatch::Exact);
    let list = Request::new(format!("/{}/{plural}", path(api_version))).list(&exact)?;
    let mut theirs: Value = request(server.client.request(list)).await?;
    // The items of a list do not repeat their kind.
    for item in theirs["items"].as_array_mut().context("no items")? {
        (item["apiVersion"], item["kind"]) = (json!(api_version), json!(kind));
    }
    drop_null_times(&mut theirs);
    ensure_same(&theirs, &ours)?;

    if group != "example.com" {
        let names = Names::new("/registry", Namespaces::One("shop".to_owned()))?;
        let keys = names.resolve(plural)?;
        ensure!(keys.start().ends_with(b"/shop/") == stored.is_namespaced, "the scope of {plural}");
        for alias in &stored.aliases {
            ensure!(names.resolve(alias)? == keys, "{alias} is not {plural}");
        }
    }
    Ok(())
}

/// Before 1.34, the API server prints `creationTimestamp: null` in templates. That is not stored.
fn drop_null_times(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, field| !(name == "creationTimestamp" && field.is_null()));
            fields.values_mut().for_each(drop_null_times);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_null_times),
        _ => {}
    }
}

/// Compares the items of two lists.
fn ensure_same(expected: &Value, actual: &Value) -> Result<()> {
    let [expected, actual] = [expected, actual].map(|list| {
        let named = items(&list["items"]).map(|it| {
            let metadata = &it["metadata"];
            (format!("{} {}/{}", it["kind"], metadata["namespace"], metadata["name"]), it)
        });
        named.collect::<BTreeMap<_, _>>()
    });
    ensure!(!expected.is_empty(), "the list is empty");
    ensure!(expected.keys().eq(actual.keys()), "{:?} became {:?}", expected.keys(), actual.keys());
    for ((name, expected), actual) in expected.iter().zip(actual.values()) {
        ensure!(expected == actual, "{name} should be\n{expected}\nbut is\n{actual}");
    }
    Ok(())
}

async fn get(server: &ApiServer, path: &str) -> Result<Value> {
    request(server.client.request(hyper::Request::get(format!("/{path}")).body(Vec::new())?)).await
}

fn path(api_version: &str) -> String {
    if api_version == "v1" { "api/v1".to_owned() } else { format!("apis/{api_version}") }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
