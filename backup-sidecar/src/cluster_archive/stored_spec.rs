//! Reads the spec in a backup.

use std::time::Duration;

use api::internal::rebuild::ClientSettings;
use api::saved::SPEC;
use api::selection::Selection;
use archive::{
    Error, Result, attachments,
    internal::Extensions,
    inventory::{Obstacle, Usability},
    layout::BackupId,
    manifest::Manifest,
    store::Store,
};
use serde_json::Value;

use super::{ClusterArchive, both::Stores, with_timeout};

const TIMEOUT: Duration = Duration::from_secs(30);

/// An encrypted backup has its spec in an attachment, and any other in the manifest.
pub(crate) async fn read(store: &dyn Store, backup: &Manifest) -> Result<Option<Value>> {
    let attached = Extensions::of(backup).attachments;
    if !attached.valid().is_some_and(|it| it.files.contains_key(SPEC)) {
        return Ok(backup.spec.clone());
    }
    let files = attachments::read(store, backup).await?.unwrap_or_default();
    let spec = files.contents().find(|(name, _)| name.to_string() == SPEC);
    Ok(spec.and_then(|(_, file)| serde_json::from_slice(file).ok()))
}

/// Adds how the selected data was served. That stays unknown if the spec is lost or needs another key, but a store that
/// fails is an error.
pub(crate) async fn add_client_settings(
    stores: Stores<'_>,
    selection: &mut Selection,
) -> Result<()> {
    let Selection::Found(selected) = selection else { return Ok(()) };
    let (id, uid) = (selected.backup.id.parse()?, Some(selected.backup.cluster_uid.as_str()));
    let reading = async {
        let first = read_from(stores.holder(id, uid).await?, id, uid).await;
        let Some(copy) = stores.copy.filter(|_| first.is_err()) else { return first };
        match read_from(copy.open()?, id, uid).await {
            Err(error) if is_lost(&error) => first,
            copied => copied,
        }
    };
    let spec = match with_timeout(TIMEOUT, "reading the backup's spec", Box::pin(reading)).await {
        Err(error) if is_lost(&error) => None,
        spec => spec?,
    };
    let spec = spec.and_then(|spec| serde_json::from_value(spec).ok());
    selected.clients = spec.as_ref().map(ClientSettings::of);
    Ok(())
}

async fn read_from(
    archive: &ClusterArchive,
    id: BackupId,
    uid: Option<&str>,
) -> Result<Option<Value>> {
    read(&*archive.store, &archive.committed(id, uid).await?.manifest).await
}

/// Whether no change of the store's settings would make it readable.
fn is_lost(error: &Error) -> bool {
    Usability::of(error).is_some_and(|it| {
        !matches!(it, Usability::Unreadable(Obstacle::Denied | Obstacle::Inaccessible))
    })
}
