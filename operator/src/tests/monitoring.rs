//! Checks that alerts and dashboard use existing metrics and conditions, and that the docs list them.

use api::names::reason::Reason;
use serde_json::Value;

const ALERTS: &str = include_str!("../../../deploy/monitoring/alerts.yaml");
const CHART_ALERTS: &str =
    include_str!("../../../deploy/charts/etcd-backup/templates/monitoring.yaml");
const SCRAPE: &str = include_str!("../../../deploy/monitoring/scrape.yaml");
const METRICS: &str = concat!(include_str!("../metrics.rs"), include_str!("../metrics/drills.rs"));
const CONDITIONS: &str = include_str!("../../../crates/api/src/names/condition.rs");
const DASHBOARD: &str = include_str!("../../../deploy/monitoring/dashboard.json");
const MONITORING: &str = include_str!("../../../docs/metrics.md");
const REASONS: &str = include_str!("../../../docs/reasons.md");

/// Errors whose reasons become reasons of the condition `BackupHealthy`.
const ERRORS: [&str; 2] = [
    include_str!("../../../crates/archive/src/error.rs"),
    include_str!("../../../backup-sidecar/src/members/source.rs"),
];

/// Files with the reasons of Events. Each reason follows a bracket, or the value for `warning`.
const EVENT_SOURCES: [&str; 5] = [
    include_str!("../status/drills.rs"),
    include_str!("../status/events.rs"),
    include_str!("../status/maintenance_events.rs"),
    include_str!("../status/recovery.rs"),
    include_str!("../status/rollout_events.rs"),
];

fn rules() -> Vec<Value> {
    let manifest: Value = serde_saphyr::from_str(ALERTS).unwrap();
    let groups = manifest["spec"]["groups"].as_array().unwrap().clone();
    groups.iter().flat_map(|group| group["rules"].as_array().unwrap().clone()).collect()
}

/// Counts the operator's metrics in an expression. Each must exist and be in the docs.
fn metrics(expression: &str) -> usize {
    let words = expression.split(|c: char| !(c.is_alphanumeric() || c == '_'));
    let ours = words.filter(|word| word.starts_with("etcd_operator_"));
    ours.map(|metric| {
        let bare = metric.trim_start_matches("etcd_operator_");
        let bare = bare.trim_end_matches("_total").trim_end_matches("_seconds");
        assert!(METRICS.contains(&format!("\"{bare}\"")), "the operator has no {metric}");
        assert!(MONITORING.contains(&format!("| `{metric}` |")), "{metric} is not in the docs");
    })
    .count()
}

#[test]
fn the_dashboard_uses_existing_metrics() {
    assert!(metrics(DASHBOARD) > 10);
}

/// A range query keeps showing the last value after the metrics have stopped, and Grafana's default color is green.
#[test]
fn no_panel_looks_healthy_without_metrics() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    for panel in panels.iter().filter(|it| it["type"] != "row" && it["type"] != "timeseries") {
        let (title, defaults) = (&panel["title"], &panel["fieldConfig"]["defaults"]);
        for target in panel["targets"].as_array().unwrap() {
            assert!(target["instant"] == true && target["range"] == false, "{title}");
        }
        assert!(defaults["noValue"].is_string(), "{title} has no text for missing data");
        let is_neutral = panel["type"] == "table" || defaults["color"]["fixedColor"] == "text";
        assert!(is_neutral || defaults["thresholds"]["steps"][0]["color"] == "red", "{title}");
    }
}

#[test]
fn every_alert_uses_existing_metrics_and_conditions() {
    for rule in rules() {
        let expression = rule["expr"].as_str().unwrap();
        let is_of_others =
            ["etcd_mvcc_", "etcd_backup_held_backups"].map(|it| expression.contains(it));
        assert!(metrics(expression) > 0 || is_of_others.contains(&true), "{expression}");
        if let Some((_, after)) = expression.split_once("condition=\"") {
            let condition = after.split('"').next().unwrap();
            let known = CONDITIONS.contains(&format!("&str = \"{condition}\";"));
            assert!(known, "{condition} is no condition");
        }
        if let Some((_, after)) = expression.split_once("reason=\"") {
            let reason = after.split('"').next().unwrap();
            let known = Reason::ALL.iter().any(|it| it.name() == reason);
            assert!(known, "{reason} is the reason of no condition");
        }
    }
}

