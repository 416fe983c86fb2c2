//! The results of the sidecar's checks, as its status has them.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Every check that applies to one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Checks {
    /// The process knows nothing of failures before this time.
    pub started: Timestamp,
    pub all: Vec<Check>,
    /// Only a backup can show the end of the failure in the status. The next process checks any other at its start.
    #[serde(default)]
    pub needs_backup: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Check {
    /// Continues the words "cannot tell whether".
    pub claim: String,
    pub needs_etcd: bool,
    pub finding: Finding,
}

/// There is no default: a check that has not run is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Finding {
    /// The rest of the status has its evidence. The sidecar withdraws this result when it expires, so that the status
    /// stays the same at rest.
    Holds,
    Broken {
        reason: String,
        message: String,
    },
    /// Without an error, the check is running or waits for its turn.
    Unknown {
        since: Timestamp,
        error: Option<String>,
    },
}
