//! Starts the local Kubernetes for the scenarios, and runs commands in it.

use ::tests::localkube::layout::{self, MOST_NODES};
use ::tests::localkube::programs::{self, Etcd};
use ::tests::localkube::{self, LocalKube, etcd_alerts, packages, workspace};
use ::tests::progress::Progress;
use ::tests::scenario::XTASK;
use anyhow::{Context, Result};
use tokio::process::Command;

/// Installs what comes from Debian. Scenarios cannot do that themselves, because they have no network.
pub(super) async fn install_packages(progress: &Progress) -> Result<()> {
    packages::install(packages::KUBERNETES, progress).await?;
    packages::install(&["curl", "openssl"], progress).await?;
    etcd_alerts::file(progress).await?;
    Ok(())
}

/// Starts the local Kubernetes, and tests `up` on the way: with one node, with all nodes after the API server was
/// killed, and once more with nothing to do. If it was up before, it is neither killed nor restarted.
pub(super) async fn start(etcd: Etcd, progress: &Progress) -> Result<()> {
    let is_up = LocalKube::attach().is_ok();
    layout::use_ipv6(false);
    if !is_up {
        localkube::up(1, etcd, progress).await?;
        LocalKube::attach()?.kill_api_server().await?;
    }
    localkube::up(MOST_NODES, etcd, progress).await?;
    Ok(localkube::up(MOST_NODES, etcd, progress).await?)
}

pub(super) async fn start_ipv6(progress: &Progress) -> Result<()> {
    localkube::down(progress).await?;
    programs::newest_kubernetes(progress).await?;
    layout::use_ipv6(true);
    Ok(localkube::up(MOST_NODES, Etcd::All, progress).await?)
}

/// The same command of nextest in the control namespace, which has no network. The tests are compiled already.
pub(super) fn inside(outside: &Command) -> Result<Command> {
    let (kube, outside) = (LocalKube::attach()?, outside.as_std());
    let mut inside = Command::from(kube.inside(outside.get_program(), outside.get_args()));
    inside.arg("--offline").current_dir(workspace()).kill_on_drop(true);
    inside.envs(outside.get_envs().filter_map(|(name, value)| Some((name, value?))));
    inside.env(XTASK, std::env::current_exe().context("finding this program")?);
    Ok(inside)
}
