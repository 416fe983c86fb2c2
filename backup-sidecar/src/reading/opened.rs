//! Opens a store or a snapshot file for reading.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use archive::formats::keyed::Keyed;
use archive::formats::layout::{ArchivePath, LATEST};
use archive::stores::{Store, location::StoreUrl};
use archive_reader::{
    Backup, FileOptions, FileSource, Reader, Scope, ScratchFolder, StoreSource, with_directions,
};
use encryption::Keys;

use crate::cluster_archive::both::combined_store::{CombinedStore, copy_fails};
use crate::cluster_archive::both::substitutes::Substitutes;
use crate::flags::args::{ScopeArgs, SourceArgs, StoreArgs};
use crate::flags::config;
use crate::terminal::output;
use crate::terminal::progress::Bar;

/// The variable with the URL of the sidecar's first store.
const STORE: &str = "ETCD_BACKUP_STORE";
/// The variable with the URL of the copy of that store.
const COPY: &str = "ETCD_BACKUP_COPY";

pub(crate) struct OpenStore {
    pub location: StoreUrl,
    pub store: Arc<dyn Store>,
    pub scope: Scope,
    pub source: StoreSource,
    /// Of the selected backups.
    pub reader: Reader,
    /// Whether progress bars are left out.
    pub is_quiet: bool,
    /// What is read from the copy because it is damaged in the first store.
    pub substitutes: Arc<Substitutes>,
}

impl OpenStore {
    pub async fn new(args: &StoreArgs, scope: &ScopeArgs) -> anyhow::Result<Self> {
        Self::with_escrow(args, scope, &[]).await
    }

    /// For commands that write backups.
    pub async fn with_escrow(
        args: &StoreArgs,
        scope: &ScopeArgs,
        escrow: &[String],
    ) -> anyhow::Result<Self> {
        let (location, keys) = (config::location(&args.store)?, config::keys(&args.key, escrow)?);
        let keyed = open_store(&location, keys).await?;
        Ok(Self::of(location, keyed, args, scope))
    }

    /// For commands that only read. They also read the cluster's ancestors, and in a sidecar's pod the copy.
    pub async fn with_copy(args: &StoreArgs, scope: &ScopeArgs) -> anyhow::Result<Self> {
        let mut opened = Self::both_stores(args, scope).await?;
        if scope.uid.is_none() || scope.with_ancestors {
            opened.reader = opened.reader.with_ancestors(opened.store.clone());
        }
        Ok(opened)
    }

    async fn both_stores(args: &StoreArgs, scope: &ScopeArgs) -> anyhow::Result<Self> {
        let location = config::location(&args.store)?;
        let keys = config::keys(&args.key, &[])?;
        let first = location.open(config::store_timeouts()?).await?;
        let Some(copy) = Box::pin(open_copy(&args.store)).await? else {
            return Ok(Self::of(location, with_keys(first, keys), args, scope));
        };
        // Even with a UID, commands look for later data in the other clusters of the name.
        let name = Scope::new(scope.namespace.as_deref(), scope.cluster.as_deref(), None);
        let both = Box::pin(CombinedStore::open(first, copy, &keys, &name, output::warn)).await?;
        let substitutes = both.substitutes.clone();
        Ok(Self { substitutes, ..Self::of(location, with_keys(Arc::new(both), keys), args, scope) })
    }

    fn of(location: StoreUrl, keyed: Keyed, args: &StoreArgs, scope: &ScopeArgs) -> Self {
        let store: Arc<dyn Store> = Arc::new(keyed);
        let scope =
            Scope::new(scope.namespace.as_deref(), scope.cluster.as_deref(), scope.uid.as_deref());
        let source = StoreSource::new(store.clone(), &location.to_string(), scope.clone());
        let source = with_directions(source);
        Self {
            location,
            store,
            scope,
            reader: Reader::new(source.clone()),
            source,
            is_quiet: args.json,
            substitutes: Arc::default(),
        }
    }

    pub fn for_reading(&self) -> Opened {
        Opened {
            reader: self.reader.clone(),
            store: Some(self.store.clone()),
            is_quiet: self.is_quiet,
            substitutes: self.substitutes.clone(),
        }
    }
}

