//! Backs up and restores one database, and measures the baselines in between.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use anyhow::{Context, Result};
use archive::formats::manifest::Manifest;
use testbed::cluster::Cluster;
use testbed::programs::Version;
use testbed::s3;
use tokio::process::Command;

use super::builds::Build;
use crate::bench::backup::cost::{self, Cost};
use crate::bench::by_hand;
use crate::servers;

const VERSION: Version = Version::V3_6;
const QUOTA: &str = "--quota-backend-bytes=34359738368";
const BUCKET: &str = "bench";
const LIMIT: Duration = Duration::from_mins(20);

pub(super) struct Bench {
    etcd: Cluster,
    s3: s3::Server,
    folder: tempfile::TempDir,
    /// The variables that the image sets.
    image_environment: Vec<(String, String)>,
}

pub(super) struct Round {
    pub(super) raw_bytes: f64,
    pub(super) stored_bytes: f64,
    pub(super) backup: Cost,
    pub(super) from_s3: Cost,
    pub(super) from_folder: Cost,
    /// The two passes that no restore can avoid, each alone.
    pub(super) hash: Cost,
    pub(super) inflate: Cost,
    /// How long `etcdctl snapshot save` takes.
    pub(super) save_seconds: f64,
    /// The peak memory of the backup without the image's variables.
    pub(super) outside_image_mib: f64,
    /// How long the disk takes to store as many bytes as the database has.
    pub(super) disk_seconds: f64,
}

impl Bench {
    pub(super) async fn start(image_environment: Vec<(String, String)>) -> Result<Self> {
        // Not below /tmp, which may be in memory.
        let folder = tempfile::tempdir_in(workspace().join("target"))?;
        let starting = Box::pin(async {
            let s3 = s3::Server::start_in_memory().await;
            s3.create_bucket(BUCKET).await;
            (s3, Box::pin(Cluster::start_with(VERSION, 1, &[QUOTA, "--unsafe-no-fsync"])).await)
        });
        let (s3, etcd) = Box::pin(servers::started(starting)).await?;
        Ok(Self { etcd, s3, folder, image_environment })
    }

    pub(super) async fn round(&self, build: &Build) -> Result<Round> {
        let outside_image_mib = self.back_up(build, &[]).await?.peak_mib;
        let backup = self.back_up(build, &self.image_environment).await?;
        let from_s3 = self.restore(build, &self.store()).await?;

        let folder = tempfile::tempdir_in(&self.folder)?;
        let store = folder.path().display().to_string();
        let printed = run(self.once(build, &store).arg("--json"), LIMIT).await?;
        let manifest: Manifest = serde_json::from_str(&printed)?;
        let stored = folder.path().join(manifest.archive()?.data(manifest.id)?.as_str());
        let snapshot = self.folder.path().join("snapshot.db");
        let save_seconds = by_hand::save(&self.etcd, &snapshot).await?;

        let from_folder = self.restore(build, &store).await?;
        let hash = self.stage(build, "hash", &snapshot).await?;
        let inflate = self.stage(build, "inflate", &stored).await?;
        #[allow(clippy::cast_precision_loss, reason = "for people")]
        let (raw_bytes, stored_bytes) = (manifest.raw.size as f64, manifest.stored.size as f64);
        let disk_seconds = self.write_plainly(raw_bytes).await?.seconds;
        Ok(Round {
            raw_bytes,
            stored_bytes,
            backup,
            from_s3,
            from_folder,
            hash,
            inflate,
            save_seconds,
            outside_image_mib,
            disk_seconds,
        })
    }

    async fn stage(&self, build: &Build, name: &str, file: &Path) -> Result<Cost> {
        cost::measure(self.program(build, "backup-stage").arg(name).arg(file)).await
    }

    async fn back_up(&self, build: &Build, environment: &[(String, String)]) -> Result<Cost> {
        // The server keeps backups in memory, so earlier ones would change the measurement.
        self.s3.remove_bucket(BUCKET).await;
        self.s3.create_bucket(BUCKET).await;
        self.emptied().await?;
        cost::measure(self.once(build, &self.store()).envs(environment.iter().cloned())).await
    }

    fn once(&self, build: &Build, store: &str) -> Command {
        let mut once = self.program(build, "etcd-backup-sidecar");
        // With a UID, as `serve` has it. Then etcd does not have to hash its keys.
        once.args(["once", "--endpoints", self.url(), "--cluster=bench", "--uid=bench"]);
        once.args(["--store", store, "--log=warn"]);
        once
    }

    async fn restore(&self, build: &Build, store: &str) -> Result<Cost> {
        let mut restore = self.program(build, "etcd-restore-init");
        restore.args(["run", "--cluster=bench", QUOTA, "--name=bench", "--from", store]);
        restore.args(["--initial-advertise-peer-urls", "http://127.0.0.1:2380"]);
        restore.arg("--data-dir").arg(self.emptied().await?.join("bench"));
        // As in etcd's image.
        restore.env("PATH", VERSION.program("etcd").with_file_name(""));
        cost::measure(&mut restore).await
    }

    async fn write_plainly(&self, bytes: f64) -> Result<Cost> {
        let mut dd = command("dd");
        dd.current_dir(self.emptied().await?);
        dd.args(["if=/dev/zero", "of=zeros", "bs=1M", "conv=fsync", "status=none"]);
        cost::measure(dd.args(["iflag=count_bytes", &format!("count={bytes:.0}")])).await
    }

    /// Returns an empty folder, once the disk is idle.
    async fn emptied(&self) -> Result<PathBuf> {
        let folder = self.folder.path().join("written");
        if folder.exists() {
            std::fs::remove_dir_all(&folder).context("removing a data directory")?;
        }
        std::fs::create_dir(&folder)?;
        run(&mut command("sync"), LIMIT).await?;
        Ok(folder)
    }

    fn program(&self, build: &Build, name: &str) -> Command {
        let mut program = command(build.program(name));
        program.envs(self.s3.environment()).envs(build.environment());
        program
    }

    pub(super) fn url(&self) -> &str {
        self.etcd.members.first().map_or("", |member| member.place.client_url.as_str())
    }

    fn store(&self) -> String {
        format!("s3://{BUCKET}/speed?endpoint={}", self.s3.endpoint())
    }
}
