//! Opens the store.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Context;
use archive::{
    catalogue::{self, Listed},
    layout::{ArchivePath, LATEST},
    location::Location,
    store::Store,
};

use crate::cli::args::{ScopeArgs, StoreArgs};
use crate::cli::config;
use crate::error::Usage;
use crate::store_timeouts;

pub(super) struct OpenStore {
    pub(super) location: Location,
    pub(super) store: Arc<dyn Store>,
}

impl OpenStore {
    pub(super) async fn new(args: &StoreArgs) -> anyhow::Result<Self> {
        let location = config::location(&args.store)?;
        let store = location.open(store_timeouts::from_env()?).await?;
        Ok(Self { location, store })
    }

    /// The selected backups, newest first.
    pub(super) async fn list(&self, scope: &ScopeArgs) -> anyhow::Result<Vec<Listed>> {
        let mut found = match (&scope.namespace, &scope.cluster) {
            (Some(namespace), Some(cluster)) => {
                catalogue::list_of_name(&*self.store, namespace, cluster).await
            }
            _ => catalogue::list_of_all(&*self.store).await,
        }?;
        found.retain(|listed| is_selected(scope, &listed.archive));
        Ok(found)
    }

    /// The selected backup with this ID, or the latest one.
    pub(super) async fn find(&self, id: &str, scope: &ScopeArgs) -> anyhow::Result<Listed> {
        let id = if id == LATEST { None } else { Some(config::id(id)?) };
        let found = self.list(scope).await?;
        let one = match id {
            Some(id) => catalogue::by_id(&found, id, scope.uid.as_deref()).cloned(),
            None => self.latest(&found).await?,
        };
        one.with_context(|| format!("looked in {}; see what `list` shows", self.store.name()))
    }

    /// The newest backup that is not known to be damaged, as a restore chooses it. If all are damaged, the newest.
    pub(super) async fn latest(&self, found: &[Listed]) -> anyhow::Result<archive::Result<Listed>> {
        refuse_several_clusters(found.iter().map(|listed| &listed.archive))?;
        let Some(newest) = catalogue::newest_whole(&*self.store, found).await? else {
            let none = || archive::Error::NotFound("a backup of that".to_owned());
            return Ok(catalogue::newest(found).cloned().ok_or_else(none));
        };
        for (id, flaw) in &newest.passed_over {
            tracing::warn!("the newer backup {id} is passed over: {flaw}");
        }
        Ok(Ok(newest.listed))
    }
}

pub(super) fn is_selected(
    ScopeArgs { namespace, cluster, uid }: &ScopeArgs,
    archive: &ArchivePath,
) -> bool {
    let matches =
        |wanted: &Option<String>, value: &str| wanted.as_deref().is_none_or(|it| it == value);
    matches(namespace, archive.namespace())
        && matches(cluster, archive.cluster())
        && matches(uid, archive.uid())
}

/// Fails if the archives belong to clusters with different names. Several UIDs with one name are fine: a restored
/// cluster has another UID.
pub(super) fn refuse_several_clusters<'a>(
    archives: impl Iterator<Item = &'a ArchivePath>,
) -> Result<(), Usage> {
    let name = |archive: &ArchivePath| format!("{}/{}", archive.namespace(), archive.cluster());
    let names: BTreeSet<_> = archives.map(name).collect();
    if names.len() < 2 {
        return Ok(());
    }
    Err(Usage(format!(
        "backups of several clusters are there ({}); choose one by --cluster, and by --namespace if two \
         have the name",
        names.into_iter().collect::<Vec<_>>().join(", ")
    )))
}
