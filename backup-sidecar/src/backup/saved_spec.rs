//! Detects changes of a Cluster's spec that need a new backup.
//!
//! Each backup holds the spec, from which a lost Cluster can be created again. That must not undo a change of TLS, or
//! of the volumes' storage class or access modes, because these cannot simply be edited once the cluster has data.

use archive::formats::manifest::Manifest;
use archive::stores::Store;
use serde_json::{Value, json};

use crate::cluster_archive::stored_spec;

/// The settings whose change needs a backup, even of an idle cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberSettings(Value);

impl MemberSettings {
    pub(crate) fn of(spec: &Value) -> Self {
        let claim = spec.pointer("/storage/volumeClaimTemplate/spec");
        let volume = claim.map(|claim| [claim.get("storageClassName"), claim.get("accessModes")]);
        // Releases up to 0.1.2 saved plain HTTP by omitting the field.
        let tls = spec.get("TLS").filter(|tls| tls["enabled"] != false);
        Self(json!([tls, volume]))
    }

    /// Whether the backup has a spec with other settings. A backup without a spec cannot bring back old ones.
    pub(crate) async fn differ_from(
        &self,
        store: &dyn Store,
        backup: &Manifest,
    ) -> archive::Result<bool> {
        let saved = stored_spec::read(store, backup).await?;
        Ok(saved.is_some_and(|spec| Self::of(&spec) != *self))
    }
}
