//! Namespaces with rules for pods. All pods of a cluster follow the rules, and none is refused.
//!
//! The scenario in `monitoring` runs these steps on its clusters.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use api::names::labels;
use api::resources::{Cluster, status::Phase};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Value, json};
use tests::scenario::{
    BackupStore, Bucket, Poll, Sandbox, TIMEOUT, TestCluster, away_from, data, request, until,
};

/// The user ID that the namespace allows.
const USER: i64 = 1_000_680_000;

/// More than any container requests by default, so that each gets it from the `LimitRange`.
const LEAST_CPU: &str = "---\n{apiVersion: v1, kind: LimitRange, metadata: {name: least}, \
                         spec: {limits: [{type: Container, min: {cpu: 110m}}]}}";

/// The version to which [`upgraded`] takes a cluster.
const NEW_VERSION: &str = "3.7.3";

/// Gives the namespace its rules, and starts a bucket.
pub(crate) async fn restrict(sandbox: &Sandbox) -> Result<BackupStore> {
    sandbox.kubectl(&["create", "-f", "-"], LEAST_CPU).await?;
    for account in ["etcd", "backups"] {
        sandbox.kubectl(&["create", "serviceaccount", account], "").await?;
    }
    create_policies(sandbox).await?;
    BackupStore::bucket(sandbox).await
}

/// A spec that fits the rules, with `backup` as the policy.
fn spec(size: usize, version: &str, backup: &Value) -> Value {
    let pod = json!({"labels": {"team": "till"}, "assignedUser": true,
                     "serviceAccountName": "etcd", "affinity": away_from("n3")});
    let mut backup = backup.clone();
    if let Some(fields) = backup.as_object_mut() {
        fields.insert("serviceAccountName".into(), json!("backups"));
    }
    json!({"size": size, "version": version, "pod": pod, "backup": backup})
}

/// Creates the cluster `kv` of three members, and waits until it is ready. Also returns its object as it was just after
/// the creation.
pub(crate) async fn started(sandbox: &Sandbox, backup: &Value) -> Result<(TestCluster, Cluster)> {
    let cluster = sandbox.cluster("kv", spec(3, "3.6.16", backup)).await?;
    let created = cluster.get().await?;
    cluster.ready(3).await?;
    Ok((cluster, created))
}

/// Takes a backup and upgrades the cluster, which needs a pod that pulls the image.
pub(crate) async fn upgraded(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    data::backup_now(sandbox, "now").await?;
    cluster.change(json!({"version": NEW_VERSION})).await?;
    cluster
        .until("an upgrade", TIMEOUT, |status| {
            let version = status.current_version.as_deref();
            version == Some(NEW_VERSION) && status.phase == Some(Phase::Running)
        })
        .await?;
    cluster.ready(3).await.map(drop)
}

/// Restores `kv` from its bucket into the cluster `copy`, which needs a restore server. Then checks every pod.
pub(crate) async fn restored(sandbox: &Sandbox, backup: &Value) -> Result<TestCluster> {
    let mut spec = spec(1, NEW_VERSION, backup);
    let from = json!({"backupClusterName": "kv", "storageType": "S3"});
    spec.as_object_mut().context("a spec")?.insert("restore".into(), from);
    let copy = sandbox.cluster("copy", spec).await?;
    copy.ready(1).await?;
    for pod in request(sandbox.api::<Pod>().list(&ListParams::default())).await?.items {
        follows_the_rules(&pod).with_context(|| pod.name_any())?;
    }
    Ok(copy)
}

/// Deletes the pod of one of three members, and checks the pods once that member is replaced.
pub(crate) async fn replaced(cluster: &TestCluster, member: &Pod) -> Result<()> {
    cluster.kill(member).await?;
    let after = cluster.ready(3).await?;
    ensure!(!after.names().contains(&member.name_any()), "no member was replaced");
    after.pods.iter().try_for_each(|pod| follows_the_rules(pod).with_context(|| pod.name_any()))
}

fn follows_the_rules(pod: &Pod) -> Result<()> {
    let opens_the_store = [labels::COMPONENT_BACKUP, labels::COMPONENT_READER];
    let component = pod.labels().get(labels::COMPONENT).context("it has no component")?;
    let spec = serde_json::to_value(&pod.spec)?;
    let account = spec.get("serviceAccountName");
    let is_backups = opens_the_store.contains(&component.as_str());
    let expected = json!(if is_backups { "backups" } else { "etcd" });
    ensure!(account == Some(&expected), "its service account is {account:?}");
    let token = spec.get("automountServiceAccountToken");
    ensure!(token == Some(&json!(false)), "it gets a token");
    let cpu = spec.pointer("/containers/0/resources/requests/cpu");
    ensure!(cpu == Some(&json!("110m")), "it asks for {cpu:?}");
    Ok(())
}

