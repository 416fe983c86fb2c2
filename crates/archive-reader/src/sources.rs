//! Where stored bytes come from. A store, a sidecar and a snapshot file each implement [`ArchiveSource`].

pub(crate) mod elsewhere;
pub(crate) mod file;
pub(crate) mod log_listing;
pub(crate) mod sidecar;
pub(crate) mod snapshot_manifest;
pub(crate) mod store;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use archive::Result;
use archive::base::key::Key;
use archive::formats::layout::{ArchivePath, BackupId, Raised};
use archive::formats::log::Step;
use archive::formats::manifest::Manifest;
use archive::listing::catalogue::{Committed, Listed};
use archive::listing::inventory::Listing;
use archive::listing::log::Source;
use archive::restoring::download::Origin;
use async_trait::async_trait;
use jiff::Timestamp;

use crate::inventory::backup::Backup;

/// How often the log is listed again because the writer has merged pieces meanwhile.
pub(crate) const RELISTS: usize = 3;

pub(crate) type OnProgress<'a> = &'a (dyn Fn(u64, u64) + Sync);

/// A backup in a source's list.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "all rows of a source have the same variant")]
pub enum Row {
    /// Only its objects are known. The reader reads the manifest if it needs more.
    Listed(Listed),
    /// The source has read the manifest.
    Described(Arc<Backup>),
}

impl Row {
    pub(crate) fn archive(&self) -> &ArchivePath {
        match self {
            Self::Listed(listed) => &listed.archive,
            Self::Described(backup) => &backup.archive,
        }
    }

    pub(crate) fn id(&self) -> BackupId {
        match self {
            Self::Listed(listed) => listed.id,
            Self::Described(backup) => backup.id,
        }
    }

    pub(crate) fn stored_size(&self) -> u64 {
        match self {
            Self::Listed(listed) => listed.stored_size.unwrap_or_default(),
            Self::Described(backup) => backup.stored.stored_size,
        }
    }
}

/// The stored bytes of the archives in one scope. A source never decodes data.
#[async_trait]
pub trait ArchiveSource: Debug + Send + Sync {
    /// For messages, such as `the bucket backups`.
    fn name(&self) -> String;

    /// The URL of the store or the sidecar.
    fn url(&self) -> &str;

    /// The archive, if the scope has only one. A backup of it can be read without permission to list.
    fn only_archive(&self) -> Option<ArchivePath>;

    /// All backups, newest first.
    async fn list(&self) -> Result<Vec<Row>>;

    /// Everything in the scope, from one listing. `None` if the source cannot list objects.
    async fn listing(&self) -> Result<Option<Listing>> {
        Ok(None)
    }

    /// Like [`Self::listing`], but it reads no object, and has every UID of the names in the scope.
    async fn names(&self) -> Result<Option<Listing>> {
        Ok(None)
    }

    /// Whether an archive in [`Self::names`] is in the scope.
    fn selects(&self, _archive: &ArchivePath) -> bool {
        true
    }

    /// For a source without [`Self::names`]: the newest backup of each UID of the name that the scope leaves out.
    async fn namesakes(&self) -> Result<Vec<Backup>> {
        Ok(Vec::new())
    }

    /// The unreadable folders that listings have left out, and that may hold objects in the scope.
    fn skipped_folders(&self) -> Vec<Key> {
        Vec::new()
    }

    /// For a snapshot file: why its data may not be the last that etcd had written into it.
    fn inexact(&self) -> Option<String> {
        None
    }

    /// For a snapshot file: what came with it and is left out.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// What to tell users if the list is empty.
    async fn why_empty(&self) -> String;

    /// The manifest of a backup.
    async fn manifest(&self, archive: &ArchivePath, id: BackupId) -> Result<Committed>;

    /// Keeps retention away from a backup for a day.
    async fn pin(&self, archive: &ArchivePath, id: BackupId) -> Result<()>;

    /// Lets later restores know the revision at which this one continues. Only a store can hold that.
    async fn record_restore(&self, _: &ArchivePath, _: BackupId, _: Raised) -> Result<()> {
        Ok(())
    }

    /// A sidecar does not list those records. It chooses and records the first revision of the restore with this number.
    async fn reserve_revisions(&self, _: BackupId, _restore: u64) -> Result<Option<u64>> {
        Ok(None)
    }

    /// The data of a backup.
    fn data(&self, archive: &ArchivePath, manifest: &Manifest) -> Result<Arc<dyn Origin>>;

    /// When the data was written, by the clock of the store, if that is known.
    async fn written(&self, archive: &ArchivePath, manifest: &Manifest) -> Option<Timestamp>;

    /// The change log of an archive.
    fn log(&self, archive: &ArchivePath) -> Arc<dyn Source>;

    /// The pieces that a verification has found damaged, if the source knows them.
    async fn damaged_pieces(&self, _archive: &ArchivePath) -> Result<BTreeSet<Step>> {
        Ok(BTreeSet::new())
    }
}
