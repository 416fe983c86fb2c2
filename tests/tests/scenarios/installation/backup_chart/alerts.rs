//! Evaluates the alerts of the chart and of `deploy/monitoring` with Prometheus' `promtool`, on a simulated clock.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::command::{command, run};
use tests::localkube::packages;
use tests::progress::Progress;
use tests::scenario::TIMEOUT;

use super::super::values::object;
use super::{at, render};

const MANUAL: &str = include_str!("../../../../../docs/metrics.md");
const CLUSTER_ALERTS: &str = include_str!("../../../../../deploy/monitoring/alerts.yaml");
const POD: &str = r#"job="external-backup",namespace="shop",name="kv""#;
const FIRST: &str = r#"namespace="shop",cronjob="kv-etcd-drill""#;
const COPY: &str = r#"namespace="shop",cronjob="kv-etcd-drill-copy""#;
const SCHEDULED: &str = "kube_cronjob_status_last_schedule_time";
const SUCCEEDED: &str = "kube_cronjob_status_last_successful_time";

/// A metric, its labels, and its values of each minute in promtool's notation.
type Series<'a> = (&'a str, &'a str, &'a str);

const HEALTHY: [Series<'static>; 8] = [
    ("up", POD, "1x90"),
    ("etcd_backup_last_success_age_seconds", POD, "21600x90"),
    ("etcd_backup_log_failing", POD, "0x90"),
    ("etcd_backup_copy_lag_seconds", POD, "0x90"),
    (SCHEDULED, FIRST, "100x90"),
    (SUCCEEDED, FIRST, "160x90"),
    (SCHEDULED, COPY, "100x90"),
    (SUCCEEDED, COPY, "160x90"),
];

