//! Reads the Cluster's spec that was saved with a backup.
//!
//! An unencrypted backup has the spec in its manifest. Manifests are never encrypted, so an encrypted backup has the
//! spec among its attachments.

use std::time::Duration;

use api::decisions::rebuild::ClientSettings;
use api::sidecar_protocol::{Selection, attachments::SPEC};
use archive::formats::{layout::BackupId, manifest::Manifest};
use archive::listing::inventory::{Obstacle, Usability};
use archive::restoring::attachments;
use archive::stores::Store;
use archive::{Error, Result};
use serde_json::Value;

use super::{ClusterArchive, both::Stores, with_timeout};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the backup's spec as JSON, or `None` if it has none that can be parsed.
pub(crate) async fn read(store: &dyn Store, backup: &Manifest) -> Result<Option<Value>> {
    if !backup.attachments.valid().is_some_and(|index| index.files.contains_key(SPEC)) {
        return Ok(backup.spec.clone());
    }
    let files = attachments::read(store, backup).await?.unwrap_or_default();
    let spec = files.contents().find(|(name, _)| name.to_string() == SPEC);
    Ok(spec.and_then(|(_, file)| serde_json::from_slice(file).ok()))
}

/// Adds to the selected backup how clients reached its cluster, such as whether they needed TLS. The operator compares
/// that with the spec of the new cluster.
///
/// The settings stay unknown if the spec is [unusable](is_object_unusable). Any other failure is an error, because a
/// retry may succeed.
pub(crate) async fn add_client_settings(
    stores: Stores<'_>,
    selection: &mut Selection,
) -> Result<()> {
    let Selection::Found(selected) = selection else { return Ok(()) };
    let id = selected.backup.id.parse()?;
    let uid = Some(selected.backup.cluster_uid.as_str());
    let reading = async {
        // If reading from the store that supplies the backup fails, try the copy.
        let preferred = read_from(stores.holder(id, uid).await?, id, uid).await;
        let Some(copy) = stores.copy.filter(|_| preferred.is_err()) else { return preferred };
        match read_from(copy.open()?, id, uid).await {
            // The copy cannot help, so the error of the first read decides whether a retry is worthwhile.
            Err(error) if is_object_unusable(&error) => preferred,
            copied => copied,
        }
    };
    selected.clients =
        match with_timeout(TIMEOUT, "reading the backup's spec", Box::pin(reading)).await {
            Err(error) if is_object_unusable(&error) => None,
            clients => clients?,
        };
    Ok(())
}

/// Reads the manifest and then the spec of a backup from one store. A backup that no operator took has no spec, but its
/// manifest has the members' URLs.
async fn read_from(
    archive: &ClusterArchive,
    id: BackupId,
    uid: Option<&str>,
) -> Result<Option<ClientSettings>> {
    let manifest = archive.committed(id, uid).await?.manifest;
    Ok(match read(&*archive.store, &manifest).await? {
        Some(spec) => serde_json::from_value(spec).ok().as_ref().map(ClientSettings::of),
        None => ClientSettings::of_urls(manifest.members.iter().flat_map(|it| &it.client_urls)),
    })
}

/// Whether the object itself is the problem: it is missing, damaged, or needs another key or release. False if the
/// whole store fails (`Usability::of` is then `None`), or if the store's permissions or storage class block the read.
fn is_object_unusable(error: &Error) -> bool {
    Usability::of(error).is_some_and(|usability| {
        !matches!(usability, Usability::Unreadable(Obstacle::Denied | Obstacle::Inaccessible))
    })
}
