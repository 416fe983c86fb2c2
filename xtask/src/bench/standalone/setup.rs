//! One member and one bucket. Each start of a program gets a cluster name of its own, and encrypts as the chart does.

use std::cell::Cell;
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use anyhow::{Context, Result};
use api::sidecar_protocol::StoredBackup;
use testbed::{cluster::Cluster, eventually, programs::Version, s3};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use crate::bench::by_hand;
use crate::bench::log::{follow::Follow, load::Load};
use crate::bench::programs::Programs;
use crate::servers;

/// The default of `serve --standalone`.
pub(super) const MAX_LOSS: Duration = Duration::from_secs(10);
const VERSION: Version = Version::V3_6;
const BUCKET: &str = "bench";
/// Puts a second.
const RATE: u32 = 1000;
/// Puts that make a difference to the size of a database, and take little time.
const BATCH: u32 = 2000;
/// etcd's default.
const FIRST_TOKEN: &str = "etcd-cluster";
const SNAPSHOT: &str = "snapshot.db";
const LIMIT: Duration = Duration::from_mins(5);

#[derive(Clone, Copy)]
pub(super) enum Program {
    Standalone,
    Follow,
}

/// Seconds.
pub(super) struct Measured {
    /// `etcdctl snapshot save` of the same database.
    pub(super) save: f64,
    pub(super) first_backup: f64,
    /// The longest time from the acknowledgement of a put until the store had it.
    pub(super) loss: f64,
    /// From the first answer of a restored etcd until the store has a backup of it.
    pub(super) same_id: f64,
    pub(super) new_id: f64,
}

pub(super) struct Setup<'a> {
    programs: &'a Programs,
    etcd: Cluster,
    url: String,
    s3: s3::Server,
    folder: tempfile::TempDir,
    /// How many programs have started.
    starts: u32,
    /// With the member's peer URL, this decides the cluster ID.
    token: String,
}

impl<'a> Setup<'a> {
    pub(super) async fn start(programs: &'a Programs) -> Result<Self> {
        let starting = Box::pin(async {
            // In memory, since a real bucket does not share etcd's disk.
            let s3 = s3::Server::start_in_memory().await;
            s3.create_bucket(BUCKET).await;
            let flags = ["--quota-backend-bytes=8589934592", "--log-level=error"];
            (s3, Box::pin(Cluster::start_with(VERSION, 1, &flags)).await)
        });
        let (s3, etcd) = servers::started(starting).await?;
        let url = etcd.members.first().context("no member")?.place.client_url.clone();
        // Not below /tmp, which may be in memory.
        let folder = tempfile::tempdir_in(workspace().join("target"))?;
        std::fs::write(folder.path().join("key.txt"), encryption::Keys::generate())?;
        Ok(Self { programs, etcd, url, s3, folder, starts: 0, token: FIRST_TOKEN.to_owned() })
    }

    pub(super) async fn fill(&self, megabytes: u32) -> Result<()> {
        let client = Box::pin(self.etcd.client(0)).await;
        let mut load = Load::connect(&self.url).await?;
        while client.status().await?.db_size / 1_000_000 < megabytes.into() {
            load.run(u32::MAX, |count| count < BATCH).await?;
        }
        Ok(())
    }

    /// Leaves etcd with the data that it had before.
    pub(super) async fn through_restores(
        &mut self,
        program: Program,
        seconds: u32,
    ) -> Result<Measured> {
        let save = by_hand::save(&self.etcd, &self.folder.path().join(SNAPSHOT)).await?;
        // So the snapshot has a lower revision than the first backup.
        let mut load = Load::connect(&self.url).await?;
        load.run(u32::MAX, |count| count < BATCH).await?;

        self.starts += 1;
        let (mut follow, first_backup) =
            tokio::try_join!(Follow::start(self.program(program)), self.until_archives(1))?;
        let puts = load.run(RATE, |count| count < RATE * seconds).await?;
        let loss = follow.ages(&puts).await?.into_iter().max().unwrap_or_default().as_secs_f64();

        Box::pin(self.restore()).await?;
        let same_id = self.until_archives(2).await?;
        self.token = format!("token-{}", self.starts);
        Box::pin(self.restore()).await?;
        let new_id = self.until_archives(3).await?;
        follow.stop().await?;
        Ok(Measured { save, first_backup, loss, same_id, new_id })
    }