/// What commands that only read need.
pub(crate) struct Opened {
    pub reader: Reader,
    /// `None` for a snapshot file.
    pub store: Option<Arc<dyn Store>>,
    /// Whether progress bars are left out.
    pub is_quiet: bool,
    /// What is read from the copy because it is damaged in the first store.
    pub substitutes: Arc<Substitutes>,
}

impl Opened {
    pub async fn new(args: &SourceArgs, scope: &ScopeArgs) -> anyhow::Result<Self> {
        Self::open(args, scope, false).await
    }

    /// See [`FileOptions::allows_previous`].
    pub(super) async fn open(
        args: &SourceArgs,
        scope: &ScopeArgs,
        allows_previous: bool,
    ) -> anyhow::Result<Self> {
        let Some(file) = &args.file else {
            return Ok(OpenStore::with_copy(&args.of_store(), scope).await?.for_reading());
        };
        let options = FileOptions::new(args.key.key_file.as_deref(), allows_previous);
        let reader = Reader::new(open_file(file, options, args.json).await?);
        Ok(Self { reader, store: None, is_quiet: args.json, substitutes: Arc::default() })
    }

    /// The backup with this ID, or the newest one for `latest`.
    pub async fn backup(&self, id: &str) -> anyhow::Result<Arc<Backup>> {
        let id = if id == LATEST { None } else { Some(config::id(id)?) };
        let (backup, skipped) =
            self.reader.backup(id).await.map_err(|error| self.explain(error))?;
        skipped.iter().for_each(output::warn);
        Ok(backup)
    }

    /// Reads only this archive from now on, because another one may have a backup with the same ID.
    pub fn narrow_to(&mut self, archive: &ArchivePath) {
        let Some(store) = self.store.clone() else { return };
        let scope =
            Scope::new(Some(archive.namespace()), Some(archive.cluster()), Some(archive.uid()));
        self.reader =
            self.reader.narrowed(StoreSource::new(store, &self.reader.source().name(), scope));
    }

    /// Adds where to look if a backup is missing.
    pub fn explain(&self, error: archive_reader::Error) -> anyhow::Error {
        match error {
            archive_reader::Error::Store(error @ archive::Error::NotFound(_)) => {
                let advice = format!(
                    "looked in {}; run `list` to see what is stored",
                    self.reader.source().name()
                );
                anyhow::Error::new(error).context(advice)
            }
            error => error.into(),
        }
    }
}

pub(crate) async fn open_store(url: &StoreUrl, keys: Keys) -> anyhow::Result<Keyed> {
    Ok(with_keys(url.open(config::store_timeouts()?).await?, keys))
}

/// Opens the copy of the store at `url`, if the environment names one. A copy that fails only causes a warning.
async fn open_copy(url: &str) -> anyhow::Result<Option<Arc<dyn Store>>> {
    let is_first_store = std::env::var(STORE).is_ok_and(|first| first == url);
    let copy = std::env::var(COPY).unwrap_or_default();
    if !is_first_store || copy.is_empty() {
        return Ok(None);
    }
    let opened = config::location(&copy)?.open(config::store_timeouts()?).await;
    Ok(opened.inspect_err(|error| output::warn(copy_fails(error))).ok())
}

/// The store warns of each folder that it cannot list, and continues.
pub(crate) fn with_keys(store: Arc<dyn Store>, keys: Keys) -> Keyed {
    Keyed::new(store, keys).skipping_unreadable(|warning| output::warn(warning))
}

pub(crate) async fn open_file(
    path: &Path,
    options: FileOptions,
    is_quiet: bool,
) -> anyhow::Result<FileSource> {
    let _bar = Bar::new("checking the file", is_quiet);
    Ok(FileSource::open(path, options).await?)
}

/// A folder in `TMPDIR` for a database or a change log.
pub(crate) fn temporary_folder() -> anyhow::Result<ScratchFolder> {
    ScratchFolder::in_tmpdir()
        .context("cannot create a temporary folder; set TMPDIR to a writable folder")
}
