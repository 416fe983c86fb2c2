//! An etcd without the operator, whose change log has a failover of Patroni.

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use testbed::{cluster::Cluster, member::Process, programs::Version};
use tests::command::{command, run};
use tests::localkube::patroni::Release;
use tests::scenario::{Poll, TIMEOUT, until};
use tokio::process::Command;

use super::pair::{LEADER, Pair};

/// No lease expires by itself, however slow the machine is.
const TTL: u32 = 600;

pub(super) struct Failover {
    pub(super) pair: Pair,
    /// The flag that selects the moment before the failover.
    pub(super) before: String,
    etcd: Cluster,
    /// The store, and the working directory of all commands.
    folder: TempDir,
}

impl Failover {
    /// Each of the `restarts` of etcd raises its Raft term.
    pub(super) async fn record(release: Release, restarts: u8) -> Result<Self> {
        let (mut etcd, folder) = (Cluster::start(Version::V3_6, 1).await, tempfile::tempdir()?);
        for _ in 0..restarts {
            member(&mut etcd)?.restart();
            etcd.leader().await;
        }
        let pair =
            Box::pin(Pair::start(release, &member(&mut etcd)?.place.client_url, TTL)).await?;
        let mut failover = Self { pair, before: String::new(), etcd, folder };
        let mut follow = failover.command("etcd-backup-sidecar")?;
        let mut follow = follow.args(["follow", "--cluster=kv", "--max-loss=200ms"]).spawn()?;
        failover.has_stored("deposed").await?;
        failover.before = format!("--at={}", failover.pair.fail_over().await?);
        failover.has_stored("successor").await?;
        follow.kill().await?;
        Ok(failover)
    }

    async fn has_stored(&self, leader: &str) -> Result<()> {
        until("the store has the leader", TIMEOUT, async || {
            let stored = self.sidecar(&["get", LEADER]).await?;
            Ok(Poll::ready_if(stored == leader, || stored.clone()))
        })
        .await
    }

    /// Finds the project's programs beside the plugin.
    pub(super) fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Result<Command> {
        let url = &self.etcd.members.first().context("no member")?.place.client_url;
        let etcd = Version::V3_6.program("etcd");
        let mut path = etcd.parent().context("no folder")?.as_os_str().to_owned();
        path.extend([":".into(), tests::plugin::path()?]);
        let mut command = command(program);
        command.env_clear().env("PATH", path).env("ETCDCTL_ENDPOINTS", url);
        command.env("ETCD_BACKUP_STORE", self.folder.path()).env("TMPDIR", self.folder.path());
        command.current_dir(&self.folder);
        Ok(command)
    }

    pub(super) async fn sidecar(&self, words: &[&str]) -> Result<String> {
        Ok(run(self.command("etcd-backup-sidecar")?.args(words), TIMEOUT).await?)
    }

    /// Replaces etcd's data directory with the one that this command writes.
    pub(super) async fn restore(&mut self, restore: &mut Command) -> Result<()> {
        let member = member(&mut self.etcd)?;
        let (name, url) = (&member.place.name, &member.place.peer_url);
        restore.args(["--name", name, "--initial-advertise-peer-urls", url]);
        restore
            .arg(format!("--initial-cluster={name}={url}"))
            .arg("--data-dir")
            .arg(member.data_dir());
        member.kill();
        std::fs::remove_dir_all(member.data_dir())?;
        run(restore, TIMEOUT).await?;
        member.restart();
        Ok(())
    }

    /// Restores with `run`, and follows its refusal.
    pub(super) async fn restore_with_run(&mut self) -> Result<()> {
        let restore = |flags: &[&str]| {
            let mut restore = self.command("etcd-restore-init")?;
            restore.args(["run", "--cluster=kv", &self.before]).args(flags);
            restore.arg("--from").arg(self.folder.path());
            anyhow::Ok(restore)
        };
        let refusal = run(&mut restore(&["--data-dir=first"])?, TIMEOUT).await.err();
        let message = refusal.context("the deposed leader was restored")?.to_string();
        ensure!(message.contains(&format!("lock holder: {LEADER}")), "{message}");
        ensure!(message.contains("--skip-leased"), "{message}");
        let mut second = restore(&["--skip-leased"])?;
        self.restore(&mut second).await
    }
}

fn member(etcd: &mut Cluster) -> Result<&mut Process> {
    etcd.members.first_mut().context("no member")
}
