//! A cluster as other tools see it: `kubectl wait`, Helm and Flux, Prometheus with etcd's own alerts, Grafana.

mod prometheus;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use api::names::condition::READY;
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use tests::localkube::ProcessFault;
use tests::scenario::protected::drill;
use tests::scenario::{Sandbox, TestCluster, Writer, holds_for};

use self::prometheus::{Prometheus, at, list};
use crate::backups::backups;
use crate::namespaces;

const DASHBOARD: &str = include_str!("../../../deploy/monitoring/dashboard.json");

/// etcd's own alerts for a lost quorum or leader. A pending alert is a series, too.
const WITHOUT_QUORUM: &str =
    r#"ALERTS{alertname=~"etcdInsufficientMembers|etcdNoLeader",job=~".*/kv"}"#;

/// The upgrade comes first: the dashboard shows fsyncs, which the scenarios' image of the default version leaves out.
#[tokio::test]
async fn prometheus_watches_clusters_whose_pods_follow_the_rules_of_their_namespace() -> Result<()>
{
    Sandbox::run("watched", async |sandbox| {
        let store = sandbox.feature("restricted namespaces", namespaces::restrict(sandbox)).await?;
        let backup = store.policy(&json!({"rpo": "2h", "changeLog": {}}));
        let step = sandbox.never_stalled(namespaces::started(sandbox, &backup));
        let (cluster, created) = sandbox.feature("restricted namespaces", step).await?;
        let step = tools_wait(sandbox, &cluster, &created);
        sandbox.feature("metrics, alerts and the dashboard", step).await?;
        let step = sandbox.never_stalled(namespaces::upgraded(sandbox, &cluster));
        sandbox.feature("restricted namespaces", step).await?;

        let writer = cluster.writer();
        let step = Prometheus::start(sandbox);
        let prometheus = sandbox.feature("metrics, alerts and the dashboard", step).await?;
        let step = sandbox.never_stalled(namespaces::restored(sandbox, &backup));
        let copy = sandbox.feature("restricted namespaces", step).await?;
        let step = async {
            dashboard_and_alerts(sandbox, &prometheus, &cluster, &copy).await?;
            stopped_follower(sandbox, &prometheus, &cluster).await
        };
        let follower = sandbox.feature("metrics, alerts and the dashboard", step).await?;
        let step = sandbox.never_stalled(namespaces::replaced(&cluster, &follower));
        sandbox.feature("restricted namespaces", step).await?;
        let step = no_alert_is_left(sandbox, &prometheus, writer);
        sandbox.feature("metrics, alerts and the dashboard", step).await
    })
    .await
}

/// `created` is the object as it was just after its creation.
async fn tools_wait(sandbox: &Sandbox, cluster: &TestCluster, created: &Cluster) -> Result<()> {
    ensure!(!is_ready(created), "a new cluster is ready: {:?}", created.status);
    sandbox.kubectl(&["wait", "etcd/kv", "--for=condition=Ready", "--timeout=20s"], "").await?;
    backups(cluster, "the first backup", |it| it.backups >= 1).await.map(drop)
}

