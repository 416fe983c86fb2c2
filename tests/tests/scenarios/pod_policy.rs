//! The fields of the spec for pods and for etcd's settings apply to the pods, and etcd runs with them.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::localkube::Node;
use tests::scenario::{
    Poll, Sandbox, TIMEOUT, TestCluster, away_from, get, ip_of, is_ready, node_of, until,
};

/// A `ConfigMap` with a value for etcd's environment.
const TIMES: &str =
    "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: times}, data: {election: '2500'}}";

/// Creates a cluster of two members, and returns it.
pub(crate) async fn etcd_runs_in_pods_and_with_settings_as_the_spec_says(
    sandbox: &Sandbox,
    name: &str,
) -> Result<TestCluster> {
    sandbox.kubectl(&["apply", "-f", "-"], TIMES).await?;
    let spec = json!({"size": 2, "pod": pod_policy(), "etcd": {
        "quotaBackendBytes": "256Mi", "autoCompactionRetention": "10s", "snapshotCount": 5000,
    }});
    let cluster = sandbox.cluster(name, spec).await?;
    let ready = cluster.ready(2).await?;
    for pod in &ready.pods {
        has_fields_of_the_spec(pod).with_context(|| pod.name_any())?;
        has_settings_of_the_spec(sandbox, pod).await.with_context(|| pod.name_any())?;
        listens_to_both_families(sandbox, pod).await.with_context(|| pod.name_any())?;
    }
    sandbox.say("the pods and etcd are as the spec says");
    compacts_its_history(&cluster, ready.leader()?).await?;
    Ok(cluster)
}

fn pod_policy() -> Value {
    json!({
        "affinity": away_from("n3"),
        "labels": {"team": "till"},
        "annotations": {"example.com/cost": "7"},
        "resources": {"requests": {"memory": "64Mi"}, "limits": {"memory": "512Mi"}},
        "tolerations": [{"key": "etcd", "operator": "Exists"}],
        "topologySpreadConstraints": [
            {"topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule", "maxSkew": 1}
        ],
        "priorityClassName": "system-cluster-critical",
        "imagePullSecrets": [{"name": "mirror"}],
        "securityContext": {"runAsUser": 9000, "fsGroup": 9001},
        "etcdEnv": [
            {"name": "ETCD_HEARTBEAT_INTERVAL", "value": "250"},
            {"name": "ETCD_ELECTION_TIMEOUT",
             "valueFrom": {"configMapKeyRef": {"name": "times", "key": "election"}}},
        ],
    })
}

/// Checks the fields of the pod.
fn has_fields_of_the_spec(pod: &Pod) -> Result<()> {
    ensure!(pod.labels().get("team").is_some_and(|team| team == "till"), "{:?}", pod.labels());
    let cost = pod.annotations().get("example.com/cost");
    ensure!(cost.is_some_and(|cost| cost == "7"), "{:?}", pod.annotations());
    let spec = serde_json::to_value(&pod.spec)?;
    for (pointer, expected) in [
        ("/securityContext/runAsUser", json!(9000)),
        ("/securityContext/fsGroup", json!(9001)),
        ("/securityContext/runAsNonRoot", json!(true)),
        ("/containers/0/resources/limits/memory", json!("512Mi")),
        ("/priorityClassName", json!("system-cluster-critical")),
        ("/imagePullSecrets/0/name", json!("mirror")),
        ("/tolerations/0/key", json!("etcd")),
        ("/topologySpreadConstraints/0/maxSkew", json!(1)),
    ] {
        let found = spec.pointer(pointer);
        ensure!(found == Some(&expected), "{pointer} is {found:?} and not {expected}");
    }
    Ok(())
}

/// Checks the settings that etcd logs when it starts.
async fn has_settings_of_the_spec(sandbox: &Sandbox, pod: &Pod) -> Result<()> {
    let log = sandbox.kubectl(&["logs", &pod.name_any(), "-c", "etcd"], "").await?;
    let line = log.lines().find(|line| line.contains(r#""msg":"starting an etcd server""#));
    let config: Value = serde_json::from_str(line.context("etcd has not logged its settings")?)?;
    for (setting, expected) in [
        ("heartbeat-interval", json!("250ms")),
        ("election-timeout", json!("2.5s")),
        ("quota-backend-bytes", json!(256 << 20)),
        ("snapshot-count", json!(5000)),
        ("auto-compaction-mode", json!("periodic")),
        ("auto-compaction-interval", json!("10s")),
    ] {
        let found = config.get(setting);
        ensure!(found == Some(&expected), "{setting} is {found:?} and not {expected}");
    }
    Ok(())
}

/// Checks that etcd listens on IPv4 and IPv6. Pods that have only an IPv6 address need that.
async fn listens_to_both_families(sandbox: &Sandbox, pod: &Pod) -> Result<()> {
    for endpoint in ["--endpoints=http://127.0.0.1:2379", "--endpoints=http://[::1]:2379"] {
        sandbox.etcdctl(&pod.name_any(), &[endpoint, "endpoint", "health"]).await?;
    }
    Ok(())
}

/// Checks that etcd compacts by itself.
async fn compacts_its_history(cluster: &TestCluster, leader: &Pod) -> Result<()> {
    let writer = cluster.writer();
    let address = format!("{}:{}", ip_of(leader)?, api::names::ports::METRICS);
    until("etcd compacts its history", TIMEOUT, async || {
        let (_, metrics) = get(&address, "/metrics").await?;
        let mut lines = metrics.lines();
        let compacted =
            lines.find_map(|line| line.strip_prefix("etcd_debugging_mvcc_compact_revision "));
        let compacted: f64 = compacted.context("no such metric")?.parse()?;
        Ok(Poll::ready_if(compacted > 1.0, || format!("up to revision {compacted}")))
    })
    .await?;
    writer.finish().await.map(drop)
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn members_share_a_node_only_where_there_is_no_other() -> Result<()> {
    Sandbox::run("apart", async |sandbox| {
        let one_node = json!({"nodeSelector": {"kubernetes.io/hostname": "n1"}});
        let (wide, narrow, strict) = tokio::try_join!(
            sandbox.cluster("wide", json!({"size": 2})),
            sandbox.cluster("narrow", json!({"size": 2, "pod": one_node})),
            sandbox.cluster(
                "strict",
                json!({"size": 2, "pod": {
                    "nodeSelector": {"kubernetes.io/hostname": "n1"}, "antiAffinity": true,
                }})
            ),
        )?;
        ensure!(nodes(&wide.ready(2).await?.pods)?.len() == 2, "two members share a node");
        ensure!(
            nodes(&narrow.ready(2).await?.pods)?.len() == 1,
            "a member is where it must not be"
        );
        until("a member without a node", TIMEOUT, async || {
            let pods = strict.pods().await?;
            let second = pods.get(1).context("there is no second pod")?.name_any();
            let message = strict.status().await?.message.unwrap_or_default();
            let is_reported = message.contains(&format!("waiting for pod {second}: "))
                && message.contains("anti-affinity");
            Ok(Poll::ready_if(is_reported, || message))
        })
        .await?;
        let ready = strict.pods().await?.iter().filter(|pod| is_ready(pod)).count();
        ensure!(ready == 1, "{ready} members are ready on one node");
        Ok(())
    })
    .await
}

fn nodes(pods: &[Pod]) -> Result<BTreeSet<Node>> {
    pods.iter().map(node_of).collect()
}
