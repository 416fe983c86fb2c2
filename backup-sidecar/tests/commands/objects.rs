//! Kubernetes objects: their names, and values that cannot be decoded. The scenarios in `api_server` use a real API
//! server.

use serde_json::{Value, json};
use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run};

const V: Version = Version::V3_6;
/// As a real API server has stored it: `db` in the namespace `shop`.
pub const SECRET: &[u8] = include_bytes!("../../../tests/fuzz/seeds/object/secret");
/// The same, while it waits for a finalizer.
const DELETING: &[u8] = include_bytes!("../../../tests/fuzz/seeds/object/secret-being-deleted");
/// `widgets.example.com`, with the short name `wd`.
const DEFINITION: &[u8] = include_bytes!("../../../tests/fuzz/seeds/object/definition");
const DEFINITION_KEY: &str =
    "/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
/// A Secret that has only a field 99.
const FROM_THE_FUTURE: &[u8] = b"k8s\0\x0a\x0c\x0a\x02v1\x12\x06Secret\x12\x03\x98\x06\x01";

pub struct Scene {
    cluster: Cluster,
    pub archive: Archive,
}

impl Scene {
    /// The first key has revision 2.
    pub async fn with(keys: &[(&str, &[u8])]) -> Self {
        let scene = Self { cluster: Cluster::start(V, 1).await, archive: Archive::in_a_folder() };
        scene.change(keys).await;
        scene
    }

    /// Takes a backup afterwards. An empty value deletes the key.
    async fn change(&self, keys: &[(&str, &[u8])]) {
        let client = self.cluster.client(0).await;
        for (key, value) in keys {
            if value.is_empty() {
                client.delete(key.as_bytes()).await.unwrap();
            } else {
                client.put(key.as_bytes(), value).await.unwrap();
            }
        }
        self.archive.take(&self.cluster, &[]).await;
    }

    pub async fn run(&self, line: &str) -> Run {
        let mut command = self.archive.command(&line.split(' ').collect::<Vec<_>>());
        command.env("ETCDCTL_ENDPOINTS", &self.cluster.members[0].place.client_url);
        Run::of(command.spawn().unwrap()).await
    }

    pub async fn ok(&self, line: &str) -> Run {
        let run = self.run(line).await;
        assert_eq!(run.code, Some(0), "{line}: {run:?}");
        run
    }

    async fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(line).await.stdout).unwrap()
    }
}

