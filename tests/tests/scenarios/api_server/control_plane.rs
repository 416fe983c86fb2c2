//! A control plane: one etcd, API servers that use it, a controller manager, and the backups.

use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd::{Endpoint, MemberClient, Timeouts};
use tempfile::TempDir;
use testbed::member::{Place, Process};
use testbed::programs::Version;
pub(crate) use tests::api_server::ApiServer;
use tests::command::{command, run};
use tests::localkube::{cache, images};
use tests::scenario::{Poll, TIMEOUT, until, within};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Child;

/// The etcd version of Kubernetes 1.36.
pub(super) const V: Version = Version::V3_6;
/// Time limit of a backup or a restore of a few megabytes.
const LIMIT: Duration = Duration::from_mins(1);
/// The controllers that delete, recreate or bind objects. The others would only cost CPU time.
const CONTROLLERS: [&str; 10] = [
    "deployment-controller",
    "garbage-collector-controller",
    "namespace-controller",
    "persistentvolume-binder-controller",
    "persistentvolume-protection-controller",
    "persistentvolumeclaim-protection-controller",
    "replicaset-controller",
    "root-ca-certificate-publisher-controller",
    "serviceaccount-controller",
    "serviceaccount-token-controller",
];
const CONTROLLERS_LOG: &str = "controller-manager.log";

/// The revisions of etcd after a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Revisions {
    /// They go on from the last revision of the backup.
    Kept,
    /// They go on far above every revision that clients may have seen. This is the default.
    Raised,
}

/// How a run of `put-back` ended.
pub(crate) struct PutBack {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl PutBack {
    pub(crate) fn ensure_success(&self) -> Result<()> {
        ensure!(self.code == Some(0), "put-back failed: {}\n{}", self.stderr, self.stdout);
        Ok(())
    }
}

/// The etcd of a control plane, and the folder of its backups.
pub(crate) struct ControlPlane {
    place: Place,
    etcd: Option<Process>,
    began: Instant,
    // Dropped last, since etcd writes into this folder.
    folder: TempDir,
}

impl ControlPlane {
    /// Starts an empty etcd.
    pub(crate) async fn start() -> Result<Self> {
        let (place, folder) = (Place::new("plane-0"), tempfile::tempdir()?);
        std::fs::create_dir(folder.path().join("backups"))?;
        let mut started = Self { place, etcd: None, began: Instant::now(), folder };
        started.serve().await?;
        Ok(started)
    }

    /// Prints a line with the time, for the output of a failed scenario.
    pub(crate) fn say(&self, what: &str) {
        eprintln!("{:6.1} s  {what}", self.began.elapsed().as_secs_f64());
    }

    /// Starts an API server on this etcd.
    pub(crate) async fn api_server(&self, name: &'static str) -> Result<ApiServer> {
        self.api_server_with(name, &[]).await
    }

    pub(crate) async fn api_server_with(
        &self,
        name: &'static str,
        flags: &[&str],
    ) -> Result<ApiServer> {
        ApiServer::start_with(name, self.folder.path(), self.endpoint(), flags).await
    }

    /// Starts a kube-controller-manager, which opens no port and ends when the result is dropped.
    pub(crate) fn controller_manager(&self, server: &ApiServer) -> Result<Child> {
        let program = cache::folder()?.join("kubernetes").join("kube-controller-manager");
        let kubeconfig = server.kubeconfig();
        let mut manager = command(&program);
        manager.arg("--kubeconfig").arg(&kubeconfig);
        manager.arg("--service-account-private-key-file").arg(kubeconfig.with_file_name("sa.key"));
        manager.arg("--root-ca-file").arg(kubeconfig.with_file_name("certificates/apiserver.crt"));
        manager.arg(format!("--controllers={}", CONTROLLERS.join(",")));
        manager.args(["--secure-port=0", "--leader-elect=false"]);
        // The default of 20 requests a second would slow the garbage collector down, and hide races with it.
        manager.args(["--kube-api-qps=1000", "--kube-api-burst=1000"]);
        let log = File::create(self.folder.path().join(CONTROLLERS_LOG))?;
        manager.stdout(Stdio::null()).stderr(log);
        manager.spawn().with_context(|| format!("starting {}", program.display()))
    }

    /// The last line in the controller manager's log.
    pub(crate) fn last_words_of_controllers(&self) -> String {
        let log = std::fs::read_to_string(self.folder.path().join(CONTROLLERS_LOG));
        log.unwrap_or_default().lines().last().unwrap_or_default().to_owned()
    }

