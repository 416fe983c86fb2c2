//! The operator is killed, scaled to zero, or limited to one namespace.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::resources::status::Phase;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::api::events::v1::Event;
use kube::api::{DeleteParams, ListParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::localkube::{node::QUIET, workspace};
use tests::scenario::{
    BackupStore, Bucket, OwnOperator, Poll, Sandbox, TIMEOUT, TestCluster, get, holds_for, ip_of,
    is_ready, keep_shared_operator_out, namespaced_operator, operator, request, until,
};

use crate::data::{filled_in, keys, same_keys};
use crate::idle;
use crate::name_clash::wait_for_event;
use crate::replicas::sigterm_releases_the_lease;

#[tokio::test]
#[ignore = "runs with --all"]
async fn while_the_operator_is_away_nothing_changes_and_afterwards_all_is_healed() -> Result<()> {
    Sandbox::run_unaided("away", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let cluster = sandbox.cluster("away", json!({"size": 3})).await?;
        let ready = cluster.ready(3).await?;
        let writer = cluster.writer();
        operator
            .without(async || {
                sandbox.say("the operator is down");
                cluster.kill(ready.follower()?).await?;
                two_pods(&cluster).await
            })
            .await?;
        sandbox.say("the operator is back");
        cluster.ready(3).await?;
        writer.finish().await.map(drop)
    })
    .await
}

