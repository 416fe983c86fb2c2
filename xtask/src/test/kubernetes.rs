//! Starts the local Kubernetes for the scenarios, and runs commands in it.

use std::path::Path;
use std::process::Stdio;

use ::tests::localkube::layout::{self, MOST_NODES};
use ::tests::localkube::programs::{Etcd, Kubernetes};
use ::tests::localkube::{self, LocalKube, etcd_alerts, packages};
use ::tests::progress::Progress;
use ::tests::scenario::XTASK;
use anyhow::{Context, Result};
use tokio::process::Command;

/// Installs what comes from Debian. Scenarios cannot do that themselves, because they have no network.
pub(super) async fn install_packages(progress: &Progress) -> Result<()> {
    packages::install(packages::KUBERNETES, progress).await?;
    packages::install(&["curl", "lua5.1", "openssl"], progress).await?;
    packages::unpacked("prometheus", progress).await?;
    localkube::patroni::install_packages(progress).await?;
    etcd_alerts::file(progress).await?;
    Ok(())
}

/// Starts the local Kubernetes, and tests `up` on the way: with one node, with all nodes after the API server was
/// killed, and once more with nothing to do. If it was up before, it is neither killed nor restarted.
pub(super) async fn start(version: Kubernetes, progress: &Progress) -> Result<()> {
    let etcd = Etcd::ScenariosOfCi;
    let is_up = LocalKube::attach().is_ok();
    layout::use_ipv6(false);
    if !is_up {
        localkube::up_with(version, 1, etcd, progress).await?;
        LocalKube::attach()?.kill_api_server().await?;
    }
    localkube::up_with(version, MOST_NODES, etcd, progress).await?;
    Ok(localkube::up_with(version, MOST_NODES, etcd, progress).await?)
}

/// Replaces the local Kubernetes by a new one.
pub(super) async fn start_fresh(
    version: Kubernetes,
    is_ipv6: bool,
    progress: &Progress,
) -> Result<()> {
    localkube::down(progress).await?;
    layout::use_ipv6(is_ipv6);
    Ok(localkube::up_with(version, MOST_NODES, Etcd::Scenarios, progress).await?)
}

/// A command in the control namespace, which has no network.
pub(super) fn inside(program: &Path) -> Result<Command> {
    let mut inside = Command::from(LocalKube::attach()?.inside(program, None::<&str>));
    inside.kill_on_drop(true).stdin(Stdio::null());
    inside.env(XTASK, std::env::current_exe().context("finding this program")?);
    Ok(inside)
}
