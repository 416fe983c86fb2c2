//! What `etcd-backup-sidecar users` prints for `kubectl etcd restore`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The users and roles of an etcd or a backup, without passwords.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UsersAndRoles {
    /// Whether authentication is on.
    pub auth_enabled: bool,
    /// The roles of each user.
    pub users: BTreeMap<String, BTreeSet<String>>,
    /// The permissions of each role, in words.
    pub roles: BTreeMap<String, BTreeSet<String>>,
}
