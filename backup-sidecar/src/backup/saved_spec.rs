//! Detects changes of a Cluster's spec that need a new backup.
//!
//! Each backup holds the spec, from which a lost Cluster can be created again. That must not undo a change of TLS, or
//! of the volumes' storage class or access modes, because these cannot simply be edited once the cluster has data.
//! Nor may it bring back a user or a permission that was removed.

use archive::formats::manifest::Manifest;
use archive::stores::Store;
use serde_json::{Value, json};

use crate::cluster_archive::stored_spec;

/// The settings whose change needs a backup, even of an idle cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberSettings {
    members: Value,
    users: Option<Value>,
}

impl MemberSettings {
    pub(crate) fn of(spec: &Value) -> Self {
        let claim = spec.pointer("/storage/volumeClaimTemplate/spec");
        let volume = claim.map(|claim| [claim.get("storageClassName"), claim.get("accessModes")]);
        // Releases up to 0.1.2 saved plain HTTP by omitting the field.
        let tls = spec.get("TLS").filter(|tls| tls["enabled"] != false);
        Self { members: json!([tls, volume]), users: spec.pointer("/auth/users").cloned() }
    }

    /// Whether the backup has a spec with other settings of the members, and with other users. A backup without a spec cannot bring back old ones.
    pub(crate) async fn differ_from(
        &self,
        store: &dyn Store,
        backup: &Manifest,
    ) -> archive::Result<[bool; 2]> {
        let saved = stored_spec::read(store, backup).await?.map(|spec| Self::of(&spec));
        Ok(saved.map_or_default(|it| [it.members != self.members, it.users != self.users]))
    }
}
