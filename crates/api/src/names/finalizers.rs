//! The finalizers of the operator.
//!
//! Each has a timeout, so none blocks a deletion for ever.

/// On a `Cluster` with a backup policy: the final backup is taken first, or its archive removed.
pub const FINAL_BACKUP: &str = "etcd.coreos.com/final-backup";

/// On a `Cluster` that takes over a running etcd: the new members leave that etcd first. Otherwise their deletion would
/// cost that etcd its quorum.
pub const ADOPTION: &str = "etcd.coreos.com/adoption";

/// On a `Cluster` with `storage.whenDeleted: Delete`: the members' volumes are deleted first.
pub const VOLUMES: &str = "etcd.coreos.com/volumes";

/// The finalizers on a `Cluster`.
pub const OF_CLUSTERS: [&str; 3] = [ADOPTION, FINAL_BACKUP, VOLUMES];

/// On a `Backup` with deletionPolicy Delete: the stored backup is removed first.
pub const STORED_BACKUP: &str = "etcd.coreos.com/stored-backup";
