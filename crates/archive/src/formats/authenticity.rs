//! Checks that a manifest was signed with a key of its archive.

use encryption::Keys;

use super::{manifest::Manifest, signature::is_signed};
use crate::error::{Error, Result};

/// Fails unless one of the keys has signed the manifest, whose stored form is `bytes`. Without keys every manifest
/// passes, so that backups can be listed, pruned and copied; the data of an encrypted one cannot be read then.
pub fn check_manifest(keys: &Keys, what: &str, manifest: &Manifest, bytes: &[u8]) -> Result<()> {
    if keys.is_empty() {
        return Ok(());
    }
    let id = manifest.encryption.valid().ok_or_else(|| Error::not_encrypted(what))?.key;
    if !keys.contains(id) {
        return Err(Error::key_missing(what, id));
    }
    let path = manifest.archive().and_then(|archive| archive.manifest(manifest.id));
    if path.is_ok_and(|path| is_signed(keys, id, &path, bytes)) {
        return Ok(());
    }
    Err(Error::not_authentic(what))
}
