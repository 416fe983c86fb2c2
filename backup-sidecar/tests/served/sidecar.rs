//! A running sidecar.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener},
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
};

use api::sidecar_protocol::{BackupList, SidecarStatus, StoredBackup};
use axum::http::Method;
use rustls::ClientConfig;
use serde_json::json;
use tempfile::TempDir;
use testbed::{DEADLINE, TIMEOUT, cluster::Cluster, member::send_signal, until, within};
use tokio::process::Child;

use crate::{
    client::{self, Answer, Authority},
    harness::Archive,
};

/// The last byte of the next sidecar's address. This counter counts down, because testbed's servers count up.
static ADDRESSES: AtomicU8 = AtomicU8::new(240);

/// The configuration and addresses of a sidecar, which a test can start several times.
pub struct Site {
    folder: TempDir,
    api: SocketAddr,
    health: SocketAddr,
    config: Arc<ClientConfig>,
    variables: Vec<(&'static str, String)>,
    pub authority: Authority,
}

/// A sidecar process. Dropping this value kills the process.
pub struct Running(Child);

impl Site {
    /// Configures a sidecar with this backup interval in seconds and this number of backups to keep.
    pub fn new(archive: &Archive, endpoints: &[String], interval: u64, keep: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = json!({
            "cluster": {"namespace": "shop", "name": "kv", "uid": "0e1f-77"},
            "policy": {"backupIntervalInSecond": interval, "maxBackups": keep},
            "store": archive.url(),
            "endpoints": endpoints,
            "clientName": client::NAME,
            "spec": {"size": 3},
        });
        std::fs::write(folder.path().join("config.json"), config.to_string()).unwrap();
        let authority = Authority::new();
        authority.install(folder.path());
        let [.., high, low] = std::process::id().to_be_bytes();
        let address = Ipv4Addr::new(127, high, low, ADDRESSES.fetch_sub(1, Ordering::Relaxed));
        // Bound at the same time, so that the ports differ.
        let ports = [0, 0].map(|port| TcpListener::bind((address, port)).unwrap());
        let [api, health] = ports.map(|port| port.local_addr().unwrap());
        let config = authority.trusted_by(Some(&authority));
        Self { folder, api, health, config, variables: Vec::new(), authority }
    }

    /// Sets an environment variable for each start.
    pub fn with_variable(mut self, name: &'static str, value: String) -> Self {
        self.variables.push((name, value));
        self
    }

    /// Makes the sidecar give up on a failing store within seconds. On a busy machine, a call to a healthy store may
    /// then time out too, so the test must tolerate failed attempts.
    pub fn with_short_store_timeouts(self) -> Self {
        self.with_variable("ETCD_BACKUP_PATIENCE", "3s".to_owned())
    }

    /// Replaces a value in the configuration file, in the same way as the kubelet.
    pub fn change(&self, field: &str, value: serde_json::Value) {
        let path = self.folder.path().join("config.json");
        let text = std::fs::read(&path).unwrap();
        let mut config: serde_json::Value = serde_json::from_slice(&text).unwrap();
        config[field] = value;
        let next = self.folder.path().join("next");
        std::fs::write(&next, config.to_string()).unwrap();
        std::fs::rename(next, path).unwrap();
    }

    /// Like [`Self::new`], with the first member of this cluster as the endpoint.
    pub fn of(cluster: &Cluster, archive: &Archive, interval: u64, keep: u64) -> Self {
        Self::new(archive, &[cluster.members[0].place.client_url.clone()], interval, keep)
    }

    /// Starts the sidecar and waits until it is ready.
    pub async fn start(&self, archive: &Archive, more: &[&str]) -> Running {
        let [api, health] = [self.api, self.health].map(|address| address.to_string());
        let listens = ["--listen", &api, "--health-listen", &health];
        self.launch(archive, &[&listens, more].concat(), self.health).await
    }

    /// Like [`Self::start`], with the default addresses.
    pub async fn start_with_defaults(&self, archive: &Archive) -> Running {
        let probes = (Ipv4Addr::LOCALHOST, api::names::ports::SIDECAR_HEALTH).into();
        self.launch(archive, &[], probes).await
    }

    async fn launch(&self, archive: &Archive, flags: &[&str], health: SocketAddr) -> Running {
        let mut command = archive.command(&["serve"]);
        command
            .arg("--config")
            .arg(self.folder.path().join("config.json"))
            .arg("--tls-dir")
            .arg(self.folder.path())
            .args(flags)
            .envs(self.variables.clone())
            .env_remove("ETCD_BACKUP_STORE")
            .stdout(Stdio::null())
            .stderr(Stdio::inherit());
        let running = Running(command.spawn().unwrap());
        until("the sidecar is ready", async || {
            client::ask_plainly(health, "/readyz").await.ok().filter(|it| it.status == 200)
        })
        .await;
        running
    }

    /// A client of the sidecar, as restore-init has one.
    #[allow(dead_code, reason = "only some tests need it")]
    pub fn client(&self) -> sidecar_client::SidecarClient {
        sidecar_client::SidecarClient::at(self.api, "localhost", ClientConfig::clone(&self.config))
            .unwrap()
    }

    pub async fn ask(&self, method: Method, path: &str, body: &str) -> Answer {
        client::ask(self.api, &self.config, method, path, body).await.unwrap()
    }

    /// Sends a request with other TLS settings.
    pub async fn ask_as(&self, config: &Arc<ClientConfig>) -> anyhow::Result<Answer> {
        client::ask(self.api, config, Method::GET, "/v1/status", "").await
    }

    /// Sends a request to another address.
    pub async fn ask_at(&self, address: SocketAddr) -> Answer {
        client::ask(address, &self.config, Method::GET, "/v1/status", "").await.unwrap()
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.ask(Method::GET, path, "").await
    }

    pub async fn metrics(&self) -> String {
        client::ask_plainly(self.health, "/metrics").await.unwrap().text().to_owned()
    }

    pub async fn status(&self) -> SidecarStatus {
        self.get("/v1/status").await.json()
    }

    /// The stored backups, newest first.
    pub async fn backups(&self) -> Vec<StoredBackup> {
        self.get("/v1/backups").await.json::<BackupList>().backups
    }

    /// Waits by long polls until the condition is true for the status.
    pub async fn wait(
        &self,
        what: &str,
        is_meant: impl Fn(&SidecarStatus) -> bool,
    ) -> SidecarStatus {
        let wait = async {
            let mut status = self.status().await;
            while !is_meant(&status) {
                let path = format!("/v1/status?after={}&wait=30s", status.sequence);
                status = self.get(&path).await.json();
            }
            status
        };
        let Ok(status) = tokio::time::timeout(TIMEOUT, wait).await else {
            panic!("{DEADLINE}: {what}: not seen; {:?}", self.status().await)
        };
        status
    }
}

impl Running {
    pub fn signal(&self, name: &str) {
        send_signal(self.0.id().unwrap(), name);
    }

    /// Waits for the end of the process and returns the exit code.
    pub async fn end(mut self) -> Option<i32> {
        within("the sidecar exits", self.0.wait()).await.unwrap().code()
    }

    /// Stops the sidecar with SIGTERM, as Kubernetes does.
    pub async fn stop(self) {
        self.signal("TERM");
        assert_eq!(self.end().await, Some(0));
    }

    /// Kills the sidecar with SIGKILL.
    pub async fn kill(mut self) {
        self.0.kill().await.unwrap();
    }
}
