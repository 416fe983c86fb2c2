//! The manifest, which describes a backup.
//!
//! It is written last and only if absent: with it the backup is committed. Unknown fields are kept when it is
//! written again; an unknown `format` is an error. A restore may name the SHA-256 of the manifest to get exactly
//! this backup.

use std::collections::BTreeMap;

use bytes::Bytes;
use encryption::{KeyId, Keys};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    attachments::Attached,
    layout::{ArchivePath, BackupId},
    lineage::Lineage,
    log::Place,
};
use crate::{
    base::digest::Digest,
    error::{Error, Result},
};

pub(crate) mod ancestry;
mod bloom_filter;
mod field;
pub(crate) mod fingerprints;
pub(crate) mod follows;
mod parse;

pub use super::cluster::{Cluster, EtcdId};
pub use ancestry::{Ancestry, Revisions};
pub use field::Field;
pub use fingerprints::{Fingerprints, LiveKey};
pub use follows::{Follows, Seen};

/// The format of unencrypted backups.
pub const FORMAT: u64 = 1;
/// The format of encrypted backups. It has its own number, because a reader that knows no encryption would take the
/// encoding for damage, and restore an older backup.
pub const ENCRYPTED_FORMAT: u64 = 2;
/// Plain gzip, possibly of several members in a row.
pub const GZIP: &str = "gzip";
/// The encoding that follows gzip in an encrypted backup.
pub const AGE: &str = "age";

/// Everything known about one backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// [`FORMAT`] or [`ENCRYPTED_FORMAT`].
    pub format: u64,
    /// The ID of the backup.
    pub id: BackupId,
    /// The cluster that was backed up.
    pub cluster: Cluster,
    /// The etcd server that sent the snapshot.
    pub source: Source,
    /// The last revision in the backup.
    pub revision: u64,
    /// The oldest revision that can still be read from it.
    pub compact_revision: u64,
    /// The index of the last Raft entry that the snapshot contains.
    pub raft_applied_index: u64,
    /// When the snapshot was begun.
    pub started: Timestamp,
    /// When the last byte was stored.
    pub finished: Timestamp,
    /// The snapshot as etcd sent it.
    pub raw: Raw,
    /// The object with the compressed snapshot.
    pub stored: Stored,
    /// The content of the snapshot.
    pub counts: Counts,
    /// The members at the time, as the snapshot lists them.
    pub members: Vec<Member>,
    /// Why the backup was taken.
    pub reason: Reason,
    /// The ID of the backup request. A repeated request finds its backup by this ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The hash of all keys at the last revision (`HashKV` of etcd). Only present if it is needed to recognize the
    /// cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys_hash: Option<u32>,
    /// Whether etcd's authentication is on, so that a restored cluster asks for passwords.
    pub auth_enabled: bool,
    /// The end of the object lock, if the store locks the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locked_until: Option<Timestamp>,
    /// How far the change log was stored at the time, up to the last revision of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<Place>,
    /// The Cluster's spec at the time, without secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spec: Option<Value>,
    /// What the Cluster began from. Absent unless the sidecar of a Cluster wrote the backup, and in older backups.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub ancestry: Field<Ancestry>,
    /// The small files that are stored with the backup. Absent if none was to be attached.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub attachments: Field<Attached>,
    /// The revision of the users and roles. Absent without authentication, for an import, and in older backups.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub auth_revision: Field<u64>,
    /// True if `serve --standalone` took the backup. Absent in older backups.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub by_service: Field<bool>,
    /// The keys. Absent if the backup is not encrypted.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub encryption: Field<Encryption>,
    /// The snapshot file that the backup was made from. Absent if it was taken from a running etcd.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub file: Field<ImportedFile>,
    /// Hashes of some keys. Absent for a Cluster, an import, an etcd that refused the reads, and in older backups.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub fingerprints: Field<Fingerprints>,
    /// What was already stored under the cluster's name. Absent if the writer could not list the store, and in older
    /// backups.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub follows: Field<Follows>,
    /// The history that the backup belongs to. Absent for an import, and in older backups.
    #[serde(default, skip_serializing_if = "Field::is_absent")]
    pub lineage: Field<Lineage>,
    /// Fields of later versions, and the signature `mac`.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// The keys of an encrypted backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encryption {
    /// The key to which the data is encrypted, and which has signed the manifest.
    pub key: KeyId,
    /// Present if the backup has the object `key.age`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub escrow: Option<Escrowed>,
}

/// The object `key.age`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escrowed {
    /// The hashes of the recipients that can decrypt it.
    pub recipients: Vec<String>,
    /// Its SHA-256.
    pub sha256: Digest,
}

impl Encryption {
    /// Whether a new backup with these keys would be protected in the same way. `None` is an unencrypted backup.
    pub fn is_current(of_backup: Option<&Self>, keys: &Keys) -> bool {
        let escrowed = of_backup.and_then(|it| it.escrow.as_ref());
        let recipients = escrowed.iter().flat_map(|it| it.recipients.iter().cloned());
        of_backup.map(|it| it.key) == keys.current()
            && recipients.eq(keys.escrow().iter().map(encryption::Escrow::hash))
    }
}

