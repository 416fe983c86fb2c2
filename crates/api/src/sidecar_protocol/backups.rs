//! The stored backups, and the store that holds them.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// One backup, in the answers to `GET /v1/backups` and `GET /v1/backups/ID`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredBackup {
    /// Its name in the archive.
    pub id: String,
    /// UID of the cluster that it is of.
    pub cluster_uid: String,
    /// Why it was taken.
    pub reason: String,
    /// etcd's own ID of the cluster, in hexadecimal: revisions are compared only within one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_cluster_id: Option<String>,
    /// ID of the order that asked for it, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// etcd version of the member that it was taken from.
    pub etcd_version: String,
    /// The last revision in it.
    pub revision: i64,
    /// The last entry of etcd's log in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_applied_index: Option<u64>,
    /// The revision up to which history was compacted.
    pub compact_revision: i64,
    /// Whether etcd's authentication is on in it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auth_enabled: bool,
    /// Bytes of the database.
    pub raw_size: u64,
    /// Bytes that are stored.
    pub stored_size: u64,
    /// SHA-256 of the manifest, hexadecimal.
    pub manifest_digest: String,
    /// When it was begun.
    pub start_time: Timestamp,
    /// When it was complete.
    pub finish_time: Timestamp,
    /// Where it is: the store's URL with its path.
    pub location: String,
    /// When it was last read back without a fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<Timestamp>,
    /// Why it cannot be used, when its manifest is damaged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damaged: Option<String>,
    /// The backup may be intact, but needs a later release or other keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unread: bool,
    /// Retention never deletes it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_kept: bool,
}

/// The answer to `GET /v1/backups`, newest first; `?all=true` adds those of earlier clusters of this
/// name, `?limit=N` asks for so many of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupList {
    /// The store that was asked, as [`store_identity`] gives it.
    pub store: String,
    /// The backups.
    pub backups: Vec<StoredBackup>,
    /// If there are more: `?page=` with this value gives the next page of the same list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Identifies the store of a URL: the URL without its options, except the endpoint.
pub fn store_identity(url: &str) -> String {
    let (root, options) = url.split_once('?').unwrap_or((url, ""));
    let root = root.trim_end_matches('/');
    match options.split('&').find(|option| option.starts_with("endpoint=")) {
        Some(endpoint) => format!("{root}?{endpoint}"),
        None => root.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_makes_another_store_and_other_options_do_not() {
        let plain = store_identity("s3://backups/etcd/?region=eu&lock=governance");
        assert_eq!(plain, "s3://backups/etcd");
        let weed =
            store_identity("s3://backups/etcd?region=eu&endpoint=http%3A%2F%2Fweed&sse=AES256");
        assert_eq!(weed, "s3://backups/etcd?endpoint=http%3A%2F%2Fweed");
        assert_eq!(store_identity("file:///var/lib/x"), "file:///var/lib/x");
    }
}
