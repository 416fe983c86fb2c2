//! Reads archives from their store.

use std::collections::BTreeSet;
use std::sync::Arc;

use archive::Result;
use archive::base::key::Key;
use archive::formats::layout::{ArchivePath, BackupId, Raised, VERSION};
use archive::formats::log::{self, Step};
use archive::formats::manifest::Manifest;
use archive::listing::catalogue::{self, Committed};
use archive::listing::inventory::{self, Listing};
use archive::listing::log::{Source, StoredLog};
use archive::restoring::download::{self, Origin};
use archive::stores::Store;
use async_trait::async_trait;
use jiff::Timestamp;

use super::{ArchiveSource, Row, elsewhere};
use crate::base::cluster_name::{has_same_name, one_cluster};
use crate::base::time::now;

const MAX_DIRECTIONS: usize = 5;

/// Selects archives. `None` matches every value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The Kubernetes namespace.
    pub namespace: Option<String>,
    /// The cluster's name.
    pub cluster: Option<String>,
    /// The cluster's UID.
    pub uid: Option<String>,
}

impl Scope {
    /// A scope of these values.
    pub fn new(namespace: Option<&str>, cluster: Option<&str>, uid: Option<&str>) -> Self {
        let [namespace, cluster, uid] = [namespace, cluster, uid].map(|it| it.map(str::to_owned));
        Self { namespace, cluster, uid }
    }

    /// Whether the archive is selected.
    pub fn contains(&self, archive: &ArchivePath) -> bool {
        let matches =
            |wanted: &Option<String>, value: &str| wanted.as_deref().is_none_or(|it| it == value);
        matches(&self.namespace, archive.namespace())
            && matches(&self.cluster, archive.cluster())
            && matches(&self.uid, archive.uid())
    }

    /// Whether a selected archive may be in this folder, or contain it.
    fn overlaps(&self, folder: &Key) -> bool {
        let wanted = [&self.namespace, &self.cluster, &self.uid];
        let mut pairs = wanted.into_iter().zip(folder.as_str().split('/').skip(1));
        pairs.all(|(wanted, name)| wanted.as_deref().is_none_or(|it| it == name))
    }

    /// The smallest folder that has all selected archives.
    pub fn folder(&self) -> Result<Key> {
        match (&self.namespace, &self.cluster, &self.uid) {
            (Some(namespace), Some(cluster), Some(uid)) => {
                ArchivePath::new(namespace, cluster, uid)?.folder()
            }
            (Some(namespace), Some(cluster), None) => {
                ArchivePath::folder_of_name(namespace, cluster)
            }
            _ => VERSION.parse(),
        }
    }
}

/// The selected archives of a store.
#[derive(Clone, Debug)]
pub struct StoreSource {
    store: Arc<dyn Store>,
    url: String,
    scope: Scope,
    gives_directions: bool,
}

impl StoreSource {
    /// `url` is the URL of `store`.
    pub fn new(store: Arc<dyn Store>, url: &str, scope: Scope) -> Self {
        Self { store, url: url.to_owned(), scope, gives_directions: false }
    }

    /// A sentence about the backups that delete markers hide, if there are any.
    pub async fn hidden(&self) -> Option<String> {
        archive::deleting::hidden::hint(&*self.store, &self.scope.folder().ok()?).await
    }

    /// The selected archives, also those with abandoned uploads only.
    pub async fn archives(&self) -> Result<BTreeSet<ArchivePath>> {
        let mut archives = catalogue::archives(&*self.store, Some(&self.scope.folder()?)).await?;
        archives.retain(|archive| self.scope.contains(archive));
        Ok(archives)
    }

    /// The folder of the one selected cluster, or of its UID if the scope has one. It may contain only abandoned
    /// uploads. `None` if the store has nothing of it.
    pub async fn cluster_folder(&self) -> crate::base::error::Result<Option<Key>> {
        let archives = self.archives().await?;
        one_cluster(&archives)?;
        if let Some(one) = archives.first() {
            let name = ArchivePath::folder_of_name(one.namespace(), one.cluster())?;
            if let Some(other) = self.skipped_folders().iter().find(|it| it.below(&name).is_none())
            {
                let (namespace, cluster) = (one.namespace(), one.cluster());
                let names = format!("{namespace}/{cluster}, and the unreadable folder {other}");
                return Err(crate::base::error::Error::SeveralClusters(names));
            }
        }
        let scope = |one: &ArchivePath| {
            Scope::new(Some(one.namespace()), Some(one.cluster()), self.scope.uid.as_deref())
        };
        Ok(archives.first().map(|one| scope(one).folder()).transpose()?)
    }
}

/// Makes a source without backups give [`directions`]. This is only for commands: a sidecar must not name the other
/// clusters of a shared store to its clients.
pub fn with_directions(source: StoreSource) -> StoreSource {
    StoreSource { gives_directions: true, ..source }
}

/// For a source without backups: the flags or the store with which there are some.
pub async fn directions(source: &StoreSource) -> Option<String> {
    let StoreSource { store, url, scope, .. } = source;
    let mut archives = elsewhere::archives(&**store).await;
    archives.retain(|archive| !scope.contains(archive));
    let has_name = |archive: &ArchivePath| scope.cluster.as_deref() == Some(archive.cluster());
    if archives.iter().any(has_name) {
        archives.retain(has_name);
    }
    let flags = |archive: &ArchivePath| {
        let uid = scope.uid.as_ref().map_or_default(|_| format!(" --uid {}", archive.uid()));
        format!("--namespace {} --cluster {}{uid}", archive.namespace(), archive.cluster())
    };
    if let Some(flags) = alternatives(&archives.iter().map(flags).collect()) {
        return Some(format!("to select what it does hold, pass {flags}"));
    }
    let stores = alternatives(&elsewhere::stores(&**store, url).await)?;
    Some(format!("the store is the folder that contains {VERSION}, so try {stores}"))
}

