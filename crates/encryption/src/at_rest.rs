//! Decrypts the values that a Kubernetes API server has encrypted at rest:
//! <https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/>.
//!
//! Such a value begins with `k8s:enc:PROVIDER:v1:KEYNAME:`.

mod configuration;
mod key;
mod label;
mod provider;

use std::borrow::Cow;
use std::sync::Arc;

use crate::error::KeyError;
use key::Key;

pub use label::KeyLabel;

/// The keys of an API server's encryption configurations. The default has no configuration. Clones are cheap.
#[derive(Clone, Debug, Default)]
pub struct AtRest {
    /// `None` without a configuration.
    keys: Option<Arc<[Key]>>,
}

/// Why a value cannot be decrypted. The text contains neither a secret nor a part of the value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// No configuration was given.
    #[error("the value is encrypted at rest with the {0}; pass --encryption-config")]
    NoConfiguration(KeyLabel),
    /// Only a KMS plugin can decrypt the value.
    #[error("the value is encrypted at rest with the {0}, and KMS providers are not supported")]
    Kms(KeyLabel),
    /// No configuration has a key of this provider and name.
    #[error(
        "the value is encrypted at rest with the {0}, which the encryption configuration does not have"
    )]
    UnknownKey(KeyLabel),
    /// No key of this provider and name decrypts the value.
    #[error(
        "the {0} of the encryption configuration does not decrypt the value; the key is wrong, or the value is damaged"
    )]
    WrongKey(KeyLabel),
}

impl AtRest {
    /// The most bytes that a configuration may have.
    pub const MAX_FILE_SIZE: usize = configuration::MAX_FILE_SIZE;

    /// Adds the keys of an `EncryptionConfiguration` in YAML or JSON. `name` is what errors call it.
    pub fn add(&mut self, name: &str, bytes: &[u8]) -> Result<(), KeyError> {
        let added = configuration::keys(bytes)
            .map_err(|problem| KeyError::new(format!("{name} {problem}")))?;
        self.keys = Some(self.keys().iter().cloned().chain(added).collect());
        Ok(())
    }

    /// Whether no configuration was added.
    pub fn is_empty(&self) -> bool {
        self.keys.is_none()
    }

    /// The plain bytes of the value of this etcd key. A value that is not encrypted is returned as it is.
    pub fn decrypt<'a>(&self, key: &[u8], value: &'a [u8]) -> Result<Cow<'a, [u8]>, DecryptError> {
        let Some(label) = KeyLabel::of(value) else { return Ok(value.into()) };
        let mut tried = None;
        // A name may be reused for a new secret, or be the start of another name, so every match is tried.
        for candidate in self.keys() {
            let Some(sealed) = value.strip_prefix(candidate.prefix().as_bytes()) else { continue };
            if let Some(plain) = candidate.provider.open(&candidate.secret, key, sealed) {
                return Ok(plain.into());
            }
            tried = Some(candidate.label());
        }
        Err(match tried {
            Some(tried) => DecryptError::WrongKey(tried),
            None if label.provider == "kms" => DecryptError::Kms(label),
            None if self.is_empty() => DecryptError::NoConfiguration(label),
            None => DecryptError::UnknownKey(label),
        })
    }

    fn keys(&self) -> &[Key] {
        self.keys.as_deref().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