async fn two_pods(cluster: &TestCluster) -> Result<()> {
    until("two pods", TIMEOUT, async || {
        let pods = cluster.pods().await?;
        Ok(Poll::ready_if(pods.len() == 2, || format!("{} pods", pods.len())))
    })
    .await?;
    holds_for("two pods without an operator", Duration::from_secs(5), async || {
        let pods = cluster.pods().await?.len();
        ensure!(pods == 2, "{pods} pods");
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn clusters_created_while_the_operator_is_away_are_reconciled_when_it_starts() -> Result<()> {
    Sandbox::run_unaided("before", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        // Several clusters, since all of them wait for the same caches when the operator starts.
        let made = operator.without(async || {
            tokio::try_join!(
                sandbox.cluster("first", json!({"size": 1})),
                sandbox.cluster("second", json!({"size": 1})),
                sandbox.cluster("third", json!({"size": 1})),
            )
        });
        let (first, second, third) = made.await?;
        for cluster in [first, second, third] {
            cluster.ready(1).await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn killed_at_ten_random_moments_the_operator_continues() -> Result<()> {
    Sandbox::run_unaided("killed", async |sandbox| {
        let operator = sandbox.feature("deployment", OwnOperator::deploy(sandbox)).await?;
        sandbox.feature("an operator that crashes", crash_ten_times(sandbox, &operator)).await?;
        sandbox.feature("leader election", sigterm_releases_the_lease(&operator)).await?;
        sandbox.feature("status without an operator", nothing_is_claimed(sandbox, &operator)).await
    })
    .await
}

async fn nothing_is_claimed(sandbox: &Sandbox, operator: &OwnOperator<'_>) -> Result<()> {
    let says = async |arguments: &[&str], words: &str| {
        until(&format!("the plugin to say {words:?}"), TIMEOUT, async || {
            let screen = tests::plugin::run(sandbox.namespace(), arguments).await?;
            Ok(if screen.contains(words) { Poll::Ready(screen) } else { Poll::Pending(screen) })
        })
        .await
    };
    says(&["status", "killed"], "Clients      served").await?;
    let absence = async || {
        for arguments in [&["status", "killed"][..], &["status"]] {
            let screen = says(arguments, "the operator is not working").await?;
            ensure!(!screen.contains("served") && !screen.contains("3/3"), "{screen}");
        }
        Ok(())
    };
    Box::pin(operator.without(absence)).await?;
    says(&["status"], "served").await.map(drop)
}

async fn crash_ten_times(sandbox: &Sandbox, operator: &OwnOperator<'_>) -> Result<()> {
    // After each crash, the replica that has been waiting does the work.
    operator.scale(2).await?;
    let cluster = sandbox.cluster("killed", json!({"size": 3})).await?;
    crash_within(sandbox, operator, Duration::from_secs(4)).await?;
    cluster.ready(3).await?;
    let writer = cluster.writer();
    // Between two changes of the size the cluster loses its leader.
    for size in [4, 5, 4, 3] {
        cluster.change(json!({"size": size})).await?;
        crash_within(sandbox, operator, Duration::from_secs(4)).await?;
        let ready = cluster.ready(size).await?;
        sandbox.say(&format!("{size} members"));

        cluster.kill(ready.leader()?).await?;
        crash_within(sandbox, operator, Duration::from_secs(3)).await?;
        cluster.ready(size).await?;
        sandbox.say("healed");
    }
    cluster.change(json!({"size": 1})).await?;
    crash_within(sandbox, operator, Duration::from_secs(3)).await?;
    cluster.ready(1).await?;
    writer.finish().await.map(drop)
}

/// In every second round the test ends the hibernation without waiting for the phase Hibernated.
#[tokio::test]
#[ignore = "runs with --all"]
async fn killed_while_a_cluster_hibernates_ten_times_no_write_is_lost() -> Result<()> {
    Sandbox::run_unaided("killed-asleep", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let cluster = filled_in(sandbox, "kv", 3, &BackupStore::Volume).await?;
        let before = keys(&cluster).await?;
        let writer = cluster.writer();
        for round in 0..10 {
            writer.wait_for_puts(5).await?;
            cluster.change(json!({"hibernated": true})).await?;
            crash_within(sandbox, &operator, Duration::from_secs(6)).await?;
            if round % 2 == 0 {
                cluster.phase(Phase::Hibernated).await?;
            }
            cluster.change(json!({"hibernated": false})).await?;
            crash_within(sandbox, &operator, Duration::from_secs(6)).await?;
            cluster.ready(3).await?;
            same_keys(&cluster, &before).await?;
            sandbox.say(&format!("back from hibernation {round}"));
        }
        writer.finish().await.map(drop)
    })
    .await
}

/// Kills the leading replica at a random moment within `span`.
async fn crash_within(sandbox: &Sandbox, operator: &OwnOperator<'_>, span: Duration) -> Result<()> {
    let moment = span.mul_f64(fastrand::f64());
    tokio::time::sleep(moment).await;
    let who = operator.crash().await?;
    sandbox.say(&format!("killed {who} after {moment:?}"));
    Ok(())
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn an_operator_that_starts_writes_nothing_about_an_idle_cluster() -> Result<()> {
    Sandbox::run("start", async |sandbox| {
        let operator = OwnOperator::deploy(sandbox).await?;
        let cluster = sandbox.cluster("rest", json!({"size": 3})).await?;
        cluster.ready(3).await?;
        let before = idle::settled(sandbox).await?;
        for _ in 0..3 {
            operator.crash().await?;
            operator.leader().await?;
            holds_for("everything as it was", Duration::from_secs(3), async || {
                idle::unchanged(sandbox, &before).await
            })
            .await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn an_operator_of_one_namespace_sees_no_other() -> Result<()> {
    Sandbox::run("mine", async |mine| {
        Sandbox::run("theirs", async |theirs| {
            keep_shared_operator_out(theirs).await?;
            Box::pin(confined(mine, theirs)).await
        })
        .await
    })
    .await
}

async fn confined(mine: &Sandbox, theirs: &Sandbox) -> Result<()> {
    start_namespaced(mine, &[]).await?;
    namespaced_operator::wait_ready(mine).await?;
    let other = theirs.cluster("other", json!({"size": 1})).await?;
    let cluster = mine.cluster("own", json!({"size": 3})).await?;
    let ready = cluster.ready(3).await?;
    mine.say("its own cluster runs");
    cluster.kill(ready.follower()?).await?;
    cluster.ready(3).await?;
    ensure!(
        other.status().await?.phase.is_none(),
        "the operator reconciled a cluster of another namespace"
    );
    let log = mine.kubectl(&["logs", "deployment/etcd-operator"], "").await?;
    ensure!(!log.contains("forbidden"), "the operator has made forbidden requests: {log}");
    end_namespaced(mine).await
}

#[tokio::test]
async fn an_operator_of_one_namespace_uses_its_default_bucket_and_is_left_alone() -> Result<()> {
    Sandbox::run("left", async |sandbox| {
        let cluster =
            sandbox.feature("the operator's default bucket", uses_default_bucket(sandbox)).await?;
        sandbox.feature("an operator for one namespace", is_left_alone(sandbox, &cluster)).await
    })
    .await
}

/// As with the 2017 operator: the operator has flags for a bucket, and the cluster's manifest names none.
async fn uses_default_bucket(sandbox: &Sandbox) -> Result<TestCluster> {
    let bucket = Bucket::start(sandbox).await?;
    let (credentials, config) = bucket.aws_files();
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "aws"},
                        "stringData": {"credentials": credentials}});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "aws-config"},
                     "data": {"config": config}});
    for object in [secret, map] {
        sandbox.kubectl(&["apply", "-f", "-"], &object.to_string()).await?;
    }
    let env = [
        ("BACKUP_AWS_SECRET", "aws"),
        ("BACKUP_AWS_CONFIG", "aws-config"),
        ("BACKUP_S3_BUCKET", bucket.name()),
    ];
    start_namespaced(sandbox, &env).await?;
    namespaced_operator::wait_ready(sandbox).await?;
    let spec = json!({"size": 1, "backup": {"storageType": "S3", "s3": {}}});
    let cluster = sandbox.cluster("kv", spec).await?;
    cluster.ready(1).await?;
    cluster.condition(api::names::condition::BACKUP_HEALTHY).await?;
    let files = bucket.files(&format!("v1/{}/kv/{}", sandbox.namespace(), cluster.uid)).await?;
    ensure!(files.iter().any(|file| file.contains("/manifest-")), "nothing stored: {files:?}");
    let copy =
        sandbox.kubectl(&["get", "secret", "kv-backup-credentials", "-o", "json"], "").await?;
    let copy: Value = serde_json::from_str(&copy)?;
    let owner = copy.pointer("/metadata/ownerReferences/0/uid").and_then(Value::as_str);
    ensure!(owner == Some(&cluster.uid), "the copy is owned by {owner:?}");
    Ok(cluster)
}

/// Two operators would change one cluster in turn, so the operator for all namespaces leaves this one alone.
async fn is_left_alone(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    // The shared operator, which takes over at the end, has no default bucket.
    cluster.change(json!({"size": 2, "backup": null})).await?;
    cluster.ready(2).await?;
    wait_for_event(sandbox, "LeftToAnother", "").await?;
    let pods = request(sandbox.api::<Pod>().list(&ListParams::default())).await?;
    let mut steps = 0;
    for event in request(sandbox.api::<Event>().list(&ListParams::default())).await? {
        let by = event.reporting_instance.unwrap_or_default();
        if let Some("PodCreated" | "LearnerAdded" | "MemberPromoted") = event.reason.as_deref() {
            let is_own = pods.iter().any(|pod| pod.name_any() == by);
            ensure!(is_own, "{:?} was done by {by}", event.note);
            steps += 1;
        }
    }
    ensure!(steps > 0, "no Event reports a step");
    end_namespaced(sandbox).await?;
    // The shared operator takes over.
    cluster.change(json!({"size": 1})).await?;
    cluster.ready(1).await.map(drop)
}

/// Kubernetes ends the operator's pod first, and no other operator can remove the finalizers.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_namespace_with_its_operator_and_clusters_can_be_deleted() -> Result<()> {
    Sandbox::run("whole-namespace", async |sandbox| {
        start_namespaced(sandbox, &[]).await?;
        namespaced_operator::wait_ready(sandbox).await?;
        let store = BackupStore::Volume;
        let cluster = sandbox.cluster("kv", store.spec(&json!({}))).await?;
        cluster.ready(1).await?;
        cluster.condition(api::names::condition::BACKUP_HEALTHY).await?;
        crate::data::backup_of(sandbox, "kv", "now", &json!({"deletionPolicy": "Delete"})).await?;
        ensure!(!cluster.get().await?.finalizers().is_empty(), "the cluster has no finalizer");
        Box::pin(deny_the_shared_operator(sandbox, &cluster)).await?;
        let namespaces: Api<Namespace> = Api::all(sandbox.client.clone());
        request(namespaces.delete(sandbox.namespace(), &DeleteParams::default())).await?;
        until("the namespace to be gone", TIMEOUT, async || {
            let there = request(namespaces.get_opt(sandbox.namespace())).await?;
            let status = || format!("{:?}", there.as_ref().and_then(|it| it.status.clone()));
            Ok(Poll::ready_if(there.is_none(), status))
        })
        .await
    })
    .await
}

/// Keeps the shared operator from removing finalizers in the sandbox. A Lease cannot, since it is deleted with the
/// namespace.
async fn deny_the_shared_operator(sandbox: &Sandbox, cluster: &TestCluster) -> Result<()> {
    const DENIED: &str = "the shared operator stays out";
    let name = sandbox.namespace();
    let user = format!("system:serviceaccount:{}:{}", operator::NAMESPACE, operator::NAME);
    let metadata = json!({"name": name, "ownerReferences": [sandbox.owner().await?]});
    let rule = json!({
        "apiGroups": ["etcd.coreos.com"], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["*"],
    });
    let namespaces = json!({"matchLabels": {"kubernetes.io/metadata.name": name}});
    let allowed = format!("request.userInfo.username != '{user}'");
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
        "spec": {
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": namespaces},
            "validations": [{"expression": allowed, "message": DENIED}],
        },
    });
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": metadata, "spec": {"policyName": name, "validationActions": ["Deny"]},
    });
    operator::apply_all(&sandbox.kube, &[policy, binding]).await?;
    let probe = ["annotate", "etcd", &cluster.name, "probe=1", "--dry-run=server", "--as", &user];
    until("the policy is in force", TIMEOUT, async || {
        let tried = sandbox.kubectl(&probe, "").await;
        let is_denied = tried.as_ref().is_err_and(|error| error.to_string().contains(DENIED));
        Ok(Poll::ready_if(is_denied, || format!("{tried:?}")))
    })
    .await
}

