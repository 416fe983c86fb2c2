//! A real etcd on a snapshot file, restored by the etcdutl of its version.

use std::process::Command;

use etcd::MemberClient;
use testbed::{
    cluster::{TIMEOUTS, connect},
    member::{Place, Process},
    programs::Version,
};

pub struct Restored {
    pub client: MemberClient,
    pub place: Place,
    process: Process,
    folder: tempfile::TempDir,
}

impl Restored {
    /// `more` are flags of `etcdutl snapshot restore`.
    pub async fn start(version: Version, snapshot: &[u8], more: &[&str]) -> Self {
        let (place, folder) = (Place::new("fig"), tempfile::tempdir().unwrap());
        let file = folder.path().join("snapshot.db");
        std::fs::write(&file, snapshot).unwrap();
        let initial = format!("fig={}", place.peer_url);
        let mut etcdutl = Command::new(version.program("etcdutl"));
        etcdutl.args(["snapshot", "restore", file.to_str().unwrap(), "--name=fig"]);
        etcdutl.args(["--initial-cluster", &initial]);
        etcdutl.args(["--initial-advertise-peer-urls", &place.peer_url]);
        etcdutl.arg("--data-dir").arg(folder.path().join("fig")).args(more);
        let made = etcdutl.output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let flags = ["--initial-cluster", &initial, "--unsafe-no-fsync"];
        let process = Process::start(version, &place, folder.path(), &flags);
        let client = connect(&place.client_url, TIMEOUTS).await;
        testbed::until("the restored etcd leads", async || client.get(b"x").await.ok()).await;
        Self { client, place, process, folder }
    }

    pub async fn restart(&mut self) {
        self.process.restart();
        self.client = connect(&self.place.client_url, TIMEOUTS).await;
        let client = &self.client;
        testbed::until("the restored etcd leads", async || client.get(b"x").await.ok()).await;
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("fig.log")).unwrap()
    }
}
