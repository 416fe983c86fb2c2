//! Installs what the tests need, as far as the machine allows those tests.

use ::tests::command::on_path;
use ::tests::localkube::programs::{self, Etcd};
use ::tests::localkube::{age, packages, patroni, stores, tools};
use ::tests::progress::Progress;
use anyhow::Result;
use xtask_start::machine::{Machine, Need};

use super::kubernetes;

/// What the static checks need too.
pub(super) async fn tools(machine: &Machine, progress: &Progress) -> Result<()> {
    tools::nextest(progress).await?;
    tools::deny(progress).await?;
    if machine.has(Need::Node) {
        crate::page::install_packages(progress).await?;
    }
    Ok(())
}

/// What comes from Debian and other registries.
pub(super) async fn packages(
    machine: &Machine,
    has_scenarios: bool,
    progress: &Progress,
) -> Result<()> {
    Box::pin(tools(machine, progress)).await?;
    if !machine.has(Need::Go) {
        return Ok(());
    }
    if machine.has(Need::Browser) {
        crate::page::install_browser(progress).await?;
    }
    if has_scenarios {
        kubernetes::install_packages(progress).await?;
    }
    if machine.has(Need::Iproute) && on_path("ip").is_none() {
        packages::install(&["iproute2"], progress).await?;
    }
    Ok(())
}

/// What may have to be compiled.
pub(super) async fn programs(
    machine: &Machine,
    has_scenarios: bool,
    progress: &Progress,
) -> Result<()> {
    if !machine.has(Need::Go) {
        return Ok(());
    }
    programs::etcd_versions(progress).await?;
    age::install(progress).await?;
    programs::seaweedfs(progress).await?;
    stores::minio(progress).await?;
    if has_scenarios {
        programs::build(Etcd::ScenariosOfCi, progress).await?;
        programs::helm(progress).await?;
        patroni::patronictl(progress).await?;
    }
    Ok(())
}
