//! All that runs beside the operator: etcd, the API server and the simulator.

use std::path::PathBuf;
use std::process::Stdio;

use ::tests::api_server::ApiServer;
use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use ::tests::scenario::{Poll, TIMEOUT, request, until};
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use testbed::member::{Place, Process};
use testbed::programs::Version;
use tokio::process::{Child, Command};

use crate::bench::programs::SIMULATOR;
use crate::images::{self, Profile};

pub(super) const NAMESPACE: &str = "etcd-operator";
/// Each has this many members.
const MEMBERS_PER_NODE: u16 = 15;

pub(super) struct Rig {
    pub(super) server: ApiServer,
    pub(super) nodes: u16,
    _simulator: Child,
    _etcd: Process,
    _folder: tempfile::TempDir,
}

/// The requests that the API server has counted, and its own cost.
#[derive(Clone, Copy, Default)]
pub(super) struct Requests {
    pub(super) reads: f64,
    /// Without those of Leases.
    pub(super) writes: f64,
    pub(super) cpu_seconds: f64,
    pub(super) memory_bytes: f64,
}

pub(super) fn program(name: &str) -> Result<PathBuf> {
    Ok(images::programs_folder(Profile::Release)?.join(name))
}

pub(super) fn node(number: u16) -> String {
    format!("node-{number:03}")
}

impl Rig {
    pub(super) async fn start(clusters: u16) -> Result<Self> {
        for words in ["link set lo up", "route add local 10.0.0.0/8 dev lo"] {
            run(command("ip").args(words.split(' ')), TIMEOUT).await?;
        }
        let (folder, place) = (tempfile::tempdir_in("/dev/shm")?, Place::new("plane"));
        let members = format!("--initial-cluster=plane={}", place.peer_url);
        let flags =
            [&members, "--unsafe-no-fsync", "--quota-backend-bytes=8589934592", "--log-level=warn"];
        let etcd = Process::start(Version::V3_6, &place, folder.path(), &flags);
        let flags = [
            "--service-cluster-ip-range=10.96.0.0/16",
            // No controller would remove their taints and finalizers.
            "--disable-admission-plugins=TaintNodesByCondition,StorageObjectInUseProtection",
        ];
        let server =
            ApiServer::start_with("fleet", folder.path(), &place.client_url, &flags).await?;
        let crds = workspace().join("deploy/crds").display().to_string();
        server.kubectl(&["apply", "--server-side", "--kustomize", &crds], "").await?;
        server.kubectl(&["wait", "--for=condition=Established", "crd", "--all"], "").await?;
        server.kubectl(&["create", "namespace", NAMESPACE], "").await?;
        let nodes = (clusters * 3 / MEMBERS_PER_NODE).max(6);
        let mut simulator = with_server(&server, program(SIMULATOR)?);
        let simulator = simulator.arg(nodes.to_string()).stderr(Stdio::inherit()).spawn();
        let simulator = simulator.context("starting the simulator")?;
        let all: Api<Node> = Api::all(server.client.clone());
        until("the nodes exist", TIMEOUT, async || {
            Ok(Poll::ready_if(request(all.get_opt(&node(nodes - 1))).await?.is_some(), String::new))
        })
        .await?;
        Ok(Self { server, nodes, _simulator: simulator, _etcd: etcd, _folder: folder })
    }

    /// At rest, all but those of Leases and a few of the API server itself are the operator's.
    pub(super) async fn requests(&self) -> Result<Requests> {
        let (text, mut sums) =
            (self.server.kubectl(&["get", "--raw", "/metrics"], "").await?, Requests::default());
        for line in text.lines().filter(|line| line.starts_with("apiserver_request_total{")) {
            let count: f64 = line.rsplit(' ').next().unwrap_or_default().parse()?;
            let has = |label: &str, value: &str| line.contains(&format!("{label}=\"{value}\""));
            if has("verb", "GET") || has("verb", "LIST") {
                sums.reads += count;
            } else if !has("verb", "WATCH") && !has("resource", "leases") {
                sums.writes += count;
            }
        }
        let read =
            |name| value(&text, name).with_context(|| format!("the API server has no {name}"));
        sums.cpu_seconds = read("process_cpu_seconds_total")?;
        sums.memory_bytes = read("process_resident_memory_bytes")?;
        Ok(sums)
    }
}

/// A program that talks to this API server. It may open a file for each cluster.
pub(super) fn with_server(server: &ApiServer, program: PathBuf) -> Command {
    let mut shell = command("sh");
    shell.args(["-c", r#"ulimit -n "$(ulimit -Hn)" && exec "$0" "$@""#]).arg(program);
    shell.env("KUBECONFIG", server.kubeconfig());
    shell
}

/// The value of a metric without labels.
fn value(text: &str, name: &str) -> Option<f64> {
    let mut lines = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    lines.next()?.parse().ok()
}
