//! A cluster as other tools see it: `kubectl wait`, Helm and Flux, Prometheus with etcd's own alerts, Grafana.

mod prometheus;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use api::condition::READY;
use api::v1beta1::Cluster;
use serde_json::{Value, json};
use tests::localkube::ProcessFault;
use tests::scenario::protected::drill;
use tests::scenario::{BackupStore, Sandbox, TestCluster, holds_for};

use self::prometheus::{Prometheus, at, list};
use crate::backups::backups;

const DASHBOARD: &str = include_str!("../../../deploy/monitoring/dashboard.json");

/// etcd's own alerts for a lost quorum or leader. A pending alert is a series, too.
const WITHOUT_QUORUM: &str =
    r#"ALERTS{alertname=~"etcdInsufficientMembers|etcdNoLeader",job=~".*/kv"}"#;

#[tokio::test]
async fn one_member_down_is_no_lost_quorum_to_prometheus_and_the_dashboard_has_data() -> Result<()>
{
    Sandbox::run("watched", async |sandbox| {
        let backup = BackupStore::Volume.policy(&json!({"rpo": "2h", "changeLog": {}}));
        // The dashboard shows fsyncs, which the scenarios' image of the default version leaves out.
        let version = "3.7.3";
        let spec = json!({"size": 3, "version": version, "backup": backup});
        let cluster = sandbox.cluster("kv", spec).await?;
        let created = cluster.get().await?;
        ensure!(!is_ready(&created), "a new cluster is ready: {:?}", created.status);
        let ready = cluster.ready(3).await?;
        sandbox.kubectl(&["wait", "etcd/kv", "--for=condition=Ready", "--timeout=20s"], "").await?;
        backups(&cluster, "the first backup", |it| it.backups >= 1).await?;

        let writer = cluster.writer();
        let prometheus = Prometheus::start(sandbox).await?;
        let restore = json!({"backupClusterName": "kv"});
        let spec = json!({"size": 1, "version": version, "backup": backup, "restore": restore});
        let copy = sandbox.cluster("copy", spec).await?;
        cluster.change(json!({"backup": {"drill": {}}})).await?;
        copy.ready(1).await?;
        drill(sandbox, &cluster, "now", 1).await?;
        has_data(&prometheus, sandbox.namespace()).await?;
        each_cluster_is_a_job(&prometheus, sandbox.namespace()).await?;
        // With a threshold of zero, the alert's expression has to match every cluster with a change log.
        let behind = prometheus::alert("EtcdChangeLogBehind")?.replace("> 0", ">= 0");
        prometheus
            .gives(&format!(
                r#"({behind}) and on (name) etcd_operator_cluster_condition{{name="kv"}}"#
            ))
            .await?;
        Box::pin(only_a_recovery_raises_its_alert(sandbox, &prometheus, &copy)).await?;
        let broken = prometheus.broken_rules().await?;
        ensure!(broken.is_empty(), "{broken:#?}");

        let follower = ready.follower()?;
        cluster.fault(&sandbox.kube, follower, ProcessFault::Stop).await?;
        one_is_down(&prometheus).await?;
        sandbox.say("one member is down, and no alert says more");
        cluster.kill(follower).await?;
        cluster.ready(3).await?;
        prometheus.gives_nothing(r#"up{job=~".*/kv"} == 0"#).await?;
        prometheus.gives_nothing(WITHOUT_QUORUM).await?;
        let namespace = sandbox.namespace();
        let ours = format!(r#"alertname=~"Etcd.*",severity="critical",namespace="{namespace}""#);
        prometheus.gives_nothing(&format!("ALERTS{{{ours}}}")).await?;
        writer.finish().await.map(drop)
    })
    .await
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
