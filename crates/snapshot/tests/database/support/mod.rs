//! A real etcd with many changes, and the status that etcdutl prints for its snapshots.

pub mod cases;
pub mod history;
pub mod restored;
pub mod writer;

use std::{
    collections::BTreeMap,
    io::Write,
    path::Path,
    process::{Command, Stdio},
};

use etcd::MemberClient;
use snapshot::{Checked, Checker, Contents, Database, Error, Record};
use testbed::{cluster::Cluster, programs::Version};

/// Checks the bytes in pieces of this size.
pub fn checked(bytes: &[u8], piece: usize) -> Result<Checked, Error> {
    let mut checker = Checker::new();
    for piece in bytes.chunks(piece) {
        checker.push(piece)?;
    }
    checker.finish()
}

pub fn contents(bytes: &[u8]) -> Result<Contents, Error> {
    Database::open(bytes, bytes.len().try_into().unwrap())?.contents()
}

pub fn live(bytes: &[u8]) -> BTreeMap<Vec<u8>, Record> {
    let database = Database::open(bytes, bytes.len().try_into().unwrap()).unwrap();
    let mut live = BTreeMap::new();
    database.live(|record| drop(live.insert(record.key.clone(), record))).unwrap();
    live
}

/// A cluster, its client, and the user that takes snapshots.
pub struct Etcd {
    pub version: Version,
    pub cluster: Cluster,
    pub client: MemberClient,
    user: Option<&'static str>,
    folder: tempfile::TempDir,
}

impl Etcd {
    pub async fn start(version: Version, size: usize) -> Self {
        let cluster = Cluster::start_with(version, size, &["--unsafe-no-fsync"]).await;
        let client = cluster.client(0).await;
        Self { version, cluster, client, user: None, folder: tempfile::tempdir().unwrap() }
    }

    /// One transaction of several changes.
    pub fn txn(&self, changes: &[String]) {
        let url = &self.cluster.members[0].place.client_url;
        let mut command = self.version.etcdctl_command(url, &["txn", "--command-timeout=30s"]);
        run(&mut command, &format!("\n{}\n\n\n", changes.join("\n")));
    }

    pub fn enable_auth(&mut self) {
        for line in [
            "user add root:medlar",
            "user grant-role root root",
            "role add reader",
            "role grant-permission reader read a z",
            "user add operator_12345678:medlar",
            "auth enable",
        ] {
            self.cluster.etcdctl(line);
        }
        self.user = Some("root:medlar");
    }

    pub fn snapshot(&self) -> Vec<u8> {
        let path = self.folder.path().join("snapshot.db");
        let login = self.user.map_or_default(|user| format!(" --user={user}"));
        self.cluster.etcdctl(&format!("snapshot save {}{login}", path.display()));
        std::fs::read(path).unwrap()
    }

    /// The status from the etcdutl of the same version.
    pub fn etcdutl_status(&self, bytes: &[u8]) -> serde_json::Value {
        let path = self.folder.path().join("status.db");
        std::fs::write(&path, bytes).unwrap();
        etcdutl_status(self.version, &path)
    }
}

pub fn etcdutl_status(version: Version, path: &Path) -> serde_json::Value {
    let mut command = Command::new(version.program("etcdutl"));
    command.args(["snapshot", "status", path.to_str().unwrap(), "-w", "json"]);
    serde_json::from_str(&run(&mut command, "")).unwrap()
}

pub fn run(command: &mut Command, input: &str) -> String {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}
