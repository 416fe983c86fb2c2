//! Condition types and reasons of `status.conditions`.
//!
//! Some types are usual in Kubernetes, three are those that tools wait for, and the others are our own. Reasons are
//! stable: they are also reasons of Events and labels of metrics.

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
/// Is in the message of [`BACKUP_HEALTHY`] for a day after backups were lost, before the time of the loss.
pub const BACKUPS_DISAPPEARED: &str = "disappeared from the store shortly before ";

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

/// Values of a condition's `status`.
pub mod status {
    /// The condition holds.
    pub const TRUE: &str = "True";
    /// The condition does not hold.
    pub const FALSE: &str = "False";
    /// It is not known whether the condition holds.
    pub const UNKNOWN: &str = "Unknown";
}

/// Reasons given in conditions.
pub mod reason {
    /// The cluster matches its spec.
    pub const AS_SPECIFIED: &str = "AsSpecified";
    /// A majority of the voters is healthy.
    pub const QUORUM_HEALTHY: &str = "QuorumHealthy";
    /// No majority answers, but its data is not known to be gone.
    pub const NO_QUORUM: &str = "NoQuorum";
    /// The data of a majority is gone.
    pub const QUORUM_LOST: &str = "QuorumLost";
    /// A backup is being restored.
    pub const RESTORING: &str = "Restoring";
    /// A backup was restored.
    pub const RESTORED: &str = "Restored";
    /// A recovery has lost writes, and nobody has acknowledged that yet.
    pub const LOSS_UNACKNOWLEDGED: &str = "LossUnacknowledged";
    /// The store cannot be reached or fails during a restore.
    pub const RESTORE_STORE_FAILS: &str = "RestoreStoreFails";
    /// The disk of the restored member is full or fails.
    pub const RESTORE_DISK_FAILS: &str = "RestoreDiskFails";
    /// The backup is not compatible with the etcd version.
    pub const RESTORE_VERSION_UNFIT: &str = "RestoreVersionUnfit";
    /// A restore fails for another reason; the message says which.
    pub const RESTORE_FAILS: &str = "RestoreFails";
    /// A rebuild waits for a Secret that the spec names.
    pub const SECRET_MISSING: &str = "SecretMissing";
    /// A rebuild would bring the same cluster back.
    pub const SPEC_FITS_BACKUP: &str = "SpecFitsBackup";
    /// A rebuild would fail, or bring back a cluster that differs.
    pub const REBUILD_AT_RISK: &str = "RebuildAtRisk";
    /// There is no healthy backup to compare the spec with.
    pub const NO_HEALTHY_BACKUP: &str = "NoHealthyBackup";
    /// The quorum is back without a restore.
    pub const QUORUM_BACK: &str = "QuorumBack";
    /// There is no backup that can be restored.
    pub const NO_USABLE_BACKUP: &str = "NoUsableBackup";
    /// The first members are being started.
    pub const CREATING: &str = "Creating";
    /// The number of members is being changed.
    pub const SCALING: &str = "Scaling";
    /// The version or the image of the members is being changed.
    pub const UPGRADING: &str = "Upgrading";
    /// An upgrade cannot continue before a person does something.
    pub const UPGRADE_STOPPED: &str = "UpgradeStopped";
    /// A member is being replaced or restarted.
    pub const HEALING: &str = "Healing";
    /// The cluster waits for something that its message names.
    pub const WAITING: &str = "Waiting";
    /// Authentication in etcd is on, and the operator has no user.
    pub const AUTH_REQUIRED: &str = "AuthRequired";
    /// The database of etcd is full: etcd accepts only reads and deletions.
    pub const NO_SPACE: &str = "NoSpace";
    /// etcd has found different data on its members, and refuses writes. The members are not ready.
    pub const CORRUPT: &str = "Corrupt";
    /// A member is not healthy.
    pub const MEMBER_UNHEALTHY: &str = "MemberUnhealthy";
    /// A member is missing and will be replaced.
    pub const MEMBER_MISSING: &str = "MemberMissing";
    /// The operator neither replaces nor removes a member, and a person has to act.
    pub const MEMBER_KEPT: &str = "MemberKept";
    /// Three members have failed and were replaced within a day.
    pub const MEMBERS_KEEP_FAILING: &str = "MembersKeepFailing";
    /// The cluster has no Service for clients.
    pub const SERVICE_MISSING: &str = "ServiceMissing";
    /// Kubernetes refuses to create a pod or its volume: a quota, a limit range or a policy. `ReplicaSets` have the
    /// same reason.
    pub const FAILED_CREATE: &str = "FailedCreate";
    /// A majority of the members shares a node.
    pub const SAME_NODE: &str = "SameNode";
    /// A majority of the members shares a zone.
    pub const SAME_ZONE: &str = "SameZone";
    /// All members are healthy.
    pub const MEMBERS_HEALTHY: &str = "MembersHealthy";
    /// The spec says paused.
    pub const PAUSED: &str = "Paused";
    /// The spec says hibernated, and the members end or have ended.
    pub const HIBERNATED: &str = "Hibernated";
    /// The spec does not say paused.
    pub const NOT_PAUSED: &str = "NotPaused";
    /// An object with a name that the cluster needs exists and belongs to another owner.
    pub const NAME_CLASH: &str = "NameClash";
    /// The copy of a frozen etcd did not serve in time, and the freeze has ended.
    pub const FREEZE_TIMED_OUT: &str = "FreezeTimedOut";
    /// The version is older than the oldest supported one.
    pub const VERSION_TOO_OLD: &str = "VersionTooOld";
    /// The version is newer than the newest known one.
    pub const VERSION_TOO_NEW: &str = "VersionTooNew";
    /// An upgrade from the running version to this one is not possible, or not yet.
    pub const VERSION_CHANGE: &str = "VersionChange";
    /// The newest backup is recent enough and nothing fails.
    pub const BACKED_UP: &str = "BackedUp";
    /// No backup has been stored yet.
    pub const NO_BACKUP_YET: &str = "NoBackupYet";
    /// `spec.backup.suspend` is true, so no scheduled backups are taken.
    pub const SUSPENDED: &str = "Suspended";
    /// The newest backup is older than the policy allows.
    pub const BACKUP_TOO_OLD: &str = "BackupTooOld";
    /// The newest backup has disappeared from the store, and no other has replaced it yet.
    pub const BACKUPS_LOST: &str = "BackupsLost";
    /// A recovery would not bring back the current data, and no other reason explains why.
    pub const NOT_RECOVERABLE: &str = "NotRecoverable";
    /// etcd went back without a restore, so the store has writes that etcd lacks.
    pub const HISTORY_DIVERGED: &str = "HistoryDiverged";
    /// Changes do not come into the store in time.
    pub const LOG_BEHIND: &str = "LogBehind";
    /// Two writers of the change log have stored different changes.
    pub const LOG_CONFLICT: &str = "LogConflict";
    /// The backup sidecar does not answer.
    pub const SIDECAR_UNREACHABLE: &str = "SidecarUnreachable";
    /// The backup policy is invalid.
    pub const INVALID_POLICY: &str = "InvalidPolicy";
    /// Stored data needs an encryption key that is not there, or the Secret with the keys cannot be used.
    pub const KEY_MISSING: &str = "KeyMissing";
    /// The store holds a backup that was not written with the cluster's key.
    pub const NOT_AUTHENTIC: &str = "NotAuthentic";
    /// Backups are stored without a Secret that they should include.
    pub const SECRETS_NOT_SAVED: &str = "SecretsNotSaved";
    /// The copy has not been up to date for too long.
    pub const COPY_BEHIND: &str = "CopyBehind";
    /// The last drills have restored the data.
    pub const PROVEN: &str = "Proven";
    /// No drill has had a result yet.
    pub const NO_DRILL_YET: &str = "NoDrillYet";
    /// A drill could not restore the data, or found it to be wrong.
    pub const DRILL_FAILED: &str = "DrillFailed";
    /// A drill has restored the data, but in more time than `rto`.
    pub const TOO_SLOW: &str = "TooSlow";
    /// Two scheduled times have passed without a successful drill.
    pub const DRILL_OVERDUE: &str = "DrillOverdue";
    /// The certificates can be used.
    pub const CERTIFICATES_VALID: &str = "CertificatesValid";
    /// Members also serve clients without TLS.
    pub const PLAIN_CLIENTS_ALLOWED: &str = "PlainClientsAllowed";
    /// `plainClients: Allow` would open a secure cluster, and waits for an annotation.
    pub const APPROVAL_REQUIRED: &str = "ApprovalRequired";
    /// The certificates can be used, but one expires soon or its CA will be replaced: a person has to act.
    pub const CERTIFICATE_ENDING: &str = "CertificateEnding";
    /// A Secret with a certificate, or a key in it, is missing.
    pub const CERTIFICATE_MISSING: &str = "CertificateMissing";
    /// A certificate cannot be used: it is damaged, expired, or not for the needed names.
    pub const CERTIFICATE_UNUSABLE: &str = "CertificateUnusable";
    /// A Secret with a user or for clients is missing or incomplete, or Kubernetes refuses it.
    pub const SECRET_UNUSABLE: &str = "SecretUnusable";
    /// The operator has switched etcd's authentication on.
    pub const AUTH_ENABLED: &str = "AuthEnabled";
    /// The Secret with the etcd user was read.
    pub const SECRET_READ: &str = "SecretRead";
    /// The volumes match the spec.
    pub const VOLUMES_AS_SPECIFIED: &str = "VolumesAsSpecified";
    /// The `PersistentVolumeClaim` of a member has no volume yet, and its pod waits.
    pub const VOLUME_PENDING: &str = "VolumePending";
    /// Members are being replaced by members on the volumes of `spec.storage`.
    pub const VOLUMES_CHANGING: &str = "VolumesChanging";
    /// The `PersistentVolumeClaim` of a running member is being deleted: the data is lost when the pod ends.
    pub const VOLUME_GOING: &str = "VolumeGoing";
    /// A volume is being expanded.
    pub const VOLUME_GROWING: &str = "VolumeGrowing";
    /// Kubernetes refuses to expand a volume.
    pub const VOLUME_NOT_GROWN: &str = "VolumeNotGrown";
    /// A member is not started, because its volume holds data that is not its own.
    pub const FOREIGN_DATA: &str = "ForeignData";
    /// The spec contains a field that this release does not support.
    pub const NOT_IMPLEMENTED: &str = "NotImplemented";
    /// The Secret with the key for JSON Web Tokens is missing, or does not hold a usable key.
    pub const TOKEN_KEY_UNUSABLE: &str = "TokenKeyUnusable";
    /// A Service that the cluster does not own selects both its members and other pods.
    pub const SERVICE_CLASH: &str = "ServiceClash";
    /// The Service for clients is reachable from outside Kubernetes, and etcd asks for no credentials.
    pub const EXPOSED: &str = "Exposed";
    /// The Service for clients does not get `spec.service.type`, because etcd asks for no credentials.
    pub const NOT_EXPOSED: &str = "NotExposed";
    /// Another etcd accepts writes at `spec.adopt.endpoints`.
    pub const OLD_ETCD_SERVES: &str = "OldEtcdServes";
    /// etcd grants nothing to the user in the Secret for clients.
    pub const CLIENTS_REFUSED: &str = "ClientsRefused";
    /// Kubernetes keeps refusing a write to one of the cluster's objects.
    pub const KUBERNETES_REFUSED: &str = "KubernetesRefused";
    /// The data is only in a backup, and `spec.backup` no longer says where that is.
    pub const NO_BACKUP_POLICY: &str = "NoBackupPolicy";
    /// The data is only in a backup, and `spec.backup` names a store that lacks it.
    pub const LAST_BACKUP_MISSING: &str = "LastBackupMissing";
    /// A change of `spec.backup.encryption` waits, because it would make the backup with the data unreadable.
    pub const ENCRYPTION_WAITS: &str = "EncryptionWaits";
    /// The requested volumes cannot hold a member's data.
    pub const VOLUME_TOO_SMALL: &str = "VolumeTooSmall";
    /// `spec.restore` or `spec.adopt` has no effect, because the cluster already has data.
    pub const CLUSTER_HAS_DATA: &str = "ClusterHasData";
    /// `spec.backup` describes a store that its `storageType` does not select.
    pub const OTHER_STORAGE_TYPE: &str = "OtherStorageType";
    /// A store holds later data than the cluster started with.
    pub const LATER_BACKUPS: &str = "LaterBackups";
    /// Another cluster has stored data under the name of this running one.
    pub const OTHER_DATA: &str = "OtherData";
    /// The cluster's data has not been compared with its stores yet.
    pub const NOT_COMPARED: &str = "NotCompared";
}
