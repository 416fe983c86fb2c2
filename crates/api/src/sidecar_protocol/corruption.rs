//! Members whose data differs from the others', and the backups that were taken from them.

use serde::{Deserialize, Serialize};

/// A member of etcd. `GET /v1/live/members` lists the voters that answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedMember {
    /// Its ID in hexadecimal, as etcdctl prints it.
    pub id: String,
    /// Its name, for messages.
    pub name: String,
}

impl NamedMember {
    /// The member with this ID and name.
    pub fn new(id: u64, name: &str) -> Self {
        Self { id: format!("{id:x}"), name: name.to_owned() }
    }

    /// Whether it has this ID.
    pub fn has_id(&self, id: u64) -> bool {
        u64::from_str_radix(&self.id, 16) == Ok(id)
    }
}

/// A backup that was taken from a corrupt member. `GET /v1/suspects` lists them, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SuspectBackup {
    /// The backup's ID.
    pub id: String,
    /// The ID of the member, in hexadecimal.
    pub member: String,
    /// Whether it has passed a drill.
    pub is_proven: bool,
    /// Whether a recovery skips it, because an earlier backup and the change log have the same writes.
    pub is_skipped: bool,
}
