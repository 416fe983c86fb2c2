//! Plays all that surrounds the operator but the API server: nodes, Kubernetes' controllers, etcd members and sidecars.
//!
//! It must run in a network namespace in which all addresses of pods and Services are local. One listener for each port
//! serves them all, and the dialled address says who is meant. Faults come through Kubernetes, too: a member stops
//! answering when its pod or its node is deleted, or when its pod has the annotation [`world::HANGS`].

mod config;
mod controllers;
mod etcd;
mod kubelet;
mod listener;
mod nodes;
mod sidecar;
mod world;

use std::sync::Arc;

use anyhow::{Context, Result};

use world::World;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    telemetry::install_crypto_provider()?;
    let count = std::env::args().nth(1).context("pass the number of nodes")?.parse()?;
    let world = Arc::new(World::new(kube::Client::try_default().await?));
    let names = nodes::create(&world, count).await?;
    tokio::try_join!(
        listener::serve(&world, api::names::ports::CLIENT, etcd::serve),
        listener::serve(&world, api::names::ports::SIDECAR, sidecar::serve),
        nodes::run(&world, &names),
        kubelet::run(&world),
        controllers::run(&world),
    )?;
    Ok(())
}