    /// Runs `put-back --yes --json` with these arguments. After each wave of transactions it waits for `between`.
    pub(crate) async fn put_back(
        &self,
        line: &str,
        between: impl AsyncFn() -> Result<()>,
    ) -> Result<PutBack> {
        let points = TcpListener::bind("127.0.0.1:0").await?;
        let mut sidecar = command(with_fault_points("etcd-backup-sidecar")?);
        sidecar.arg("put-back").args(line.split(' ')).args(["--yes", "--json"]);
        sidecar.args(["--store", &self.store(), "--endpoints", self.endpoint()]);
        sidecar.env("ETCD_FAULT_POINT", format!("tcp://{}", points.local_addr()?));
        let mut running = Box::pin(within("put-back ends", 2 * TIMEOUT, sidecar.output()));
        let mut delays = 0;
        let output = loop {
            tokio::select! {
                output = &mut running => break output??,
                asking = points.accept() => {
                    let mut point = BufReader::new(asking?.0);
                    let mut name = String::new();
                    within("the point is named", LIMIT, point.read_line(&mut name)).await??;
                    if name.starts_with("mid-put-back ") {
                        Box::pin(between()).await?;
                        delays += 1;
                    }
                    point.write_all(b"go\n").await?;
                }
            }
        };
        let stderr = String::from_utf8(output.stderr)?;
        self.say(&format!("put-back {line} has ended after {delays} delays:\n{stderr}"));
        ensure!(
            delays > 0 || !output.status.success(),
            "put-back reached no fault point: {stderr}"
        );
        let stdout = String::from_utf8(output.stdout)?;
        Ok(PutBack { code: output.status.code(), stdout, stderr })
    }

    /// The client URL of etcd.
    pub(crate) fn endpoint(&self) -> &str {
        &self.place.client_url
    }

    /// Writes a file that lasts as long as the control plane.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<PathBuf> {
        let file = self.folder.path().join(name);
        std::fs::write(&file, text)?;
        Ok(file)
    }

    /// Runs a command of the sidecar on the backups, and returns its output.
    pub(crate) async fn sidecar(&self, args: &[&str]) -> Result<String> {
        let mut sidecar = command(ours("etcd-backup-sidecar")?);
        Ok(run(sidecar.args(args).args(["--store", &self.store()]), LIMIT).await?)
    }

    pub(crate) async fn sidecar_json(&self, args: &[&str]) -> Result<serde_json::Value> {
        Ok(serde_json::from_str(&self.sidecar(args).await?)?)
    }

    /// The current revision of etcd.
    pub(crate) async fn revision(&self) -> Result<i64> {
        let endpoint = Endpoint { url: self.place.client_url.clone(), server_name: None };
        let client = Box::pin(MemberClient::connect(&endpoint, &Timeouts::default())).await?;
        Ok(client.status().await?.revision)
    }

    /// Takes a backup and returns its ID.
    pub(crate) async fn backup(&self) -> Result<String> {
        let once = ["once", "--cluster=plane", "--json", "--endpoints", self.endpoint()];
        let made = self.sidecar_json(&once).await?;
        let id = made.get("id").and_then(serde_json::Value::as_str);
        id.map(ToOwned::to_owned).with_context(|| format!("no ID in {made}"))
    }

    /// Kills etcd and deletes its data.
    pub(crate) fn lose(&mut self) -> Result<()> {
        self.etcd = None;
        Ok(std::fs::remove_dir_all(self.data_dir())?)
    }

    /// Restores a backup and starts etcd with it at the old address.
    pub(crate) async fn restore(&mut self, backup: &str, revisions: Revisions) -> Result<()> {
        let mut restore = command(ours("etcd-restore-init")?);
        restore.args(["run", "--cluster=plane", "--backup", backup, "--from", &self.store()]);
        restore.arg("--data-dir").arg(self.data_dir());
        restore.arg(format!("--name={}", self.place.name));
        restore.arg(format!("--initial-advertise-peer-urls={}", self.place.peer_url));
        if revisions == Revisions::Kept {
            restore.arg("--keep-revisions");
        }
        run(&mut restore, LIMIT).await?;
        self.serve().await
    }

    fn store(&self) -> String {
        format!("file://{}", self.folder.path().join("backups").display())
    }

    fn data_dir(&self) -> PathBuf {
        self.folder.path().join(&self.place.name)
    }

    async fn serve(&mut self) -> Result<()> {
        let initial = format!("{}={}", self.place.name, self.place.peer_url);
        // The scenario deletes all data of etcd and restores a backup, so nothing depends on fsync.
        let flags = ["--initial-cluster", &initial, "--unsafe-no-fsync"];
        self.etcd = Some(Process::start(V, &self.place, self.folder.path(), &flags));
        until("etcd serves", TIMEOUT, async || Ok(Poll::Ready(self.revision().await?))).await?;
        Ok(())
    }
}

/// One of the project's programs, as it is in the image.
fn ours(name: &str) -> Result<PathBuf> {
    let program = images::project_folder().join("files").join(name);
    ensure!(program.is_file(), "{} is missing: run `cargo xtask images`", program.display());
    Ok(program)
}

/// The debug build of one of the project's programs. The image may have the release build, which has no fault points.
fn with_fault_points(name: &str) -> Result<PathBuf> {
    Ok(tests::plugin::folder_of(name)?.join(name))
}
