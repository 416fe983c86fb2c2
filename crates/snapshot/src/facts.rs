//! The entries of etcd's small buckets that describe the cluster and the database.
//!
//! Sources: etcd's `server/storage/schema/{bucket,cindex,membership,auth,version}.go`. Numbers are
//! big-endian, versions plain text, members JSON.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::{
    alarm::alarm,
    contents::{Contents, Details, Member},
    error::{Error, Result},
    revision::Revision,
};

/// The buckets whose entries are needed. For other buckets, only the number of entries is needed.
pub(crate) const WANTED: [&str; 5] = ["alarm", "auth", "cluster", "members", "meta"];
/// The keys that are needed, except in `alarm` and `members`, whose keys contain IDs.
pub(crate) const NAMES: [&str; 8] = [
    "authEnabled",
    "authRevision",
    "clusterVersion",
    "consistent_index",
    "finishedCompactRev",
    "scheduledCompactRev",
    "storageVersion",
    "term",
];

#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) scheduled: u64,
    pub(crate) finished: u64,
    pub(crate) details: Details,
    members: BTreeMap<u64, Member>,
    contents: Contents,
}

impl Facts {
    pub(crate) fn take(&mut self, bucket: &'static str, key: &[u8], value: &[u8]) -> Result<()> {
        self.read(bucket, key, value).ok_or_else(|| Error::Entry {
            bucket,
            key: String::from_utf8_lossy(key).chars().take(64).collect(),
        })
    }

    fn read(&mut self, bucket: &str, key: &[u8], value: &[u8]) -> Option<()> {
        match (bucket, key) {
            ("meta", b"consistent_index") => self.contents.raft_applied_index = number(value)?,
            ("meta", b"term") => self.contents.raft_term = number(value)?,
            ("meta", b"scheduledCompactRev") => self.scheduled = Revision::of(value)?.0.main,
            ("meta", b"finishedCompactRev") => self.finished = Revision::of(value)?.0.main,
            ("meta", b"storageVersion") => self.contents.storage_version = Some(text(value)?),
            ("cluster", b"clusterVersion") => self.contents.cluster_version = Some(text(value)?),
            ("auth", b"authEnabled") => self.contents.auth_enabled = value == [1],
            ("auth", b"authRevision") => self.details.auth_revision = number(value),
            ("alarm", key) => self.details.alarms.extend(alarm(key)),
            ("members", key) => {
                let member = member(key, value)?;
                self.members.insert(member.id, member);
            }
            _ => {}
        }
        Some(())
    }

    pub(crate) fn raft_term(&self) -> u64 {
        self.contents.raft_term
    }

    pub(crate) fn into_members(self) -> Vec<Member> {
        self.members.into_values().collect()
    }

    pub(crate) fn count(&mut self, bucket: &str, entries: u64) {
        match self.contents.buckets.get_mut(bucket) {
            Some(count) => *count += entries,
            None => drop(self.contents.buckets.insert(bucket.to_owned(), entries)),
        }
    }

    /// Returns the contents. `last` is the last revision in the bucket `key`.
    pub(crate) fn contents(self, last: u64, live_keys: Option<u64>) -> Result<Contents> {
        for bucket in ["key", "meta"] {
            if !self.contents.buckets.contains_key(bucket) {
                return Err(Error::NoBucket(bucket));
            }
        }
        let compact_revision = self.scheduled.max(self.finished);
        Ok(Contents {
            // etcd does the same at its start. If the last revisions were deletions, a compaction has removed
            // them. An empty database has revision 1.
            revision: last.max(compact_revision).max(1),
            compact_revision,
            live_keys,
            members: self.members.into_values().collect(),
            ..self.contents
        })
    }
}

fn number(value: &[u8]) -> Option<u64> {
    value.try_into().ok().map(u64::from_be_bytes)
}

fn text(value: &[u8]) -> Option<String> {
    String::from_utf8(value.to_vec()).ok()
}

#[derive(Deserialize)]
struct MemberEntry {
    id: u64,
    #[serde(default, rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(default)]
    name: String,
    #[serde(default, rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
    #[serde(default, rename = "isLearner")]
    is_learner: bool,
}

fn member(key: &[u8], value: &[u8]) -> Option<Member> {
    let id = u64::from_str_radix(std::str::from_utf8(key).ok()?, 16).ok()?;
    let entry: MemberEntry = serde_json::from_slice(value).ok()?;
    (entry.id == id).then(|| Member {
        id,
        name: entry.name,
        peer_urls: entry.peer_urls.unwrap_or_default(),
        client_urls: entry.client_urls.unwrap_or_default(),
        is_learner: entry.is_learner,
    })
}