/// The snapshot file that a backup was made from. The time of its data is unknown, and its etcd cluster ID is 0.
///
/// Default values are not written, because a restored data directory records the digest of its file's manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImportedFile {
    /// The file's name, without its folder.
    pub name: String,
    /// The database's name within the file, if that is a tar or zip archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<String>,
    /// Whether the file ended with the SHA-256 that etcd appends to a snapshot.
    pub has_checksum: bool,
    /// Whether the file has a CORRUPT alarm that may be for the member that it came from.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_corrupt_alarm: bool,
    /// What the import has found damaged or has left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl ImportedFile {
    /// A description with these values.
    pub fn new(name: &str, has_checksum: bool) -> Self {
        Self {
            name: name.to_owned(),
            entry: None,
            has_checksum,
            has_corrupt_alarm: false,
            warnings: Vec::new(),
        }
    }

    /// Follows the file's name in messages. Empty unless the file is an archive.
    pub fn entry_note(&self) -> String {
        self.entry.as_ref().map_or_default(|entry| format!(" (entry {entry:?})"))
    }

    /// What users must know before they rely on the data.
    pub fn caveat(&self) -> Option<String> {
        let name = &self.name;
        let alarm = self.has_corrupt_alarm.then(|| {
            format!(
                "{name:?} has a CORRUPT alarm: the members of its etcd had different data, and this copy may be the \
                 wrong one"
            )
        });
        let checksum = (!self.has_checksum).then(|| {
            format!(
                "{name:?} has no checksum, like any copy of member/snap/db: damage inside a value cannot be detected, \
                 nor can later changes in a WAL that did not come with it"
            )
        });
        let all = alarm.into_iter().chain(checksum).chain(self.warnings.iter().cloned());
        all.reduce(|all, next| format!("{all}; {next}"))
    }
}

/// The member that sent the snapshot, with the versions of the member and of its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// The member's name.
    pub member: String,
    /// Its ID.
    pub member_id: EtcdId,
    /// The member's etcd version.
    pub etcd_version: String,
    /// The cluster version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_version: Option<String>,
    /// The version of the data's schema; etcd 3.5 has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_version: Option<String>,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// The bytes that `etcdctl snapshot save` would have written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Raw {
    /// The size in bytes.
    pub size: u64,
    /// Their SHA-256.
    pub sha256: Digest,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// The object with the compressed snapshot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stored {
    /// Its name beside the manifest.
    pub object: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its SHA-256.
    pub sha256: Digest,
    /// The encodings of the raw bytes, in the order in which they were applied.
    pub encodings: Vec<String>,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// The number of entries in the snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    /// Entries of each bucket.
    pub buckets: BTreeMap<String, u64>,
    /// Keys that exist at the last revision, if they were counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live_keys: Option<u64>,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// A member as the snapshot lists it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its ID.
    pub id: EtcdId,
    /// Its name; empty before its first start.
    pub name: String,
    /// The URLs for other members.
    pub peer_urls: Vec<String>,
    /// The URLs for clients.
    #[serde(default)]
    pub client_urls: Vec<String>,
    /// Whether it was a learner.
    #[serde(default)]
    pub is_learner: bool,
    /// Fields of later versions.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// Why a backup was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// By schedule.
    Scheduled,
    /// On request.
    OnDemand,
    /// Before a recovery, which deletes the surviving members.
    BeforeRecovery,
    /// Before an upgrade of the cluster.
    BeforeUpgrade,
    /// Before all members end for a hibernation of the cluster.
    BeforeHibernation,
    /// Before a restore in place replaces the data.
    BeforeRestore,
    /// Before the deletion of the cluster.
    Final,
    /// A reason of a later version.
    #[serde(other)]
    Other,
}

impl Manifest {
    /// The archive according to the manifest.
    pub fn archive(&self) -> Result<ArchivePath> {
        ArchivePath::new(&self.cluster.namespace, &self.cluster.name, &self.cluster.uid)
    }

    /// Whether the backup is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.encryption.valid().is_some()
    }

    /// Whether the data is from a snapshot file, and not from a running etcd.
    pub fn is_from_file(&self) -> bool {
        self.file.valid().is_some()
    }

    /// The manifest's bytes, ending in a line feed.
    pub fn to_bytes(&self) -> Result<Bytes> {
        let mut bytes = serde_json::to_vec_pretty(self)
            .map_err(|error| Error::BadInput(format!("the manifest of {}: {error}", self.id)))?;
        bytes.push(b'\n');
        Ok(bytes.into())
    }
}

/// Fails for an unknown format.
pub(crate) fn check_format(what: &str, value: &Value) -> Result<()> {
    match value.get("format").and_then(Value::as_u64) {
        Some(FORMAT) => Ok(()),
        Some(format) => Err(Error::UnknownFormat { what: what.to_owned(), format }),
        None => Err(Error::damaged(what, "its manifest has no format field")),
    }
}

#[cfg(test)]
mod tests;
