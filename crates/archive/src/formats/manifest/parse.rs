//! Reads a manifest from its stored bytes.

use serde_json::Value;

use super::{
    ENCRYPTED_FORMAT, Manifest, check_format,
    extensions::{ENCRYPTION, Extensions},
};
use crate::error::{Error, Result};

impl Manifest {
    /// Reads a manifest. `what` is the backup's name in errors. Logs a warning for each field that it ignores as invalid.
    pub fn from_bytes(what: &str, bytes: &[u8]) -> Result<Self> {
        let value: Value = serde_json::from_slice(bytes).map_err(|error| {
            Error::damaged(what, format!("its manifest is not valid JSON: {error}"))
        })?;
        let is_encrypted = value.get("format") == Some(&ENCRYPTED_FORMAT.into())
            && value.get(ENCRYPTION).is_some();
        if !is_encrypted {
            check_format(what, &value)?;
        }
        let manifest: Self = serde_json::from_value(value).map_err(|error| {
            Error::damaged(what, format!("its manifest is incomplete: {error}"))
        })?;
        let extensions = Extensions::of(&manifest);
        if is_encrypted && !extensions.is_encrypted() {
            return Err(Error::damaged(what, "its manifest does not name its key"));
        }
        for warning in extensions.warnings(what) {
            tracing::warn!(target: "archive::manifest", "{warning}");
        }
        Ok(manifest)
    }
}
