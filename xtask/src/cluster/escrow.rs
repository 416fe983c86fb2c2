//! What a user keeps outside Kubernetes: the escrow key, and the command that `kubectl etcd status` prints.

use std::path::Path;
use std::time::Duration;

use ::tests::command::command;
use ::tests::scenario::{Poll, until, within};
use age::secrecy::ExposeSecret;
use age::x25519::Identity;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};

use super::kubectl::Kubectl;
use super::namespace::Namespace;

/// The name that the printed command uses for the key file.
const FILE: &str = "escrow.txt";
/// Without this flag, `export` waits until the change log has been silent for three minutes.
pub(crate) const STOPPED: &str = "--allow-running-source";
const LIMIT: Duration = Duration::from_mins(3);

/// A new escrow key in a temporary folder.
pub(crate) struct Escrow {
    folder: tempfile::TempDir,
    pub(crate) public: String,
}

impl Escrow {
    #[expect(deprecated, reason = "the age of current distributions cannot read post-quantum keys")]
    pub(crate) fn generate() -> Result<Self> {
        let folder = tempfile::tempdir().context("creating a folder for the escrow key")?;
        let key = Identity::generate();
        let text = format!("{}\n", key.to_string().expose_secret());
        std::fs::write(folder.path().join(FILE), text).context("writing the escrow key")?;
        Ok(Self { folder, public: key.to_public().to_string() })
    }

    /// The value of `spec.backup.encryption`.
    pub(crate) fn policy(&self) -> Value {
        json!({"escrow": [self.public], "includeSecrets": true})
    }
}

/// The command that rebuilds a cluster.
pub(crate) struct Rebuild<'a> {
    escrow: &'a Escrow,
    kubectl: &'a Kubectl,
    namespace: &'a Namespace,
    /// The folder with `etcd-backup-sidecar`.
    programs: &'a Path,
    /// The line from `kubectl etcd status`.
    pub(crate) line: String,
}

impl<'a> Rebuild<'a> {
    /// Waits until `kubectl etcd status` prints the command.
    pub(crate) async fn note(
        escrow: &'a Escrow,
        kubectl: &'a Kubectl,
        (namespace, cluster): (&'a Namespace, &str),
        programs: &'a Path,
    ) -> Result<Self> {
        let line = until("the command in `kubectl etcd status`", LIMIT, async || {
            let printed =
                kubectl.plugin(namespace.name(), &["status", cluster, "-o", "json"]).await?;
            let status: Value = serde_json::from_str(&printed)?;
            let line = status.get("rebuild").and_then(Value::as_str);
            Ok(line.map_or(Poll::Pending(printed), |line| Poll::Ready(line.to_owned())))
        })
        .await?;
        Ok(Self { escrow, kubectl, namespace, programs, line })
    }

    /// Runs the command with `--check`, and returns its summary.
    pub(crate) async fn check(&self) -> Result<String> {
        Ok(self.export("--check").await?.1)
    }

    /// Runs the command for a cluster that is known to be gone. Returns what it prints.
    pub(crate) async fn run(&self) -> Result<String> {
        let (manifests, summary) = self.export(STOPPED).await?;
        let apply = ["apply", "--server-side", "-f", "-"];
        let applied = self.kubectl.run_with_input(&apply, &manifests).await;
        // Also after a failure, so that the namespace can be deleted.
        let claimed = self.namespace.claim().await;
        let applied = applied?;
        claimed.map(|()| summary + &applied)
    }

    /// Runs the part before the pipe with another flag. Returns its standard output and standard error.
    async fn export(&self, flag: &str) -> Result<(String, String)> {
        let (export, _) = self.line.split_once(" | ").context("the command has no pipe")?;
        let mut shell = command("/bin/sh");
        shell.args(["-c", &format!("exec {export} {flag}")]);
        shell.current_dir(self.escrow.folder.path()).env_clear().env("PATH", self.programs);
        shell.env("AWS_ACCESS_KEY_ID", ACCESS_KEY).env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
        shell.env("AWS_EC2_METADATA_DISABLED", "true");
        let output = within("`export`", LIMIT, shell.output()).await??;
        let summary = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "`export` failed: {summary}");
        Ok((String::from_utf8(output.stdout)?, summary))
    }
}