fn alternatives(all: &BTreeSet<String>) -> Option<String> {
    let shown: Vec<_> = all.iter().take(MAX_DIRECTIONS).map(|it| format!("`{it}`")).collect();
    let more = if all.len() > shown.len() { ", among others" } else { "" };
    (!all.is_empty()).then(|| format!("{}{more}", shown.join(" or ")))
}

#[async_trait]
impl ArchiveSource for StoreSource {
    fn name(&self) -> String {
        self.store.name()
    }

    fn url(&self) -> &str {
        &self.url
    }

    fn only_archive(&self) -> Option<ArchivePath> {
        let Scope { namespace, cluster, uid } = &self.scope;
        ArchivePath::new(namespace.as_ref()?, cluster.as_ref()?, uid.as_ref()?).ok()
    }

    async fn list(&self) -> Result<Vec<Row>> {
        let found = match (&self.scope.namespace, &self.scope.cluster) {
            (Some(namespace), Some(cluster)) => {
                catalogue::list_of_name(&*self.store, namespace, cluster).await
            }
            _ => catalogue::list_of_all(&*self.store).await,
        }?;
        let selected = found.into_iter().filter(|listed| self.scope.contains(&listed.archive));
        Ok(selected.map(Row::Listed).collect())
    }

    async fn listing(&self) -> Result<Option<Listing>> {
        let is_selected = |archive: &ArchivePath| self.scope.contains(archive);
        inventory::list(&*self.store, &self.scope.folder()?, &is_selected).await.map(Some)
    }

    async fn names(&self) -> Result<Option<Listing>> {
        let any_uid = Scope { uid: None, ..self.scope.clone() };
        let is_selected = |archive: &ArchivePath| any_uid.contains(archive);
        let mut listing =
            inventory::list_names(&*self.store, &any_uid.folder()?, &is_selected).await?;
        if self.scope.uid.is_some() {
            let own = listing.archives.keys().filter(|archive| self.scope.contains(archive));
            let own: Vec<_> = own.cloned().collect();
            let has_name = |archive: &ArchivePath| own.iter().any(|it| has_same_name(it, archive));
            listing.backups.retain(|listed| has_name(&listed.archive));
            listing.archives.retain(|archive, _| has_name(archive));
        }
        Ok(Some(listing))
    }

    fn selects(&self, archive: &ArchivePath) -> bool {
        self.scope.contains(archive)
    }

    fn skipped_folders(&self) -> Vec<Key> {
        let mut folders = self.store.skipped_folders();
        folders.retain(|folder| self.scope.overlaps(folder));
        folders
    }

    async fn why_empty(&self) -> String {
        let Scope { namespace, cluster, uid } = &self.scope;
        let of = match (namespace, cluster) {
            (Some(namespace), Some(cluster)) => format!(" of {namespace}/{cluster}"),
            (None, Some(cluster)) => format!(" of {cluster}"),
            (Some(namespace), None) => format!(" from the namespace {namespace}"),
            (None, None) => String::new(),
        };
        let uid = uid.as_ref().map_or_default(|uid| format!(" with the UID {uid}"));
        if let Some(folder) = self.skipped_folders().first() {
            let name = self.name();
            return format!(
                "{name} shows no backup{of}{uid}, but the folder {folder} cannot be read"
            );
        }
        let check = || "check the store's URL, --namespace, --cluster and --uid".to_owned();
        let advice = match self.hidden().await {
            None if self.gives_directions => directions(self).await,
            hidden => hidden,
        };
        let advice = advice.unwrap_or_else(check);
        format!("{} holds no backup{of}{uid}; {advice}", self.name())
    }

    async fn manifest(&self, archive: &ArchivePath, id: BackupId) -> Result<Committed> {
        catalogue::read(&*self.store, archive, id).await
    }

    async fn pin(&self, archive: &ArchivePath, id: BackupId) -> Result<()> {
        catalogue::pin(&*self.store, archive, id, now()).await
    }

    async fn record_restore(
        &self,
        archive: &ArchivePath,
        id: BackupId,
        raised: Raised,
    ) -> Result<()> {
        catalogue::record_restore(&*self.store, archive, id, raised).await
    }

    fn data(&self, archive: &ArchivePath, manifest: &Manifest) -> Result<Arc<dyn Origin>> {
        download::object(self.store.clone(), archive, manifest)
    }

    async fn written(&self, archive: &ArchivePath, manifest: &Manifest) -> Option<Timestamp> {
        let key = archive.object(manifest.id, &manifest.stored.object).ok()?;
        self.store.head(&key).await.ok().map(|entry| entry.modified)
    }

    fn log(&self, archive: &ArchivePath) -> Arc<dyn Source> {
        Arc::new(StoredLog { store: self.store.clone(), archive: archive.clone() })
    }

    async fn damaged_pieces(&self, archive: &ArchivePath) -> Result<BTreeSet<Step>> {
        log::damage::list(&*self.store, archive).await
    }
}
