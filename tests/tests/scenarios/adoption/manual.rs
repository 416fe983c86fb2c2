//! The commands of `docs/move.md`, and etcd that runs outside Kubernetes.

use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use api::resources::status::{ClusterStatus, Phase};
use etcd::KeyValue;
use serde_json::json;
use testbed::cluster::Cluster;
use testbed::member::Place;
use testbed::programs::Version;
use tests::keys;
use tests::localkube::layout::control_address;
use tests::localkube::node::QUIET;
use tests::scenario::{OldEtcd, OldEtcdSetup, Poll, Sandbox, TIMEOUT, until};
use tests::writer::{self, Address, Connect, Writer};

use crate::data::{all_keys, backup_now};
use crate::installation::helm::Helm;
use crate::installation::parents;
use crate::shell::{Shell, commands, steps};

const PAGE: &str = include_str!("../../../../docs/move.md");
const RARE: &str = include_str!("../../../../docs/rare.md");

/// The command of the manual that a subchart's user replaces with an upgrade.
const STOP_OLD_MEMBERS: &str = "kubectl scale statefulset etcd --replicas=0";

/// The parent's value `etcd.enabled` both moves its client and deletes the old members.
#[tokio::test]
async fn a_subchart_moves_by_the_commands_of_the_manual_and_keeps_its_quorum() -> Result<()> {
    Sandbox::run_unaided("move-set", async |sandbox| {
        let (namespace, setup) = (sandbox.namespace(), OldEtcdSetup::default());
        let (helm, shell) = (Helm::new(namespace).await?, Shell::new(sandbox).await?);
        let gateway = helm.parent_of_old_etcd("gateway").await?;
        let values = json!({
            "etcd": {"objects": OldEtcd::manifests(namespace, setup)},
            "externalEtcd": {"host": ["http://kv-client:2379"], "user": ""},
        });
        helm.run(&["install", "gw", &gateway], &values).await?;
        let old = OldEtcd::wait_for(&sandbox.client, namespace, setup).await?;
        let before = old.fill(sandbox).await?;
        let writer = Writer::start(old.clone());

        let pod = json!({"nodeSelector": {QUIET.0: QUIET.1}});
        let commands = steps(PAGE, "From a StatefulSet")?
            .replace(".shop.", &format!(".{namespace}."))
            .replace("\nspec:\n", &format!("\nspec:\n  pod: {pod}\n"));
        let (join, finish) = commands.split_once(STOP_OLD_MEMBERS).context("no step stops them")?;
        shell.run(join).await?;
        let cluster = sandbox.existing_cluster("kv").await?;
        let backups = cluster.status().await?.backup_service_status;
        ensure!(backups.is_some_and(|it| it.recent_backup.is_some()), "no backup before the move");

        let disabled = json!({"etcd": {"enabled": false}});
        helm.run(&["upgrade", "gw", &gateway, "--reuse-values"], &disabled).await?;
        old_pods_are_gone(sandbox).await?;
        parents::write(sandbox, &helm, "gw", &gateway).await?;
        shell.run(finish).await?;

        let status = cluster.ready(3).await?.status;
        ensure!(status.last_restore.is_none(), "the quorum was lost: {:?}", status.last_restore);
        writer.wait_for_puts(1, TIMEOUT).await?;
        Box::pin(writer::check(&old, writer.stop().await?.acknowledged)).await?;
        keys::unchanged(&before, &all_keys(&cluster).await?)?;
        backup_now(sandbox, "moved").await.map(drop)
    })
    .await
}

/// The cluster has no backups until its quorum is lost.
#[tokio::test]
#[ignore = "runs with --all"]
async fn the_runbook_recovers_a_migration_whose_old_members_were_deleted() -> Result<()> {
    Sandbox::run("move-early", async |sandbox| {
        let commands = steps(RARE, "The old members were deleted")?;
        let old = OldEtcd::start(sandbox, api::names::image::DEFAULT_VERSION, None).await?;
        let adopt = json!({"endpoints": old.urls(1), "removeOldMembers": false});
        let claim = json!({"spec": {"resources": {"requests": {"storage": "1Gi"}}}});
        let spec = json!({"size": 3, "adopt": adopt, "storage": {"volumeClaimTemplate": claim}});
        let cluster = sandbox.cluster("kv", spec).await?;
        let warns = |status: &ClusterStatus| {
            status.message.as_deref().is_some_and(|it| it.contains("raise spec.size above 3"))
        };
        cluster.until("the old members are needed", TIMEOUT, warns).await?;
        let before = old.fill(sandbox).await?;

        let shell = Shell::new(sandbox).await?;
        shell.run(STOP_OLD_MEMBERS).await?;
        old_pods_are_gone(sandbox).await?;
        cluster.phase(Phase::NoQuorum).await?;
        shell.run(&commands).await?;
        cluster.ready(3).await?;
        has_moved(sandbox, &before).await
    })
    .await
}

