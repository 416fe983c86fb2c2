//! Checks whether the objects of the newest backup can stand in for those of a new one.

use archive::formats::{attachments::Files, layout::ArchivePath, manifest::Manifest};
use archive::stores::{Span, Store};

use super::attachments;
use super::saved_spec::MemberSettings;

/// Whether the backup has these attached `files`, and the Cluster's `spec` if there is one.
pub(super) async fn has_files(
    store: &dyn Store,
    backup: &Manifest,
    files: &Files,
    spec: Option<&serde_json::Value>,
) -> bool {
    // An encrypted backup has the spec as an attachment, because its manifest omits the spec.
    let needs_spec = spec.is_some() && attachments::include_spec(store);
    let attached = backup.attachments.valid();
    if !Box::pin(attachments::are_stored(store, backup, attached, files, needs_spec)).await {
        return false;
    }
    // A rebuild uses the stored spec. Only its TLS and volume settings must be current, because they cannot simply
    // be edited once the cluster has data. A failed read of the stored spec counts as a change.
    let Some(settings) = spec.map(MemberSettings::of) else { return true };
    matches!(Box::pin(settings.differ_from(store, backup)).await, Ok([false, false]))
}

/// Whether the store fails to return the first byte of the backup's data, as in cold storage. A denied read does not
/// count, because credentials need not allow reading.
pub(super) async fn is_withheld(
    store: &dyn Store,
    archive: &ArchivePath,
    backup: &Manifest,
) -> bool {
    let reading = async {
        store.get(&archive.object(backup.id, &backup.stored.object)?, Span::between(0, 1)).await
    };
    reading.await.is_err_and(|error| !matches!(error, archive::Error::Denied { .. }))
}