/// Requires a label and a user ID of every pod in the namespace, and assigns the user ID to pods without one,
/// as OpenShift does. The policies are deleted with the namespace.
async fn create_policies(sandbox: &Sandbox) -> Result<()> {
    let namespace = sandbox.namespace();
    let metadata = json!({"name": namespace, "ownerReferences": [sandbox.owner().await?]});
    let pods = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                           "resources": ["pods"]}],
    });
    let user = format!("Object.spec.securityContext{{runAsUser: {USER}, fsGroup: {USER}}}");
    let assign = format!("Object{{spec: Object.spec{{securityContext: {user}}}}}");
    let names_none =
        "!has(object.spec.securityContext) || !has(object.spec.securityContext.runAsUser)";
    let in_range = format!(
        "has(object.spec.securityContext) && object.spec.securityContext.?runAsUser.orValue(0) == {USER} && \
         object.spec.securityContext.?fsGroup.orValue(0) == {USER}"
    );
    let labelled = "has(object.metadata.labels) && 'team' in object.metadata.labels";
    let objects = [
        json!({"kind": "MutatingAdmissionPolicy", "spec": {
            "matchConstraints": pods, "failurePolicy": "Fail", "reinvocationPolicy": "Never",
            "matchConditions": [{"name": "names-none", "expression": names_none}],
            "mutations": [{"patchType": "ApplyConfiguration",
                           "applyConfiguration": {"expression": assign}}],
        }}),
        json!({"kind": "MutatingAdmissionPolicyBinding", "spec": {"policyName": namespace}}),
        json!({"kind": "ValidatingAdmissionPolicy", "spec": {
            "matchConstraints": pods,
            "validations": [{"expression": labelled, "message": "every pod needs the label team"},
                            {"expression": in_range, "message": "the user is not of the range"}],
        }}),
        json!({"kind": "ValidatingAdmissionPolicyBinding",
               "spec": {"policyName": namespace, "validationActions": ["Deny"]}}),
    ];
    let served =
        sandbox.kubectl(&["api-resources", "--api-group=admissionregistration.k8s.io"], "").await?;
    for mut object in objects {
        // The last columns are the version, whether it is namespaced, and the kind.
        let kind = object.get("kind").and_then(Value::as_str).unwrap_or_default();
        let row = served.lines().find(|row| row.ends_with(&format!(" {kind}")));
        let version = row.and_then(|row| row.split_whitespace().nth_back(2));
        let version = version.with_context(|| format!("{kind} is not served"))?;
        if let Some(fields) = object.as_object_mut() {
            fields.insert("apiVersion".into(), json!(version));
            fields.insert("metadata".into(), metadata.clone());
        }
        sandbox.kubectl(&["create", "-f", "-"], &object.to_string()).await?;
    }
    let pod = |user: i64| {
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "try", "labels": {"team": "a"}},
               "spec": {"securityContext": {"runAsUser": user, "fsGroup": user},
                        "containers": [{"name": "it", "image": "it"}]}})
    };
    until("the policies hold", TIMEOUT, async || {
        let tried = ["create", "--dry-run=server", "-f", "-"];
        let answer = sandbox.kubectl(&tried, &pod(65532).to_string()).await;
        let answer = answer.unwrap_or_else(|error| format!("{error:#}"));
        Ok(Poll::ready_if(answer.contains("the user is not of the range"), || answer.clone()))
    })
    .await
}

/// With this `LimitRange` Kubernetes sets no defaults and refuses containers without requests or limits.
#[tokio::test]
#[ignore = "runs with --all"]
async fn under_a_limit_request_ratio_all_pods_have_the_resources_of_the_spec() -> Result<()> {
    Sandbox::run_unaided("ratio", async |sandbox| {
        let ratio = "---\n{apiVersion: v1, kind: LimitRange, metadata: {name: ratio}, \
                     spec: {limits: [{type: Container, maxLimitRequestRatio: {cpu: '10'}}]}}";
        sandbox.kubectl(&["create", "-f", "-"], ratio).await?;
        let resources = json!({"requests": {"cpu": "50m"}, "limits": {"cpu": "500m"}});
        let store = BackupStore::bucket(sandbox).await?;
        let pod = json!({"resources": resources, "affinity": away_from("n3")});
        let backup = store.policy(&json!({"resources": resources}));
        let spec = json!({"size": 1, "version": "3.6.16", "pod": pod, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        cluster.ready(1).await?;
        data::backup_now(sandbox, "now").await?;
        cluster.change(json!({"version": "3.7.3"})).await?;
        let is_new = |version: Option<&str>| version == Some("3.7.3");
        let new = |status: &api::resources::status::ClusterStatus| {
            is_new(status.current_version.as_deref())
        };
        cluster.until("an upgrade", TIMEOUT, new).await.map(drop)
    })
    .await
}

/// Kubernetes signals all pods at once, and the member's preStop hook keeps etcd running.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_namespace_that_is_deleted_under_writes_loses_at_most_max_loss() -> Result<()> {
    Sandbox::run_unaided("deleted", async |sandbox| {
        let bucket = Bucket::start(sandbox).await?;
        let mut policy = bucket.policy();
        policy["changeLog"] = json!({"maxLoss": "2s"});
        let cluster = sandbox.cluster("kv", json!({"size": 1, "backup": policy})).await?;
        cluster.ready(1).await?;
        cluster.until("changes are stored", TIMEOUT, data::is_logged).await?;
        let client = cluster.client().await?;
        sandbox.kubectl(&["delete", "namespace", sandbox.namespace(), "--wait=false"], "").await?;

        let mut acknowledged = Vec::new();
        let mut pace = tokio::time::interval(Duration::from_millis(50));
        while let Ok(revision) = client.put(b"fig", b"ripe").await {
            acknowledged.push((Instant::now(), revision));
            pace.tick().await;
        }
        let (end, _) = *acknowledged.last().context("etcd acknowledged no write")?;
        let promised = acknowledged.iter().rfind(|(at, _)| end - *at >= Duration::from_secs(2));
        let (_, promised) = *promised.context("etcd stopped within maxLoss")?;
        until("the log has the writes", TIMEOUT, async || {
            let logged = bucket.logged_revision().await?;
            Ok(Poll::ready_if(logged >= promised, || format!("revision {logged} of {promised}")))
        })
        .await
    })
    .await
}
