//! The contents of a snapshot, in numbers and names.

use std::collections::BTreeMap;

use crate::alarm::Alarm;

/// The contents of a snapshot without its keys and values.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Contents {
    /// The last revision; 1 where nothing was ever written.
    pub revision: u64,
    /// The revision of the last compaction that etcd began: older revisions cannot be read. 0 for none.
    pub compact_revision: u64,
    /// The index of the last raft entry that the snapshot includes.
    pub raft_applied_index: u64,
    /// The term of that entry; 0 if the file does not have it.
    pub raft_term: u64,
    /// The number of entries of each bucket.
    pub buckets: BTreeMap<String, u64>,
    /// The number of keys that are not deleted at the last revision. `None` if one pass cannot count them, for
    /// example while etcd compacts.
    pub live_keys: Option<u64>,
    /// The version that all members had agreed on (since etcd 3.5).
    pub cluster_version: Option<String>,
    /// The version of the storage format (since etcd 3.6).
    pub storage_version: Option<String>,
    /// The members in the snapshot, by ID.
    pub members: Vec<Member>,
    /// Whether etcd's authentication is on.
    pub auth_enabled: bool,
}

/// A member as the snapshot lists it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Member {
    /// The member's ID.
    pub id: u64,
    /// The member's name; empty before its first start.
    pub name: String,
    /// The URLs for other members.
    pub peer_urls: Vec<String>,
    /// The URLs for clients.
    pub client_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote.
    pub is_learner: bool,
}

/// What a snapshot has beyond its [`Contents`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Details {
    /// The alarms in the database.
    pub alarms: Vec<Alarm>,
    /// The revision of the users and roles, which etcd counts separately from that of the keys.
    pub auth_revision: Option<u64>,
}
