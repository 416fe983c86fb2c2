//! A cluster that cannot go on finds a way out, or names one that works.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use api::resources::{EtcdRestorePhase, status::ClusterStatus};
use kube::ResourceExt;
use serde_json::json;
use tests::localkube::ProcessFault;
use tests::scenario::certificates::{Authority, OPERATOR, PEER, SERVER, put};
use tests::scenario::in_place::{ends, start};
use tests::scenario::{BackupStore, Poll, Sandbox, TIMEOUT, fingerprints, until};

use crate::data;
use crate::recovery::recovered;
use crate::storage::storage;

fn says(status: &ClusterStatus, words: &str) -> bool {
    status.message.as_ref().is_some_and(|message| message.contains(words))
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_command_in_the_status_restores_a_single_member_with_a_destroyed_database() -> Result<()>
{
    Sandbox::run("destroyed-db", async |sandbox| {
        let spec = json!({"size": 1, "storage": storage("512Mi")});
        let cluster =
            Box::pin(data::filled_with(sandbox, "kv", spec, &BackupStore::Volume)).await?;
        let keys = data::keys(&cluster).await?;
        data::backup_now(sandbox, "last").await?;

        let pod = cluster.ready(1).await?.leader()?.clone();
        let claim = api::names::objects::data_claim(&pod.name_any());
        let volume = ["get", "pvc", &claim, "-o=jsonpath={.spec.volumeName}"];
        let volume = sandbox.kubectl(&volume, "").await?;
        let folder = ["get", "pv", &volume, "-o=jsonpath={.spec.local.path}"];
        let database = Path::new(&sandbox.kubectl(&folder, "").await?).join("data/member/snap/db");
        // The running etcd keeps its open file, so it cannot repair this one.
        std::fs::remove_file(&database)?;
        std::fs::write(&database, vec![0x55; 1 << 16])?;
        cluster.fault(&sandbox.kube, &pod, ProcessFault::Kill).await?;

        let status = cluster.until("a command", TIMEOUT, |it| says(it, " delete pvc/")).await?;
        let message = status.message.unwrap_or_default();
        sandbox.say(&message);
        let command = message.split('`').nth(1).context("no command")?;
        sandbox.kubectl(&command.split(' ').skip(1).collect::<Vec<_>>(), "").await?;
        Box::pin(recovered(sandbox, &cluster, 1)).await?;
        data::same_keys(&cluster, &keys).await
    })
    .await
}

/// Keeps the operator from deleting pods, so that a restore in place stays frozen.
async fn forbid_deletions(sandbox: &Sandbox, pod: &str) -> Result<()> {
    let name = sandbox.namespace();
    let metadata = json!({"name": name, "ownerReferences": [sandbox.owner().await?]});
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["pods"]});
    let allowed = "!request.dryRun && !request.userInfo.username.contains('etcd-operator')";
    let namespaces = json!({"matchLabels": {"kubernetes.io/metadata.name": name}});
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
        "spec": {
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": namespaces},
            "validations": [{"expression": allowed, "message": "pods stay here"}],
        },
    });
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": metadata, "spec": {"policyName": name, "validationActions": ["Deny"]},
    });
    for object in [policy, binding] {
        sandbox.kubectl(&["create", "-f", "-"], &object.to_string()).await?;
    }
    until("the policy is in force", TIMEOUT, async || {
        let tried = sandbox.kubectl(&["delete", "pod", pod, "--dry-run=server"], "").await;
        let is_denied = tried.is_err_and(|error| error.to_string().contains("pods stay here"));
        Ok(Poll::ready_if(is_denied, || "the pod can be deleted".into()))
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_freeze_of_a_restore_in_place_ends_when_the_members_lose_their_certificates()
-> Result<()> {
    Sandbox::run("frozen-tls", async |sandbox| {
        let authority = Authority::new()?;
        let host = format!("*.kv.{}.svc", sandbox.namespace());
        let names = [format!("{host}.cluster.local"), host];
        let sign = |user, names: &[String]| authority.sign(&authority.pem, user, names, false);
        put(sandbox, "operators", OPERATOR, sign("root", &[])?).await?;
        put(sandbox, "servers", SERVER, sign("members", &names)?).await?;
        put(sandbox, "peers", PEER, sign("members", &names)?).await?;
        let tls = json!({"static": {
            "member": {"peerSecret": "peers", "serverSecret": "servers"},
            "operatorSecret": "operators",
        }});
        let spec = json!({"size": 1, "TLS": tls, "backup": BackupStore::Volume.policy(&json!({}))});
        let cluster = sandbox.cluster("kv", spec).await?;
        let pods = cluster.ready(1).await?.pods;
        data::backup_now(sandbox, "good").await?;
        let client = Box::pin(cluster.client()).await?;
        forbid_deletions(sandbox, &pods.first().context("no pod")?.name_any()).await?;

        start(sandbox, "back", json!({"backup": "good"})).await?;
        cluster.until("the member is to stop", TIMEOUT, |it| says(it, "pods stay here")).await?;
        ensure!(client.put(b"a", b"1").await == Err(etcd::Error::Corrupt), "etcd is not frozen");
        sandbox.kubectl(&["delete", "secret/peers"], "").await?;

        let message = ends(sandbox, "back", EtcdRestorePhase::Failed).await?.message;
        ensure!(message.as_ref().is_some_and(|it| it.contains("Secret peers")), "{message:?}");
        client.put(b"a", b"1").await?;
        ensure!(
            fingerprints(&pods) == fingerprints(&cluster.pods().await?),
            "a member has stopped"
        );
        Ok(())
    })
    .await
}