/// A test in which one series is changed or added, and which expects only `alert` to fire after 80 minutes.
fn case(changed: Series<'_>, alert: Option<&str>) -> Value {
    let others = HEALTHY.into_iter().filter(|one| (one.0, one.1) != (changed.0, changed.1));
    let series = |(metric, labels, values): Series<'_>| json!({"series": format!("{metric}{{{labels}}}"), "values": values});
    let mut input: Vec<Value> = others.map(series).collect();
    input.push(series(changed));
    let sample = |alert| {
        let labels = format!(r#"{{alertname="{alert}",namespace="shop",name="kv"}}"#);
        json!({"labels": labels, "value": 1})
    };
    let expected: Vec<Value> = alert.into_iter().map(sample).collect();
    let firing = r#"count by (alertname, namespace, name) (ALERTS{alertstate="firing"})"#;
    json!({
        "name": format!("{changed:?}"), "interval": "1m", "input_series": input,
        "promql_expr_test": [{"expr": firing, "eval_time": "80m", "exp_samples": expected}],
    })
}

#[tokio::test]
async fn each_alert_fires_for_its_fault_alone_and_is_in_the_manual() -> Result<()> {
    let monitoring = json!({"enabled": true, "manualUrl": "https://git.example/docs/"});
    let own = json!({"monitoring": monitoring, "copy": {"store": "s3://far"}});
    let objects = render(&own).await?;
    let rules = at(object(&objects, "PrometheusRule")?, "/spec");
    let [missing, behind] =
        ["KeyMissing", "CopyBehind"].map(|it| format!(r#"{POD},reason="{it}""#));
    let neighbor = POD.replace("kv", "other");
    let age = "etcd_backup_last_success_age_seconds";
    // The age before the first backup.
    let infinite = "+Inf ".repeat(90);
    let cases = [
        (("up", POD, "1x90"), None),
        (("up", POD, "0x90"), Some("EtcdExternalBackupAbsent")),
        (("up", POD, "1x10"), Some("EtcdExternalBackupAbsent")),
        ((age, POD, "50000x90"), Some("EtcdExternalBackupOld")),
        ((age, POD, infinite.as_str()), Some("EtcdExternalBackupOld")),
        ((age, neighbor.as_str(), "50000x90"), None),
        (("etcd_backup_log_failing", POD, "1x90"), Some("EtcdExternalChangeLogFailing")),
        (("etcd_backup_copy_lag_seconds", POD, "0+60x90"), Some("EtcdExternalCopyBehind")),
        (("etcd_backup_held_backups", POD, "0x90"), None),
        (("etcd_backup_held_backups", POD, "1x90"), Some("EtcdExternalKeysVanished")),
        (("etcd_backup_problem", missing.as_str(), "1x90"), Some("EtcdExternalBackupProblem")),
        (("etcd_backup_problem", behind.as_str(), "1x90"), None),
        ((SUCCEEDED, FIRST, "50x90"), Some("EtcdExternalDrillFailing")),
        ((SUCCEEDED, COPY, "_x90"), Some("EtcdExternalDrillFailing")),
        // A drill that has been running for 40 minutes.
        ((SCHEDULED, FIRST, "100x40 200x50"), None),
    ];
    for rule in at(rules, "/groups/0/rules").as_array().context("no rules")? {
        let name = at(rule, "/alert").as_str().context("no name")?;
        ensure!(MANUAL.contains(&format!("| `{name}` |")), "{name} is not in the manual");
        let link = at(rule, "/annotations/runbook_url").as_str().unwrap_or_default();
        let folder = link.rsplit_once('/').map(|(folder, _)| folder);
        ensure!(folder == Some("https://git.example/docs"), "{name} links to {link:?}");
        ensure!(cases.iter().any(|(_, alert)| *alert == Some(name)), "{name} has no case");
    }

    evaluate(rules, &cases.map(|(changed, alert)| case(changed, alert))).await
}

#[tokio::test]
async fn an_alert_fires_before_a_member_reaches_its_quota() -> Result<()> {
    let manifest: Value = serde_saphyr::from_str(CLUSTER_ALERTS)?;
    let member = r#"{namespace="shop",etcd_cluster="kv",instance="a-member"}"#;
    let firing = r#"count by (namespace, name) (ALERTS{alertname="EtcdDatabaseNearlyFull",alertstate="firing"})"#;
    let alert = json!({"labels": r#"{namespace="shop",name="kv"}"#, "value": 1});
    let tests = [
        (member, "81x10", vec![alert]),
        (member, "79x10", vec![]),
        // An etcd that the operator does not manage.
        (r#"{namespace="kube-system"}"#, "99x10", vec![]),
    ];
    let tests = tests.map(|(labels, sizes, expected)| {
        json!({
            "interval": "1m",
            "input_series": [
                {"series": format!("etcd_mvcc_db_total_size_in_bytes{labels}"), "values": sizes},
                {"series": format!("etcd_server_quota_backend_bytes{labels}"), "values": "100x10"},
            ],
            "promql_expr_test": [{"expr": firing, "eval_time": "10m", "exp_samples": expected}],
        })
    });
    evaluate(at(&manifest, "/spec"), &tests).await
}

#[tokio::test]
async fn a_failing_forecast_alerts_only_those_who_rely_on_a_rebuild() -> Result<()> {
    let manifest: Value = serde_saphyr::from_str(CLUSTER_ALERTS)?;
    let cluster = r#"namespace="shop",name="kv""#;
    let firing =
        r#"count by (alertname) (ALERTS{namespace="shop",alertstate="firing",severity="warning"})"#;
    let tests = [
        ("False", false, "1x20", Some("EtcdRebuildAtRisk")),
        ("False", false, "0x20", None),
        ("Unknown", false, "1x20", Some("EtcdRebuildAtRisk")),
        ("Unknown", false, "0x20", None),
        // Another alert reports the cause.
        ("Unknown", true, "1x20", None),
    ];
    let tests = tests.map(|(status, follows, is_expected, alert)| {
        let problem = format!(r#"{cluster},condition="Rebuildable",status="{status}",follows="{follows}""#);
        let labels = alert.map(|name| format!(r#"{{alertname="{name}"}}"#));
        let expected = Vec::from_iter(labels.map(|labels| json!({"labels": labels, "value": 1})));
        json!({
            "interval": "1m",
            "input_series": [
                {"series": format!("etcd_operator_cluster_problem{{{problem}}}"), "values": "1x20"},
                {"series": format!("etcd_operator_cluster_rebuild_expected{{{cluster}}}"), "values": is_expected},
            ],
            "promql_expr_test": [{"expr": firing, "eval_time": "20m", "exp_samples": expected}],
        })
    });
    evaluate(at(&manifest, "/spec"), &tests).await
}

async fn evaluate(rules: &Value, tests: &[Value]) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let tests = json!({"rule_files": ["rules.json"], "tests": tests});
    std::fs::write(folder.path().join("rules.json"), rules.to_string())?;
    std::fs::write(folder.path().join("tests.json"), tests.to_string())?;
    let prometheus = packages::unpacked("prometheus", &Progress::Silent).await?;
    let mut promtool = command(prometheus.join("usr/bin/promtool"));
    run(promtool.current_dir(&folder).args(["test", "rules", "tests.json"]), TIMEOUT).await?;
    Ok(())
}