    /// Clients write from the start of the program until well after its first backup.
    pub(super) async fn peak_mib(&mut self, program: Program, seconds: u32) -> Result<f64> {
        self.starts += 1;
        let mut load = Load::connect(&self.url).await?;
        let is_starting = Cell::new(true);
        let start = async {
            let (follow, _) =
                tokio::try_join!(Follow::start(self.program(program)), self.until_archives(1))?;
            is_starting.set(false);
            anyhow::Ok(follow)
        };
        let (mut follow, _) = tokio::try_join!(start, load.run(RATE, |_| is_starting.get()))?;
        let puts = load.run(RATE, |count| count < 2 * RATE * seconds).await?;
        follow.ages(&puts).await?;
        let peak = follow.peak_mib()?;
        follow.stop().await?;
        Ok(peak)
    }

    fn sidecar(&self, word: &str) -> Command {
        let store = format!("s3://{BUCKET}?endpoint={}", self.s3.endpoint());
        let mut sidecar = command(&self.programs.sidecar);
        sidecar.args([word, "--store", &store, "--cluster", &format!("kv-{}", self.starts)]);
        sidecar.arg("--key-file").arg(self.folder.path().join("key.txt"));
        sidecar.envs(self.s3.environment()).envs(self.programs.environment.clone());
        // The rate is that of `serve`.
        sidecar.env("ETCDCTL_ENDPOINTS", &self.url).env("ETCD_BACKUP_RATE", "100");
        sidecar.env("TMPDIR", self.folder.path());
        sidecar
    }

    fn program(&self, program: Program) -> Command {
        let max_loss = format!("--max-loss={}s", MAX_LOSS.as_secs());
        let (word, flags) = match program {
            Program::Standalone => ("serve", vec!["--standalone", "--health-listen=127.0.0.1:0"]),
            Program::Follow => ("follow", vec![max_loss.as_str()]),
        };
        let mut sidecar = self.sidecar(word);
        sidecar.args(flags);
        sidecar
    }

    /// Returns the seconds until this many UIDs have a backup.
    async fn until_archives(&self, count: usize) -> Result<f64> {
        let start = Instant::now();
        let listing = async {
            loop {
                let list = run(self.sidecar("list").arg("--json"), LIMIT).await?;
                let backups: Vec<StoredBackup> = serde_json::from_str(&list)?;
                let mut uids: Vec<_> = backups.iter().map(|it| &it.cluster_uid).collect();
                uids.sort_unstable();
                uids.dedup();
                if uids.len() >= count {
                    return anyhow::Ok(start.elapsed().as_secs_f64());
                }
                sleep(Duration::from_millis(200)).await;
            }
        };
        timeout(LIMIT, listing).await.context("the program takes no backup of this etcd")?
    }

    /// Replaces etcd's data with the snapshot, and waits until etcd answers.
    async fn restore(&mut self) -> Result<()> {
        let member = self.etcd.members.first_mut().context("no member")?;
        member.kill();
        std::fs::remove_dir_all(member.data_dir())?;
        let (name, peer_url) = (&member.place.name, &member.place.peer_url);
        let mut etcdutl = command(VERSION.program("etcdutl"));
        etcdutl.args(["snapshot", "restore"]).arg(self.folder.path().join(SNAPSHOT));
        etcdutl.arg("--data-dir").arg(member.data_dir());
        etcdutl.args(["--name", name, "--initial-advertise-peer-urls", peer_url]);
        etcdutl.args(["--initial-cluster", &format!("{name}={peer_url}")]);
        run(etcdutl.args(["--initial-cluster-token", &self.token]), LIMIT).await?;
        member.restart();
        let serving = Box::pin(async {
            let client = Box::pin(self.etcd.client(0)).await;
            eventually("the restored etcd answers", async || client.member_list().await.ok()).await
        });
        servers::started(serving).await.map(drop)
    }
}
