//! The types of `status.conditions`: those that are usual in Kubernetes, three that tools wait for, and our own.

/// True while the cluster serves clients and matches its spec. It stays True while a member is replaced, and is absent
/// while the cluster is hibernated.
pub const READY: &str = "Ready";

/// True while the operator changes the object to match its spec; absent otherwise.
pub const RECONCILING: &str = "Reconciling";

/// True while a person has to change something, or after ten minutes without progress; absent otherwise.
pub const STALLED: &str = "Stalled";

/// True while a majority of the voters is healthy, so clients can read and write.
pub const AVAILABLE: &str = "Available";

/// True while the operator changes the cluster: creating, scaling, replacing members.
pub const PROGRESSING: &str = "Progressing";

/// True while there is a problem, such as a member that is down, or no quorum.
pub const DEGRADED: &str = "Degraded";

/// True while `spec.paused` is set.
pub const PAUSED: &str = "Paused";

/// True if `spec.version` is not supported; the message says what to write.
pub const UNSUPPORTED_VERSION: &str = "UnsupportedVersion";

/// True if the spec contains a field that this release does not support; the message names it.
pub const UNSUPPORTED_FIELD: &str = "UnsupportedField";

/// True while the certificates of members and operator can be used. Only with `spec.TLS`.
pub const TLS_READY: &str = "TLSReady";

/// True while etcd's authentication is as `spec.auth` says, and the user there can be used.
pub const AUTH_READY: &str = "AuthReady";

/// True while the volumes of the members match the spec. Only with `spec.storage`.
pub const STORAGE_READY: &str = "StorageReady";

/// True while a recovery from the stores would work. Only with `spec.backup`.
pub const BACKUP_HEALTHY: &str = "BackupHealthy";
/// On a `Backup`: true if it was lost with its volume. Absent otherwise.
pub const LOST: &str = "Lost";

/// True while drills restore the data from each store in time. Only with `spec.backup.drill`.
pub const RESTORE_PROVEN: &str = "RestoreProven";

/// True while the live spec and the newest backup would bring the same cluster back after a loss. Only with a bucket,
/// `spec.restore.ifNoBackup` or `includeSecrets`. It affects no other condition.
pub const REBUILDABLE: &str = "Rebuildable";

/// True while the cluster is restored from a backup; the message says which one, and what is lost.
pub const RECOVERING: &str = "Recovering";

/// True while the data of a majority is gone and there is no backup that can be restored.
pub const UNRECOVERABLE: &str = "Unrecoverable";

/// True if a field of the spec has no effect; the message names it. Absent otherwise.
pub const IGNORED_FIELD: &str = "IgnoredField";

/// True if an earlier cluster of the same name has left later data than this one started with, until the user restores
/// or ignores it. Unknown until a new cluster has been compared with its stores. Absent otherwise.
pub const LATER_DATA: &str = "LaterData";

/// True while a majority of the members shares a node, or a zone if the spec spreads over zones, although another node
/// could take one of them. Absent otherwise.
pub const MEMBERS_TOGETHER: &str = "MembersTogether";

/// True while three members have failed and were replaced within a day. Absent otherwise.
pub const FREQUENT_REPLACEMENTS: &str = "FrequentReplacements";

/// True after an automatic recovery that is known to have lost writes, until the user acknowledges that. Absent otherwise.
pub const WRITES_LOST: &str = "WritesLost";

/// The conditions that a problem makes False. It makes any other True.
pub(crate) const GOOD_WHEN_TRUE: [&str; 8] = [
    READY,
    PROGRESSING,
    TLS_READY,
    AUTH_READY,
    STORAGE_READY,
    BACKUP_HEALTHY,
    RESTORE_PROVEN,
    REBUILDABLE,
];

/// Values of a condition's `status`.
pub mod status {
    /// The condition holds.
    pub const TRUE: &str = "True";
    /// The condition does not hold.
    pub const FALSE: &str = "False";
    /// It is not known whether the condition holds.
    pub const UNKNOWN: &str = "Unknown";
}