/// Deploys an operator for the scenario's namespace alone, by an overlay as users write it, with these
/// variables.
async fn start_namespaced(sandbox: &Sandbox, env: &[(&str, &str)]) -> Result<()> {
    let overlay = namespaced_for(sandbox.namespace(), env)?;
    let manifests = operator::render(&sandbox.kube, &overlay).await?;
    std::fs::remove_dir_all(&overlay)?;
    ensure!(
        manifests.iter().all(|one| one["kind"] != "ClusterRole"),
        "the overlay has a ClusterRole"
    );
    operator::apply_all(&sandbox.kube, &manifests).await
}

/// Deletes the operator of the namespace, so that the shared operator can take over.
async fn end_namespaced(sandbox: &Sandbox) -> Result<()> {
    let deleting = ["delete", "deployment", "etcd-operator", "--wait=true"];
    sandbox.kubectl(&deleting, "").await.map(drop)
}

/// Writes a kustomization as users do: `deploy/namespaced` for a namespace, with the local image.
fn namespaced_for(namespace: &str, more: &[(&str, &str)]) -> Result<std::path::PathBuf> {
    let folder = workspace().join("target/scenarios").join(namespace);
    std::fs::create_dir_all(&folder).context("making the folder of the overlay")?;
    let env = more.iter().map(|(name, value)| json!({"name": name, "value": value}));
    let env: Vec<Value> = env.collect();
    let patch = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "etcd-operator"},
        "spec": {"replicas": 1, "template": {"spec": {
            // Other scenarios disconnect node n3, and this operator has no second replica.
            "nodeSelector": {QUIET.0: QUIET.1},
            "containers": [{"name": "etcd-operator", "imagePullPolicy": "IfNotPresent", "env": env}],
        }}},
    });
    let kustomization: Value = json!({
        "apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization",
        "namespace": namespace,
        "resources": ["../../../deploy/namespaced"],
        "images": [
            {"name": "etcd-operator", "newName": "localhost/etcd-operator", "newTag": "dev"},
        ],
        "patches": [{"patch": patch.to_string()}],
    });
    std::fs::write(folder.join("kustomization.yaml"), kustomization.to_string())?;
    Ok(folder)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn every_replica_answers_probes_and_serves_metrics() -> Result<()> {
    Sandbox::run("metrics", async |sandbox| {
        let cluster = sandbox.cluster("counted", json!({"size": 1})).await?;
        cluster.ready(1).await?;
        let leader = operator::leader(&sandbox.client).await?.name_any();
        let pods = operator::pods(&sandbox.client).await?;
        for pod in pods.iter().filter(|pod| is_ready(pod)) {
            let address = format!("{}:8080", ip_of(pod)?);
            for path in ["/healthz", "/readyz"] {
                let (code, body) = get(&address, path).await?;
                ensure!(code == 200, "{path} answers {code}: {body}");
            }
            let (_, metrics) = get(&address, "/metrics").await?;
            let leads = i32::from(pod.name_any() == leader);
            let line = format!("etcd_operator_leader {leads}");
            ensure!(metrics.contains(&line), "no `{line}` in {metrics}");
            let counted = format!(
                r#"etcd_operator_cluster_members{{namespace="{}",name="counted"}} 1"#,
                sandbox.namespace()
            );
            ensure!(metrics.contains(&counted) == (leads == 1), "`{counted}` in {metrics}");
        }
        Ok(())
    })
    .await
}