async fn old_pods_are_gone(sandbox: &Sandbox) -> Result<()> {
    until("the old pods are gone", TIMEOUT, async || {
        let left = sandbox.kubectl(&["get", "pods", "-o=name", "-l", OldEtcd::LABELS], "").await?;
        Ok(Poll::ready_if(left.trim().is_empty(), || left.clone()))
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn three_machines_move_by_the_commands_of_the_manual() -> Result<()> {
    Sandbox::run_unaided("move-machines", async |sandbox| {
        let (_etcd, url, before) = Box::pin(outside(Version::V3_6, 3)).await?;
        let commands = commands(PAGE, "From virtual machines")?;
        let example = "http://etcd-1.example.com:2379";
        ensure!(commands.contains(example), "the manual names another endpoint");
        Shell::new(sandbox).await?.run(&commands.replace(example, &url)).await?;
        has_moved(sandbox, &before).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn three_machines_are_joined() -> Result<()> {
    Sandbox::run_unaided("join-machines", async |sandbox| {
        let (_etcd, url, before) = Box::pin(outside(Version::V3_7, 3)).await?;
        let spec = json!({"size": 3, "adopt": {"endpoints": [url], "removeOldMembers": true}});
        sandbox.cluster("kv", spec).await?.ready(3).await?;
        has_moved(sandbox, &before).await
    })
    .await
}

/// Corresponds to "migrate boot member" in `TestSelfHosted` of the 2017 operator.
#[tokio::test]
async fn the_boot_member_of_a_manifest_of_2017_becomes_a_cluster_of_three() -> Result<()> {
    Sandbox::run_unaided("boot-member", async |sandbox| {
        let (_etcd, url, before) = Box::pin(outside(Version::V3_6, 1)).await?;
        let spec = json!({"size": 3, "selfHosted": {"bootMemberClientEndpoint": url}});
        let cluster = sandbox.cluster("kv", spec).await?;
        sandbox.resolve(&cluster, "clients-moved").await?;
        cluster.ready(3).await?;
        has_moved(sandbox, &before).await
    })
    .await
}

/// Starts etcd beside the control plane and fills it. Returns it with the URL of one member, and its keys.
async fn outside(version: Version, size: usize) -> Result<(Cluster, String, Vec<KeyValue>)> {
    // The ports stay open until all are chosen, so that they differ.
    let mut ports = Vec::new();
    let mut url = || {
        let port = TcpListener::bind((control_address(), 0))?;
        let url = format!("http://{}", port.local_addr()?);
        ports.push(port);
        anyhow::Ok(url)
    };
    let place = |number| {
        let (name, client_url, peer_url) = (format!("machine-{number}"), url()?, url()?);
        Ok(Place { name, client_url, peer_listener: peer_url.clone(), peer_url })
    };
    let places: Vec<Place> = (0..size).map(place).collect::<Result<_>>()?;
    drop(ports);
    let etcd = Box::pin(Cluster::start_at(version, &places, &[])).await;
    let client = etcd.client(0).await;
    Box::pin(keys::fill(&client, "fill/")).await?;
    let url = places.first().context("no member")?.client_url.clone();
    Ok((etcd, url, client.get_prefix(b"").await?))
}

/// Checks that the Service `kv-client` leads to these keys, in three members of the Cluster alone.
async fn has_moved(sandbox: &Sandbox, before: &[KeyValue]) -> Result<()> {
    let service = Address(format!("http://kv-client.{}.svc:2379", sandbox.namespace()));
    let (members, after) = until("an answer of the Service", TIMEOUT, async || {
        let client = service.connect().await?;
        Ok(Poll::Ready((client.member_list().await?.members, client.get_prefix(b"").await?)))
    })
    .await?;
    let are_new = members.iter().all(|member| member.name.starts_with("kv-"));
    ensure!(members.len() == 3 && are_new, "{members:?}");
    keys::same(before, &after)
}
