//! The database that is restored without Kubernetes: as a snapshot file, and as a backup in a folder and in a bucket.

use std::path::PathBuf;
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use ::tests::progress::Progress;
use anyhow::{Context, Result};
use testbed::cluster::Cluster;
use testbed::programs::Version;
use testbed::s3;
use tokio::process::Command;

use crate::bench::backup::objects::{Form, Objects};
use crate::bench::backup::{Programs, cost};
use crate::bench::log::follow::Follow;
use crate::servers;

pub(super) const VERSION: Version = Version::V3_6;
pub(super) const QUOTA: &str = "--quota-backend-bytes=34359738368";
pub(super) const LIMIT: Duration = Duration::from_mins(20);
const BUCKET: &str = "bench";

pub(super) struct Stored {
    pub(super) s3: s3::Server,
    pub(super) folder: tempfile::TempDir,
    /// The ID of the backup in the folder.
    pub(super) backup: String,
    /// The end of the change log after it, which has a tenth of the database's size.
    pub(super) last: i64,
    /// The peak memory of the backup into the bucket, without the settings that the image has for the allocator.
    pub(super) backup_mib: f64,
}

impl Stored {
    /// The etcd has ended when this returns.
    pub(super) async fn make(
        megabytes: u64,
        objects: &Objects,
        programs: &Programs,
        progress: &Progress,
    ) -> Result<Self> {
        // Not below /tmp, which may be in memory.
        let folder = tempfile::tempdir_in(workspace().join("target"))?;
        let starting = Box::pin(async {
            let s3 = s3::Server::start().await;
            s3.create_bucket(BUCKET).await;
            let etcd =
                Box::pin(Cluster::start_with(VERSION, 1, &[QUOTA, "--unsafe-no-fsync"])).await;
            (s3, etcd.client(0).await, etcd)
        });
        let (s3, client, etcd) = Box::pin(servers::started(starting)).await?;
        let mut this = Self { s3, folder, backup: String::new(), last: 0, backup_mib: 0.0 };
        let url = etcd.members.first().map_or("", |member| member.place.client_url.as_str());
        // Pages are not full, so the database is larger than its keys and values.
        let bytes = megabytes * 760_000;
        let filling = Box::pin(objects.fill(Form::Protobuf, url, bytes));
        progress.step("fill the database", Duration::from_secs(megabytes / 25), filling).await?;
        let mut save = command(VERSION.program("etcdctl"));
        run(save.args(["--endpoints", url, "snapshot", "save"]).arg(this.snapshot()), LIMIT)
            .await?;
        std::fs::create_dir(this.folder.path().join("store"))?;
        let sidecar = |what: &str, store: &str| -> Command {
            let mut sidecar = command(&programs.sidecar);
            sidecar.args([what, "--endpoints", url, "--cluster=bench", "--store", store]);
            sidecar.envs(this.s3.environment());
            sidecar
        };
        let (mut to_bucket, mut to_folder, follow) = (
            sidecar("once", &this.in_bucket()),
            sidecar("once", &this.in_folder()),
            sidecar("follow", &this.in_folder()),
        );
        let expected = Duration::from_secs(megabytes.div_ceil(100));
        this.backup_mib =
            progress.step("back it up", expected, cost::measure(&mut to_bucket)).await?.peak_mib;
        let printed = run(&mut to_folder, LIMIT).await?;
        printed.lines().next().context("`once` printed no ID")?.clone_into(&mut this.backup);
        let mut link = command("cp");
        link.current_dir(this.folder.path()).args(["--archive", "--link", "store", "without-log"]);
        run(&mut link, LIMIT).await?;
        let logging = Box::pin(async {
            let mut follow = Follow::start(follow).await?;
            objects.fill(Form::Protobuf, url, bytes / 10).await?;
            this.last = client.status().await?.revision;
            follow.stored(this.last.try_into()?).await?;
            follow.stop().await
        });
        progress.step("write a change log", expected, logging).await?;
        Ok(this)
    }

    pub(super) fn snapshot(&self) -> PathBuf {
        self.folder.path().join("snapshot.db")
    }

    pub(super) fn in_folder(&self) -> String {
        format!("file://{}/store", self.folder.path().display())
    }

    pub(super) fn without_log(&self) -> String {
        format!("file://{}/without-log", self.folder.path().display())
    }

    pub(super) fn in_bucket(&self) -> String {
        format!("s3://{BUCKET}/restore?endpoint={}", self.s3.endpoint())
    }
}
