//! Errors of a store are reported in a condition, and backups go on by themselves once the error is corrected.

use anyhow::{Context, Result, bail, ensure};
use api::resources::{Backup, BackupPhase};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, ResourceQuota};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};
use testbed::tls::Front;
use tests::scenario::{
    BackupStore, Bucket, Poll, Sandbox, TIMEOUT, TestCluster, data, request, until,
};

use super::{BACKUP_PVC, backup_now, id_of, schedule, started};

/// Waits until the backups are unhealthy, and returns that condition.
async fn unhealthy(cluster: &TestCluster) -> Result<Condition> {
    let is_unhealthy = |condition: &Condition| {
        condition.type_ == api::names::condition::BACKUP_HEALTHY && condition.status == "False"
    };
    cluster.condition_that("unhealthy backups", is_unhealthy).await
}

/// Starts a bucket and the cluster `kv`. Wrong credentials are reported until they are corrected, which keeps the
/// sidecar's pod.
pub(super) async fn wrong_credentials(sandbox: &Sandbox) -> Result<(BackupStore, TestCluster)> {
    let bucket = Bucket::start(sandbox).await?;
    bucket.write_credentials(&sandbox.api(), "wrong").await?;
    let cluster = started(sandbox, json!({"size": 1, "backup": bucket.policy()})).await?;
    let condition = unhealthy(&cluster).await?;
    sandbox.say(&format!("{}: {}", condition.reason, condition.message));
    ensure!(condition.message.contains("credentials"), "{}", condition.message);
    let uids = ["get", "pod", "-l", "app=etcd_backup_tool", "-o=jsonpath={.items[*].metadata.uid}"];
    let before = sandbox.kubectl(&uids, "").await?;
    bucket.write_credentials(&sandbox.api(), SECRET_KEY).await?;
    cluster.condition(api::names::condition::BACKUP_HEALTHY).await?;
    let after = sandbox.kubectl(&uids, "").await?;
    ensure!(after.split_whitespace().all(|uid| before.contains(uid)), "the sidecar was replaced");
    Ok((BackupStore::Bucket(Box::new(bucket)), cluster))
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_missing_credentials_secret_is_reported_until_the_policy_names_another() -> Result<()> {
    Sandbox::run("no-keys", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let mut policy = bucket.policy();
        policy["s3"]["credentialsSecret"] = json!("other-keys");
        let cluster = sandbox.cluster("kv", json!({"size": 1, "backup": policy})).await?;
        sandbox.offers(&cluster, "start-empty").await?;
        let question = cluster.status().await?.records().questions.pop().context("no question")?;
        ensure!(question.problem.starts_with("Secret other-keys is missing"), "{question:?}");
        sandbox.resolve(&cluster, "start-empty").await?;
        cluster.ready(1).await?;
        let condition = unhealthy(&cluster).await?;
        ensure!(condition.reason == "Missing", "{condition:?}");
        ensure!(
            condition.message.starts_with("Secret other-keys is missing"),
            "{}",
            condition.message
        );
        cluster.change(json!({"backup": bucket.policy()})).await?;
        cluster.condition(api::names::condition::BACKUP_HEALTHY).await.map(drop)
    })
    .await
}

