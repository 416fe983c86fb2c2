//! What a spec is compared with.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use crate::resources::cluster::ClusterSpec;
use crate::sidecar_protocol::attachments::SavedSecret;
use crate::sidecar_protocol::backups::StoredBackup;
use crate::sidecar_protocol::client_settings::ClientSettings;

/// What is known of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupFacts {
    /// Empty if it is not known.
    pub etcd_version: String,
    /// Bytes of the database.
    pub size: u64,
    pub has_authentication: bool,
    pub is_encrypted: bool,
    /// Whether it is known to have the key of `spec.backup.encryption`. The backup of an earlier cluster may have another.
    pub has_key_of_spec: bool,
    /// The Secrets that it includes.
    pub secrets: Vec<SavedSecret>,
    /// `None` if it has no readable spec.
    pub clients: Option<ClientSettings>,
}

impl BackupFacts {
    /// The backups of a cluster that matches this spec.
    pub fn expected(spec: &ClusterSpec) -> Self {
        let encryption = spec.backup.as_ref().and_then(|policy| policy.encryption.as_ref());
        let includes_secrets = encryption.is_some_and(|it| it.include_secrets);
        let is_saved = |secret: &SavedSecret| match secret {
            _ if !includes_secrets => false,
            SavedSecret::Root => spec.auth.is_some(),
            SavedSecret::Users => !spec.declared_users().is_empty(),
            _ => true,
        };
        let clients = ClientSettings::of(spec);
        Self {
            has_authentication: clients.has_password,
            is_encrypted: encryption.is_some(),
            has_key_of_spec: encryption.is_some(),
            secrets: SavedSecret::ALL.into_iter().filter(is_saved).collect(),
            clients: Some(clients),
            ..Self::default()
        }
    }

    /// With what the list of backups says.
    #[must_use]
    pub fn with_listed(self, backup: &StoredBackup) -> Self {
        Self {
            etcd_version: backup.etcd_version.clone(),
            size: backup.raw_size,
            has_authentication: backup.auth_enabled,
            ..self
        }
    }
}
