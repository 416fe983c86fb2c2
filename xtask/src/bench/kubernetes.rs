//! Runs a benchmark inside the local Kubernetes.

use std::process::Stdio;
use std::time::Duration;

use ::tests::localkube::layout::MOST_NODES;
use ::tests::localkube::programs::{self, Etcd};
use ::tests::localkube::{self, LocalKube, age};
use ::tests::progress::Progress;
use anyhow::{Context, Result, bail};
use kube::Client;
use tokio::process::Command;

use crate::cluster::Operator;
use crate::images::{self, Profile};

/// Time limit. Ten runs take about three quarters of an hour.
const LIMIT: Duration = Duration::from_hours(2);

/// Runs this program's `bench` with these arguments inside the local Kubernetes, which is started for it if
/// necessary and then taken down again.
pub(super) async fn on_the_local_kubernetes(
    args: Vec<String>,
    as_built: bool,
    progress: &Progress,
) -> Result<()> {
    if as_built {
        images::pack(&images::programs_folder(Profile::Release)?, images::TAG, progress).await?;
    } else {
        images::make(Profile::Release).await?;
    }
    let was_up = LocalKube::attach().ok();
    let measured = run_inside(args, was_up.as_ref(), progress).await;
    if was_up.is_none() {
        localkube::down(progress).await?;
    }
    measured
}

async fn run_inside(
    args: Vec<String>,
    was_up: Option<&LocalKube>,
    progress: &Progress,
) -> Result<()> {
    // The local Kubernetes has no network.
    programs::seaweedfs(progress).await?;
    age::install(progress).await?;
    let nodes = was_up.map_or(usize::from(MOST_NODES), |kube| kube.nodes().len());
    localkube::up(u8::try_from(nodes).unwrap_or(MOST_NODES), Etcd::All, progress).await?;
    let program = std::env::current_exe().context("finding this program")?;
    let args = std::iter::once("bench".to_owned()).chain(args).collect::<Vec<String>>();
    let mut inside = Command::from(LocalKube::attach()?.inside(program, args));
    let mut child = inside.stdin(Stdio::null()).kill_on_drop(true).spawn()?;
    let ended = tokio::time::timeout(LIMIT, child.wait()).await;
    if ended.with_context(|| format!("the benchmark did not end within {LIMIT:?}"))??.success() {
        return Ok(());
    }
    bail!("the benchmark inside the local Kubernetes failed; see the error above")
}

/// Deploys the operator, inside the local Kubernetes. The last value says whether it was there before.
pub(super) async fn deploy_operator(progress: &Progress) -> Result<(Client, Operator, bool)> {
    let client = Client::try_default().await.context("connecting to the local Kubernetes")?;
    let operator = Operator::new(&client, None);
    let was_there = operator.is_there().await?;
    let deploying = operator.deploy_locally();
    progress.step("deploy the operator", Duration::from_secs(10), deploying).await?;
    Ok((client, operator, was_there))
}
