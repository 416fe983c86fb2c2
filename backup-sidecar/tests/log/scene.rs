//! One etcd, a store, and a `follow` whose output the test reads.

use std::{fs::File, path::PathBuf};

use archive::formats::log::Run;
use archive::listing::catalogue::{self, Listed};
use archive::listing::log;
use archive::stores::{Timeouts, files::Files};
use etcd::MemberClient;
use testbed::{
    cluster::Cluster, eventually, member::send_signal, programs::Version, until, within,
};
use tokio::process::Child;

use crate::harness::Archive;

pub struct Scene {
    pub version: Version,
    pub cluster: Cluster,
    pub client: MemberClient,
    pub archive: Archive,
}

pub struct Follow {
    child: Child,
    stderr: PathBuf,
}

impl Scene {
    pub async fn new() -> Self {
        Self::with(Version::V3_5, &[], Archive::in_a_folder()).await
    }

    pub async fn with(version: Version, flags: &[&str], archive: Archive) -> Self {
        let flags = [flags, &["--unsafe-no-fsync", "--bcrypt-cost=4"]].concat();
        let cluster = Cluster::start_with(version, 1, &flags).await;
        Self { version, client: cluster.client(0).await, cluster, archive }
    }

    pub fn spawn(&self, more: &[&str]) -> Follow {
        let url = &self.cluster.members[0].place.client_url;
        let words = ["follow", "--cluster=kv", "--max-loss=200ms", "--endpoints", url];
        self.launch(&[&words, more].concat(), "follow.log")
    }

    /// Starts any command, with its standard error in a file of this name.
    pub fn launch(&self, words: &[&str], output: &str) -> Follow {
        let stderr = self.archive.scratch(output);
        let mut command = self.archive.command(words);
        command.env("TMPDIR", self.archive.scratch(".")).stderr(File::create(&stderr).unwrap());
        Follow { child: command.spawn().unwrap(), stderr }
    }

    /// Starts `follow` and waits for a new backup.
    pub async fn follow(&self, more: &[&str]) -> Follow {
        let (before, follow) = (self.backups().await.len(), self.spawn(more));
        self.has_backups(before + 1).await;
        follow
    }

    pub fn enable_auth(&self) {
        for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
            self.cluster.etcdctl(line);
        }
    }

    pub async fn put(&self, value: &str) -> u64 {
        self.client.put(b"/fig", value.as_bytes()).await.unwrap().unsigned_abs()
    }

    /// Puts a value, and waits until the log has it. Returns the revision.
    pub async fn is_logged(&self, value: &str) -> u64 {
        let revision = self.put(value).await;
        self.has_logged(revision).await;
        revision
    }

    /// Waits for a piece that ends with this revision.
    pub async fn has_logged(&self, revision: u64) {
        let has_it = |run: &Run| run.pieces.iter().any(|piece| piece.name.last == revision);
        eventually("the log has the put", async || {
            self.runs().await.iter().any(has_it).then_some(())
        })
        .await;
    }

    /// Puts a value, and waits until it is what a restore of the latest state would return.
    pub async fn is_protected(&self, value: &str) {
        self.is_logged(value).await;
        eventually("the put is the latest state", async || {
            // The tests replace etcd on purpose, which leaves doubts.
            let got = self.archive.run(&["get", "/fig", "--at=latest", "--strict=false"]).await;
            (got.stdout.trim_end() == value).then_some(())
        })
        .await;
    }

    pub async fn store(&self) -> Files {
        Files::open(&self.archive.scratch("."), Timeouts::default()).await.unwrap()
    }

    /// All backups, newest first.
    pub async fn backups(&self) -> Vec<Listed> {
        catalogue::list_of_all(&self.store().await).await.unwrap()
    }

    pub async fn has_backups(&self, count: usize) -> Vec<Listed> {
        until("the backup is stored", async || {
            Some(self.backups().await).filter(|it| it.len() >= count)
        })
        .await
    }

    /// The runs in the archive of the newest backup.
    pub async fn runs(&self) -> Vec<Run> {
        log::list(&self.store().await, &self.backups().await[0].archive).await.unwrap()
    }
}

impl Follow {
    pub fn signal(&self, name: &str) {
        send_signal(self.child.id().unwrap(), name);
    }

    pub fn said(&self) -> String {
        std::fs::read_to_string(&self.stderr).unwrap()
    }

    pub async fn says(&self, words: &str) {
        until(words, async || self.said().contains(words).then_some(())).await;
    }

    pub async fn stop(mut self) {
        self.signal("TERM");
        assert_eq!(self.code().await, Some(0), "{}", self.said());
    }

    /// Waits for exit code 1, and returns the error message.
    pub async fn fails(mut self) -> String {
        assert_eq!(self.code().await, Some(1), "{}", self.said());
        self.said().lines().find_map(|line| line.strip_prefix("error: ")).unwrap().to_owned()
    }

    async fn code(&mut self) -> Option<i32> {
        within("follow exits", self.child.wait()).await.unwrap().code()
    }
}

impl Drop for Follow {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", std::fs::read_to_string(&self.stderr).unwrap_or_default());
        }
    }
}
