//! What a spec is compared with.

use serde::{Deserialize, Serialize};

use crate::cluster::{ClusterSpec, PlainClients};
use crate::saved::SavedSecret;
use crate::sidecar::StoredBackup;

/// What is known of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupFacts {
    /// Empty if it is not known.
    pub etcd_version: String,
    /// Bytes of the database.
    pub size: u64,
    pub has_authentication: bool,
    pub is_encrypted: bool,
    /// The Secrets that it includes.
    pub secrets: Vec<SavedSecret>,
    /// `None` if it has no readable spec, or the sidecar is of an earlier release.
    pub clients: Option<ClientSettings>,
}

/// How a cluster serves its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientSettings {
    pub requires_tls: bool,
    /// Whether the operator maintains a user and a password for them.
    pub has_password: bool,
}

impl BackupFacts {
    /// The backups of a cluster that matches this spec.
    pub fn expected(spec: &ClusterSpec) -> Self {
        let encryption = spec.backup.as_ref().and_then(|policy| policy.encryption.as_ref());
        let includes_secrets = encryption.is_some_and(|it| it.include_secrets);
        let is_saved = |secret: &SavedSecret| {
            includes_secrets && (*secret != SavedSecret::Root || spec.auth.is_some())
        };
        let clients = ClientSettings::of(spec);
        Self {
            has_authentication: clients.has_password,
            is_encrypted: encryption.is_some(),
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

impl ClientSettings {
    pub fn of(spec: &ClusterSpec) -> Self {
        let plain_clients = spec.tls.as_ref().and_then(|tls| tls.plain_clients);
        Self {
            requires_tls: serves_tls(spec) && plain_clients != Some(PlainClients::Allow),
            has_password: spec.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true)),
        }
    }
}

/// `TLS.static` may have certificates only for peers.
pub(super) fn serves_tls(spec: &ClusterSpec) -> bool {
    spec.tls.as_ref().is_some_and(|tls| {
        let server = tls.static_tls.as_ref().and_then(|given| given.member.as_ref()?.server());
        tls.auto.is_some() || server.is_some()
    })
}
