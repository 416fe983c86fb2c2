//! `cargo xtask bench status`: `kubectl etcd status -A` on a real API server. No operator runs, so each Cluster gets a copy
//! of a real status.

use std::time::{Duration, Instant};

use ::tests::api_server::ApiServer;
use ::tests::command::{command, run as output_of};
use ::tests::localkube::{programs, workspace};
use ::tests::plugin;
use ::tests::progress::Progress;
use ::tests::scenario::{TIMEOUT, request};
use anyhow::{Result, ensure};
use api::names::annotations::LAST_REPORT;
use api::resources::Cluster;
use futures::{StreamExt, TryStreamExt, stream};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use testbed::member::{Place, Process};
use testbed::programs::Version;

use crate::images::{self, Profile};

const STATUS: &str = include_str!("status.json");
const RUNS: usize = 5;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// How many Clusters
    #[arg(long, default_value_t = 1000)]
    clusters: u16,
    /// Measure the plugin that was built last
    #[arg(long)]
    as_built: bool,
}

#[expect(clippy::disallowed_methods, reason = "the Lease needs the real time")]
pub(super) async fn run(options: &Options) -> Result<()> {
    let progress = Progress::new();
    programs::build(programs::Etcd::Default, &progress).await?;
    if !options.as_built {
        let mut cargo = command("cargo");
        cargo.current_dir(workspace()).args([
            "build",
            "--locked",
            "--release",
            "--package",
            plugin::NAME,
        ]);
        let building = output_of(&mut cargo, Duration::from_hours(1));
        progress.step("compile the plugin", Duration::from_mins(4), building).await?;
    }
    let (folder, place) = (tempfile::tempdir()?, Place::new("plane"));
    let members = format!("--initial-cluster=plane={}", place.peer_url);
    let _etcd =
        Process::start(Version::V3_6, &place, folder.path(), &[&members, "--unsafe-no-fsync"]);
    let server = ApiServer::start("status", folder.path(), &place.client_url).await?;
    Box::pin(fill(&server, options.clusters)).await?;

    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": {"holderIdentity": "bench"},
            "metadata": {"name": "etcd-operator", "annotations": {LAST_REPORT: jiff::Timestamp::now()}},
        });
        server.kubectl(&["apply", "--filename=-"], &lease.to_string()).await?;
        let mut status = command(images::programs_folder(Profile::Release)?.join(plugin::NAME));
        status.env("KUBECONFIG", server.kubeconfig()).args(["status", "-A", "--strict"]);
        let start = Instant::now();
        let table = output_of(&mut status, TIMEOUT).await?;
        ours.push(start.elapsed());
        ensure!(table.matches(" served ").count() == usize::from(options.clusters), "{table}");
        let start = Instant::now();
        server.kubectl(&["get", "clusters.etcd", "-A", "-o", "wide"], "").await?;
        theirs.push(start.elapsed());
    }
    for (name, mut times) in [
        ("kubectl etcd status -A (goal: 2 s)", ours),
        ("kubectl get clusters.etcd -A -o wide", theirs),
    ] {
        times.sort();
        println!(
            "{name:<38}  {:.2?} (median of {RUNS})",
            times.get(RUNS / 2).copied().unwrap_or_default()
        );
    }
    Ok(())
}

async fn fill(server: &ApiServer, count: u16) -> Result<()> {
    let crds = workspace().join("deploy/crds").display().to_string();
    server.kubectl(&["apply", "--server-side", "--kustomize", &crds], "").await?;
    server.kubectl(&["wait", "--for=condition=Established", "crd", "--all"], "").await?;
    let clusters: Api<Cluster> = Api::namespaced(server.client.clone(), "default");
    let (manager, status) = (PatchParams::apply("bench"), serde_json::from_str::<Value>(STATUS)?);
    let create = async |number: u16| -> Result<()> {
        let name = format!("kv{number}");
        let spec = json!({"size": 1, "backup": {"s3": {"bucket": "backups"}}});
        let cluster = json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "metadata": {"name": name},
            "spec": spec, "status": status,
        });
        request(clusters.patch(&name, &manager, &Patch::Apply(&cluster))).await?;
        request(clusters.patch_status(&name, &manager, &Patch::Apply(&cluster))).await?;
        Ok(())
    };
    stream::iter(0..count)
        .map(|number| Box::pin(create(number)))
        .buffer_unordered(8)
        .try_collect()
        .await
}
