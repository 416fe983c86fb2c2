//! The commands of `docs/move.md`, and etcd that runs outside Kubernetes.

use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use etcd::KeyValue;
use serde_json::json;
use testbed::cluster::Cluster;
use testbed::member::Place;
use testbed::programs::Version;
use tests::keys;
use tests::localkube::layout::control_address;
use tests::scenario::{OldEtcd, Poll, Sandbox, TIMEOUT, until};
use tests::writer::{Address, Connect};

use crate::shell::{Shell, commands, steps};

const PAGE: &str = include_str!("../../../../docs/move.md");

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_stateful_set_moves_by_the_commands_of_the_manual() -> Result<()> {
    Sandbox::run("move-set", async |sandbox| {
        let old = OldEtcd::start(sandbox, api::image::DEFAULT_VERSION, None).await?;
        let before = old.fill(sandbox).await?;
        let commands = steps(PAGE, "From a StatefulSet")?;
        let commands = commands.replace(".shop.", &format!(".{}.", sandbox.namespace()));
        Shell::new(sandbox).await?.run(&commands).await?;
        has_moved(sandbox, &before).await
    })
    .await
}

#[tokio::test]
#[ignore = "runs with --all"]
async fn three_machines_move_by_the_commands_of_the_manual() -> Result<()> {
    Sandbox::run("move-machines", async |sandbox| {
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
    Sandbox::run("join-machines", async |sandbox| {
        let (_etcd, url, before) = Box::pin(outside(Version::V3_7, 3)).await?;
        let spec = json!({"size": 3, "adopt": {"endpoints": [url]}});
        sandbox.cluster("kv", spec).await?.ready(3).await?;
        has_moved(sandbox, &before).await
    })
    .await
}

/// Corresponds to "migrate boot member" in `TestSelfHosted` of the 2017 operator.
#[tokio::test]
async fn the_boot_member_of_a_manifest_of_2017_becomes_a_cluster_of_three() -> Result<()> {
    Sandbox::run("boot-member", async |sandbox| {
        let (_etcd, url, before) = Box::pin(outside(Version::V3_6, 1)).await?;
        let spec = json!({"size": 3, "selfHosted": {"bootMemberClientEndpoint": url}});
        sandbox.cluster("kv", spec).await?.ready(3).await?;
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
