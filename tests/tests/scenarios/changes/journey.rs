//! From the smallest spec to a protected cluster, and through the loss of its namespace.

use anyhow::{Result, bail, ensure};
use api::resources::status::TlsMode;
use etcd::{Login, User};
use fault::Timer;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Event, Namespace};
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use testbed::s3::SECRET_KEY;
use tests::keys;
use tests::localkube::layout::STORAGE_CLASS;
use tests::scenario::protected::age;
use tests::scenario::storage_class::{second_class, storage_of};
use tests::scenario::{
    BackupStore, OwnOperator, Poll, Sandbox, StrictWriter, TIMEOUT, TestCluster, operator, request,
    until,
};
use tests::watcher::Watcher;

use super::auto_tls;
use super::checks::{serves_only_tls, settled};
use crate::connection::switch_on;
use crate::data::{all_keys, fill, in_a_bucket, is_logged};

const PASSWORD: &str = "plum";

#[tokio::test]
async fn a_bare_cluster_gets_volumes_tls_and_backups_and_returns_from_the_same_files() -> Result<()>
{
    in_a_bucket("journey", async |sandbox, store| {
        let class = second_class(&sandbox.client).await?;
        let mut spec = json!({"size": 3});
        let key = age("age-keygen", &[]).await?;
        let mut last_keys = Vec::new();
        let changes = Box::pin(async {
            let cluster = apply(sandbox, &spec).await?;
            settled(sandbox, &cluster, TlsMode::Plain, None).await?;
            fill(sandbox, &cluster).await?;
            let first_keys = all_keys(&cluster).await?;
            let watcher = Box::pin(Watcher::start(cluster.clone())).await?;
            let writer = StrictWriter::start(&cluster);

            for (field, value, mode, class) in [
                ("storage", storage_of(STORAGE_CLASS), TlsMode::Plain, STORAGE_CLASS),
                ("storage", storage_of(class), TlsMode::Plain, class),
                ("TLS", auto_tls("Allow"), TlsMode::Both, class),
                ("TLS", auto_tls("Refuse"), TlsMode::Secure, class),
            ] {
                writer.wait_for_puts(5).await?;
                spec[field] = value;
                apply(sandbox, &spec).await?;
                settled(sandbox, &cluster, mode, Some(class)).await?;
            }
            serves_only_tls(&cluster).await?;

            Box::pin(supply_secrets(sandbox, store, &key)).await?;
            spec["auth"] = json!({"enabled": true, "rootSecret": "kv-password"});
            spec["backup"] =
                store.policy(&json!({"changeLog": {}, "encryption": {"keySecret": "kv-key"}}));
            spec["restore"] =
                json!({"backupClusterName": "kv", "storageType": "S3", "ifNoBackup": "StartEmpty"});
            apply(sandbox, &spec).await?;
            switch_on(&cluster).await?;
            cluster.until("any revision can be restored", TIMEOUT, is_logged).await?;
            writer.wait_for_puts(20).await?;
            writer.finish().await?;
            Box::pin(watcher.finish(&cluster, TIMEOUT)).await?;
            Box::pin(store_last_write(sandbox, store, &cluster)).await?;
            last_keys = all_keys(&cluster).await?;
            keys::unchanged(&first_keys, &last_keys)?;
            Box::pin(keys::have_leases(&cluster.client().await?, &last_keys)).await
        });
        sandbox.never_stalled(changes).await?;

        // This is the disaster, not a change. Kubernetes may delete the PVCs before the Cluster, which stalls it.
        Box::pin(delete_namespace(sandbox)).await?;
        sandbox.say("the namespace is gone");
        sandbox.kubectl(&["create", "namespace", sandbox.namespace()], "").await?;
        OwnOperator::deploy_with(sandbox, &[Timer::SourceSilence.shortened()]).await?;
        Box::pin(shared_operator_steps_aside(sandbox)).await?;
        Box::pin(supply_secrets(sandbox, store, &key)).await?;
        let rebuild = Box::pin(async {
            let rebuilt = apply(sandbox, &spec).await?;
            // Without a final backup, a release build waits until the change log has been silent for three minutes.
            rebuilt.until("it serves", TIMEOUT * 2, |status| status.served).await?;
            settled(sandbox, &rebuilt, TlsMode::Secure, Some(class)).await?;
            keys::same(&last_keys, &all_keys(&rebuilt).await?)?;
            accepts_the_password(&rebuilt).await
        });
        sandbox.never_stalled(rebuild).await
    })
    .await
}