/// A store with a private CA is used once the policy names the CA. Returns the store's TLS proxy, the cluster `kv`, and
/// a cluster that is restored from it and has the policy [`schedule::frequent`].
pub(super) async fn private_ca(
    sandbox: &Sandbox,
    store: &mut BackupStore,
) -> Result<(Front, TestCluster, TestCluster)> {
    let BackupStore::Bucket(bucket) = &mut *store else { bail!("a volume has no CA") };
    let front = Front::before(&bucket.server().endpoint()).await;
    let behind_front = |more: &Value, ca_field: Option<&str>| {
        let mut policy = store.policy(more);
        if let Some(s3) = policy.get_mut("s3").and_then(Value::as_object_mut) {
            s3.insert("endpoint".into(), json!(front.endpoint));
            s3.extend(ca_field.map(|field| (field.to_owned(), json!("company"))));
        }
        policy
    };
    let spec = json!({"size": 1, "backup": behind_front(&json!({}), None)});
    let cluster = started(sandbox, spec).await?;
    data::fill(sandbox, &cluster).await?;
    let keys = data::keys(&cluster).await?;
    let condition = unhealthy(&cluster).await?;
    sandbox.say(&condition.message);
    ensure!(condition.message.contains("s3.caSecret"), "{}", condition.message);

    let certificate = format!("--from-file={}", front.authority().display());
    sandbox.kubectl(&["create", "configmap", "company", &certificate], "").await?;
    cluster.change(json!({"backup": behind_front(&json!({}), Some("caConfigMap"))})).await?;
    cluster.condition(api::names::condition::BACKUP_HEALTHY).await?;
    backup_now(sandbox, "now", &json!({})).await?;

    sandbox.kubectl(&["create", "secret", "generic", "company", &certificate], "").await?;
    let backup = behind_front(&schedule::frequent(), Some("caSecret"));
    let from = json!({"backupClusterName": "kv", "storageType": "S3"});
    let copy = json!({"size": 1, "backup": backup, "restore": from});
    let copy = sandbox.cluster("copy", copy).await?;
    copy.ready(1).await?;
    data::same_keys(&copy, &keys).await?;
    Ok((front, cluster, copy))
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_credentials_secret_without_keys_is_reported_and_one_with_single_keys_is_used()
-> Result<()> {
    Sandbox::run("single-keys", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let put = async |data: Value| {
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "mine"},
                                "stringData": data});
            sandbox.kubectl(&["apply", "-f", "-"], &secret.to_string()).await
        };
        put(json!({"user": "me"})).await?;
        let mut policy = bucket.policy();
        policy["s3"]["credentialsSecret"] = json!("mine");
        let cluster = started(sandbox, json!({"size": 1, "backup": policy})).await?;
        let condition = unhealthy(&cluster).await?;
        ensure!(
            condition.reason == "Unusable" && condition.message.contains("it has user"),
            "{condition:?}"
        );
        put(json!({"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY})).await?;
        cluster.condition(api::names::condition::BACKUP_HEALTHY).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_missing_bucket_is_reported_until_it_is_created() -> Result<()> {
    Sandbox::run("no-bucket", async |sandbox| {
        let mut bucket = Bucket::start(sandbox).await?;
        let spec = json!({"size": 1, "backup": bucket.policy_for("not-there")});
        let cluster = started(sandbox, spec).await?;
        let condition = unhealthy(&cluster).await?;
        sandbox.say(&format!("{}: {}", condition.reason, condition.message));
        ensure!(condition.message.contains("not-there"), "{}", condition.message);
        bucket.server().create_bucket("not-there").await;
        cluster.condition(api::names::condition::BACKUP_HEALTHY).await.map(drop)
    })
    .await
}

/// With such a quota Kubernetes refuses a pod if one of its containers has no request or limit.
#[tokio::test]
#[ignore = "runs with --all"]
async fn members_and_sidecar_start_under_a_quota_of_requests_and_limits() -> Result<()> {
    Sandbox::run("quota", async |sandbox| {
        let amounts = json!({"requests.cpu": "4", "requests.memory": "4Gi",
                             "limits.cpu": "8", "limits.memory": "8Gi"});
        let quota = json!({"metadata": {"name": "all"}, "spec": {"hard": amounts}});
        let quota: ResourceQuota = serde_json::from_value(quota)?;
        request(sandbox.api().create(&PostParams::default(), &quota)).await?;
        let amounts = json!({"cpu": "500m", "memory": "256Mi"});
        let store = BackupStore::bucket(sandbox).await?;
        let mut spec = store.spec(&json!({}));
        spec["pod"] = json!({"resources": {"requests": amounts, "limits": amounts}});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        cluster.change(json!({"size": 2})).await?;
        cluster.ready(2).await?;
        backup_now(sandbox, "now", &json!({})).await.map(drop)
    })
    .await
}

/// A clean-up by labels does not find the `PersistentVolumeClaim`; a deletion by name does. Kubernetes keeps a deleted
/// `PersistentVolumeClaim` until the sidecar's pod ends.
#[tokio::test]
#[ignore = "runs with --all"]
async fn deleting_the_backup_volume_claim_is_reported_before_and_after_backups_are_lost()
-> Result<()> {
    Sandbox::run("pvc-deleted", async |sandbox| {
        let store = BackupStore::Volume;
        let cluster = sandbox.cluster("kv", store.spec(&json!({}))).await?;
        cluster.ready(1).await?;
        let lost = id_of(&backup_now(sandbox, "first", &json!({})).await?)?;
        let by_label = ["delete", "pvc", "-l", "app.kubernetes.io/instance=kv", "--wait=false"];
        sandbox.kubectl(&by_label, "").await?;
        let pvcs: Api<PersistentVolumeClaim> = sandbox.api();
        let pvc = request(pvcs.get(BACKUP_PVC)).await?;
        ensure!(
            pvc.metadata.deletion_timestamp.is_none(),
            "the deletion by label has found it: {pvc:?}"
        );

        sandbox.kubectl(&["delete", "pvc", BACKUP_PVC, "--wait=false"], "").await?;
        let condition = unhealthy(&cluster).await?;
        ensure!(condition.reason == "VolumeGoing", "{condition:?}");
        for words in ["the backups on it will be lost", "persistentVolumeReclaimPolicy"] {
            ensure!(condition.message.contains(words), "{}", condition.message);
        }
        sandbox.kubectl(&["delete", "pod", "-l", "app=etcd_backup_tool"], "").await?;
        until("another PersistentVolumeClaim", TIMEOUT, async || {
            let uid = request(pvcs.get_opt(BACKUP_PVC)).await?.and_then(|pvc| pvc.uid());
            Ok(Poll::ready_if(uid.is_some() && uid != pvc.uid(), || format!("{uid:?}")))
        })
        .await?;
        let words = "earlier backups, the last of";
        let healthy = cluster.until("what was lost, beside good backups", TIMEOUT, |status| {
            let mut all = status.conditions.iter().filter(|it| it.status == "True");
            all.any(|it| {
                it.type_ == api::names::condition::BACKUP_HEALTHY && it.message.contains(words)
            })
        });
        healthy.await?;
        let first = request(sandbox.api::<Backup>().get("first")).await?.status.unwrap_or_default();
        ensure!(first.phase == Some(BackupPhase::Failed) && first.id == Some(lost), "{first:?}");
        crate::name_clash::wait_for_event(sandbox, "BackupsLost", words).await
    })
    .await
}
