//! Prints what there is in a namespace when its scenario fails.

use std::time::Duration;

use super::names::{OPERATORS, own_operator_namespace};
use crate::localkube::LocalKube;

/// How many lines of one log are printed.
const LINES: usize = 150;

/// Prints the namespace's objects, Events and logs, and the lines of the operator's log that name the
/// namespace.
pub async fn print(kube: &LocalKube, namespace: &str, age: Duration) {
    let kinds = "clusters.etcd.coreos.com,pods,services,poddisruptionbudgets,endpointslices";
    show(kube, "objects", &["-n", namespace, "get", kinds, "-o", "wide"]).await;
    show(kube, "nodes", &["get", "nodes"]).await;
    let yaml = ["-n", namespace, "get", "clusters.etcd.coreos.com", "-o", "yaml"];
    show(kube, "clusters", &yaml).await;
    show(kube, "events", &["-n", namespace, "get", "events", "--sort-by=.lastTimestamp"]).await;
    let member_logs =
        ["-n", namespace, "logs", "-l", "app=etcd", "--prefix", "--all-containers", "--tail=15"];
    show(kube, "members", &member_logs).await;
    pod_logs(kube, namespace, "sidecar", "app=etcd_backup_tool").await;
    pod_logs(kube, namespace, "chart etcd-backup", "app.kubernetes.io/name=etcd-backup").await;
    pod_logs(kube, namespace, "operator of this namespace", OPERATORS).await;
    pod_logs(kube, &own_operator_namespace(namespace), "own operator", OPERATORS).await;
    operator_logs(kube, namespace, age).await;
}

/// Prints the logs of pods in the namespace, also of the containers before their last restart.
async fn pod_logs(kube: &LocalKube, namespace: &str, title: &str, selector: &str) {
    let logs = ["-n", namespace, "logs", "-l", selector, "--tail=150"];
    show(kube, title, &logs).await;
    show(kube, &format!("{title}, before"), &[&logs[..], &["--previous"]].concat()).await;
}

async fn operator_logs(kube: &LocalKube, namespace: &str, age: Duration) {
    show(kube, "operator", &["-n", "etcd-operator", "get", "pods,leases", "-o", "wide"]).await;
    let since = format!("--since={}s", age.as_secs() + 5);
    let logs = ["-n", "etcd-operator", "logs", "-l", OPERATORS, "--tail=-1", "--prefix", &since];
    match kube.kubectl().run(&logs).await {
        Ok(log) => {
            let of_namespace: Vec<&str> = log.lines().filter(|l| l.contains(namespace)).collect();
            section("operator's log", &tail(&of_namespace));
        }
        Err(error) => section("operator's log", &error.to_string()),
    }
}

async fn show(kube: &LocalKube, title: &str, args: &[&str]) {
    let output = kube.kubectl().run(args).await.unwrap_or_else(|error| error.to_string());
    section(title, &tail(&output.lines().collect::<Vec<_>>()));
}

fn section(title: &str, text: &str) {
    eprintln!("---- {title}\n{text}");
}

fn tail(lines: &[&str]) -> String {
    let shown = lines.iter().skip(lines.len().saturating_sub(LINES));
    shown.copied().collect::<Vec<_>>().join("\n")
}
