//! One member whose change log is written, for tests that use the commands alone.

use std::path::PathBuf;

use archive::formats::log::PieceName;
use etcd::MemberClient;
use serde_json::Value;
use testbed::{cluster::Cluster, eventually, programs::Version, until};
use tokio::process::{Child, Command};

use crate::{
    harness::{Archive, add_key},
    moments::{keys, keys_at},
};

pub struct Followed {
    pub cluster: Cluster,
    pub client: MemberClient,
    pub archive: Archive,
}

impl Followed {
    /// An etcd at revision 2.
    pub async fn new(version: Version, archive: Archive) -> Self {
        let cluster = Cluster::start(version, 1).await;
        let client = cluster.client(0).await;
        client.put(b"/fig", b"before").await.unwrap();
        Self { cluster, client, archive }
    }

    pub async fn in_a_folder() -> Self {
        Self::new(Version::V3_6, Archive::in_a_folder()).await
    }

    /// With an encrypted archive in a folder. Also returns the key file and its public key.
    pub async fn encrypted(version: Version) -> (Self, PathBuf, String) {
        let mut log = Self::new(version, Archive::in_a_folder()).await;
        let file = log.archive.scratch("key.txt");
        let public = add_key(&file);
        log.archive.use_keys(Some(&file));
        (log, file, public)
    }

    /// The command `follow`, with a short `--max-loss`, so that it closes pieces soon.
    pub fn command(&self) -> Command {
        let url = &self.cluster.members[0].place.client_url;
        let words = ["follow", "--cluster=kv", "--max-loss=200ms", "--endpoints", url];
        let mut follow = self.archive.command(&words);
        follow.env("TMPDIR", self.archive.scratch("."));
        follow
    }

    /// Begins a log, and waits for its backup.
    pub async fn begin(&self) -> Child {
        let count = async || self.archive.ids().await.len();
        let (before, mut child) = (count().await, self.command().spawn().unwrap());
        let has_backup = until("the log has its backup", async || {
            let has_ended = child.try_wait().unwrap().is_some();
            (has_ended || count().await > before).then_some(!has_ended)
        });
        assert!(has_backup.await, "{:?}", child.wait_with_output().await);
        child
    }

    /// Begins a log if there is none, and otherwise continues it.
    pub async fn begin_or_continue(&self) -> Child {
        if self.archive.ids().await.is_empty() {
            self.begin().await
        } else {
            self.command().spawn().unwrap()
        }
    }

    /// Puts a key and waits until the log has the put. Returns the revision.
    pub async fn put(&self, key: &str, value: &str) -> i64 {
        let revision = self.client.put(key.as_bytes(), value.as_bytes()).await.unwrap();
        // The wait uses `list`, because reading a backup would protect the backup from pruning.
        let end = format!(" to {revision}\n");
        let has_it = async || self.archive.run(&["list"]).await.stdout.contains(&end).then_some(());
        eventually("the log has the put", has_it).await;
        revision
    }

    /// Asserts that `fetch` returns the keys that etcd had at this revision.
    pub async fn check(&self, revision: i64) {
        let (_, file) = fetch(&self.archive, &["--at", &revision.to_string()]).await;
        assert_eq!(keys(&file), keys_at(&self.client, revision).await.unwrap(), "{revision}");
    }

    /// Runs `fetch`, which must fail, and returns its error message.
    pub async fn refusal(&self, words: &[&str]) -> String {
        let file = self.archive.scratch("refused.db");
        let run =
            self.archive.run(&[&["fetch", "-o", file.to_str().unwrap()], words].concat()).await;
        assert!(!file.exists(), "{run:?}");
        run.fails(1).to_owned()
    }

    /// Replaces etcd by an empty one with the same cluster ID. Raises the new raft index to at least the old one,
    /// because a backup of an etcd with a lower index is refused.
    pub async fn wipe(&mut self) {
        let index = async |client: &MemberClient| client.status().await.unwrap().raft_applied_index;
        let before = index(&self.client).await;
        let member = &mut self.cluster.members[0];
        member.kill();
        std::fs::remove_dir_all(member.data_dir()).unwrap();
        member.restart();
        self.client = self.cluster.client(0).await;
        until("the new etcd serves", async || self.client.get(b"/fig").await.ok()).await;
        while index(&self.client).await < before {
            // Deleting a missing key makes a raft entry and no revision.
            self.client.delete(b"/missing").await.unwrap();
        }
    }

    /// The files of the pieces that have this revision.
    pub fn pieces(&self, revision: i64) -> Vec<PathBuf> {
        let has_it = |file: &PathBuf| {
            let name = file.file_name().unwrap().to_str().unwrap();
            let name = name.trim_end_matches(".age").parse::<PieceName>();
            name.is_ok_and(|name| (name.first..=name.last).contains(&revision.unsigned_abs()))
        };
        self.archive.files().into_iter().filter(has_it).collect()
    }
}

/// Unless `words` choose, the revision stays, so that the file can be compared with etcd.
pub async fn fetch(archive: &Archive, words: &[&str]) -> (Value, PathBuf) {
    let file = archive.scratch("then.db");
    let has_chosen = words.iter().any(|it| it.starts_with("--bump") || it.starts_with("--keep"));
    let mut words = [&["fetch", "--force", "-o", file.to_str().unwrap()], words].concat();
    words.extend((!has_chosen).then_some("--bump-revision=0"));
    (archive.json(&words).await, file)
}