async fn dashboard_and_alerts(
    sandbox: &Sandbox,
    prometheus: &Prometheus,
    cluster: &TestCluster,
    copy: &TestCluster,
) -> Result<()> {
    cluster.change(json!({"backup": {"drill": {}}})).await?;
    drill(sandbox, cluster, "now", 1).await?;
    has_data(prometheus, sandbox.namespace()).await?;
    each_cluster_is_a_job(prometheus, sandbox.namespace()).await?;
    // With a threshold of zero, the alert's expression has to match every cluster with a change log.
    let behind = prometheus::alert("EtcdChangeLogBehind")?.replace("> 0", ">= 0");
    prometheus
        .gives(&format!(r#"({behind}) and on (name) etcd_operator_cluster_condition{{name="kv"}}"#))
        .await?;
    let vanished = prometheus::alert("EtcdKeysVanished")?.replace("> 0", ">= 0");
    prometheus
        .gives(&format!(
            r#"({vanished}) and on (name) etcd_operator_cluster_condition{{name="kv"}}"#
        ))
        .await?;
    Box::pin(only_a_recovery_raises_its_alert(sandbox, prometheus, copy)).await?;
    let broken = prometheus.broken_rules().await?;
    ensure!(broken.is_empty(), "{broken:#?}");
    Ok(())
}

/// Stops a follower, and returns its pod. One member down is no lost quorum to Prometheus.
async fn stopped_follower(
    sandbox: &Sandbox,
    prometheus: &Prometheus,
    cluster: &TestCluster,
) -> Result<Pod> {
    let follower = cluster.ready(3).await?.follower()?.clone();
    cluster.fault(&sandbox.kube, &follower, ProcessFault::Stop).await?;
    one_is_down(prometheus).await?;
    Ok(follower)
}

async fn no_alert_is_left(
    sandbox: &Sandbox,
    prometheus: &Prometheus,
    writer: Writer,
) -> Result<()> {
    prometheus.gives_nothing(r#"up{job=~".*/kv"} == 0"#).await?;
    prometheus.gives_nothing(WITHOUT_QUORUM).await?;
    let namespace = sandbox.namespace();
    let ours = format!(r#"alertname=~"Etcd.*",severity="critical",namespace="{namespace}""#);
    prometheus.gives_nothing(&format!("ALERTS{{{ours}}}")).await?;
    writer.finish().await.map(drop)
}

/// `restored` was created from a backup.
async fn only_a_recovery_raises_its_alert(
    sandbox: &Sandbox,
    prometheus: &Prometheus,
    restored: &TestCluster,
) -> Result<()> {
    let namespace = sandbox.namespace();
    let alert = format!(
        r#"ALERTS{{alertname="EtcdClusterRecovered",alertstate="firing",namespace="{namespace}"}}"#
    );
    prometheus.gives_nothing(&alert).await?;
    crate::data::lose(sandbox, restored, &restored.pods().await?).await?;
    prometheus.gives(&alert).await?;
    let message = restored.ready(1).await?.status.last_restore.and_then(|last| last.message);
    ensure!(
        message.as_ref().is_some_and(|it| it.starts_with("restored")),
        "nothing was written: {message:?}"
    );
    Ok(())
}

/// Ready for `kubectl wait --for=condition=Ready` and for kstatus, by which Helm and Flux wait.
fn is_ready(cluster: &Cluster) -> bool {
    let status = cluster.status.clone().unwrap_or_default();
    // kstatus treats an object without `observedGeneration` as up to date.
    let is_seen =
        status.observed_generation.is_none_or(|seen| Some(seen) == cluster.metadata.generation);
    let mut ready = status.conditions.iter().filter(|one| one.type_ == READY);
    is_seen && ready.all(|one| one.status == "True")
}

/// Checks that every query of the dashboard has data. Without data a panel looks like a healthy cluster.
async fn has_data(prometheus: &Prometheus, namespace: &str) -> Result<()> {
    let dashboard: Value = serde_json::from_str(DASHBOARD)?;
    let targets = list(&dashboard, "/panels").flat_map(|panel| list(panel, "/targets"));
    let queries: Vec<&str> = targets.filter_map(|target| at(target, "/expr").as_str()).collect();
    ensure!(queries.len() > 10, "only {} queries were found", queries.len());
    for query in queries {
        let query = query.replace("$namespace", namespace).replace("$cluster", ".*");
        prometheus.gives(&query.replace("$__rate_interval", "1m")).await?;
    }
    Ok(())
}

/// Checks that each cluster is a job of its own, and that only members are in jobs with `etcd` in the name.
async fn each_cluster_is_a_job(prometheus: &Prometheus, namespace: &str) -> Result<()> {
    let all = prometheus.gives("count by (job) (up)").await?;
    let jobs: BTreeMap<&str, f64> =
        all.iter().filter_map(|one| Some((at(&one.labels, "/job").as_str()?, one.value))).collect();
    let of = |cluster: &str| jobs.get(&*format!("etcd/{namespace}/{cluster}")).copied();
    ensure!((of("kv"), of("copy")) == (Some(3.0), Some(1.0)), "{jobs:?}");
    ensure!(jobs.keys().filter(|job| job.contains("etcd")).count() == 2, "{jobs:?}");
    for job in ["cluster-operator", "backup-sidecar"] {
        ensure!(jobs.contains_key(job), "{jobs:?}");
    }
    Ok(())
}

/// Waits until etcd's own alerts report a member down, and checks that they report no lost quorum for a while.
async fn one_is_down(prometheus: &Prometheus) -> Result<()> {
    prometheus.gives(r#"up{job=~".*/kv"} == 0"#).await?;
    for labels in ["instance", "instance, pod"] {
        let down = format!(r#"ALERTS{{alertname="etcdMembersDown",per="{labels}",job=~".*/kv"}}"#);
        let down = prometheus.gives(&down).await?;
        ensure!(down.len() == 1, "not one alert for the cluster: {down:?}");
    }
    // On a busy machine a scrape of a healthy member can time out. Prometheus then rightly counts two as down.
    let two_missed = r#"count(min_over_time(up{job=~".*/kv"}[15s]) == 0) > 1"#;
    let lost = format!("({WITHOUT_QUORUM}) unless on () ({two_missed})");
    holds_for("a quorum", Duration::from_secs(10), async || {
        let lost = prometheus.query(&lost).await?;
        ensure!(lost.is_empty(), "{lost:?}");
        Ok(())
    })
    .await
}