async fn apply(sandbox: &Sandbox, spec: &Value) -> Result<TestCluster> {
    Ok(Box::pin(sandbox.cluster("kv", spec.clone())).await?.following_its_secret())
}

/// Does what a secret manager would do.
async fn supply_secrets(sandbox: &Sandbox, store: &BackupStore, key: &str) -> Result<()> {
    let BackupStore::Bucket(bucket) = store else { bail!("no bucket") };
    bucket.write_credentials(&sandbox.api(), SECRET_KEY).await?;
    sandbox.put_user("kv-password", "root", PASSWORD).await?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "kv-key"},
        "stringData": {"key.txt": key},
    });
    sandbox.kubectl(&["apply", "-f", "-"], &secret.to_string()).await.map(drop)
}

/// Writes a key, and waits until the bucket has it in the change log, after an encrypted backup.
async fn store_last_write(
    sandbox: &Sandbox,
    store: &BackupStore,
    cluster: &TestCluster,
) -> Result<()> {
    let client = Box::pin(cluster.client()).await?;
    let revision = Box::pin(client.put(b"only in the log", b"ripe")).await?;
    let parts = [format!("-{revision:016x}-"), "data.db.gz.age".to_owned()];
    until(&format!("{parts:?} in the bucket"), TIMEOUT, async || {
        let files = store.archive(sandbox, cluster).await?;
        let is_stored = parts.iter().all(|part| files.iter().any(|file| file.contains(part)));
        Ok(Poll::ready_if(is_stored, || format!("{files:?}")))
    })
    .await
}

async fn delete_namespace(sandbox: &Sandbox) -> Result<()> {
    let name = sandbox.namespace();
    sandbox.kubectl(&["delete", "namespace", name, "--wait=false"], "").await?;
    let namespaces: Api<Namespace> = Api::all(sandbox.client.clone());
    until("the namespace to be gone", TIMEOUT * 2, async || {
        let Some(there) = request(namespaces.get_opt(name)).await? else {
            return Ok(Poll::Ready(()));
        };
        // Kubernetes checks an unchanged namespace again only after half of its pods' longest grace period.
        let round = (sandbox.age().as_secs() / 5).to_string();
        let change = json!({"metadata": {"annotations": {"example.com/round": round}}});
        request(namespaces.patch(name, &PatchParams::default(), &Patch::Merge(change))).await?;
        Ok(Poll::Pending(format!("{:?}", there.status)))
    })
    .await
}

/// Waits until the shared operator has seen the Lease. It remembers for a minute that the deleted namespace had none.
async fn shared_operator_steps_aside(sandbox: &Sandbox) -> Result<()> {
    // The operator reports only on a Cluster, and only a Lease that has changed.
    let probe = Box::pin(sandbox.cluster("probe", json!({"size": 1, "paused": true}))).await?;
    let (leases, events) = (sandbox.api::<Lease>(), sandbox.api::<Event>());
    until("the shared operator to leave the namespace", TIMEOUT, async || {
        let change = Patch::Merge(json!({"spec": {"leaseTransitions": sandbox.age().as_secs()}}));
        request(leases.patch(operator::NAME, &PatchParams::default(), &change)).await?;
        let events = request(events.list(&ListParams::default())).await?;
        let reasons: Vec<_> = events.into_iter().filter_map(|event| event.reason).collect();
        let has_left = reasons.iter().any(|reason| reason == "LeftToAnother");
        Ok(Poll::ready_if(has_left, || format!("{reasons:?}")))
    })
    .await?;
    probe.delete().await
}

async fn accepts_the_password(cluster: &TestCluster) -> Result<()> {
    let root = User::new("root", PASSWORD);
    // A login hashes the password, which can time out on a busy machine.
    let login = until("the answer to a login", TIMEOUT, async || {
        let client = Box::pin(cluster.client()).await?;
        Ok(Poll::Ready(Box::pin(client.try_login(&root)).await?))
    })
    .await?;
    ensure!(login == Login::Accepted, "root's password is not accepted");
    Ok(())
}
