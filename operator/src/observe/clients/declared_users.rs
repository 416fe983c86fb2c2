//! What the operator remembers of having applied `spec.auth.users`. Reading a user adds an entry to etcd's log, so it
//! reads them only if something has changed.

use std::collections::BTreeMap;

use api::resources::spec::DeclaredUser;
use etcd::User;
use jiff::Timestamp;

use crate::certificates::logins::Logins;

/// What decides about the users in etcd.
#[derive(Clone, PartialEq, Eq)]
pub struct DesiredUsers {
    /// The ID of the etcd cluster. A restored cluster has another one, and the users of its backup.
    pub cluster_id: u64,
    pub declared: Vec<DeclaredUser>,
    /// The Cluster's requests for a rotation, and its answer about users that were made by hand.
    pub annotations: BTreeMap<String, String>,
    /// The user in `<cluster>-connection`, with `auth.enabled`.
    pub own: Option<User>,
}

#[derive(Default)]
pub struct AppliedUsers {
    /// What was last in force in etcd.
    pub desired: Option<DesiredUsers>,
    /// The logins that were in force then, as they were stored.
    pub logins: Logins,
    /// The declared names that belonged to users that were made by hand.
    pub clashes: Vec<String>,
    /// The revision of etcd's users at which nothing had to be changed.
    pub revision: Option<u64>,
    /// The passwords that etcd has, as far as nobody else has changed a user. Checking one takes 0.1 seconds of its CPU.
    pub accepted: Vec<User>,
    /// When the users' Secrets were last checked, and a hash of what they were made from.
    pub published: Option<(Timestamp, String)>,
    /// The hash for which the sidecar's files were last updated.
    pub announced: Option<String>,
    /// How many backups of a rotation have failed.
    pub failed_backups: u32,
}
