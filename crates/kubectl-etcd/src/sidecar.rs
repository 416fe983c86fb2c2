//! Runs `etcd-backup-sidecar` in the pod of a cluster's backup sidecar, or in that of an installation.

use std::fmt;
use std::io::Seek;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::names::labels;
use api::resources::Cluster;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::ResourceExt;
use kube::api::{AttachParams, ListParams};
use kube::client::Connection;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWrite, BufReader, DuplexStream};
use tokio::task::JoinHandle;

use crate::kubernetes::Kubernetes;
use crate::streams::{self, Input, Reader};

const PROGRAM: &str = "/usr/local/bin/etcd-backup-sidecar";
pub(crate) const WITH_ANCESTORS: &str = "--with-ancestors";
const CONTAINER: &str = "backup-sidecar";
/// The sidecar is replaced after a change of its policy.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// `ui` opens the store before it prints its address.
const FIRST_LINE_TIMEOUT: Duration = Duration::from_mins(1);
const MAX_LINE: u16 = 4096;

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
    pod: String,
    container: &'static str,
}

/// A command that runs until this is dropped.
pub(crate) struct Running {
    pub first_line: String,
    /// Later output must not fail for lack of a reader.
    output: DuplexStream,
    copying: JoinHandle<Result<()>>,
}

impl Running {
    /// Waits until the command has exited or its connection has broken.
    pub async fn ended(&mut self) -> Result<()> {
        (&mut self.copying).await?
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.copying.abort();
    }
}

impl<'a> Sidecar<'a> {
    pub async fn of(kubernetes: &'a Kubernetes, cluster: &Cluster) -> Result<Self> {
        let name = cluster.name_any();
        let selector = labels::sidecar_selector_text(&name, &cluster.uid().unwrap_or_default());
        Self::selected(kubernetes, &ListParams::default().labels(&selector), CONTAINER, &name).await
    }

