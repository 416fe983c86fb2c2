//! Runs `etcd-backup-sidecar` in the pod of a cluster's backup sidecar.

use std::fmt;
use std::io::Seek;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::labels;
use api::v1beta1::Cluster;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::ResourceExt;
use kube::api::{AttachParams, AttachedProcess, ListParams};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::kubernetes::Kubernetes;

const PROGRAM: &str = "/usr/local/bin/etcd-backup-sidecar";
const CONTAINER: &str = "backup-sidecar";
/// The sidecar is replaced after a restore and after a change of its policy.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const BROKEN: &str = "the connection to the sidecar broke, so the output is incomplete; try again";
/// kube's buffers of 1 KiB make large uploads slow.
const BUFFER: usize = 256 << 10;

/// The standard input of a command.
pub(crate) type Input = Pin<Box<dyn AsyncRead>>;

/// A command has failed with this exit code, and has printed why.
#[derive(Debug)]
pub(crate) struct Exited(pub u8);

impl fmt::Display for Exited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd-backup-sidecar exited with {}", self.0)
    }
}

impl std::error::Error for Exited {}

pub(crate) struct Sidecar<'a> {
    kubernetes: &'a Kubernetes,
    pub pod: String,
}

impl<'a> Sidecar<'a> {
    /// Waits a moment for the pod, if none runs.
    pub async fn of(kubernetes: &'a Kubernetes, cluster: &Cluster) -> Result<Self> {
        let name = cluster.name_any();
        let selector = labels::sidecar_selector_text(&name, &cluster.uid().unwrap_or_default());
        let (pods, own) = (kubernetes.api::<Pod>(), ListParams::default().labels(&selector));
        let deadline = tokio::time::Instant::now() + START_TIMEOUT;
        loop {
            let all = kubernetes.call("list pods", pods.list(&own)).await?;
            if let Some(pod) = all.iter().find(|pod| runs(pod)) {
                return Ok(Self { kubernetes, pod: pod.name_any() });
            }
            if tokio::time::Instant::now() >= deadline {
                bail!(
                    "the backup sidecar is not running; see `{} status {name}`",
                    kubernetes.command()
                );
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Starts a command. With a terminal, its standard error is part of its standard output.
    pub async fn start(
        &self,
        args: &[String],
        has_input: bool,
        tty: bool,
    ) -> Result<AttachedProcess> {
        let params = AttachParams::default()
            .container(CONTAINER)
            .stdin(has_input)
            .stderr(!tty)
            .tty(tty)
            .max_stdin_buf_size(BUFFER)
            .max_stdout_buf_size(BUFFER);
        // The pod's own logs are JSON.
        let command =
            [PROGRAM, "--log-format=text"].into_iter().chain(args.iter().map(String::as_str));
        let pods = self.kubernetes.api::<Pod>();
        let starting = pods.exec(&self.pod, command.collect::<Vec<_>>(), &params);
        self.kubernetes.call("get and create pods/exec", starting).await
    }

    /// Runs a command to its end, and copies its standard error to ours. It takes as long as its data needs, and ends
    /// with its connection, on which kube sends pings.
    pub async fn run(
        &self,
        args: &[String],
        input: Option<Input>,
        output: &mut (impl AsyncWrite + Unpin),
        tty: bool,
    ) -> Result<()> {
        let mut process = self.start(args, input.is_some(), tty).await?;
        let (stdin, stdout, stderr) = (process.stdin(), process.stdout(), process.stderr());
        let status = process.take_status().context("the command has no status")?;
        let feeding = async {
            if let Some((mut input, mut stdin)) = input.zip(stdin) {
                // A command that ends early says why. One that gets a part of its input refuses it.
                drop(tokio::io::copy(&mut input, &mut stdin).await);
                drop(stdin.shutdown().await);
            }
            std::future::pending::<()>().await;
        };
        let mut errors = tokio::io::stderr();
        let printing = async { tokio::try_join!(copy(stdout, output), copy(stderr, &mut errors)) };
        // The streams of a broken connection never end, so its error ends the printing.
        let joined = async {
            process.join().await.map_err(|error| anyhow::Error::new(error).context(BROKEN))
        };
        let ending = async { tokio::try_join!(async { Ok(printing.await?) }, joined) };
        tokio::select! {
            ended = ending => drop(ended?),
            () = feeding => {}
        }
        outcome(status.await)
    }

    /// Runs a command that prints JSON of any size.
    pub async fn json<T: DeserializeOwned>(
        &self,
        args: &[String],
        input: Option<Input>,
    ) -> Result<T> {
        let mut file = tokio::fs::File::from_std(
            tempfile::tempfile().context("cannot create a temporary file")?,
        );
        self.run(args, input, &mut file, false).await?;
        let mut file = file.into_std().await;
        file.rewind()?;
        let read = serde_json::from_reader(std::io::BufReader::new(file));
        read.context("cannot read the sidecar's answer; use the plugin of the operator's release")
    }
}

/// A local file, or standard input for `-`.
pub(crate) async fn input(path: &Path) -> Result<Input> {
    if path == "-" {
        return Ok(Box::pin(tokio::io::stdin()));
    }
    let file = tokio::fs::File::open(path)
        .await
        .with_context(|| format!("cannot read {}", path.display()))?;
    if file.metadata().await?.is_dir() {
        bail!("{} is a folder; name a file", path.display());
    }
    Ok(Box::pin(file))
}

/// The flags that select the backups of exactly this cluster.
pub(crate) fn scope(cluster: &Cluster) -> [String; 3] {
    [
        format!("--cluster={}", cluster.name_any()),
        format!("--namespace={}", cluster.namespace().unwrap_or_default()),
        format!("--uid={}", cluster.uid().unwrap_or_default()),
    ]
}

fn runs(pod: &Pod) -> bool {
    let mut containers =
        pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && containers.any(|it| {
            it.name == CONTAINER && it.state.as_ref().is_some_and(|it| it.running.is_some())
        })
}

async fn copy(
    from: Option<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> std::io::Result<()> {
    if let Some(mut from) = from {
        tokio::io::copy(&mut from, to).await?;
    }
    to.flush().await
}

fn outcome(status: Option<Status>) -> Result<()> {
    let status = status.context(BROKEN)?;
    if status.status.as_deref() == Some("Success") {
        return Ok(());
    }
    let causes = status.details.and_then(|details| details.causes).unwrap_or_default();
    let code = causes.iter().find(|cause| cause.reason.as_deref() == Some("ExitCode"));
    match code.and_then(|cause| cause.message.as_ref()?.parse::<u8>().ok()) {
        Some(code @ (1 | 2)) => Err(Exited(code).into()),
        Some(code) => bail!(
            "the command was killed in the sidecar (exit code {code}), so its output is incomplete; try again, and \
             check the memory limit in spec.backup.resources"
        ),
        None => {
            bail!("cannot run the command in the sidecar: {}", status.message.unwrap_or_default())
        }
    }
}
