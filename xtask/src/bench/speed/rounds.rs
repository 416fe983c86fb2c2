//! Backs up and restores one database with two builds in turn.

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use serde_json::Value;
use testbed::cluster::Cluster;
use testbed::programs::Version;
use testbed::s3;
use tokio::process::Command;

use super::builds::Build;
use crate::bench::backup::cost::{self, Cost};
use crate::bench::backup::objects::{Form, Objects};
use crate::bench::backup::{data, programs};
use crate::{images, servers};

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

/// What one build needs.
pub(super) struct Costs {
    pub(super) backup: Cost,
    pub(super) restore: Cost,
    pub(super) raw_bytes: f64,
    pub(super) stored_bytes: f64,
}

pub(super) struct Round {
    pub(super) previous: Costs,
    pub(super) today: Costs,
    /// The peak memory of today's backup without the image's variables.
    pub(super) outside_image_mib: f64,
    /// How long the disk takes to store as many bytes as the database has.
    pub(super) disk_seconds: f64,
}

impl Bench {
    /// Without `objects`, the values are synthetic.
    pub(super) async fn start(
        megabytes: u64,
        objects: Option<&Objects>,
        progress: &Progress,
    ) -> Result<Self> {
        // Not below /tmp, which may be in memory.
        let folder = tempfile::tempdir_in(workspace().join("target"))?;
        let containerfile = std::fs::read_to_string(workspace().join(images::CONTAINERFILE))?;
        let starting = Box::pin(async {
            let s3 = s3::Server::start_in_memory().await;
            s3.create_bucket(BUCKET).await;
            (s3, Box::pin(Cluster::start_with(VERSION, 1, &[QUOTA, "--unsafe-no-fsync"])).await)
        });
        let (s3, etcd) = Box::pin(servers::started(starting)).await?;
        let image_environment = programs::environment(&containerfile);
        let bench = Self { etcd, s3, folder, image_environment };
        // Pages are not full, so the database is larger than its keys and values.
        let bytes = megabytes * 760_000;
        let filling = Box::pin(async {
            match objects {
                Some(objects) => Box::pin(objects.fill(Form::Protobuf, bench.url(), bytes)).await,
                None => Box::pin(data::fill(bench.url(), bytes)).await,
            }
        });
        progress.step("fill the database", Duration::from_secs(megabytes / 25), filling).await?;
        Ok(bench)
    }

    pub(super) async fn round(&self, previous: &Build, today: &Build) -> Result<Round> {
        let previous = self.costs(previous).await?;
        let outside_image_mib = self.back_up(today, &[]).await?.peak_mib;
        let today = self.costs(today).await?;
        let disk_seconds = self.write_plainly(today.raw_bytes).await?.seconds;
        Ok(Round { previous, today, outside_image_mib, disk_seconds })
    }

    async fn costs(&self, build: &Build) -> Result<Costs> {
        let backup = self.back_up(build, &self.image_environment).await?;
        let mut list = self.program(build, "etcd-backup-sidecar");
        list.args(["list", "--json", "--store", &self.store()]);
        let listed: Value = serde_json::from_str(&run(&mut list, LIMIT).await?)?;
        let bytes = |field: &str| {
            let bytes = listed.get(0).and_then(|backup| backup.get(field)).and_then(Value::as_f64);
            bytes.with_context(|| format!("the list has no {field}: {listed}"))
        };
        let restore = self.restore(build).await?;
        Ok(Costs {
            backup,
            restore,
            raw_bytes: bytes("rawSize")?,
            stored_bytes: bytes("storedSize")?,
        })
    }

    async fn back_up(&self, build: &Build, environment: &[(String, String)]) -> Result<Cost> {
        // The server keeps backups in memory, so earlier ones would change the measurement.
        self.s3.remove_bucket(BUCKET).await;
        self.s3.create_bucket(BUCKET).await;
        self.emptied().await?;
        let mut once = self.program(build, "etcd-backup-sidecar");
        // With a UID, as `serve` has it. Then etcd does not have to hash its keys.
        once.args(["once", "--endpoints", self.url(), "--cluster=bench", "--uid=bench"]);
        once.args(["--store", &self.store(), "--log=warn"]).envs(environment.iter().cloned());
        cost::measure(&mut once).await
    }

    async fn restore(&self, build: &Build) -> Result<Cost> {
        let mut restore = self.program(build, "etcd-restore-init");
        restore.args(["run", "--cluster=bench", QUOTA, "--name=bench", "--from", &self.store()]);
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

    fn url(&self) -> &str {
        self.etcd.members.first().map_or("", |member| member.place.client_url.as_str())
    }

    fn store(&self) -> String {
        format!("s3://{BUCKET}/speed?endpoint={}", self.s3.endpoint())
    }
}