/// Only the condition knows which of its reasons applies.
#[test]
fn an_alert_for_several_reasons_refers_to_its_condition() {
    for rule in rules() {
        let expression = rule["expr"].as_str().unwrap();
        let Some((_, after)) = expression.split_once("condition=\"") else { continue };
        let condition = after.split('"').next().unwrap();
        // The cluster's own message explains these two.
        if !["Available", "Unrecoverable"].contains(&condition) {
            let description = rule["annotations"]["description"].as_str().unwrap();
            assert!(description.contains(&format!("condition {condition} ")), "{description}");
        }
    }
}

#[test]
fn every_alert_links_to_a_heading_of_the_manual() {
    let docs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let anchor_of = |heading: &str| {
        let words = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
        words.replace(|it: char| !it.is_alphanumeric() && it != '-', "")
    };
    for alert in [ALERTS, CHART_ALERTS].into_iter().flat_map(|it| it.split("- alert: ").skip(1)) {
        let annotation = alert.lines().find(|it| it.contains("runbook_url: ")).expect(alert);
        let link = annotation.split(['/', '"', '{']).find(|part| part.contains('#')).unwrap();
        let (page, anchor) = link.split_once('#').unwrap();
        let text = std::fs::read_to_string(docs.join(page)).expect(link);
        let mut headings = text.lines().filter(|it| it.starts_with('#'));
        assert!(headings.any(|heading| anchor_of(heading) == anchor), "{link} does not exist");
    }
}

/// Otherwise Prometheus replaces the namespace of the cluster by that of the scraped pod.
#[test]
fn an_alert_names_the_namespace_of_the_cluster() {
    let operator = SCRAPE.split("\n---\n").next().unwrap();
    let monitor: Value = serde_saphyr::from_str(operator).unwrap();
    assert_eq!(monitor["metadata"]["name"], "etcd-operator");
    assert_eq!(monitor["spec"]["podMetricsEndpoints"][0]["honorLabels"], true);
}

#[test]
fn every_alert_has_a_severity_and_a_line_in_the_docs() {
    for rule in rules() {
        let name = rule["alert"].as_str().unwrap();
        let severity = rule["labels"]["severity"].as_str().unwrap();
        assert!(["critical", "warning"].contains(&severity), "{name}");
        for text in ["summary", "description"] {
            assert!(rule["annotations"][text].is_string(), "{name} has no {text}");
        }
        assert!(MONITORING.contains(&format!("| `{name}` |")), "{name} is not in the docs");
    }
}

#[test]
fn every_event_has_a_line_in_the_docs() {
    let is_name = |word: &&str| word.starts_with(char::is_uppercase) && !word.contains(' ');
    let mut names = Vec::new();
    for code in EVENT_SOURCES {
        let code = code.split("#[cfg(test)]").next().unwrap();
        // Names after `Some(` are kinds of objects and not reasons.
        for before in [" (\"", "(true, \"", "(false, \""] {
            let behind = code.split(before).skip(1).filter_map(|rest| rest.split('"').next());
            names.extend(behind.filter(is_name));
        }
    }
    assert!(names.len() > 25, "the reasons are written in another form now: {names:?}");
    for name in names {
        assert!(REASONS.contains(&format!("`{name}`")), "{name} is not in the docs");
    }
}

#[test]
fn every_reason_for_which_backups_fail_has_a_line_in_the_docs() {
    let (_, section) = REASONS.split_once("### Backups fail").unwrap();
    let section = section.split("\n##").next().unwrap();
    for code in ERRORS {
        let reasons = code.split("fn reason(").nth(1).unwrap().split("\n    }\n").next().unwrap();
        let names: Vec<_> =
            reasons.split("=> \"").skip(1).filter_map(|it| it.split('"').next()).collect();
        assert!(names.len() >= 5, "{names:?}");
        for name in names {
            assert!(section.contains(&format!("`{name}`")), "{name} is not in the docs");
        }
    }
}
