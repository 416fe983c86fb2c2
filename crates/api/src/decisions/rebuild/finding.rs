//! The results of a comparison, in words that fit both before and during a rebuild.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use std::fmt;

use etcd_version::Version;

use crate::sidecar_protocol::attachments::SavedSecret;

const MIB: u64 = 1024 * 1024;

/// One thing that a rebuild needs or changes. Its text explains it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    NoKey,
    NotEncrypted,
    OtherKey(String),
    WithoutTls,
    AllowsPlainClients,
    TlsUnknown,
    VersionFromBackup(Version),
    OtherVersion { stored: Version, wanted: Version },
    VersionUnfit { stored: Version, wanted: Version },
    TooSmall { size: u64, room: u64 },
    NoUsers,
    NoLogin,
    NoClientPassword,
    OwnCertificates,
    NewCa,
    Secret(NeededSecret),
}

/// A Secret that must exist before the first member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededSecret {
    pub name: String,
    /// `None` for the backup key.
    pub kind: Option<SavedSecret>,
    pub source: SecretSource,
    /// Whether the rebuild command can bring it back.
    pub is_saved: bool,
}

/// Where a Secret comes from after a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretSource {
    /// The spec names it, so a secret manager may deliver it.
    User,
    /// It was generated, and a person must run the rebuild command.
    Backup,
    /// It was generated, and is lost with its namespace.
    Nowhere,
}

impl Finding {
    /// Whether the same cluster does not come back. Other findings are steps of the rebuild, or were asked for.
    pub fn is_fault(&self) -> bool {
        match self {
            Self::NoKey
            | Self::NotEncrypted
            | Self::OtherKey(_)
            | Self::WithoutTls
            | Self::AllowsPlainClients
            | Self::VersionUnfit { .. }
            | Self::TooSmall { .. }
            | Self::NoUsers
            | Self::NoLogin
            | Self::NoClientPassword => true,
            Self::TlsUnknown
            | Self::VersionFromBackup(_)
            | Self::OtherVersion { .. }
            | Self::OwnCertificates
            | Self::NewCa => false,
            Self::Secret(secret) => secret.source == SecretSource::Nowhere,
        }
    }

    pub fn secret(&self) -> Option<&NeededSecret> {
        if let Self::Secret(secret) = self { Some(secret) } else { None }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoKey => f.write_str(
                "the backup is encrypted, but the spec names no key for it: set spec.backup.encryption as it was, \
                 and omit spec.restore.keySecret",
            ),
            Self::NotEncrypted => {
                f.write_str("the backup is not encrypted, although the spec names a key, so it cannot be authenticated")
            }
            Self::OtherKey(name) => write!(
                f,
                "the backups are encrypted with the key of spec.backup.encryption, but only the Secret {name} would \
                 be used: remove spec.restore.keySecret"
            ),
            Self::WithoutTls => f.write_str(
                "the data was served only over TLS, but with this spec clients need no certificate: turn on TLS",
            ),
            Self::AllowsPlainClients => f.write_str(
                "the data was served only over TLS, but with plainClients: Allow clients need no certificate: set \
                 Refuse",
            ),
            Self::TlsUnknown => f.write_str(
                "clients need no certificate, and it is not known whether they needed one before",
            ),
            Self::VersionFromBackup(version) => {
                write!(f, "the etcd version comes from the backup ({version})")
            }
            Self::OtherVersion { stored, wanted } => {
                write!(f, "the backup is from etcd {stored}, and spec.version is {wanted}")
            }
            Self::VersionUnfit { stored, wanted } => write!(
                f,
                "etcd {wanted} cannot be started on a backup from {stored}: correct or remove spec.version"
            ),
            Self::TooSmall { size, room } => write!(
                f,
                "the database has {} MiB, and with this spec writes fail at {} MiB: raise the size in spec.storage, \
                 or spec.etcd.quotaBackendBytes if it is set",
                size.div_ceil(MIB),
                room / MIB
            ),
            Self::NoUsers => f.write_str(
                "the backup was taken before authentication was turned on, so it may lack your users and roles",
            ),
            Self::NoLogin => f.write_str(
                "the backup has authentication on, but with this spec the operator cannot log in: set \
                 spec.auth.rootSecret",
            ),
            Self::NoClientPassword => f.write_str(
                "the clients' Secret had a password, but with this spec it gets none: set spec.auth.enabled to true",
            ),
            Self::OwnCertificates => f.write_str(
                "no backup includes the Secrets of TLS.static, so keep them outside Kubernetes",
            ),
            Self::NewCa => f.write_str(
                "no backup includes the CA, so clients will need new certificates: set \
                 spec.backup.encryption.includeSecrets",
            ),
            Self::Secret(secret) => secret.fmt(f),
        }
    }
}

impl fmt::Display for NeededSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        if self.is_saved {
            return write!(f, "etcd-backup-sidecar export brings back the Secret {name}");
        }
        let why = match self.kind {
            None => "the key has no escrow",
            Some(SavedSecret::Root) => "no backup includes root's password",
            Some(_) => "no backup includes the JWT key",
        };
        write!(f, "{why}, so keep a copy of the Secret {name} outside Kubernetes")?;
        if self.source == SecretSource::Nowhere {
            f.write_str(" and name it in spec.auth.rootSecret")?;
        }
        Ok(())
    }
}
