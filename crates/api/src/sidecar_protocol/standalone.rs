//! The status of `etcd-backup-sidecar serve --standalone`, which protects an etcd without the operator.
//!
//! It is JSON. Fields are only added, never removed.

use serde::{Deserialize, Serialize};

use super::error::ApiError;
use super::status::SidecarStatus;

/// The default port for probes, metrics and the status. On the host's network, 8080 is often taken.
pub const PORT: u16 = 19998;

/// The route of the [`StandaloneStatus`]. Only clients with a loopback address get an answer.
pub const STATUS_PATH: &str = "/status";

/// The reason of the problem that the etcd at the endpoints does not succeed the one that was backed up before it.
pub const UNRELATED_ETCD: &str = "UnrelatedEtcd";

/// The answer to `GET` [`STATUS_PATH`]. It contains no secrets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StandaloneStatus {
    /// Whether etcd, the stores and the keys have worked since the process started.
    pub ready: bool,
    /// The name of the cluster in the store.
    pub name: String,
    /// The UID of the archive that is written. Absent until etcd and the store have answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// The URL of the first store.
    pub store: String,
    /// The URL of the copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy: Option<String>,
    /// Whether new backups are encrypted.
    pub encrypted: bool,
    /// The names of the files that are attached to the newest backup.
    pub attachments: Vec<String>,
    /// The last answer of etcd. Absent if there never was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd: Option<EtcdSummary>,
    /// The backups, the change log, the keys and the copy of the archive that is written.
    pub sidecar: SidecarStatus,
    /// Everything that needs attention, including the failures in `sidecar`.
    pub problems: Vec<ApiError>,
    /// What a recovery would lack until the next backup, such as a changed attachment, and the checks that have no result
    /// yet. Each becomes a problem if it lasts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<String>,
}

/// The protected etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EtcdSummary {
    /// The version of one member.
    pub version: String,
    /// The ID that etcd has for the cluster, in hexadecimal.
    pub cluster_id: String,
    /// Its revision.
    pub revision: i64,
    /// How many members have answered.
    pub members: u32,
}
