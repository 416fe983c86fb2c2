//! A backup in which most keys have vanished.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use serde::{Deserialize, Serialize};

/// The last drop that the sidecar has noticed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct KeyDropReport {
    /// The backup that lacks the keys.
    pub later: CountedBackup,
    /// The one before it.
    pub earlier: CountedBackup,
    /// Whether the policy holds `earlier`.
    pub is_held: bool,
}

/// A backup with its number of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CountedBackup {
    pub id: String,
    pub cluster_uid: String,
    pub revision: u64,
    pub keys: u64,
}
