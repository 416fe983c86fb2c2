//! `deploy/deletion-protection.yaml`. The policy stays installed, since it concerns only Clusters that ask for it.

use std::fs;

use anyhow::{Context, Result, ensure};
use api::names::annotations::DELETION_PROTECTION;
use serde_json::json;

use crate::{apply, deploy, in_a_namespace, kubectl, paused_example, run_line};

const REFUSAL: &str = "this Cluster is protected from deletion";
const DRY_RUN: &str = "kubectl delete --dry-run=server etcd/kv";

/// The error of a command that must fail with these words.
fn refused(outcome: Result<String>, words: &str) -> Result<String> {
    let error = outcome.err().with_context(|| format!("no error that says: {words}"))?.to_string();
    ensure!(error.contains(words), "{error}\ndoes not say: {words}");
    Ok(error)
}

async fn create_protected(namespace: &str, example: &str) -> Result<()> {
    let policy = deploy("deletion-protection.yaml").display().to_string();
    kubectl(&["apply", "--server-side", "--force-conflicts", "--filename", &policy]).await?;
    apply(namespace, "", &paused_example(example)?).await?;
    let refusal = async || refused(run_line(namespace, DRY_RUN).await, REFUSAL).ok();
    Box::pin(testbed::until("the policy is in force", refusal)).await;
    Ok(())
}

#[tokio::test]
async fn a_forced_apply_replaces_a_cluster_only_after_the_command_in_the_refusal() -> Result<()> {
    for (example, field) in [("production.yaml", "TLS"), ("from-git.yaml", "storage")] {
        in_a_namespace("forced-", async |_, namespace| {
            Box::pin(force_off(namespace, example, field)).await
        })
        .await?;
    }
    Ok(())
}

async fn force_off(namespace: &str, example: &str, field: &str) -> Result<()> {
    create_protected(namespace, example).await?;
    let defaults = json!({"tls": "Secure", "storage": true});
    let status =
        json!({"status": {"nextMember": 3, "served": true, "records": {"defaults": defaults}}});
    let add_members =
        format!("kubectl patch etcd kv --subresource=status --type=merge -p '{status}'");
    run_line(namespace, &add_members).await?;
    let identity = "kubectl get etcd kv -o jsonpath={.metadata.uid}{.metadata.deletionTimestamp}";
    let original = run_line(namespace, identity).await?;

    // The same commit can drop the annotation.
    let mut changed = paused_example(example)?;
    changed["metadata"] = json!({"name": "kv"});
    changed["spec"][field] = json!({"enabled": false});
    refused(apply(namespace, "", &changed).await, "do not force the change")?;
    let message = refused(apply(namespace, "--force", &changed).await, REFUSAL)?;
    ensure!(run_line(namespace, identity).await? == original, "the Cluster was deleted");

    run_line(namespace, message.rsplit('`').nth(1).context("no command")?).await?;
    apply(namespace, "--force", &changed).await?;
    ensure!(run_line(namespace, identity).await? != original, "forcing did not replace it");
    Ok(())
}

#[tokio::test]
async fn a_protected_cluster_is_deleted_only_with_its_namespace() -> Result<()> {
    let mut deleted = String::new();
    in_a_namespace("protected-", async |_, namespace| {
        namespace.clone_into(&mut deleted);
        create_protected(namespace, "production.yaml").await?;
        let annotate = format!("kubectl annotate --overwrite etcd kv {DELETION_PROTECTION}");
        run_line(namespace, &format!("{annotate}=false; {DRY_RUN}; {annotate}=Yes")).await?;
        let collection =
            format!("--raw /apis/etcd.coreos.com/v1beta1/namespaces/{namespace}/clusters");
        for target in
            ["etcd kv --cascade=foreground", "etcd kv --force --grace-period=0", &collection]
        {
            refused(run_line(namespace, &format!("kubectl delete {target}")).await, REFUSAL)?;
        }
        let bare = json!({"apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
                          "metadata": {"name": "bare"}, "spec": {"size": 1, "paused": true}});
        apply(namespace, "--server-side", &bare).await?;
        run_line(namespace, "kubectl delete etcd bare").await.map(drop)
    })
    .await?;
    let get = ["get", "namespace", &deleted, "--ignore-not-found"];
    let is_gone = async || kubectl(&get).await.ok().filter(String::is_empty);
    Box::pin(testbed::until("the namespace is gone", is_gone)).await;
    Ok(())
}

/// In the manual, `kv` is the cluster from the production checklist.
#[tokio::test]
async fn each_command_of_the_manual_that_deletes_kv_follows_one_that_lifts_the_protection()
-> Result<()> {
    let mut scripts = Vec::new();
    for entry in fs::read_dir(deploy("../docs"))? {
        let page = String::from_utf8_lossy(&fs::read(entry?.path())?).into_owned();
        for (before, line) in page.lines().zip(page.lines().skip(1)) {
            let deletes = [" delete etcd kv", " delete clusters.etcd kv"];
            if line.trim().starts_with("kubectl") && deletes.iter().any(|it| line.contains(it)) {
                ensure!(before.contains(DELETION_PROTECTION), "this would be refused: {line}");
                scripts.push(format!("{before}\n{}", line.trim_end_matches('&')));
            }
        }
    }
    ensure!(!scripts.is_empty(), "the manual has no such command");
    in_a_namespace("lifted-", async |_, namespace| {
        for script in &scripts {
            create_protected(namespace, "production.yaml").await?;
            run_line(namespace, script).await?;
        }
        Ok(())
    })
    .await
}
