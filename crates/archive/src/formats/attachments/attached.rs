//! A manifest's record of the attached files.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::digest::Digest;

/// What a manifest records about the attachments of its backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attached {
    /// The SHA-256 of `files.age`.
    pub sha256: Digest,
    /// The fingerprint of each file, by name.
    pub files: BTreeMap<String, Digest>,
    /// Why a file was left out, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub missing: BTreeMap<String, String>,
}

impl Attached {
    /// The names of the stored files, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// Which files were left out, and why.
    pub fn problem(&self) -> Option<String> {
        problem(&self.missing)
    }
}

pub(super) fn problem(missing: &BTreeMap<String, String>) -> Option<String> {
    let each = missing.iter().map(|(name, why)| format!("cannot attach {name}: {why}"));
    each.reduce(|all, next| format!("{all}; {next}"))
}
