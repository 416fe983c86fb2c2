//! Runs the demo on the local Kubernetes: starts it, runs the steps inside, and takes it down again.

use std::process::{ExitCode, Stdio};
use std::time::Duration;

use ::tests::localkube::{
    self, LocalKube,
    layout::{MOST_NODES, Paths},
    packages,
    programs::{self, Etcd},
};
use ::tests::progress::Progress;
use anyhow::{Context, Result, bail};
use kube::Client;
use tokio::process::Command;

use super::report::Report;
use super::setup::{Backups, Setup};
use crate::images::Profile;
use crate::interrupt::unless_interrupted;

/// Time limit. The demo takes about three minutes.
const LIMIT: Duration = Duration::from_mins(20);

const KEEP_MESSAGE: &str = "
It is all still up. To look at it:
  cargo xtask kube exec -- kubectl -n etcd-demo get clusters.etcd,backups,pods -o wide
  cargo xtask kube exec -- kubectl -n etcd-demo describe clusters.etcd/demo
  cargo xtask kube exec -- etcdctl --endpoints http://demo-client.etcd-demo.svc:2379 get --prefix written/ --limit 3
    (with --tls: https, and the Secret demo-connection; see docs/tls.md)
  cargo xtask kube exec -- kubectl -n etcd-demo get events --sort-by=.lastTimestamp
  cargo xtask kube exec -- kubectl -n etcd-operator logs -l app.kubernetes.io/name=etcd-operator
To remove it:
  cargo xtask kube down";

/// Runs the demo and, without `keep`, leaves the machine as it was.
pub(super) async fn show(
    (keep, is_encrypted): (bool, bool),
    backups: &Backups,
    report: &mut Report,
) -> Result<()> {
    let progress = Progress::new();
    let was_up = LocalKube::attach().ok();
    let nodes = was_up.as_ref().map_or(usize::from(MOST_NODES), |kube| kube.nodes().len());
    let nodes = u8::try_from(nodes).unwrap_or(MOST_NODES);
    let ready = unless_interrupted(prepare(nodes, backups, report, &progress)).await;
    // Ctrl-C reaches the inner process too. It removes what it created, and this process waits for that.
    let outcome = match ready {
        Ok(()) => run_inside((keep, is_encrypted), backups, report).await,
        Err(error) => Err(error),
    };
    if keep {
        if outcome.is_ok() {
            progress.say(KEEP_MESSAGE);
        }
        return outcome;
    }
    let removed = if was_up.is_none() {
        localkube::down(&progress).await.map_err(Into::into)
    } else {
        Ok(())
    };
    outcome.and(removed)
}

async fn prepare(
    nodes: u8,
    backups: &Backups,
    report: &mut Report,
    progress: &Progress,
) -> Result<()> {
    packages::install(packages::KUBERNETES, progress).await?;
    let images = async {
        // Go and Rust compile side by side, since each sometimes uses only one processor.
        let programs =
            async { programs::build(Etcd::Default, progress).await.map_err(anyhow::Error::from) };
        tokio::try_join!(crate::images::make(Profile::Dev), programs)?;
        Ok("one image with three static programs".to_owned())
    };
    let expected = programs::expected(Etcd::Default)? + crate::images::expected(Profile::Dev)?;
    Box::pin(report.step(progress, "build the images", expected, images)).await?;
    if matches!(backups, Backups::Local) {
        programs::seaweedfs(progress).await?;
    }
    let up = async {
        localkube::up(nodes, Etcd::Default, progress).await?;
        Ok(format!("{nodes} nodes are Ready"))
    };
    let starting = "start the local Kubernetes";
    Box::pin(report.step(progress, starting, Duration::from_secs(20), up)).await
}

/// Runs this program again in the control namespace. It prints its steps as one line of JSON.
async fn run_inside(
    (keep, is_encrypted): (bool, bool),
    backups: &Backups,
    report: &mut Report,
) -> Result<()> {
    let program = std::env::current_exe().context("finding this program")?;
    let mut args = vec!["demo", "--inside"];
    args.extend(keep.then_some("--keep"));
    args.extend(is_encrypted.then_some("--tls"));
    match backups {
        Backups::Local => {}
        Backups::Pod { image } => args.extend(["--s3-image", image]),
        Backups::LeftOut => args.push("--no-backups"),
    }
    let mut inside = Command::from(LocalKube::attach()?.inside(program, args));
    // With `keep` the S3 server's data is deleted with the local Kubernetes.
    inside.env("TMPDIR", Paths::machine().run());
    inside.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit());
    inside.kill_on_drop(true);
    let child = inside.spawn().context("`ip` could not be started; is iproute2 installed?")?;
    let ended = tokio::time::timeout(LIMIT, child.wait_with_output()).await;
    let ended = ended.with_context(|| format!("the demo did not end within {LIMIT:?}"))??;
    if let Ok(rows) = serde_json::from_slice::<Report>(&ended.stdout) {
        report.append(rows);
    }
    if ended.status.success() {
        return Ok(());
    }
    bail!("the demo inside the local Kubernetes failed; see the error above")
}

/// The part inside the local Kubernetes, with KUBECONFIG and PATH set.
pub(super) async fn inside(keep: bool, is_encrypted: bool, backups: Backups) -> Result<ExitCode> {
    let client = Client::try_default().await.context("connecting to the local Kubernetes")?;
    let mut report = Report::default();
    let outcome =
        Box::pin(Setup::locally(&client, backups).encrypted(is_encrypted).run(keep, &mut report))
            .await;
    println!("{}", serde_json::to_string(&report)?);
    outcome.map(|()| ExitCode::SUCCESS)
}