fn widget(color: &str) -> Vec<u8> {
    let metadata = json!({"name": "a", "ownerReferences": [{"uid": "1"}]});
    let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "color": color});
    widget.to_string().into()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_cannot_be_decoded_is_named_and_fails_the_command() {
    let scene = Scene::with(&[
        ("/registry/secrets/shop/db", SECRET),
        ("/registry/secrets/shop/later", FROM_THE_FUTURE),
        ("/registry/secrets/shop/locked", b"k8s:enc:kms:v2:vault:\xff"),
        ("/fig", b"ripe"),
    ])
    .await;
    let secret = scene.json("get /registry/secrets/shop/db -o json").await;
    assert_eq!(secret["data"]["password"], "cXVpbmNl");
    assert_eq!(secret["metadata"]["resourceVersion"], "2");

    for (line, words) in [
        ("get secret/locked -n shop", "encrypted at rest"),
        ("get /fig -o yaml", "not a Kubernetes object"),
        ("get secret/later -n shop --for-apply", "unknown field 99 in ."),
        ("get secret/later -n shop -o json", "unknown field 99 in ."),
        ("get secret/d -n shop", "found no secret/d at revision 5"),
        ("get secret/db secret/d -n shop", "found no secret/d at revision 5"),
        ("get secret/db", "pass --object-namespace NAMESPACE"),
    ] {
        let run = scene.run(line).await;
        assert!(run.fails(1).contains(words) && run.stdout.is_empty(), "{line}: {run:?}");
    }
    let lossy = scene.ok("get secret/later -n shop --for-apply --allow-inexact").await;
    assert!(lossy.stdout.starts_with("# unknown field 99 in .: 1\n"), "{lossy:?}");
    assert!(lossy.stderr.contains("unknown field 99"), "{lossy:?}");

    let all = scene.run("get -n shop -o json --allow-inexact").await;
    assert!(
        all.fails(1).contains("lacks 1 object") && all.stderr.contains("shop/locked"),
        "{all:?}"
    );
    let list: Value = serde_json::from_str(&all.stdout).unwrap();
    assert_eq!(list["items"].as_array().unwrap().len(), 2);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_wrong_name_is_a_usage_error_and_a_wrong_prefix_a_warning() {
    let scene = Scene::with(&[("/registry/secrets/shop/db", SECRET)]).await;
    for (line, words) in [
        ("keys secrets", "pass --object-namespace NAMESPACE"),
        ("keys secret db -n shop", r#"unknown resource type "db""#),
        ("keys /registry", "pass --prefix"),
        ("keys -A", "needs a type"),
        ("keys secrets -A -n shop", "either --object-namespace or -A"),
        ("history -n shop --prefix /registry", "either keys or Kubernetes objects"),
        ("put-back /registry/secrets/shop/db -n shop --at 2", "invalid object name"),
        ("get", "specify one key"),
        ("get secrets -n shop --json", "pass -o json"),
        ("get secret/db -n shop --json -o yaml", "pass -o json"),
    ] {
        assert!(scene.run(line).await.fails(2).contains(words), "{line}");
    }
    for command in ["keys", "get", "history", "diff --from 2", "put-back --at 2"] {
        let run = scene.ok(&format!("{command} secrets -n shop --etcd-prefix /other")).await;
        assert!(run.stderr.contains("(looked for /other/secrets/shop/)"), "{command}: {run:?}");
        let run = scene.ok(&format!("{command} secrets -n shop")).await;
        assert!(!run.stderr.contains("warning"), "{command}: {run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_key_that_looks_like_a_name_is_still_a_key() {
    let scene = Scene::with(&[
        ("secret/db", b"fig"),
        ("node/n1", b"plum"),
        ("/registry/minions/n1", &widget("red")),
        ("/registry/minions/n2", &widget("blue")),
    ])
    .await;
    assert_eq!(scene.ok("get secret/db").await.stdout, "fig");
    assert_eq!(scene.ok("get node/n1").await.stdout, "plum");
    assert!(scene.ok("get node/n2").await.stdout.contains("color: blue"));
    assert_eq!(scene.json("history node/n2 --json").await[0]["key"], "/registry/minions/n2");
    assert!(scene.run("get nodes/n3").await.fails(1).contains("no key or object nodes/n3"));
    assert!(scene.run("get pv").await.fails(1).contains("no key or object pv"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_namespace_is_put_back_without_its_neighbours() {
    let keys = [
        "/registry/example.com/widgets/shop/a",
        "/registry/namespaces/shop",
        "/registry/secrets/shop/db",
        "/registry/example.com/shop/cluster-scoped",
        "/registry/secrets/shop-2/db",
    ];
    let scene = Scene::with(&keys.map(|key| (key, SECRET))).await;
    scene.change(&keys.map(|key| (key, &b""[..]))).await;
    scene
        .change(&[("/registry/pods/shop/new", SECRET), ("/registry/pods/other/new", SECRET)])
        .await;

    let preview = scene.json("put-back -n shop --at 6 --json").await;
    let token = preview["preview"].as_str().unwrap();
    scene.ok(&format!("put-back -n shop --at 6 --yes --preview {token}")).await;
    let now = scene.cluster.client(0).await.get_prefix(b"/").await.unwrap();
    let now: Vec<_> = now.iter().map(|it| str::from_utf8(&it.key).unwrap()).collect();
    assert_eq!(now, [keys[0], keys[1], "/registry/pods/other/new", keys[2]]);
    assert!(scene.run("put-back secret/d -n shop --at 6").await.fails(1).contains("no secret/d"));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn put_back_warns_of_an_object_that_was_already_being_deleted() {
    let key = "/registry/secrets/shop/db";
    let scene = Scene::with(&[(key, SECRET), (key, DELETING), (key, b"")]).await;
    for (revision, warns) in [(3, true), (2, false)] {
        let run =
            scene.ok(&format!("put-back secret/db -n shop --at {revision} --settle=false")).await;
        assert_eq!(run.stderr.contains("has a deletionTimestamp"), warns, "{run:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn custom_resources_are_found_after_their_definition_is_deleted() {
    let key = "/registry/example.com/widgets/shop/a";
    let scene = Scene::with(&[(DEFINITION_KEY, DEFINITION), (key, &widget("red"))]).await;
    scene.change(&[(key, b""), (DEFINITION_KEY, b"")]).await;
    assert_eq!(scene.json("history wd/a -n shop --json").await[1]["change"], "deleted");
    let manifest = scene.ok("get Widget/a -n shop --at 3 --for-apply").await;
    assert!(manifest.stderr.contains("ownerReferences are left out"), "{manifest:?}");

    scene.cluster.etcdctl("put /fig ripe");
    scene.cluster.etcdctl("compact 6 --physical");
    scene.change(&[]).await;
    assert!(scene.run("history wd -n shop").await.fails(2).contains("PLURAL.GROUP"));
    // etcd had compacted revision 6 before the last backup.
    assert!(
        scene.run("history widgets.example.com -A").await.fails(1).ends_with("--allow-inexact")
    );
    for line in [
        "history widgets.example.com -A --allow-inexact",
        "history wd -A --from 3 --allow-inexact",
        "diff wd -A --from 3",
    ] {
        assert!(scene.ok(line).await.stdout.contains(&format!("deleted  {key}")), "{line}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_patch_shows_what_changed_inside_each_value() {
    let locked = |data: &str| format!("k8s:enc:aescbc:v1:one:{data}").into_bytes();
    let scene = Scene::with(&[
        ("/widget", &widget("red")),
        ("/same", b"fig"),
        ("/locked", &locked("a")),
        ("/gone", b"plum\x1b"),
    ])
    .await;
    let later = [
        ("/widget", &widget("blue")[..]),
        ("/same", b"fig"),
        ("/locked", &locked("b")),
        ("/gone", b""),
    ];
    scene.change(&later).await;
    let expected = r#"REVISION  CHANGE   KEY
6         changed  /widget
@@ -1,5 +1,5 @@
 apiVersion: example.com/v1
-color: red
+color: blue
 kind: Widget
 metadata:
   name: a

7         changed  /same
# the value is the same

8         changed  /locked
# the bytes differ, but the value is encrypted at rest by the API server (provider "aescbc")

9         deleted  /gone
@@ -1 +0,0 @@
-plum\x1b

"#;
    assert_eq!(scene.ok("diff --from 5 --patch").await.stdout, expected);
    let patch = &scene.json("diff --from 5 --patch --json").await[0]["patch"];
    assert!(patch.as_str().unwrap().contains("+color: blue"), "{patch}");
    assert_eq!(scene.json("diff --from 5 --json").await[0].get("patch"), None);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_namespace_may_be_below_several_prefixes() {
    let keys = ["/kubernetes.io/secrets/shop/db", "/openshift.io/routes/shop/web"];
    let gone = "/earlier/secrets/shop/db";
    let scene = Scene::with(&[
        (gone, SECRET),
        (gone, b""),
        ("/app/carts/shop/17", b"no object"),
        (keys[0], SECRET),
        (keys[1], &widget("red")),
    ])
    .await;
    scene.change(&keys.map(|key| (key, &b""[..]))).await;
    let one = "-n shop --at 6 --etcd-prefix /kubernetes.io";
    let both = format!("{one} --etcd-prefix /openshift.io --etcd-prefix kubernetes.io/");
    for command in ["keys", "get", "diff", "put-back --settle=false"] {
        let refused = scene.run(&format!("{command} {one}")).await;
        assert!(refused.fails(1).contains("pass --etcd-prefix"), "{command}: {refused:?}");
        let run = scene.ok(&format!("{command} {one} --strict=false")).await;
        assert!(run.stderr.contains("also has objects below /openshift.io;"), "{command}: {run:?}");
        let run = scene.ok(&format!("{command} {both}")).await;
        assert!(!run.stderr.contains("also has objects"), "{command}: {run:?}");
    }
    let run = scene.ok("keys -n shop --at 6 --strict=false").await;
    assert!(run.stderr.contains("below /kubernetes.io, /openshift.io;"), "{run:?}");
    assert_eq!(
        scene.json(&format!("get {both} -o json")).await["items"].as_array().unwrap().len(),
        2
    );
    assert_eq!(scene.json(&format!("get secret/db {both} -o json")).await["kind"], "Secret");
    let run = scene.run(&format!("get secret/d {both}")).await;
    assert!(run.fails(1).contains("shop/d and /openshift.io/secrets/shop/d)"), "{run:?}");

    scene.ok(&format!("put-back {both} --settle=false --yes")).await;
    let client = scene.cluster.client(0).await;
    for key in keys {
        assert_eq!(client.get_prefix(key.as_bytes()).await.unwrap().len(), 1, "{key}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn manifests_come_in_an_order_and_form_that_kubernetes_keeps() {
    let object = |kind: &str, name: &str| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "shop"}});
    let token = |name: &str, account: &str| {
        let mut secret = object("Secret", name);
        secret["type"] = "kubernetes.io/service-account-token".into();
        secret["data"] =
            json!({"token": "b2xk", "ca.crt": "Y2E=", "namespace": "c2hvcA==", "own": "eA=="});
        secret["metadata"]["annotations"] = json!({
            "kubernetes.io/service-account.name": account, "kubernetes.io/service-account.uid": "1",
        });
        secret
    };
    let mut large = object("ConfigMap", "large");
    large["data"] = json!({"text": "x".repeat(300_000)});
    let in_order = [
        object("ServiceAccount", "ci"),
        token("z-token", "ci"),
        object("ServiceAccount", "ci-2"),
        token("orphan", "gone"),
        object("Secret", "db"),
        large,
        object("Pod", "web"),
        object("Endpoints", "api"),
        object("ResourceQuota", "limit"),
    ];
    let name = |object: &Value| object["metadata"]["name"].as_str().unwrap().to_owned();
    let stored = in_order.each_ref().map(|it| {
        let plural = it["kind"].as_str().unwrap().to_lowercase();
        (format!("/registry/{plural}s/shop/{}", name(it)), it.to_string())
    });
    let scene =
        Scene::with(&stored.each_ref().map(|(key, value)| (&**key, value.as_bytes()))).await;

    let run = scene.ok("get -n shop --for-apply -o json").await;
    let list: Value = serde_json::from_str(&run.stdout).unwrap();
    let items = list["items"].as_array().unwrap();
    assert_eq!(items.iter().map(name).collect::<Vec<_>>(), in_order.each_ref().map(name));
    assert_eq!(items[1]["data"], json!({"own": "eA=="}));
    assert_eq!(
        items[1]["metadata"]["annotations"],
        json!({"kubernetes.io/service-account.name": "ci"})
    );
    assert_eq!(items[3], in_order[3]);
    for words in [
        "z-token: the token is left out",
        "orphan: Kubernetes deletes this token Secret",
        "large is too large for a client-side apply; use `kubectl apply --server-side`",
    ] {
        assert!(run.stderr.contains(words), "{}", run.stderr);
    }
    assert_eq!(run.stderr.matches("warning").count(), 3, "{}", run.stderr);
    assert_eq!(scene.json("get secret/z-token -n shop --for-apply -o json").await, in_order[1]);
}
