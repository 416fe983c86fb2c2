//! Where a Cluster's data came from, and what its user has chosen. The operator tells the sidecar, whose backups then
//! record their ancestry.

#![allow(missing_docs, reason = "a comment would repeat the name")]

use serde::{Deserialize, Serialize};

use super::survey::SurveyedBackup;

/// What the Cluster's status and annotations say now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Provenance {
    /// Only the first backup uses this, because a recovery replaces it in the status.
    pub start: Start,
    /// What that start says about the other clusters of the name.
    pub others: Others,
    /// The data of other clusters that was restored in place.
    pub restored_in_place: Vec<Data>,
    /// From the annotation `decline-data`.
    pub declined: Vec<Data>,
    /// Whether the annotation `ignore-later-data` names this cluster.
    pub ignores_later_data: bool,
    /// The ID of the cluster's first backup. Without it, a cluster with a new store would look like a new cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_backup: Option<String>,
}

/// The data of one cluster up to a revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Data {
    pub uid: String,
    pub revision: u64,
}

/// An entry of `GET /v1/other-data`: another cluster's data that keeps a rebuild from restoring this cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rival {
    #[serde(flatten)]
    pub data: Data,
    /// It stops `export`, but not `ifNoBackup`. Such entries are sent only for `?export=true`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_for_export: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<SurveyedBackup>,
}

/// How a cluster got its first data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Start {
    Empty,
    Restored {
        source: Data,
        /// The revision that the new cluster began with.
        first_revision: u64,
        /// The user has asked for this moment, and so gives up the source's later writes.
        is_rollback: bool,
    },
    /// It continues on the volumes of this cluster.
    TakenOver {
        uid: String,
    },
    /// It has the data of a running etcd, which was at this revision. 0 if that is unknown.
    Moved {
        revision: u64,
    },
    #[default]
    #[serde(other)]
    Unknown,
}

/// What becomes of the stored data that a new cluster has not started from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Others {
    /// The user has chosen against it, for this very Cluster.
    Declined,
    /// The choice is in the spec, which may stay in Git. So it does not decline clusters that began with the same data.
    DeclinedBySpec,
    #[default]
    #[serde(other)]
    Undecided,
}
