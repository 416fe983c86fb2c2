//! The spec that a backup holds. A rebuild uses it, and must not undo a change of TLS or of the volumes.

use api::saved::SPEC;
use archive::{attachments, internal::Extensions, manifest::Manifest, store::Store};
use serde_json::{Value, json};

/// The settings whose change needs a backup, even of an idle cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberSettings(Value);

impl MemberSettings {
    pub(crate) fn of(spec: &Value) -> Self {
        let claim = spec.pointer("/storage/volumeClaimTemplate/spec");
        let volume = claim.map(|claim| [claim.get("storageClassName"), claim.get("accessModes")]);
        Self(json!([spec.get("TLS"), volume]))
    }

    /// Whether the backup has a spec with other settings.
    pub(crate) async fn differ_from(
        &self,
        store: &dyn Store,
        backup: &Manifest,
    ) -> archive::Result<bool> {
        let attached = Extensions::of(backup).attachments;
        let saved = if attached.valid().is_some_and(|it| it.files.contains_key(SPEC)) {
            let files = attachments::read(store, backup).await?.unwrap_or_default();
            let spec = files.contents().find(|(name, _)| name.to_string() == SPEC);
            spec.and_then(|(_, file)| serde_json::from_slice(file).ok())
        } else {
            backup.spec.clone()
        };
        Ok(saved.is_some_and(|spec| Self::of(&spec) != *self))
    }
}
