//! One row for each reason: its condition, rank, need and Event, then its meaning and its remedy in the manual.
//!
//! `cargo xtask manifests` writes each section into `docs/reasons.md`. Users' scripts depend on the names, so a name that
//! several conditions use has a variant for each, with the name after `=`.

use super::row::Event::{As, IfStalled, Own, Quiet};
use super::row::{Need, Rank, Row, reasons};
use crate::names::condition::{
    AUTH_READY, BACKUP_HEALTHY, DEGRADED, FREQUENT_REPLACEMENTS, IGNORED_FIELD, LATER_DATA,
    MEMBERS_TOGETHER, PAUSED, PROGRESSING, READY, REBUILDABLE, RESTORE_PROVEN, STORAGE_READY,
    TLS_READY, UNRECOVERABLE, UNSUPPORTED_FIELD, UNSUPPORTED_VERSION, WRITES_LOST,
};

/// For a problem that has no condition of its own.
const NONE: &str = "";

reasons! {
    "Members and clients" {
      MemberUnhealthy, MemberMissing => [DEGRADED, Members, Time, Quiet]
        "A member is down.",
        "Wait for its replacement. If none comes, see [A member is down](runbook.md#a-member-is-down).";
      Creating, Scaling, Upgrading, Healing, Restoring => [NONE, Progress, Work, IfStalled]
        "The operator is changing the members.",
        "Wait. If that needs attention, a pod cannot start: run `kubectl describe pod POD`.";
      SameNode, SameZone => [MEMBERS_TOGETHER, Notice, Attention, Quiet]
        "A majority of the members shares a node or a zone, although another node could take a member.",
        "Wait for the move. If it fails, see [EtcdMembersTogether](runbook.md#etcdmemberstogether).";
      MemberKept => [NONE, Members, User, IfStalled]
        "A member's labels were changed, its data is disputed, it was added by hand, its successor needs its volume, \
         or it answers although its pod is not ready.",
        "Follow the table in [A member is down](runbook.md#a-member-is-down). For a pod that is not ready, see its \
         probes in `kubectl describe pod`.";
      MembersKeepFailing => [FREQUENT_REPLACEMENTS, Notice, Attention, Quiet]
        "Three members have failed and were replaced within a day.",
        "Follow [EtcdMembersKeepFailing](runbook.md#etcdmemberskeepfailing).";
      NoQuorum, QuorumLost => [DEGRADED, Outage, Arrival, Quiet]
        "A majority is unreachable, or its data is gone.", "Follow [Quorum is lost](runbook.md#quorum-is-lost).";
      NoSpace => [DEGRADED, Outage, Work, Own]
        "etcd refuses writes.", "Follow [The database is full](runbook.md#the-database-is-full).";
      Corrupt => [DEGRADED, Outage, User, Own]
        "etcd has found that its members differ.",
        "Follow [Members have different data](rare.md#members-have-different-data).";
      FailedCreate, KubernetesRefused => [DEGRADED, Members, Arrival, Own]
        "Kubernetes refuses a call, and the message quotes its answer.",
        "Run `kubectl describe resourcequota,limitrange`. Raise the quota, or correct the policy, role or spec that \
         the answer names.";
      NameClash => [DEGRADED, Members, User, Own]
        "Another object has a name that the cluster needs, or the StatefulSet that the cluster replaces has pods or \
         PVCs.",
        "Choose [another name](network.md#cluster-names), or [move the StatefulSet's data](helm.md#with-argo-cd). To \
         start without that data, run `kubectl etcd resolve kv start-empty`.";
      ServiceMissing => [READY, Outage, Arrival, IfStalled]
        "The Service `kv-client` does not exist, or is not the cluster's.",
        "Correct the policy or quota that the message names, delete the other Service, or unpause the cluster.";
      ServiceClash => [DEGRADED, Clients, Attention, Own]
        "A Service selects both members and other pods, so writes may reach the wrong etcd.",
        "Add a label to [its selector](network.md#services-of-another-etcd) that only the intended pods have.";
      Exposed => [DEGRADED, Data, Attention, Quiet]
        "The Service is reachable from outside Kubernetes, and etcd asks for no credentials.",
        "[Turn on TLS](tls.md#turn-tls-on) or [passwords](tls.md#etcds-users). To accept it, set `TLS: {enabled: \
         false}`.";
      NotExposed => [IGNORED_FIELD, Members, User, Quiet]
        "The Service stays `ClusterIP`, because etcd asks for no credentials.", "The same as for `Exposed`.";
      OldEtcdServes => [DEGRADED, Clients, Attention, Own]
        "After a migration, another etcd accepts writes at the old endpoints.",
        "Point its clients to this cluster, save the keys that they wrote there, and stop that etcd.";
      SourceFrozen => [NONE, Outage, Time, Quiet]
        "The old etcd refuses writes while it is copied.", "Wait. To cancel the copy, delete the new Cluster.";
      FreezeTimedOut => [DEGRADED, Members, User, Quiet]
        "A migration did not finish within `adopt.freezeTimeout`. The old etcd normally accepts writes again.",
        "If the message says so, run `etcdctl alarm disarm` on the old etcd. [Delete the new \
         Cluster](operations.md#delete-a-protected-cluster), and rehearse with `freeze: false` to see what it waits \
         for.";
    }
    "The spec" {
      Waiting => [DEGRADED, Members, User, Quiet]
        "The operator cannot continue with the spec as it is, or a new Cluster [has a \
         question](rebuild.md#if-the-cluster-waits).",
        "Do what the message says.";
      Paused => [PAUSED, Members, Attention, Quiet]
        "The operator does not heal this cluster.", "Set `spec.paused: false` when your maintenance is over.";
      UpgradeStopped => [PROGRESSING, Members, User, Own]
        "A new version or new pods cannot be rolled out.",
        "[Correct or revert the change](runbook.md#etcdupgradestopped).";
      VersionTooOld, VersionTooNew => [UNSUPPORTED_VERSION, Members, User, As(UNSUPPORTED_VERSION)]
        "The operator cannot run this etcd version.", "Set `spec.version` to the version in the message, or omit it.";
      VersionChange => [UNSUPPORTED_VERSION, Members, User, As(UNSUPPORTED_VERSION)]
        "The members cannot move to this version, or not yet.",
        "Revert `spec.version`, or take a [supported step](operations.md#upgrade-etcd).";
      NotImplemented => [UNSUPPORTED_FIELD, Members, User, As(UNSUPPORTED_FIELD)]
        "This release does not support a field.", "Remove the field that the message names.";
      ClusterHasData => [IGNORED_FIELD, Notice, Attention, Own]
        "`spec.restore` or `adopt.mode: Copy` is ignored, because the cluster is not new. This is not shown with \
         `ifNoBackup`.",
        "Remove the field. To replace the data, [restore in place](restore.md#in-place).";
      OtherStorageType => [IGNORED_FIELD, Data, Attention, Own]
        "The spec names a bucket, but no backup is stored there.",
        "Correct `spec.backup.storageType` as the message says.";
      EncryptionWaits => [IGNORED_FIELD, Notice, Time, Quiet]
        "The members need the previous encryption settings to read their backup.",
        "Let the restore finish, or end the hibernation. The change then [takes \
         effect](rare.md#change-the-spec-while-no-member-runs).";
      NoBackups => [NONE, Notice, Attention, Quiet]
        "The cluster takes no backups.", "[Set `spec.backup`](backups.md).";
      FreezeUndecided = "ApprovalRequired" => [DEGRADED, Members, User, Quiet]
        "A [copy of a running etcd](move.md#from-virtual-machines) does not set `adopt.freeze`.",
        "Set it, or answer with `kubectl etcd resolve kv`.";
    }
    "Volumes" {
      VolumePending => [STORAGE_READY, Members, Arrival, Own]
        "A member's PVC has no volume.",
        "Run `kubectl describe pvc NAME`. Create the StorageClass, or set `storageClassName`. A new cluster can also \
         do without volumes, with `storage: {enabled: false}`.";
      VolumeGoing => [STORAGE_READY, Data, User, Own]
        "A running member's PVC is being deleted.",
        "Delete that member's pod while all others are healthy. **Never delete several at once.** Scale a cluster of \
         one to three first.";
      ForeignData => [STORAGE_READY, Members, User, Own]
        "A member's volume holds data that is not its own.",
        "Follow [A volume holds other data](rare.md#a-volume-holds-other-data).";
      VolumeTooSmall => [STORAGE_READY, Members, User, Own]
        "The size lacks a unit, as in `8` or `512m`, or the database would not fit.",
        "Raise `requests.storage`, with a unit as in `10Gi`.";
      VolumeNotGrown => [STORAGE_READY, Members, User, Own]
        "A volume cannot expand.",
        "Free up space in the storage system, repair its CSI driver, or [replace the volumes one at a \
         time](storage.md#change-volumes).";
      VolumeGrowing, VolumesChanging => [STORAGE_READY, Notice, Work, Quiet]
        "Volumes are being expanded or replaced.", "Wait.";
    }
    "Certificates and users" {
      CertificateMissing => [TLS_READY, Members, Arrival, Own]
        "A Secret with a certificate is missing or incomplete.",
        "Create it. If a generated CA is lost for good, [restore into a new cluster](restore.md#into-a-new-cluster) \
         before the certificates expire.";
      CertificateUnusable => [TLS_READY, Members, Arrival, Own]
        "A certificate is damaged, expired, untrusted, or issued for other names.",
        "Put a [valid one](tls.md#your-own-certificates) into the same Secret. If you have just changed the CA, \
         revert the certificate first. If the Secrets are right, [restart the \
         members](rare.md#members-use-an-expired-certificate).";
      CertificateEnding => [TLS_READY, Notice, Attention, Own]
        "A certificate expires soon.", "[Renew it](runbook.md#etcdcertificateending).";
      CertificateFailed => [DEGRADED, Members, Arrival, Own]
        "The operator cannot issue or read one of its own certificates.",
        "Do what the message says: correct the node's clock, or delete the damaged Secret. **Do not delete the \
         members' CA.**";
      TlsWaiting = "Waiting" => [TLS_READY, Members, Arrival, Quiet]
        "TLS cannot be turned on or off yet.", "Fix what the message says it is waiting for.";
      ApprovalRequired => [TLS_READY, Members, User, Quiet]
        "The spec would open secure data to plain clients.",
        "Correct the spec, or answer with `kubectl etcd resolve kv`. See [Turn TLS off](tls.md#turn-tls-off).";
      AuthRequired => [AUTH_READY, Members, Arrival, Quiet]
        "etcd refuses the login.", "Follow [The operator is locked out](runbook.md#the-operator-is-locked-out).";
      LoginMissing = "AuthRequired" => [DEGRADED, Members, User, Quiet]
        "etcd asks for a login, and the operator has none that works.",
        "Follow [The operator is locked out](runbook.md#the-operator-is-locked-out).";
      SecretUnusable => [AUTH_READY, Members, Arrival, Own]
        "Root's Secret is missing or incomplete.",
        "Create the Secret that the message names, with root's `username` and `password`.";
      ConnectionUnwritten = "SecretUnusable" => [DEGRADED, Members, Attention, Quiet]
        "The operator cannot write `kv-connection`. Members are not affected.",
        "Correct the quota or policy that the message names, or rename your own Secret of that name.";
      TokenKeyUnusable => [AUTH_READY, Members, Arrival, Own]
        "The JWT key is missing or invalid, so no member can start.",
        "Put the private key into the Secret that `spec.etcd.jwt.keySecret` names. Check `jwt.key` and \
         `jwt.signMethod`.";
      ClientsRefused => [DEGRADED, Clients, Attention, Own]
        "The clients' user is missing or [has no permissions](tls.md#after-a-restore).",
        "Set `spec.auth.enabled: true`. If it is set, give `kv-client` its prefixes in `spec.auth.users`.";
      ApplyingUsers => [AUTH_READY, Progress, Work, IfStalled]
        "The operator is applying `spec.auth.users`.", "Wait, or resume a paused or hibernated cluster.";
      UsersNotApplied => [AUTH_READY, Members, Arrival, Own]
        "The operator cannot apply `spec.auth.users`, or cannot write a user's Secret.", "Correct what the message names.";
      UserExists => [AUTH_READY, Members, User, Own]
        "`spec.auth.users` names a user that was made by hand.",
        "Rename the entry, or [take the user over](tls.md#users-that-were-made-by-hand) with `kubectl etcd resolve kv`.";
      Rotating => [NONE, Progress, Work, IfStalled]
        "[Credentials are being replaced](tls.md#if-a-secret-has-leaked), and the old ones may still work.",
        "Wait. If that needs attention, fix what the message says it is waiting for.";
      RotationRefused => [NONE, Notice, Attention, Own]
        "An annotation requests a rotation, but there is nothing of that kind to replace.",
        "Correct or remove the annotation that the message names.";
      UsersUnsaved => [NONE, Progress, Time, Quiet]
        "Users, roles, the spec or a saved Secret have changed since the newest backup.", "Wait for the backup that the sidecar takes.";
      AuthWaiting = "Waiting" => [AUTH_READY, Notice, Time, Quiet]
        "A change of `auth.enabled` has not been applied or backed up yet.",
        "Fix what the message says it is waiting for.";
    }
    "Restores" {
      NoUsableBackup => [UNRECOVERABLE, Outage, User, Quiet]
        "No backup can be restored.", "Follow [No usable backup](runbook.md#no-usable-backup).";
      RestoreStoreFails => [PROGRESSING, Members, Arrival, Own]
        "The new member cannot download the backup.",
        "Repair [the store](#backups-fail) or [the sidecar](runbook.md#etcdbackupunknown). The restore is retried.";
      RestoreDiskFails => [PROGRESSING, Members, User, Own]
        "The new member's disk is full or failing.",
        "Raise `requests.storage`. Without volumes, free up space on the node.";
      RestoreVersionUnfit => [PROGRESSING, Members, User, Own]
        "This etcd version cannot start on the backup.", "Set `spec.version` to the version that wrote the backup.";
      RestoreFails => [PROGRESSING, Members, Arrival, Own]
        "The restore fails for another reason.",
        "Run `kubectl describe pod POD` for the new member, and fix the error that it shows. The restore is retried.";
      NoBackupPolicy, LastBackupMissing => [DEGRADED, Data, User, Own]
        "The data is only in a backup, and `spec.backup` no longer leads to it.",
        "Revert your change of `spec.backup`, or copy the backup into the store that it now names.";
      LaterBackups => [LATER_DATA, Data, Attention, As(LATER_DATA)]
        "An earlier cluster of this name has left [later data](status.md#later-data) in a store.",
        "[Restore or decline that data](runbook.md#etcdlaterdata).";
      LossUnacknowledged => [WRITES_LOST, Data, Attention, Quiet]
        "An automatic recovery has lost writes, or changes to users.",
        "[Check what was lost, and acknowledge it](runbook.md#etcdclusterrecovered).";
      OtherData => [LATER_DATA, Data, Attention, As(LATER_DATA)]
        "Another cluster, such as a rehearsal, has written under this name, so a rebuild would restore it or wait.",
        "[Choose which data to keep](rebuild.md#two-clusters-have-written-under-one-name).";
      SecretMissing => [DEGRADED, Members, Arrival, Quiet]
        "A rebuild is waiting for a Secret that the spec names.",
        "Check your secret manager, or [create the Secret as it was](rebuild.md#if-the-cluster-waits).";
      RebuildAtRisk => [REBUILDABLE, Notice, Attention, Quiet]
        "After a loss, the same cluster would not come back.",
        "[Fix what the message names](rebuild.md#check-before-a-loss), and commit any change of the spec.";
      NoHealthyBackup => [REBUILDABLE, Notice, Time, Quiet]
        "Nothing proves that a rebuild would work, so `Rebuildable` is `Unknown`.",
        "If this lasts, fix the cause in the message, usually [unhealthy backups](#backups-are-unhealthy).";
      NotCompared => [LATER_DATA, Notice, Time, Quiet]
        "The search for later data has no result yet, because a store or the sidecar has not answered. `LaterData` is \
         `Unknown`.",
        "If this lasts, repair [the sidecar](runbook.md#etcdbackupunknown) or [the store](#backups-fail).";
    }
    "Backups fail" {
      Credentials => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The store's credentials are missing, wrong or expired.",
        "Correct the Secret for [S3](stores.md#s3), [Google or Azure](stores.md#google-and-azure).";
      Denied => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The store refuses access.",
        "Grant the [permissions](stores.md#s3). On a volume, correct the folder's owner and mode.";
      NoBucket => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The bucket or folder does not exist.",
        "Correct its name. Create it only if it never held your backups, or is gone for good.";
      NotFound => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "An object has disappeared.", "[Find out what deletes objects](rare.md#the-backups-were-deleted).";
      Unavailable, Throttled, Timeout, Stalled => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The store or etcd is unreachable or too slow.",
        "Check the service that the message names, DNS, and your [network policies](network.md#network-policies).";
      WrongAddress, BadInput, Unsupported => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A setting does not suit this store.", "Correct the endpoint, region or option that the message names.";
      Untrusted => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The store's certificate is not trusted.", "Provide [its CA](stores.md#s3).";
      Full => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "There is no room for another backup.", "Follow [The store is full](runbook.md#the-store-is-full).";
      Locked => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The store refuses to delete or replace an object.",
        "Wait until its [lock](stores.md#object-lock) expires, and keep backups at least as long as they are locked.";
      AlreadyExists => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "An object with that name is already stored.",
        "If it recurs, stop the other process that writes this cluster's backups.";
      Damaged => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A stored object fails its check.",
        "Take a new backup, and check the others with [`verify --all`](commands.md#etcd-backup-sidecar-verify).";
      OtherName => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The backup's folder was copied from another namespace or name.",
        "Move it back, or delete it if it is a spare copy. To test the backups, [rehearse a \
         rebuild](rebuild.md#rehearse-a-rebuild).";
      UnknownFormat => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A later release wrote the object.", "Upgrade to that release. Do not delete the object.";
      Inaccessible => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The object is in an archive tier, or its KMS key is disabled.",
        "[Retrieve the object, or enable the key](rare.md#a-backup-in-an-archive-tier).";
      EtcdUnreachable, NoFitMember, Behind => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "No member can provide a current snapshot.",
        "Repair [the members](runbook.md#a-member-is-down) or [the quorum](runbook.md#quorum-is-lost). If they are \
         healthy, check that the sidecar can reach them.";
      BackupNoSpace = "NoSpace", BackupCorrupt = "Corrupt" => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "etcd refuses the sidecar because of an alarm.", "Do the same as [for the members](#members-and-clients).";
      SeveralClusters, OtherCluster => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A member's address leads to another etcd. None of its data is stored.",
        "Correct the endpoint, DNS record or Service in the message. Just after a restore, only retry.";
      SnapshotIncomplete, WrongSize, DigestMismatch => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The snapshot was cut off or damaged in transit.",
        "If it recurs, check the network, and whether the member restarts.";
      SnapshotUnreadable, ReadFailed, MetaDamaged, PageDamaged, TreeDamaged, ContentDamaged, TooComplex =>
      [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The member's database is unreadable or damaged.",
        "Check its disk. If it recurs and the other members are a healthy majority, [replace that \
         member](rare.md#backups-of-a-corrupt-member).";
      Stopped, Stopping, Unchanged => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The backup was interrupted or not written.", "Request it again.";
      BackupFailed, Other, Internal => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The error has no reason of its own.", "Read the message and the sidecar's log. Report `Internal` as a bug.";
      BackupLoginRefused = "AuthRequired" => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "etcd refuses the sidecar's login.",
        "Follow [The operator is locked out](runbook.md#the-operator-is-locked-out).";
    }
    "Backups are unhealthy" {
      BackupTooOld => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The newest backup is older than `backup.rpo`.",
        "Run `kubectl etcd backup kv`. If nothing fails, check that `backup.rpo` is longer than the time between \
         backups.";
      NoBackupYet => [BACKUP_HEALTHY, Notice, Time, Quiet]
        "The store has no backup yet, or was just changed.", "Wait, or run `kubectl etcd backup kv`.";
      SidecarUnreachable => [BACKUP_HEALTHY, Data, Attention, Quiet]
        "The sidecar does not answer.", "[Check its pod](runbook.md#etcdbackupunknown).";
      InvalidPolicy => [BACKUP_HEALTHY, Data, User, As("BackupUnhealthy")]
        "A field of `spec.backup` is invalid. A running sidecar keeps the previous policy.",
        "Correct the field that the message names.";
      Missing, Unusable => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A Secret or ConfigMap is missing or has the wrong content. A running sidecar keeps the previous policy. \
         `Unusable` can also mean that the sidecar's image is [of another release](install.md#one-release-at-a-time).",
        "Create or correct what the message names.";
      SidecarNotCreated = "FailedCreate", SidecarObjectRefused = "KubernetesRefused", SidecarNameClash = "NameClash",
      SidecarCertificateFailed = "CertificateFailed" => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The operator cannot create one of the sidecar's objects.",
        "Do the same as [for the members](#members-and-clients).";
      BackupVolumeGoing = "VolumeGoing" => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The backups will be lost when the sidecar's pod terminates.",
        "**Leave that pod alone**, and [keep the volume](rare.md#the-backup-volume-is-being-deleted).";
      BackupsLost => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The newest backup has disappeared from the store.",
        "Follow [The backups were deleted](rare.md#the-backups-were-deleted). If their volume was lost, delete the \
         `Backup` objects with the condition `Lost`.";
      BackupsDisappeared => [NONE, Data, Attention, Quiet]
        "Backups have disappeared from the store within the last day.",
        "Follow [The backups were deleted](rare.md#the-backups-were-deleted).";
      LogBehind => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "Recent changes are not in the store. This is not reported during a hibernation or a restore in place, or for \
         30 seconds after the cluster becomes `Available`.",
        "Follow [Changes are not being stored](runbook.md#changes-are-not-being-stored).";
      LogConflict => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The log has different changes for the same revision, so members may differ.",
        "[Compare the members](rare.md#members-have-different-data), remove the wrong one, and take a backup. The \
         reason can stay until that part of the log expires.";
      HistoryDiverged => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The store has writes that etcd no longer has.", "[Choose a timeline](rare.md#etcd-has-gone-back).";
      CopyBehind => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The copy lacks recent data.",
        "Fix the error in the message, [as for the first store](#backups-fail). The sidecar then catches up.";
      KeyMissing => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "Stored data needs a key that the sidecar lacks.",
        "[Add the key again](encryption.md#if-the-key-is-lost). Do not delete the backups.";
      NotAuthentic, NotEncrypted => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A backup was not written with the cluster's key.",
        "Unless it is yours, move it out of the store, and find out who can write there. Restore your own unencrypted \
         backup [without a key](encryption.md#restore).";
      SecretsNotSaved => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "New backups lack [a Secret](encryption.md#include-the-secrets) that they should include.",
        "Recreate the Secret. If the message names the last backup that has it, [export \
         it](commands.md#etcd-backup-sidecar-export) before that backup expires.";
      NotRecoverable => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A recovery [would fail or lack data](backups.md#when-backups-are-healthy), or a check keeps failing.",
        "Do what the message says. Usually, `kubectl etcd backup kv` is enough. Keys in etcd's v2 store must move to \
         the v3 API.";
    }
    "Drills" {
      DrillFailed => [RESTORE_PROVEN, Data, Attention, Quiet]
        "The backup did not restore, or a key differs.",
        "Wait for the [second drill](backups.md#results-of-drills), which uses a fresh backup. If the message names a \
         corrupt member, [remove it](rare.md#backups-of-a-corrupt-member).";
      TooSlow => [RESTORE_PROVEN, Data, Attention, Quiet]
        "The restore worked, but took longer than `drill.rto`.",
        "Raise the CPU in `spec.pod.resources`, [shrink the database](operations.md#find-out-what-fills-etcd), or \
         back up more often so that less of the log is replayed. Otherwise, raise `rto`.";
      DrillOverdue => [RESTORE_PROVEN, Data, Attention, Quiet]
        "Two scheduled drills have passed without a success.",
        "Fix the cause in the message. Drills run only in the phase `Running`. In a fleet, raise the operator's \
         `--concurrent-drills`.";
      InvalidSchedule = "InvalidPolicy" => [RESTORE_PROVEN, Data, Attention, Quiet]
        "The drills' schedule is invalid.", "Correct `drill.schedule`.";
      NoDrillYet => [RESTORE_PROVEN, Progress, Time, Quiet]
        "No drill has had a result yet.", "Wait.";
    }
    "Calls fail" {
      OldDefinition => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A CRD is missing or older than the operator, which [waits for it](install.md#one-release-at-a-time). Only \
         its log and its metrics say so.",
        "Run `kubectl apply --server-side --force-conflicts -k deploy/crds` from the operator's release, or [upgrade \
         with Helm](install.md#upgrade-the-operator).";
      KubernetesTimeout => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The API server does not answer in time.",
        "Run `kubectl get --raw '/readyz?verbose'`, and check your admission webhooks.";
      Conflict => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "Something else keeps changing the same object.",
        "Find it with `kubectl get clusters.etcd kv -o yaml --show-managed-fields`, and stop it.";
      SidecarTimeout, SidecarRefused, SidecarUnreadable => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The sidecar gives no usable answer.", "[Read its log](runbook.md#etcdbackupunknown).";
      Unreachable, NoLeader, UnhealthyCluster, NotEnoughStartedMembers, NotCapable =>
      [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "Members are down, starting or cut off.",
        "Follow [A member is down](runbook.md#a-member-is-down), and check your network policies.";
      Busy, NotInSync, NotLeader, BadLeaderTransferee, Compacted =>
      [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "etcd is overloaded, a member lags, or the leader keeps changing.",
        "Look for a slow disk or network in `kubectl logs POD -c etcd`. Reduce the load, or raise \
         `spec.pod.resources`.";
      TooManyLearners, PeerUrlExists, MemberNotFound, NotLearner, LearnerRefuses =>
      [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The membership is not what the caller expected.",
        "Run `kubectl etcd ctl kv -- member list`, and remove any [members added by \
         hand](rare.md#members-added-by-hand).";
      TlsFailed, CertificateRequired, BadEndpoint => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "The URL or the certificates do not match the member.",
        "Check the URL's scheme, the CA, the client certificate, and the [names in the member's \
         certificate](tls.md#your-own-certificates).";
      CertificateUnreadable, CertificateDamaged, CertificateMismatch, UserUnreadable,
      BackupCertificateMissing = "CertificateMissing" => [BACKUP_HEALTHY, Data, Attention, As("BackupUnhealthy")]
        "A file with a certificate, key or password for etcd cannot be used.",
        "Correct the content or permissions of the file that the message names.";
    }
    "Found by the plugin" {
      StatusOutdated => [NONE, Unknown, Attention, Quiet]
        "No operator is working, or it has not reported on the present spec.",
        "Follow [EtcdOperatorAbsent](runbook.md#etcdoperatorabsent).";
      Deleting => [NONE, Unknown, Time, Quiet]
        "The Cluster is being deleted.", "Wait.";
      DeletionUnprotected => [NONE, Notice, Attention, Quiet]
        "The admission policy for [deletion protection](operations.md#deletion-protection) is not enforced.",
        "Apply `deploy/deletion-protection.yaml`.";
      OfAnotherRelease => [NONE, Members, Attention, Quiet]
        "The operator reports a reason that this plugin does not know.", "Use the plugin of the operator's release.";
    }
    "Nothing to do" {
      AsSpecified, QuorumHealthy, MembersHealthy, NotPaused, Hibernated, VolumesAsSpecified, CertificatesValid,
      PlainClientsAllowed, SecretRead, AuthEnabled, BackedUp, Suspended, Proven, SpecFitsBackup, Restored, QuorumBack
      => [NONE, Progress, Time, Quiet]
        "The reason of a condition that reports no problem.",
        "Nothing. With `PlainClientsAllowed`, [move the clients to TLS](tls.md#turn-tls-on), and set `plainClients: \
         Refuse`.";
    }
}
