//! Planned moves to another Kubernetes, as `docs/move.md` describes them.

use anyhow::{Context, Result, ensure};
use api::names::ports;
use etcd::{Endpoint, MemberClient, Tls};
use serde_json::json;
use tests::keys;
use tests::localkube::node::QUIET;
use tests::scenario::{Sandbox, TIMEOUT};
use tests::writer::{self, Connect, TIMEOUTS, Writer};

use super::site::{APPLY, Clients, Site};
use crate::data::all_keys;

const PAGE: &str = include_str!("../../../../docs/move.md");

/// An application that reaches a cluster through this Service, always with the same certificates.
struct Application {
    host: String,
    certificates: Tls,
}

impl Connect for Application {
    async fn connect(&self) -> Result<MemberClient> {
        let url = format!("https://{}:{}", self.host, ports::CLIENT);
        let endpoint = Endpoint { url, server_name: None };
        Ok(Box::pin(MemberClient::connect_tls(&endpoint, &self.certificates, &TIMEOUTS)).await?)
    }

    fn salt(&self) -> &'static str {
        ""
    }
}

/// Another namespace stands in for the new Kubernetes.
#[tokio::test]
#[ignore = "runs with --all"]
async fn a_move_under_load_keeps_every_acknowledged_write_and_the_credentials() -> Result<()> {
    Sandbox::run("move-from", async |old| {
        Box::pin(Sandbox::run("move-to", async |new| Box::pin(move_under_load(old, new)).await))
            .await
    })
    .await
}

async fn move_under_load(old: &Sandbox, new: &Sandbox) -> Result<()> {
    let (from, to) = (old.namespace(), new.namespace());
    let mut site = Site::small(old).await?;
    site.change(&json!({"pod": {"nodeSelector": {QUIET.0: QUIET.1}}}));
    let manifest = json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster", "metadata": {"name": "kv"}, "spec": site.spec,
    });
    std::fs::write(site.folder.path().join("kv.yaml"), manifest.to_string())?;
    // With this name from the start, nothing has to wait for a new certificate.
    let host = format!("kv-move.{from}.svc");
    site.change(&json!({"service": {"names": [host]}}));
    let source = site.create().await?;
    site.back_up_secrets(&source).await?;
    let mut clients = Clients::of(old, &source).await?;
    let application = |namespace: &str| Application {
        host: format!("kv-client.{namespace}.svc"),
        certificates: clients.certificates.clone(),
    };
    let writer = Writer::start(application(from));
    writer.wait_for_puts(20, TIMEOUT).await?;

    let steps = crate::shell::steps(PAGE, "With a network path")?;
    let (before, after) = steps.split_once("etcd-backup-sidecar export … ").context("no export")?;
    let noted = site.noted_command().await?;
    let pause = r#"'{"spec":{"paused":true}}'"#;
    ensure!(after.contains(pause), "the manual does not pause the old cluster");
    // An operator refuses to copy a Cluster that it sees, so the members go on without theirs.
    let hide = format!("{pause}\nkubectl -n {from} delete etcd kv --cascade=orphan");
    let steps = format!("{before}{noted} {}", after.replace(pause, &hide))
        .replace("| kubectl --context new apply", &format!("| sed s/{from}/{to}/ | kubectl apply"))
        .replace("--context old -n shop", &format!("-n {from}"))
        .replace("--context new -n shop", &format!("-n {to}"))
        .replace("old.example.com", &host);
    site.run(&steps).await?;

    let written = writer.stop().await?;
    ensure!(written.failed > 0, "the old cluster was not frozen");
    let moved = new.existing_cluster("kv").await?;
    Box::pin(writer::check(&application(to), written.acknowledged)).await?;
    clients.keys = all_keys(&moved).await?;
    clients.work_with(&moved, 1).await
}

/// Also shows what a cluster gets back without `includeSecrets`.
#[tokio::test]
#[ignore = "runs with --all"]
async fn without_a_network_path_a_hibernated_cluster_moves_through_its_bucket() -> Result<()> {
    Sandbox::run("move-offline", async |sandbox| {
        let mut site = Site::small(sandbox).await?;
        site.change(&json!({"backup": {"encryption": {"includeSecrets": null}}}));
        // One of the manual's commands applies only to a cluster with a copy.
        tests::scenario::production::use_volume_with_copy(&mut site.spec);
        let source = site.create().await?;
        keys::fill(&source.client().await?, "fill/").await?;
        let old = Clients::of(sandbox, &source).await?;
        let promise = source.condition(api::names::condition::REBUILDABLE).await?;
        ensure!(promise.message.contains("no backup includes the CA"), "{promise:?}");
        let noted = site.noted_command().await?;

        let steps = site.steps(PAGE, "Without a network path")?.replace("--context old ", "");
        let (before, after) =
            steps.split_once("etcd-backup-sidecar export … ").context("no export")?;
        let printed = site.run(before).await?;
        let id = printed.lines().last().context("no ID is printed")?;
        let after = after.replace("--context new ", "").replace("BACKUP_ID", id);
        ensure!(after.contains(APPLY), "the manual applies nothing");
        site.lose().await?;
        site.run(&format!("{noted} {after}")).await?;

        let moved = sandbox.existing_cluster("kv").await?;
        let ready = moved.ready(1).await?;
        let mut new = Clients::of(sandbox, &moved).await?;
        new.keys.clone_from(&old.keys);
        new.work_with(&moved, 1).await?;
        let with_the_old_ca = async {
            let client = moved.connect_with(ready.leader()?, &old.certificates).await?;
            anyhow::Ok(client.status().await?)
        };
        ensure!(Box::pin(with_the_old_ca).await.is_err(), "the old CA was saved");
        Ok(())
    })
    .await
}
