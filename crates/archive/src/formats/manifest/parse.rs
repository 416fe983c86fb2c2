//! Reads a manifest from its stored bytes.

use serde_json::Value;

use super::{ENCRYPTED_FORMAT, Manifest, check_format};
use crate::error::{Error, Result};

impl Manifest {
    /// Reads a manifest. `what` is the backup's name in errors. Logs a warning for each field that it ignores as invalid.
    pub fn from_bytes(what: &str, bytes: &[u8]) -> Result<Self> {
        let value: Value = serde_json::from_slice(bytes).map_err(|error| {
            Error::damaged(what, format!("its manifest is not valid JSON: {error}"))
        })?;
        let is_encrypted = value.get("format") == Some(&ENCRYPTED_FORMAT.into())
            && value.get("encryption").is_some();
        if !is_encrypted {
            check_format(what, &value)?;
        }
        let mut manifest: Self = serde_json::from_value(value).map_err(|error| {
            Error::damaged(what, format!("its manifest is incomplete: {error}"))
        })?;
        if !is_encrypted {
            manifest.encryption.reject(&format!("format {} is not encrypted", manifest.format));
        } else if !manifest.is_encrypted() {
            return Err(Error::damaged(what, "its manifest does not name its key"));
        }
        for warning in manifest.warnings(what) {
            tracing::warn!(target: "archive::formats::manifest", "{warning}");
        }
        Ok(manifest)
    }

    /// A warning for each invalid field. `what` is the backup's name.
    pub fn warnings(&self, what: &str) -> Vec<String> {
        let problems = [
            ("ancestry", self.ancestry.problem()),
            ("attachments", self.attachments.problem()),
            ("authRevision", self.auth_revision.problem()),
            ("byService", self.by_service.problem()),
            ("encryption", self.encryption.problem()),
            ("file", self.file.problem()),
            ("fingerprints", self.fingerprints.problem()),
            ("follows", self.follows.problem()),
            ("lineage", self.lineage.problem()),
        ];
        let warning = |(name, problem): (&str, Option<&str>)| {
            Some(format!(
                "ignoring the invalid field {name} in the manifest of {what}: {}; if a newer version wrote the backup, \
                 use that version",
                problem?
            ))
        };
        problems.into_iter().filter_map(warning).collect()
    }
}
