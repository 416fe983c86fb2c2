//! A real Prometheus, which selects and relabels pods as `deploy/monitoring` says.
//!
//! Debian's Prometheus has no service discovery for Kubernetes. It reads the same metadata of pods from a file.

use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tests::command::command;
use tests::localkube::{etcd_alerts, packages};
use tests::progress::Progress;
use tests::scenario::{Poll, Sandbox, TIMEOUT, get, request, until};
use tokio::process::Child;

const SCRAPE: &str = include_str!("../../../../deploy/monitoring/scrape.yaml");
const ALERTS: &str = include_str!("../../../../deploy/monitoring/alerts.yaml");

/// The namespace of the operator in `deploy/monitoring`.
const HOME: &str = "etcd-operator";
/// The file with the metadata of the pods.
const PODS: &str = "pods.json";
/// The prefix of the labels with a pod's metadata.
const META: &str = "__meta_kubernetes_";

/// A running Prometheus. The process ends when this is dropped.
pub(super) struct Prometheus {
    client: Client,
    namespace: String,
    address: String,
    folder: TempDir,
    _process: Child,
}

/// One series in the result of a query.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) labels: Value,
    pub(super) value: f64,
}

impl Prometheus {
    /// Starts a Prometheus that scrapes the operator and the clusters of this sandbox every second, with etcd's own
    /// alerts and ours.
    pub(super) async fn start(sandbox: &Sandbox) -> Result<Self> {
        let program = packages::unpacked("prometheus", &Progress::Silent).await?;
        let folder = TempDir::new()?;
        let rules = serde_saphyr::from_str::<Value>(ALERTS)?;
        let rules = json!({"groups": at(&rules, "/spec/groups")});
        std::fs::write(folder.path().join("rules.json"), rules.to_string())?;
        std::fs::copy(
            etcd_alerts::file(&Progress::Silent).await?,
            folder.path().join("etcd.json"),
        )?;
        let config = folder.path().join("prometheus.json");
        std::fs::write(&config, configuration(sandbox.namespace())?.to_string())?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let address = format!("127.0.0.1:{port}");
        let log = std::fs::File::create(folder.path().join("log"))?;
        let process = command(program.join("usr/bin/prometheus"))
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.tsdb.path={}", folder.path().join("data").display()))
            .arg(format!("--web.listen-address={address}"))
            .stderr(log)
            .spawn()?;
        let (client, namespace) = (sandbox.client.clone(), sandbox.namespace().to_owned());
        let prometheus = Self { client, namespace, address, folder, _process: process };
        until("Prometheus answers", TIMEOUT, async || {
            let answer = prometheus.ask("/-/ready").await;
            Ok(Poll::ready_if(answer.is_ok(), || prometheus.log()))
        })
        .await?;
        Ok(prometheus)
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    async fn ask(&self, path: &str) -> Result<String> {
        let (status, body) = get(&self.address, path).await?;
        ensure!(status == 200, "{path} is answered {status}: {body}");
        Ok(body)
    }

    /// Writes the metadata of the present pods into the file.
    async fn write_pods(&self) -> Result<()> {
        let mut targets = Vec::new();
        for namespace in [HOME, &self.namespace] {
            let pods: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
            let pods = request(pods.list(&ListParams::default())).await?;
            targets.extend(pods.iter().flat_map(ports));
        }
        let draft = self.folder.path().join("pods.draft");
        std::fs::write(&draft, Value::from(targets).to_string())?;
        Ok(std::fs::rename(draft, self.folder.path().join(PODS))?)
    }

    /// Evaluates an expression.
    pub(super) async fn query(&self, expression: &str) -> Result<Vec<Series>> {
        self.write_pods().await?;
        let encoded: Vec<String> = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let answer = self.ask(&format!("/api/v1/query?query={}", encoded.concat())).await?;
        let answer: Value = serde_json::from_str(&answer)?;
        let read = |one: &Value| {
            let value = at(one, "/value/1").as_str()?.parse().ok()?;
            Some(Series { labels: at(one, "/metric").clone(), value })
        };
        let all: Option<Vec<Series>> = list(&answer, "/data/result").map(read).collect();
        all.with_context(|| format!("{expression}: {answer}"))
    }

    /// Waits until an expression has a series with a finite value. A rate of something that does not happen may
    /// be NaN.
    pub(super) async fn gives(&self, expression: &str) -> Result<Vec<Series>> {
        until(expression, TIMEOUT, async || {
            let all = self.query(expression).await?;
            let is_there = all.iter().any(|one| one.value.is_finite());
            Ok(if is_there { Poll::Ready(all) } else { Poll::Pending(format!("{all:?}")) })
        })
        .await
    }

    /// Waits until an expression has no series, as an alert's while it does not fire.
    pub(super) async fn gives_nothing(&self, expression: &str) -> Result<()> {
        until(&format!("nothing for {expression}"), TIMEOUT, async || {
            let all = self.query(expression).await?;
            Ok(Poll::ready_if(all.is_empty(), || format!("{all:?}")))
        })
        .await
    }

    /// Waits until every rule was evaluated, and returns those that failed.
    pub(super) async fn broken_rules(&self) -> Result<Vec<Value>> {
        until("the rules were evaluated", TIMEOUT, async || {
            let answer: Value = serde_json::from_str(&self.ask("/api/v1/rules").await?)?;
            let groups = list(&answer, "/data/groups");
            let mut rules: Vec<Value> = groups.flat_map(|it| list(it, "/rules")).cloned().collect();
            let health = |rule: &Value| at(rule, "/health").clone();
            if rules.is_empty() || rules.iter().any(|rule| health(rule) == "unknown") {
                return Ok(Poll::Pending(format!("{} rules", rules.len())));
            }
            rules.retain(|rule| health(rule) != "ok");
            Ok(Poll::Ready(rules))
        })
        .await
    }
}

/// The expression of one of our alerts.
pub(super) fn alert(name: &str) -> Result<String> {
    let all = serde_saphyr::from_str::<Value>(ALERTS)?;
    let mut rules = list(&all, "/spec/groups").flat_map(|group| list(group, "/rules"));
    let rule = rules.find(|rule| at(rule, "/alert") == name).context("no such alert")?;
    Ok(at(rule, "/expr").as_str().context("no expression")?.to_owned())
}

/// A target for each port of a pod, with the labels of Prometheus' service discovery.
fn ports(pod: &Pod) -> Vec<Value> {
    let status = pod.status.clone().unwrap_or_default();
    let Some(address) = status.pod_ip else { return Vec::new() };
    let mut labels = Map::new();
    labels.insert(format!("{META}namespace"), json!(pod.namespace()));
    labels.insert(format!("{META}pod_name"), json!(pod.name_any()));
    labels.insert(format!("{META}pod_phase"), json!(status.phase));
    for (key, value) in pod.labels() {
        labels.insert(format!("{META}pod_label_{}", plain(key)), json!(value));
        labels.insert(format!("{META}pod_labelpresent_{}", plain(key)), json!("true"));
    }
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let ports = containers.flat_map(|container| {
        container.ports.iter().flatten().map(move |port| (&container.name, port))
    });
    let target = |(container, port): (&String, &k8s_openapi::api::core::v1::ContainerPort)| {
        let mut labels = labels.clone();
        labels.insert(format!("{META}pod_container_name"), json!(container));
        labels.insert(format!("{META}pod_container_port_name"), json!(port.name));
        json!({"targets": [format!("{address}:{}", port.container_port)], "labels": labels})
    };
    ports.map(target).collect()
}

fn configuration(namespace: &str) -> Result<Value> {
    let monitors: Vec<Value> = serde_saphyr::from_multiple(SCRAPE)?;
    let mut jobs = Vec::new();
    for monitor in &monitors {
        let is_any = at(monitor, "/spec/namespaceSelector/any") == &json!(true);
        let namespace = if is_any { namespace } else { HOME };
        for (index, endpoint) in list(monitor, "/spec/podMetricsEndpoints").enumerate() {
            jobs.push(json!({
                "job_name": format!("podMonitor/{HOME}/{}/{index}", name(monitor)),
                "honor_labels": at(endpoint, "/honorLabels") == &json!(true),
                "file_sd_configs": [{"files": [PODS]}],
                "relabel_configs": relabelings(monitor, endpoint, namespace),
            }));
        }
    }
    let pace =
        json!({"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"});
    Ok(json!({"global": pace, "rule_files": ["rules.json", "etcd.json"], "scrape_configs": jobs}))
}

/// The relabelings that the Prometheus Operator makes from a `PodMonitor`: first those that select pods, then
/// their labels, then those that the monitor names itself.
fn relabelings(monitor: &Value, endpoint: &Value, namespace: &str) -> Vec<Value> {
    let keep = |source: String, value: &Value| json!({"action": "keep", "source_labels": [source], "regex": value});
    let port = at(endpoint, "/port");
    let mut all = vec![
        keep(format!("{META}pod_phase"), &json!("Pending|Running|Unknown")),
        keep(format!("{META}namespace"), &json!(namespace)),
        keep(format!("{META}pod_container_port_name"), port),
    ];
    let equal = at(monitor, "/spec/selector/matchLabels").as_object().into_iter().flatten();
    all.extend(equal.map(|(key, value)| keep(format!("{META}pod_label_{}", plain(key)), value)));
    all.extend(list(monitor, "/spec/selector/matchExpressions").map(|expression| {
        assert_eq!(at(expression, "/operator"), "Exists", "add this operator here");
        let key = plain(at(expression, "/key").as_str().unwrap_or_default());
        keep(format!("{META}pod_labelpresent_{key}"), &json!("true"))
    }));
    for (source, target) in
        [("namespace", "namespace"), ("pod_container_name", "container"), ("pod_name", "pod")]
    {
        all.push(json!({"source_labels": [format!("{META}{source}")], "target_label": target}));
    }
    for key in list(monitor, "/spec/podTargetLabels").filter_map(Value::as_str) {
        let source = format!("{META}pod_label_{}", plain(key));
        all.push(json!({"source_labels": [source], "target_label": plain(key), "regex": "(.+)"}));
    }
    let job = format!("{HOME}/{}", name(monitor));
    all.push(json!({"target_label": "job", "replacement": job}));
    all.push(json!({"target_label": "endpoint", "replacement": port}));
    let snake = |key: &str| match key {
        "sourceLabels" => "source_labels".to_owned(),
        "targetLabel" => "target_label".to_owned(),
        other => other.to_owned(),
    };
    all.extend(list(endpoint, "/relabelings").map(|own| {
        let fields = own.as_object().into_iter().flatten();
        fields.map(|(key, value)| (snake(key), value.clone())).collect::<Value>()
    }));
    all
}

/// A label's key with the characters that Prometheus allows.
fn plain(key: &str) -> String {
    key.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

fn name(object: &Value) -> &str {
    at(object, "/metadata/name").as_str().unwrap_or_default()
}

/// The value at this JSON pointer, or null.
pub(super) fn at<'v>(value: &'v Value, path: &str) -> &'v Value {
    value.pointer(path).unwrap_or(&Value::Null)
}

/// The items of the list at this JSON pointer, if there is one.
pub(super) fn list<'v>(value: &'v Value, path: &str) -> impl Iterator<Item = &'v Value> + use<'v> {
    at(value, path).as_array().into_iter().flatten()
}
