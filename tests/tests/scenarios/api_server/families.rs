//! Deleted owners and their dependents come back with `put-back --deleted`, and the garbage collector leaves them alone.

#![allow(clippy::indexing_slicing, reason = "a missing field of JSON reads as null")]

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::scenario::{Poll, TIMEOUT, until};

use super::control_plane::ControlPlane;
use super::live::{Live, Objects, claim, owned_by, secret, widget};

const ENCRYPTION: &str = "
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [{aescbc: {keys: [{name: one, secret: c2l4dGVlbiBieXRlcyAhIQ==}]}}]
";

#[tokio::test]
async fn a_deleted_namespace_comes_back_and_stays() -> Result<()> {
    Box::pin(delete_and_put_back(&["shop"], 1)).await
}

/// Later rounds delete objects that were put back before.
#[tokio::test]
#[ignore = "runs with --all"]
async fn twenty_deletions_of_a_namespace_lose_nothing() -> Result<()> {
    Box::pin(delete_and_put_back(&["blog", "mail", "shop", "wiki"], 5)).await
}

async fn delete_and_put_back(namespaces: &[&str], rounds: u8) -> Result<()> {
    let live = Live::start().await?;
    let mut before = Vec::new();
    for namespace in namespaces {
        before.push(create_families(&live, namespace, 100).await?);
    }
    let expected: Vec<_> = namespaces.iter().copied().zip(&before).collect();
    for _ in 0..rounds {
        live.delete_namespaces(namespaces).await?;
        live.back_up().await?;
        let revision = live.plane.revision().await?;
        let put_back = async |namespace: &&str| {
            live.put_back(&format!("--deleted namespace/{namespace}")).await?.ensure_success()?;
            Box::pin(live.interrupted_watcher_sees(namespace, revision, 100)).await
        };
        try_join_all(namespaces.iter().map(put_back)).await?;
        tokio::try_join!(
            Box::pin(live.ensure_they_stay(&expected)),
            Box::pin(live.every_type_lists())
        )?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_deleted_crd_comes_back_with_its_objects_and_their_dependents() -> Result<()> {
    let live = Live::start().await?;
    let shop = create_families(&live, "shop", 50).await?;
    let blog = create_families(&live, "blog", 50).await?;
    live.kubectl("delete crd widgets.example.com").await?;
    for namespace in ["shop", "blog"] {
        all_are_gone(&live, namespace, &["Secret", "PersistentVolumeClaim"]).await?;
    }
    live.back_up().await?;
    live.put_back("--deleted crd/widgets.example.com").await?.ensure_success()?;
    live.ensure_they_stay(&[("shop", &shop), ("blog", &blog)]).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_deployment_that_was_deleted_in_the_foreground_comes_back_and_gets_new_pods() -> Result<()>
{
    let live = Live::start().await?;
    live.create_namespace("shop").await?;
    live.kubectl("create deployment web -n shop --image=web:1 --replicas=3").await?;
    let old_pods = pods(&live, 3).await?;
    // No pod becomes ready, so the rollout stops after the first pod of the second ReplicaSet.
    live.kubectl("set image deployment/web -n shop web=web:2").await?;
    pods(&live, 4).await?;
    let before = live.objects("shop").await?;
    ensure!(before.keys().filter(|it| it.starts_with("ReplicaSet/")).count() == 2, "{before:?}");

    live.kubectl("delete deployment web -n shop --cascade=foreground").await?;
    all_are_gone(&live, "shop", &["Pod"]).await?;
    live.back_up().await?;
    live.put_back("--deleted deploy/web -n shop").await?.ensure_success()?;
    live.ensure_they_stay(&[("shop", &before)]).await?;
    let new_pods = pods(&live, 4).await?;
    ensure!(!new_pods.iter().any(|it| old_pods.contains(it)), "old pods were put back");
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_family_that_needs_several_transactions_comes_back() -> Result<()> {
    let live = Live::start().await?;
    live.create_namespace("shop").await?;
    let owner = live.create(widget("shop", "big")).await?;
    let secrets = (1..300).map(|it| owned_by(&owner, secret("shop", &format!("big-{it:03}"))));
    live.create_all(secrets.collect()).await?;
    live.mark_ready(&[owner]).await?;
    let before = live.objects("shop").await?;

    live.kubectl("delete widget big -n shop").await?;
    all_are_gone(&live, "shop", &["Secret"]).await?;
    live.back_up().await?;
    live.put_back("--deleted widget/big -n shop").await?.ensure_success()?;
    live.ensure_they_stay(&[("shop", &before)]).await
}

/// The garbage collector remembers deleted owners. If it sees a grandchild before the child, it checks the child against
/// that memory and deletes it, even though all three were written in one transaction.
#[tokio::test]
#[ignore = "runs with --all"]
async fn families_of_three_generations_come_back() -> Result<()> {
    let live = Live::start().await?;
    live.create_namespace("shop").await?;
    let names = (0..100).map(|number| format!("w-{number:03}"));
    let owners = live.create_all(names.map(|name| widget("shop", &name)).collect()).await?;
    let children = owners.iter().map(|it| owned_by(it, widget("shop", &format!("{}-a", name(it)))));
    let children = live.create_all(children.collect()).await?;
    let secrets = children.iter().map(|it| owned_by(it, secret("shop", name(it))));
    live.create_all(secrets.collect()).await?;
    live.mark_ready(&[children, owners].concat()).await?;
    let before = live.objects("shop").await?;

    live.delete_namespaces(&["shop"]).await?;
    live.back_up().await?;
    live.put_back("--deleted namespace/shop").await?.ensure_success()?;
    live.ensure_they_stay(&[("shop", &before)]).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn secrets_that_are_encrypted_at_rest_come_back_with_and_without_the_key() -> Result<()> {
    let plane = ControlPlane::start().await?;
    let file = plane.write("encryption.yaml", ENCRYPTION)?;
    let flag = format!("--encryption-provider-config={}", file.display());
    let live = Box::pin(Live::start_with(plane, &[&flag])).await?;
    let shop = create_families(&live, "shop", 50).await?;
    let blog = create_families(&live, "blog", 50).await?;
    live.create(secret("default", "uses-the-key")).await?;

    live.delete_namespaces(&["shop", "blog"]).await?;
    live.back_up().await?;
    let with_key = format!("--deleted namespace/shop --encryption-config {}", file.display());
    live.put_back(&with_key).await?.ensure_success()?;
    let without_key = live.put_back("--deleted namespace/blog").await?;
    without_key.ensure_success()?;
    ensure!(without_key.stderr.contains("--encryption-config"), "{}", without_key.stderr);
    live.ensure_they_stay(&[("shop", &shop), ("blog", &blog)]).await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_controller_finds_its_old_secrets_or_the_replacements_are_reported() -> Result<()> {
    let live = Live::start().await?;
    live.create_namespace("shop").await?;
    let small = (0..60).map(|number| (format!("small-{number:02}"), 1));
    let widgets = small.chain([("big".to_owned(), 200)]).map(|(name, secrets)| {
        let mut widget = widget("shop", &name);
        widget["spec"]["size"] = json!(secrets);
        widget
    });
    let widgets = live.create_all(widgets.collect()).await?;
    generate_secrets(&live).await?;
    live.mark_ready(&widgets).await?;
    let before = live.objects("shop").await?;

    live.delete_namespaces(&["shop"]).await?;
    live.back_up().await?;
    // A list can lack Secrets that were just written. Creating those fails, and a controller then tries again.
    let reconcile = async || generate_secrets(&live).await.map(Poll::Ready);
    let between = async || until("the controller has its Secrets", TIMEOUT, &reconcile).await;
    let done = Box::pin(live.plane.put_back("--deleted namespace/shop", between)).await?;
    let now = live.objects("shop").await?;
    let replaced: Vec<_> = before.keys().filter(|it| before.get(*it) != now.get(*it)).collect();
    // Only the family that is too large for one transaction gives the controller a chance.
    ensure!(!replaced.is_empty(), "the controller never found a Secret missing");
    ensure!(done.code == Some(1), "{replaced:?} were replaced, but: {}", done.stderr);
    let mut report: Value = serde_json::from_str(&done.stdout)?;
    report["changes"].take();
    let report = report.to_string();
    for object in replaced {
        let name = object.strip_prefix("Secret/").filter(|name| name.starts_with("big-"));
        let name = name.with_context(|| format!("{object} was replaced"))?;
        ensure!(report.contains(name), "{object} was replaced, but is not in {report}");
    }
    Ok(())
}

/// One pass of a controller that gives each widget as many Secrets as its size says.
async fn generate_secrets(live: &Live) -> Result<()> {
    let widgets = live.list("example.com/v1", "Widget", "shop").await?;
    let secrets = live.list("v1", "Secret", "shop").await?;
    let present: Vec<_> = secrets.iter().map(ResourceExt::name_any).collect();
    let mut missing = Vec::new();
    for widget in widgets {
        let widget = serde_json::to_value(widget)?;
        let size = widget["spec"]["size"].as_u64().context("no size")?;
        let names = (0..size).map(|number| format!("{}-{number:03}", name(&widget)));
        let absent = names.filter(|it| !present.contains(it));
        missing.extend(absent.map(|it| owned_by(&widget, secret("shop", &it))));
    }
    live.create_all(missing).await.map(drop)
}

/// Creates a namespace with widgets that each own a Secret and a claim, and returns its objects.
async fn create_families(live: &Live, namespace: &str, count: u16) -> Result<Objects> {
    live.create_namespace(namespace).await?;
    let pull_secrets = json!({"imagePullSecrets": [{"name": "registry"}]});
    live.kubectl(&format!("patch serviceaccount default -n {namespace} -p {pull_secrets}")).await?;
    let widgets = (0..count).map(|number| widget(namespace, &format!("w-{number:03}")));
    let widgets = live.create_all(widgets.collect()).await?;
    let dependents = widgets.iter().flat_map(|owner| {
        [secret, claim].map(|make| owned_by(owner, make(namespace, name(owner))))
    });
    live.create_all(dependents.collect()).await?;
    live.mark_ready(&widgets).await?;
    live.plane.say("the families are created");
    live.objects(namespace).await
}

async fn all_are_gone(live: &Live, namespace: &str, kinds: &[&str]) -> Result<()> {
    for kind in kinds {
        until("the dependents are deleted", TIMEOUT, async || {
            let left = live.list("v1", kind, namespace).await?.len();
            Ok(Poll::ready_if(left == 0, || format!("{left} of kind {kind}")))
        })
        .await?;
    }
    Ok(())
}

/// Waits for this number of pods, and returns their UIDs.
async fn pods(live: &Live, count: usize) -> Result<Vec<String>> {
    until("the pods exist", TIMEOUT, async || {
        let pods = live.list("v1", "Pod", "shop").await?;
        let uids: Vec<_> = pods.iter().filter_map(ResourceExt::uid).collect();
        Ok(if uids.len() == count { Poll::Ready(uids) } else { Poll::Pending(format!("{uids:?}")) })
    })
    .await
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}
