//! A watch from before a recovery ends as compacted, so that the client reads all keys again.

use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use testbed::programs::Version;
use tests::command::command;
use tests::scenario::{Poll, Sandbox, TIMEOUT, TestCluster, until};
use tokio::process::Child;

/// Two watches of the filled cluster `kv`: one from its first revision, and one from the present.
pub(crate) struct Watches {
    past: Watch,
    present: Watch,
    _folder: TempDir,
}

impl Watches {
    /// Call this after the last backup, so that the watches see a change that the recovery loses.
    pub(crate) async fn start(sandbox: &Sandbox, cluster: &TestCluster) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let past = Watch::start(sandbox, &folder, "past", &["--rev=2"])?;
        past.shows("fill/0007").await?;
        let present = Watch::start(sandbox, &folder, "present", &[])?;
        let client = cluster.client().await?;
        // The key is put until the watch shows it, since the watch begins at an unknown moment.
        until("the watch to begin", TIMEOUT, async || {
            client.put(b"fill/later", b"not in the backup").await?;
            let output = present.output()?;
            Ok(Poll::ready_if(output.contains("fill/later"), || output.clone()))
        })
        .await?;
        Ok(Self { past, present, _folder: folder })
    }

    pub(crate) async fn are_cancelled(mut self) -> Result<()> {
        self.past.is_cancelled().await?;
        self.present.is_cancelled().await
    }
}

/// `etcdctl watch` through the client service. It reconnects by itself, as all clients do.
struct Watch {
    child: Child,
    path: PathBuf,
}

impl Watch {
    fn start(sandbox: &Sandbox, folder: &TempDir, name: &str, more: &[&str]) -> Result<Self> {
        let path = folder.path().join(name);
        let output = File::create(&path)?;
        let service = format!("kv-client.{}.svc.cluster.local", sandbox.namespace());
        let mut watch = command(Version::V3_6.program("etcdctl"));
        watch.arg(format!("--endpoints=http://{service}:{}", api::names::ports::CLIENT));
        watch.args(["watch", "--prefix", "fill/"]).args(more);
        watch.stdout(Stdio::from(output.try_clone()?)).stderr(output);
        Ok(Self { child: watch.spawn()?, path })
    }

    fn output(&self) -> Result<String> {
        Ok(std::fs::read_to_string(&self.path)?)
    }

    async fn shows(&self, key: &str) -> Result<()> {
        until(&format!("the watch to show {key}"), TIMEOUT, async || {
            let output = self.output()?;
            Ok(Poll::ready_if(output.contains(key), || output.clone()))
        })
        .await
    }

    async fn is_cancelled(&mut self) -> Result<()> {
        let ended = tokio::time::timeout(TIMEOUT, self.child.wait()).await;
        ended.context("the watch did not end")??;
        let output = self.output()?;
        let is_compacted = output.contains("required revision has been compacted");
        ensure!(is_compacted, "the watch ended: {}", output.lines().last().unwrap_or_default());
        Ok(())
    }
}
