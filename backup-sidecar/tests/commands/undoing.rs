//! `put-back` with Kubernetes objects, in an etcd without an API server. The tests play the garbage collector.

mod deleted;
mod lasting;
mod order;
mod readable;
mod reverted;

use etcd::MemberClient;
use serde_json::{Value, json};
use testbed::{cluster::Cluster, programs::Version};
use tokio::process::Command;

use crate::harness::{Archive, Run, hold::FaultPoints};

const SEEDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds");
const V: Version = Version::V3_6;

/// An object as JSON, which the API server reads for every kind.
#[derive(Clone)]
struct Object {
    key: String,
    json: Value,
}

impl Object {
    /// `path` is the key below the prefix. It is also the UID.
    fn new(api_version: &str, kind: &str, path: &str) -> Self {
        let name = path.rsplit('/').next().unwrap();
        let mut metadata = json!({"name": name, "uid": path});
        if path.contains("/shop/") {
            metadata["namespace"] = "shop".into();
        }
        let json = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata});
        Self { key: format!("/registry/{path}"), json }
    }

    fn with(mut self, field: &str, value: Value) -> Self {
        self.json[field] = value;
        self
    }

    fn with_meta(mut self, field: &str, value: Value) -> Self {
        self.json["metadata"][field] = value;
        self
    }

    fn owned_by(self, Self { json: owner, .. }: &Self) -> Self {
        let reference = json!({
            "apiVersion": owner["apiVersion"],
            "kind": owner["kind"],
            "name": owner["metadata"]["name"],
            "uid": owner["metadata"]["uid"],
            "controller": true,
        });
        self.with_meta("ownerReferences", json!([reference]))
    }

    fn marked(&self) -> Self {
        self.clone().with_meta("deletionTimestamp", "2026-12-29T09:14:07Z".into())
    }

    fn recreated(&self) -> Self {
        self.clone().with_meta("uid", "new".into())
    }
}

fn namespace() -> Object {
    Object::new("v1", "Namespace", "namespaces/shop")
}

/// An object of the core group in the namespace `shop`.
fn core(kind: &str, name: &str) -> Object {
    let path = if kind == "Service" { "services/specs".into() } else { kind.to_lowercase() + "s" };
    Object::new("v1", kind, &format!("{path}/shop/{name}"))
}

fn apps(kind: &str, name: &str) -> Object {
    Object::new("apps/v1", kind, &format!("{}s/shop/{name}", kind.to_lowercase()))
}

fn definition() -> Object {
    let path = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
    let names = json!({"plural": "widgets", "kind": "Widget"});
    let spec = json!({"group": "example.com", "scope": "Namespaced", "names": names});
    Object::new("apiextensions.k8s.io/v1", "CustomResourceDefinition", path).with("spec", spec)
}

fn widget(name: &str) -> Object {
    Object::new("example.com/v1", "Widget", &format!("example.com/widgets/shop/{name}"))
}

struct Shop {
    cluster: Cluster,
    client: MemberClient,
    archive: Archive,
}

impl Shop {
    async fn new(etcd_flags: &[&str]) -> Self {
        let cluster = Cluster::start_with(V, 1, etcd_flags).await;
        Self { client: cluster.client(0).await, cluster, archive: Archive::in_a_folder() }
    }

    /// Returns the last revision.
    async fn put<'a>(&self, objects: impl IntoIterator<Item = &'a Object>) -> i64 {
        let mut revision = 0;
        for Object { key, json } in objects {
            revision = self.client.put(key.as_bytes(), json.to_string().as_bytes()).await.unwrap();
        }
        revision
    }

    async fn delete<'a>(&self, objects: impl IntoIterator<Item = &'a Object>) {
        for object in objects {
            assert!(self.client.delete(object.key.as_bytes()).await.unwrap(), "{}", object.key);
        }
    }

    async fn back_up(&self) -> u64 {
        self.archive.take(&self.cluster, &[]).await.revision
    }

    /// The revision that last wrote the key, if it holds exactly this object.
    async fn written(&self, object: &Object) -> Option<i64> {
        let found = self.client.get(object.key.as_bytes()).await.unwrap()?;
        let is_same = serde_json::from_slice(&found.value).is_ok_and(|it: Value| it == object.json);
        is_same.then_some(found.mod_revision)
    }

    fn command(&self, line: &str) -> Command {
        let words = ["put-back", "--settle-seconds=0"].into_iter().chain(line.split(' '));
        let mut command = self.archive.command(&words.collect::<Vec<_>>());
        command.env("ETCDCTL_ENDPOINTS", &self.cluster.members[0].place.client_url);
        command
    }

    async fn run(&self, line: &str) -> Run {
        Run::of(self.command(line).spawn().unwrap()).await
    }

    /// Runs `meanwhile` when the command first reaches the fault point.
    async fn run_with(&self, line: &str, point: &str, meanwhile: impl AsyncFnOnce()) -> Run {
        let points = FaultPoints::listen().await;
        let child = self.command(line).env(fault::VARIABLE, points.address()).spawn().unwrap();
        let held = points.hold_at(point).await;
        meanwhile().await;
        held.release();
        Run::of(child).await
    }
}

/// Asserts the exit code, and that each text is somewhere in the output.
#[track_caller]
fn says(run: &Run, code: i32, texts: &[&str]) {
    let output = format!("{}{}", run.stdout, run.stderr);
    assert_eq!(run.code, Some(code), "{output}");
    for text in texts {
        assert!(output.contains(text), "no {text:?} in:\n{output}");
    }
}