    /// Waits a moment for the pod, if none runs. `name` is that of the target.
    pub async fn selected(
        kubernetes: &'a Kubernetes,
        own: &ListParams,
        container: &'static str,
        name: &str,
    ) -> Result<Self> {
        let deadline = tokio::time::Instant::now() + START_TIMEOUT;
        loop {
            let pods: Vec<Pod> = kubernetes.list(own).await?;
            if let Some(sidecar) = Self::among(kubernetes, &pods, container) {
                return Ok(sidecar);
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

    /// The pod in which this container runs. It need not be ready.
    pub fn among(
        kubernetes: &'a Kubernetes,
        pods: &[Pod],
        container: &'static str,
    ) -> Option<Self> {
        let pod = pods.iter().find(|pod| runs(pod, container))?;
        Some(Self { kubernetes, pod: pod.name_any(), container })
    }

    async fn connect(&self, args: &[String], input: &Input) -> Result<Connection> {
        let tty = matches!(input, Input::Terminal);
        let params = AttachParams::default()
            .container(self.container)
            .stdin(!matches!(input, Input::None))
            .stderr(!tty)
            .tty(tty);
        // The pod's own logs are JSON.
        let command =
            [PROGRAM, "--log-format=text"].into_iter().chain(args.iter().map(String::as_str));
        self.kubernetes.stream("exec", |pods| pods.exec(&self.pod, command, &params)).await
    }

    /// Opens a connection to a port on the pod's loopback address.
    pub async fn forward(&self, port: u16) -> Result<Connection> {
        self.kubernetes.stream("portforward", |pods| pods.portforward(&self.pod, &[port])).await
    }

    /// Starts a command that exits when its standard input closes, and waits for its first line.
    pub async fn start(&self, args: &[String], input: Vec<u8>) -> Result<Running> {
        let input = Input::Open(input);
        let connection = self.connect(args, &input).await?;
        let (mut stdout, output) = tokio::io::duplex(MAX_LINE.into());
        let copying = tokio::spawn(async move {
            let mut stderr = tokio::io::stderr();
            outcome(Box::pin(streams::exec(connection, input, &mut stdout, &mut stderr)).await?)
        });
        let mut running = Running { first_line: String::new(), output, copying };
        let mut line = String::new();
        let mut reader = BufReader::new((&mut running.output).take(MAX_LINE.into()));
        let read = tokio::time::timeout(FIRST_LINE_TIMEOUT, reader.read_line(&mut line)).await;
        if read.context("the command did not start in the sidecar within a minute")?? == 0 {
            running.ended().await?;
            bail!("the command exited in the sidecar without any output");
        }
        line.trim().clone_into(&mut running.first_line);
        Ok(running)
    }

    /// Runs a command to its end, and copies its standard error to ours. It takes as long as its data needs.
    pub async fn run(
        &self,
        args: &[String],
        input: Input,
        output: &mut (impl AsyncWrite + Unpin),
    ) -> Result<()> {
        let connection = self.connect(args, &input).await?;
        outcome(Box::pin(streams::exec(connection, input, output, &mut tokio::io::stderr())).await?)
    }

    /// Runs a command without showing its output.
    pub async fn succeeds(&self, args: &[String]) -> Result<bool> {
        let connection = self.connect(args, &Input::None).await?;
        let (mut stdout, mut stderr) = (tokio::io::sink(), tokio::io::sink());
        let status = Box::pin(streams::exec(connection, Input::None, &mut stdout, &mut stderr));
        Ok(outcome(status.await?).is_ok())
    }

    /// Runs a command that prints JSON of any size.
    pub async fn json<T: DeserializeOwned>(
        &self,
        args: &[String],
        input: Option<Reader>,
    ) -> Result<T> {
        let mut file = tokio::fs::File::from_std(
            tempfile::tempfile().context("cannot create a temporary file")?,
        );
        self.run(args, input.map_or(Input::None, Input::File), &mut file).await?;
        let mut file = file.into_std().await;
        file.rewind()?;
        let read = serde_json::from_reader(std::io::BufReader::new(file));
        read.context("cannot read the sidecar's answer; use the plugin of the operator's release")
    }
}

/// A local file, or standard input for `-`.
pub(crate) async fn input(path: &Path) -> Result<Reader> {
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
    let (namespace, uid) = (cluster.namespace(), cluster.uid());
    scope_of(&cluster.name_any(), &namespace.unwrap_or_default(), &uid.unwrap_or_default())
}

/// Adds the flag with which a command follows the data back through the clusters that it came from, if there are any.
pub(crate) fn with_ancestors(scope: &[String], cluster: &Cluster) -> Vec<String> {
    let has_ancestors = cluster.status.as_ref().is_some_and(|status| {
        let backups = status.backup_service_status.as_ref();
        status.last_restore.is_some() || backups.is_some_and(|it| it.earlier_backups > 0)
    });
    scope.iter().cloned().chain(has_ancestors.then(|| WITH_ANCESTORS.to_owned())).collect()
}

pub(crate) fn scope_of(name: &str, namespace: &str, uid: &str) -> [String; 3] {
    [format!("--cluster={name}"), format!("--namespace={namespace}"), format!("--uid={uid}")]
}

fn runs(pod: &Pod, container: &str) -> bool {
    let mut containers =
        pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && containers.any(|it| {
            it.name == container && it.state.as_ref().is_some_and(|it| it.running.is_some())
        })
}

fn outcome(status: Status) -> Result<()> {
    match streams::exit_code(&status) {
        Some(0) => Ok(()),
        Some(code @ (1 | 2)) => Err(Exited(code).into()),
        Some(code) => bail!(
            "the command was killed in the sidecar (exit code {code}), so its output is incomplete; try again, and \
             check the memory limit in spec.backup.resources, or in the chart's value resources"
        ),
        None => {
            bail!("cannot run the command in the sidecar: {}", status.message.unwrap_or_default())
        }
    }
}
