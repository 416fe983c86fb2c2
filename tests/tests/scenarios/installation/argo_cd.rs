//! The charts under an imitation of Argo CD, which renders them without `lookup`, applies them, and prunes in the
//! foreground.

use anyhow::{Result, ensure};
use api::resources::status::Phase;
use serde_json::{Value, json};
use tests::scenario::{OldEtcd, OldEtcdSetup, Sandbox, TIMEOUT};

use super::argo_health::health;
use super::helm::{Helm, chart, refused};

fn has_sync_option(object: &Value, option: &str) -> bool {
    let options = object.pointer("/metadata/annotations/argocd.argoproj.io~1sync-options");
    options.and_then(Value::as_str).is_some_and(|all| all.split(',').any(|one| one == option))
}

fn identity(object: &Value) -> [Option<&Value>; 2] {
    [object.get("kind"), object.pointer("/metadata/name")]
}

/// Syncs an Application from the objects of one commit to those of the next.
async fn sync(sandbox: &Sandbox, before: &[Value], after: &[Value]) -> Result<()> {
    for object in before {
        let is_wanted = after.iter().any(|other| identity(other) == identity(object));
        if !is_wanted && !has_sync_option(object, "Prune=false") {
            let delete = ["delete", "--cascade=foreground", "--filename=-"];
            sandbox.kubectl(&delete, &object.to_string()).await?;
        }
    }
    for object in after {
        sandbox.kubectl(&["apply", "--filename=-"], &object.to_string()).await?;
    }
    Ok(())
}

/// A PVC stands for the old data.
#[tokio::test]
async fn a_swapped_subchart_waits_beside_the_old_data_and_is_not_pruned() -> Result<()> {
    Sandbox::run("argo", async |sandbox| {
        let helm = Helm::new(sandbox.namespace()).await?;
        let setup = OldEtcdSetup { members: 0, ..OldEtcdSetup::default() };
        let values = json!({"etcd": {"objects": OldEtcd::manifests(sandbox.namespace(), setup)}});
        let original = helm.render(&helm.parent_of_old_etcd("gateway").await?, &values).await?;
        sync(sandbox, &[], &original).await?;
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data-etcd-0"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
        });
        sandbox.kubectl(&["create", "--filename=-"], &claim.to_string()).await?;

        let values = json!({"etcd": {
            "fullnameOverride": "etcd", "clusterName": "kv",
            "auth": {"rbac": {"create": true, "rootPassword": "plum"}},
        }});
        let swapped = helm.render(&helm.parent("gateway").await?, &values).await?;
        sync(sandbox, &original, &swapped).await?;
        let cluster = sandbox.existing_cluster("kv").await?;
        cluster.phase(Phase::Failed).await?;
        let shown = health(&serde_json::to_value(cluster.get().await?)?).await?;
        ensure!(shown.starts_with("Degraded") && shown.contains("StatefulSet etcd"), "{shown}");
        ensure!(cluster.pods().await?.is_empty(), "a member was created");

        sandbox.say("the commit is reverted");
        sync(sandbox, &swapped, &original).await?;
        refused(sandbox.kubectl(&["get", "secret/etcd"], "").await, "not found")?;
        let kept = ["get", "etcd/kv", "secret/kv-root", "pvc/data-etcd-0", "statefulset/etcd"];
        sandbox.kubectl(&kept, "").await?;

        sandbox.say("the user does without the old data");
        sandbox.resolve(&cluster, "start-empty").await?;
        cluster.until("a member is created", TIMEOUT, |status| status.next_member > 0).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn argo_cd_keeps_what_helm_keeps_and_the_production_examples() -> Result<()> {
    let helm = Helm::new("shop").await?;
    let production = include_str!("../../../../deploy/examples/production.yaml");
    let mut kept: Vec<Value> = serde_saphyr::from_multiple(production)?;
    kept.push(serde_saphyr::from_str(include_str!("../../../../deploy/examples/from-git.yaml"))?);
    let root = json!({"auth": {"rbac": {"create": true, "rootPassword": "plum"}}});
    for (name, values) in [("etcd", root), ("etcd-operator", Value::Null)] {
        let mut objects = helm.render(&chart(name)?, &values).await?;
        objects.retain(|it| it.pointer("/metadata/annotations/helm.sh~1resource-policy").is_some());
        ensure!(!objects.is_empty(), "Helm keeps nothing of the chart {name}");
        kept.extend(objects);
    }
    for object in &kept {
        for option in ["Prune=false", "Delete=false"] {
            ensure!(has_sync_option(object, option), "{:?} lacks {option}", identity(object));
        }
    }
    Ok(())
}
