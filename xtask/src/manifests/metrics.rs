//! docs/metrics.md: the alerts from their rule files, and the metrics from the code that registers them.

use anyhow::{Context, Result, ensure};
use tests::localkube::workspace;

use super::files::read;
use super::reference::GENERATED;
use super::registered::{self, Metric};

pub(super) const PAGE: &str = "metrics.md";

/// The source folder of each binary that has metrics, and their prefix.
const EXPORTERS: [(&str, &str); 2] =
    [("operator/src", "etcd_operator"), ("backup-sidecar/src", "etcd_backup")];

/// How the manual writes the template expressions of Prometheus and Helm.
const PLACEHOLDERS: [(&str, &str); 11] = [
    ("{{ `", ""),
    ("` }}", ""),
    ("{{ $labels.namespace }}", "NAMESPACE"),
    ("{{ $labels.name }}", "NAME"),
    ("{{ $labels.reason }}", "REASON"),
    ("{{ $labels.cronjob }}", "CRONJOB"),
    ("{{ with $labels.namespace }}in {{ . }} {{ end }}", ""),
    (r#"{{ or $labels.namespace \"etcd-operator\" }}"#, "NAMESPACE"),
    ("{{ $title }}", "NAMESPACE/NAME"),
    ("{{ $status }}", "`kubectl etcd status NAME`"),
    ("{{ int $s.monitoring.maxBackupAgeHours }}", "`monitoring.maxBackupAgeHours`"),
];

pub(super) fn page() -> Result<String> {
    Ok(format!(
        "{GENERATED}\n# Alerts and metrics\n\n[Monitoring](monitoring.md) says how to install them.\n\n\
         ## Alerts\n\n{}\n\n## Alerts of the chart `etcd-backup`\n\n{}\n\n## Metrics\n\n{}\n",
        alerts("deploy/monitoring/alerts.yaml")?,
        alerts("deploy/charts/etcd-backup/templates/monitoring.yaml")?,
        metrics()?
    ))
}

fn metrics() -> Result<String> {
    let mut rows = Vec::new();
    for (folder, prefix) in EXPORTERS {
        for Metric { name, help, labels } in registered::metrics(&workspace().join(folder))? {
            rows.push(format!("| `{prefix}_{name}` | {} | {help} |", labels.join(", ")));
        }
        // `telemetry` registers this one for every binary.
        rows.push(format!("| `{prefix}_build_info` | version | Always 1 |"));
    }
    rows.sort();
    Ok(format!("| Metric | Labels | Meaning |\n|---|---|---|\n{}", rows.join("\n")))
}

/// Reads the rules as text, because a chart's template is not YAML.
fn alerts(file: &str) -> Result<String> {
    let mut rows = vec![
        "| Alert | Severity | After | Meaning | What to do |\n|---|---|---|---|---|".to_owned(),
    ];
    for rule in read(&workspace().join(file))?.split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap_or_default();
        rows.push(row(name, rule).with_context(|| format!("{file}: {name}"))?);
    }
    Ok(rows.join("\n"))
}

fn row(name: &str, rule: &str) -> Result<String> {
    let field = |key: &str| {
        let value = rule.split_once(&format!("{key}: ")).and_then(|(_, rest)| rest.lines().next());
        value.map(|value| value.trim_matches('"')).with_context(|| format!("no {key}"))
    };
    let severity = field("severity")?.split([',', '}']).next().unwrap_or_default();
    let delay = field("  for").unwrap_or("0m");
    let (summary, description) = (field("summary")?, field("description")?);
    let link = field("runbook_url")?.split(['/', '"', '{']).find(|part| part.contains(".md"));
    let link = link.context("runbook_url names no page")?;
    let row =
        format!("| `{name}` | {severity} | {delay} | {summary} | {description} [More]({link}) |");
    let row =
        PLACEHOLDERS.iter().fold(row, |row, (expression, word)| row.replace(expression, word));
    ensure!(!row.contains("{{"), "add a placeholder for the expression in {row}");
    Ok(row)
}
