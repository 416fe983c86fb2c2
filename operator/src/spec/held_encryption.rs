//! The encryption that stays in force although `spec.backup.encryption` has changed.

use std::borrow::Cow;

use api::resources::{Cluster, spec::EncryptionPolicy};

/// The encryption that the sidecar keeps for now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeldEncryption {
    /// The spec applies.
    No,
    /// Backups stay unencrypted.
    Off,
    /// The key stays in use.
    On(EncryptionPolicy),
}

impl HeldEncryption {
    /// The cluster with the backup policy that is in force.
    pub fn applied_to<'a>(&self, cluster: &'a Cluster) -> Cow<'a, Cluster> {
        let encryption = match self {
            Self::No => return Cow::Borrowed(cluster),
            Self::Off => None,
            Self::On(policy) => Some(policy.clone()),
        };
        let mut cluster = cluster.clone();
        if let Some(policy) = &mut cluster.spec.backup {
            policy.encryption = encryption;
        }
        Cow::Owned(cluster)
    }
}
