//! Release 28d06b8e knows none of these changes. With its operator or its CRD, the new fields must do no harm.

use anyhow::{Context, Result, ensure};
use api::annotations::{REQUESTED_VOLUME, TLS_MODE};
use api::cluster::Cluster;
use api::condition::{TLS_READY, reason};
use api::current::TlsMode::Plain;
use api::v1beta1::ClusterStatus;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::layout::STORAGE_CLASS;
use tests::localkube::node::QUIET;
use tests::localkube::workspace;
use tests::previous_release::{BEFORE_MODES, folder_of};
use tests::scenario::namespaced_operator::{Images, deploy, deploy_from};
use tests::scenario::operator::{apply_all, render};
use tests::scenario::storage_class::{second_class, storage_of};
use tests::scenario::{
    BackupStore, Poll, Sandbox, TIMEOUT, TestCluster, fingerprints, request, until,
};

use super::auto_tls;
use super::checks::{
    claims, is_finished, keeps_members, refuses, reports, serves_only_tls, settled,
};
use crate::data::in_a_bucket;

#[tokio::test]
#[ignore = "runs with --all"]
async fn its_operator_allows_no_change_and_the_upgrade_restarts_no_member() -> Result<()> {
    in_a_bucket("change-upgrade", async |sandbox, store| {
        deploy_from(sandbox, &folder_of(BEFORE_MODES)?, &Images::tagged(BEFORE_MODES), &[]).await?;
        let refusal = "TLS.plainClients cannot be changed until";
        let (plain, secure) = Box::pin(new_fields_do_no_harm(sandbox, store, refusal)).await?;
        let (plain_pods, secure_pods) = (plain.pods().await?, secure.pods().await?);

        deploy(sandbox, &Images::tagged("dev"), &[]).await?;
        until("the record of the members' modes", TIMEOUT, async || {
            let object = Box::pin(request(sandbox.api::<Cluster>().get(&plain.name))).await?;
            Ok(Poll::ready_if(is_finished(&object, Plain), || format!("{:?}", object.status)))
        })
        .await?;
        let claim = claims(sandbox, &plain).await?.pop().context("no volume")?;
        for key in [TLS_MODE, REQUESTED_VOLUME] {
            ensure!(claim.annotations().contains_key(key), "the PVC lacks {key}");
        }
        reports(&secure, TLS_READY, reason::APPROVAL_REQUIRED, "kubectl etcd resolve").await?;
        sandbox.offers(&secure, "allow-plain-clients").await?;
        let writer = plain.writer();
        writer.wait_for_puts(200).await?;
        let (was, is) = (fingerprints(&plain_pods), fingerprints(&plain.ready(1).await?.pods));
        ensure!(was == is, "the members were {was:?} and are {is:?}");

        keeps_members(&secure, &secure_pods).await?;
        serves_only_tls(&secure).await?;
        // It stays stalled for want of an approval, and the watch covers the whole namespace.
        sandbox.kubectl(&["delete", "etcd", &secure.name], "").await?;

        let other = second_class(&sandbox.client).await?;
        let moving = async {
            plain.change(json!({"storage": storage_of(other)})).await?;
            settled(sandbox, &plain, Plain, Some(other)).await
        };
        sandbox.never_stalled(moving).await?;
        writer.finish().await.map(drop)
    })
    .await
}

/// Runs alone, because all scenarios share the CRDs.
#[tokio::test]
#[ignore = "runs with --all"]
async fn its_crd_allows_no_change_no_open_port_and_no_empty_start() -> Result<()> {
    in_a_bucket("change-old-crd", async |sandbox, store| {
        let present = render(&sandbox.kube, &workspace().join("deploy/crds")).await?;
        let previous = render(&sandbox.kube, &folder_of(BEFORE_MODES)?.join("deploy/crds")).await?;
        let checking = async {
            install(sandbox, &previous, "").await?;
            Box::pin(new_fields_do_no_harm(sandbox, store, "TLS cannot be turned on or off")).await
        };
        let outcome = Box::pin(checking).await;
        outcome.and(install(sandbox, &present, "Allow").await)
    })
    .await
}

/// Applies the CRDs, and waits until the API server stores `plainClients: Allow` as `stored`.
async fn install(sandbox: &Sandbox, crds: &[Value], stored: &str) -> Result<()> {
    apply_all(&sandbox.kube, crds).await?;
    let flags = ["--dry-run=server", "-o=jsonpath={.spec.TLS.plainClients}"];
    until("the API server to use the CRD", TIMEOUT, async || {
        let found = create(sandbox, "probe", json!({"TLS": auto_tls("Allow")}), &flags).await?;
        Ok(Poll::ready_if(found.trim() == stored, || format!("plainClients is {found:?}")))
    })
    .await
}

/// Returns a plain cluster on a volume, and one that was created with `plainClients: Allow`.
async fn new_fields_do_no_harm(
    sandbox: &Sandbox,
    store: &BackupStore,
    tls_refusal: &str,
) -> Result<(TestCluster, TestCluster)> {
    let restore =
        json!({"backupClusterName": "git", "storageType": "S3", "ifNoBackup": "StartEmpty"});
    for (name, spec) in [
        ("plain", json!({"storage": storage_of(STORAGE_CLASS)})),
        ("secure", json!({"TLS": auto_tls("Allow")})),
        ("git", json!({"backup": store.policy(&json!({})), "restore": restore})),
    ] {
        create(sandbox, name, spec, &[]).await?;
    }

    let plain = sandbox.existing_cluster("plain").await?;
    plain.ready(1).await?;
    plain.until("it has served", TIMEOUT, |status| status.served).await?;
    refuses(&plain, json!({"TLS": auto_tls("Allow")}), tls_refusal).await?;
    let storage = json!({"storage": storage_of("other")});
    refuses(&plain, storage.clone(), "storageClassName and accessModes cannot be changed").await?;

    let secure = sandbox.existing_cluster("secure").await?;
    secure.ready(1).await?;
    serves_only_tls(&secure).await?;
    refuses(&secure, storage, "storage cannot be added").await?;
    refuses(&secure, json!({"TLS": null}), "TLS cannot be turned").await?;

    let git = sandbox.existing_cluster("git").await?;
    let waits =
        |it: &ClusterStatus| it.message.as_deref().is_some_and(|it| it.contains("no backup"));
    let has_served = git.until("it waits for a backup", TIMEOUT, waits).await?.served;
    ensure!(!has_served && git.pods().await?.is_empty(), "the cluster has started empty");
    git.delete().await?;
    Ok((plain, secure))
}

/// Creates a cluster of one member. The API server drops fields that its CRD lacks, instead of refusing them.
async fn create(sandbox: &Sandbox, name: &str, mut spec: Value, flags: &[&str]) -> Result<String> {
    let fields = spec.as_object_mut().context("the spec is not an object")?;
    fields.insert("size".into(), json!(1));
    fields.insert("pod".into(), json!({"nodeSelector": {QUIET.0: QUIET.1}}));
    let object = json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
        "metadata": {"name": name}, "spec": spec,
    });
    let args = [&["create", "--validate=false", "-f", "-"][..], flags].concat();
    sandbox.kubectl(&args, &object.to_string()).await
}
