//! The members of one etcd cluster.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use etcd_client::{Client, ConnectOptions};
use serde_json::Value;
use testbed::{
    TIMEOUT,
    member::{Place, Process},
    programs::Version,
};

use super::plan::{Config, Feature};
use crate::cli::{etcd, http, program::tool};

pub struct Cluster {
    version: Version,
    has_v2: bool,
    pub places: Vec<Place>,
    /// It has a data directory for each member.
    pub folder: PathBuf,
    pub token: String,
    pub members: Vec<Process>,
}

impl Cluster {
    /// Starts nothing yet.
    pub fn new(config: &Config, places: Vec<Place>, folder: PathBuf, token: &str) -> Result<Self> {
        fs::create_dir(&folder)?;
        let has_v2 = config.features.contains(&Feature::V2);
        let version = etcd::version(config.minor);
        Ok(Self { version, has_v2, places, folder, token: token.into(), members: Vec::new() })
    }

    fn initial_flags(&self) -> [String; 2] {
        let peers: Vec<_> =
            self.places.iter().map(|it| format!("{}={}", it.name, it.peer_url)).collect();
        [
            format!("--initial-cluster={}", peers.join(",")),
            format!("--initial-cluster-token={}", self.token),
        ]
    }

    pub fn start(&mut self) {
        let initial = self.initial_flags();
        let mut flags: Vec<_> = initial.iter().map(String::as_str).collect();
        flags.extend(self.has_v2.then_some("--enable-v2"));
        let start = |place| Process::start(self.version, place, &self.folder, &flags);
        self.members = self.places.iter().map(start).collect();
    }

    pub fn kill(&mut self) {
        self.members.clear();
    }

    pub fn signal(&self, name: &str) {
        for member in &self.members {
            member.signal(name);
        }
    }

    /// Runs the printed `etcdutl snapshot restore` for each member.
    pub fn restore(&self, file: &Path) -> Result<()> {
        for place in &self.places {
            let mut etcdutl = Command::new(self.version.program("etcdutl"));
            etcdutl.args(["snapshot", "restore"]).arg(file).args(self.initial_flags());
            etcdutl.arg("--data-dir").arg(self.folder.join(&place.name));
            etcdutl.args(["--name", &place.name, "--initial-advertise-peer-urls", &place.peer_url]);
            tool(&mut etcdutl)?;
        }
        Ok(())
    }

    /// Clients use the last member, which stays with the majority if the first one leaves.
    pub fn entry(&self) -> &Place {
        &self.places[self.places.len() - 1]
    }

    /// Waits until etcd has a leader and accepts root's password.
    pub async fn connect(&self, password: Option<&str>) -> Result<Client> {
        let mut options = ConnectOptions::new().with_timeout(TIMEOUT).with_connect_timeout(TIMEOUT);
        if let Some(password) = password {
            options = options.with_user("root", password);
        }
        let start = Instant::now();
        loop {
            let attempt = async {
                let url = &self.entry().client_url;
                let mut client = Client::connect([url], Some(options.clone())).await?;
                client.get("/", None).await?;
                anyhow::Ok(client)
            };
            let answer = tokio::time::timeout(Duration::from_secs(10), attempt).await;
            let answer = answer.context("etcd does not answer").flatten();
            if answer.is_ok() || start.elapsed() > TIMEOUT {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }

    /// Starts a cluster that has no data, and turns its passwords on.
    pub async fn found(&mut self, password: Option<&str>) -> Result<()> {
        self.start();
        let mut client = self.connect(None).await?;
        if let Some(password) = password {
            etcd::enable_passwords(&mut client, password).await?;
        }
        Ok(())
    }

    /// Sends a request for one key of the v2 store.
    pub async fn v2(&self, method: &str) -> Result<Value> {
        let address = self.entry().client_url.trim_start_matches("http://").parse()?;
        http::json(address, &format!("{method} /v2/keys/leader?value=a")).await
    }
}

impl Drop for Cluster {
    /// A member's files take over 100 MB of memory.
    fn drop(&mut self) {
        self.kill();
        fs::remove_dir_all(&self.folder).ok();
    }
}
