//! A real etcd and an archive of one shape.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use ::tests::command::{command, run};
use ::tests::localkube::workspace;
use anyhow::Result;
use archive::formats::layout::BackupId;
use archive::formats::manifest::Manifest;
use archive::stores::Timeouts;
use archive::stores::location::{Location, StoreUrl};
use etcd_client::Client;
use jiff::SignedDuration;
use tempfile::TempDir;
use testbed::{cluster::Cluster, programs::Version, s3};
use tokio::process::Command;
use tokio::time::timeout;

use super::fill::{LIMIT, fill};
use super::log;
use super::plugin::Plugin;
use super::shape::Shape;
use crate::bench::by_hand;
use crate::bench::link::{Failure, Link};
use crate::bench::programs::Programs;
use crate::bench::protection::{BUCKET, rclone, store_at};
use crate::servers;

/// The name of the store that has the archive.
pub(super) const STORE: &str = "store";

pub(super) struct Site<'a> {
    pub programs: &'a Programs,
    pub shape: Shape,
    pub etcd: Cluster,
    pub client: Client,
    /// The archive is in a folder too, for the comparators.
    pub bucket: Option<(s3::Server, Link)>,
    /// A Cluster with the same keys. Our commands then use it, and only the comparators use the rest.
    pub plugin: Option<Plugin>,
    folder: TempDir,
}

impl<'a> Site<'a> {
    pub async fn start(programs: &'a Programs, shape: Shape) -> Result<Self> {
        // Not below /tmp, which may be in memory.
        let folder = tempfile::tempdir_in(workspace().join("target"))?;
        let flags = ["--quota-backend-bytes=8589934592", "--log-level=error", "--bcrypt-cost=4"];
        let etcd =
            servers::started(Box::pin(Cluster::start_with(Version::V3_6, 1, &flags))).await?;
        let client = timeout(LIMIT, Client::connect([by_hand::url(&etcd)?], None)).await??;
        let mut site = Self { programs, shape, etcd, client, bucket: None, plugin: None, folder };
        fs::create_dir(site.path("tmp"))?;
        fs::create_dir(site.path(STORE))?;
        timeout(LIMIT, Box::pin(fill(site.client.clone(), &shape))).await??;
        by_hand::save(&site.etcd, &site.path("snapshot.db")).await?;
        Box::pin(site.write_archive()).await?;
        if let Some(latency) = shape.latency_ms {
            let server = Box::pin(servers::started(s3::Server::start_in_memory())).await?;
            server.create_bucket(BUCKET).await;
            let mut upload = rclone(&server, &["copy"]);
            run(upload.arg(site.path(STORE)).arg(format!(":s3:{BUCKET}/{STORE}")), LIMIT).await?;
            let delay = Duration::from_millis(latency.into());
            let link = Link::start(&server.endpoint(), delay, Failure::Closed).await?;
            site.bucket = Some((server, link));
        }
        if shape.is_on_kubernetes {
            site.plugin = Some(Box::pin(Plugin::start(&shape)).await?);
        }
        Ok(site)
    }

    /// Takes a backup, repeats it in the minutes before, and continues it with a log.
    async fn write_archive(&self) -> Result<()> {
        let mut once = self.sidecar(&["once", "--json"])?;
        let newest: Manifest = serde_json::from_str(&run(&mut once, LIMIT).await?)?;
        let (archive, folder) = (newest.archive()?, self.path(STORE));
        for minutes in 1..self.shape.backups {
            let started = newest.id.start() - SignedDuration::from_mins(minutes.into());
            let id = BackupId::new(newest.revision, started);
            let manifest = Manifest { id, started, finished: started, ..newest.clone() };
            fs::create_dir(folder.join(archive.backup(started)?.as_str()))?;
            fs::copy(
                folder.join(archive.data(newest.id)?.as_str()),
                folder.join(archive.data(id)?.as_str()),
            )?;
            fs::write(folder.join(archive.manifest(id)?.as_str()), manifest.to_bytes()?)?;
        }
        let store = StoreUrl::from(Location::Files(folder)).open(Timeouts::default()).await?;
        log::write(&*store, &newest, &self.shape).await
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The URL of the store with this name.
    pub fn store(&self, name: &str) -> String {
        match &self.bucket {
            Some((_, link)) => store_at(&link.endpoint, name),
            None => format!("file://{}", self.path(name).display()),
        }
    }

    pub fn sidecar(&self, words: &[&str]) -> Result<Command> {
        let mut sidecar = self.ours(&self.programs.sidecar, words);
        sidecar.env("ETCDCTL_ENDPOINTS", by_hand::url(&self.etcd)?);
        Ok(sidecar)
    }

    /// A command that both the plugin and the program have.
    pub fn either(&self, words: &[&str]) -> Result<Command> {
        if self.plugin.is_some() { Plugin::command(words) } else { self.sidecar(words) }
    }

    pub fn ours(&self, program: &Path, words: &[&str]) -> Command {
        let mut ours = command(program);
        ours.args(words).envs(self.programs.environment.clone()).stderr(Stdio::null());
        ours.envs(self.bucket.iter().flat_map(|(server, _)| server.environment()));
        ours.env("ETCD_BACKUP_CLUSTER", "kv").env("ETCD_BACKUP_STORE", self.store(STORE));
        // As in etcd's image.
        ours.env("TMPDIR", self.path("tmp"))
            .env("PATH", Version::V3_6.program("etcd").with_file_name(""));
        ours
    }
}
