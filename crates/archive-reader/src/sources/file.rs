//! Reads a snapshot file as an archive with one backup and no change log.

mod entries;
mod format;
mod gzip;
mod input;
mod limits;
mod options;
mod packaging;
mod padding;
mod snapshot_file;
#[cfg(test)]
mod tests;
mod zstd;

use std::path::Path;
use std::sync::Arc;

use archive::base::digest::Digest;
use archive::formats::layout::{ArchivePath, BackupId, OUTSIDE_KUBERNETES};
use archive::formats::log::{Run, Step};
use archive::formats::manifest::{EtcdId, Field, ImportedFile, Manifest, Source};
use archive::listing::catalogue::Committed;
use archive::restoring::download::Origin;
use archive::{Error, Result};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use jiff::Timestamp;
use serde_json::Map;

use super::{ArchiveSource, Row};
use crate::base::error::blocking;
use crate::base::time::seconds;
use crate::inventory::backup::Backup;
use crate::sources::snapshot_manifest::describe;
pub use options::FileOptions;
use snapshot_file::SnapshotFile;

/// The output of `etcdctl snapshot save` or a copy of `member/snap/db`, possibly compressed, encrypted or in an archive.
#[derive(Clone, Debug)]
pub struct FileSource {
    file: SnapshotFile,
    archive: ArchivePath,
    committed: Committed,
}

impl FileSource {
    /// The start of every [`Self::uid`].
    pub const UID_PREFIX: &str = "file-";

    /// Reads and checks the whole file. `-` is standard input. See also [`ArchiveSource::inexact`].
    pub async fn open(path: &Path, options: FileOptions) -> crate::base::error::Result<Self> {
        let path = path.to_owned();
        let file = blocking(move || SnapshotFile::open(&path, options)).await??;
        let sha256 = Digest::from(file.found.checked.sha256).to_string();
        let uid = format!("{}{sha256:.16}", Self::UID_PREFIX);
        let archive = ArchivePath::new(OUTSIDE_KUBERNETES, "file", &uid)?;
        let manifest = manifest(&file, file.description(), &archive, file.modified);
        let committed = Committed { digest: Digest::of(&manifest.to_bytes()?), manifest };
        Ok(Self { file, archive, committed })
    }

    /// The same file under another name, for one that came through standard input.
    #[must_use]
    pub fn named(mut self, name: &str) -> Self {
        name.clone_into(&mut self.file.name);
        self
    }

    /// A UID that is derived from the database, so that it mixes with no other cluster's backups.
    pub fn uid(&self) -> &str {
        self.archive.uid()
    }

    /// The manifest for a backup of this file. The caller sets [`Manifest::stored`].
    pub fn manifest_in(&self, archive: &ArchivePath, started: Timestamp) -> Manifest {
        let mut file = self.file.description();
        file.warnings = self.file.inexact().into_iter().chain(self.file.warnings()).collect();
        manifest(&self.file, file, archive, started)
    }

    /// The database as `etcdctl snapshot save` would have written it.
    pub async fn database(&self) -> Result<BoxStream<'static, Result<Bytes>>> {
        self.file.read(0).await
    }
}

/// A database records neither its cluster's ID nor the member that it is from.
fn manifest(
    file: &SnapshotFile,
    description: ImportedFile,
    archive: &ArchivePath,
    started: Timestamp,
) -> Manifest {
    let contents = &file.found.checked.contents;
    let version = contents.cluster_version.as_ref().or(contents.storage_version.as_ref());
    let source = Source {
        member: String::new(),
        member_id: EtcdId(0),
        etcd_version: version.map_or("unknown", String::as_str).to_owned(),
        cluster_version: contents.cluster_version.clone(),
        storage_version: contents.storage_version.clone(),
        unknown: Map::new(),
    };
    let started = seconds(started);
    let manifest = describe(file.found.checked.clone(), archive, EtcdId(0), source, started);
    Manifest { file: Field::new(description), ..manifest }
}

#[async_trait]
impl ArchiveSource for FileSource {
    fn name(&self) -> String {
        self.file.name.clone()
    }

    fn url(&self) -> &str {
        &self.file.name
    }

    fn only_archive(&self) -> Option<ArchivePath> {
        Some(self.archive.clone())
    }

    async fn list(&self) -> Result<Vec<Row>> {
        Ok(vec![Row::Described(Arc::new(Backup::new("", &self.archive, &self.committed)))])
    }

    fn inexact(&self) -> Option<String> {
        self.file.inexact()
    }

    fn warnings(&self) -> Vec<String> {
        self.file.warnings()
    }

    async fn why_empty(&self) -> String {
        format!("{} holds no backup", self.file.name)
    }

    async fn manifest(&self, _: &ArchivePath, id: BackupId) -> Result<Committed> {
        if id != self.committed.manifest.id {
            let name = &self.file.name;
            return Err(Error::BadInput(format!(
                "{name} is a single snapshot; omit the backup ID"
            )));
        }
        Ok(self.committed.clone())
    }

    async fn pin(&self, _: &ArchivePath, _: BackupId) -> Result<()> {
        Ok(())
    }

    fn data(&self, _: &ArchivePath, _: &Manifest) -> Result<Arc<dyn Origin>> {
        Ok(Arc::new(self.file.clone()))
    }

    async fn written(&self, _: &ArchivePath, _: &Manifest) -> Option<Timestamp> {
        Some(self.file.modified)
    }

    fn log(&self, _: &ArchivePath) -> Arc<dyn archive::listing::log::Source> {
        Arc::new(NoLog)
    }
}

struct NoLog;

#[async_trait]
impl archive::listing::log::Source for NoLog {
    async fn runs(&self) -> Result<Vec<Run>> {
        Ok(Vec::new())
    }

    async fn piece(&self, _: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
        Err(Error::NotFound("a change log in a snapshot file".to_owned()))
    }
}
