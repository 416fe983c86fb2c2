//! Annotations on pods.
//!
//! The operator passes facts to the guard by annotations on member pods. The guard reads them from a downward-API
//! volume, so that changes also reach running pods.

/// `true` on a pod whose etcd has served. In such a pod the guard refuses an empty data directory: the data is
/// gone, and an empty member must not start with the old identity.
pub const SERVED: &str = "etcd.coreos.com/served";

/// On the `PersistentVolumeClaim` of a member: the hexadecimal ID of the etcd cluster whose data is on the volume, as
/// soon as there is data.
pub const HOLDS: &str = "etcd.coreos.com/holds-data-of";

/// On the `PersistentVolumeClaim` of a member and on its pod: `NAMESPACE/MEMBER/CLUSTER-UID` at the creation of that
/// claim. The guard refuses data that was written for another owner.
pub const DATA_OWNER: &str = "etcd.coreos.com/data-owner";

/// On a `PersistentVolumeClaim` whose data the guard has refused: whose data that is. The operator never deletes such a
/// claim.
pub const FOREIGN_DATA: &str = "etcd.coreos.com/foreign-data";

/// `true` on the `PersistentVolumeClaim` of a member whose Cluster may have frozen etcd before it was deleted. The Cluster
/// that takes it over ends the freeze.
pub const FROZEN: &str = "etcd.coreos.com/frozen";

/// On a `Cluster`, set by users: `UID:TIME` of a recovery, to acknowledge the condition `WritesLost`.
pub const ACKNOWLEDGE_LOSS: &str = "etcd.coreos.com/acknowledge-loss";

/// On the `PersistentVolumeClaim` of a member: the namespace in the host names of the members.
pub const NAMESPACE: &str = "etcd.coreos.com/namespace";

/// On a `Cluster`, set by users: the UID of an earlier cluster with the same name, whose volumes and members this
/// cluster takes over.
pub const TAKE_OVER: &str = "etcd.coreos.com/take-over";

/// On a `Cluster`, set by users: its own UID, to do without later data of its name. A value that stays in a manifest
/// therefore silences no other cluster.
pub const IGNORE_LATER_DATA: &str = "etcd.coreos.com/ignore-later-data";

/// On a `Cluster`, set by users: `UID:REVISION` of other clusters of its name, separated by commas. A rebuild then does
/// without their data up to these revisions.
pub const DECLINE_DATA: &str = "etcd.coreos.com/decline-data";

/// On a `Cluster`, set by users: its own UID, to let `spec.TLS.plainClients: Allow` open a cluster whose members are all
/// secure. The operator removes it afterwards.
pub const ALLOW_PLAIN_CLIENTS: &str = "etcd.coreos.com/allow-plain-clients";

/// On the pod and the `PersistentVolumeClaim` of a member: `Plain`, `Both` or `Secure`.
pub const TLS_MODE: &str = "etcd.coreos.com/tls-mode";

/// On the `PersistentVolumeClaim` of a member: the class and the access modes in the spec at its creation, in JSON.
/// Defaults, webhooks and Velero change those in the claim's own spec.
pub const REQUESTED_VOLUME: &str = "etcd.coreos.com/requested-volume";

/// How the member is created: [`ROLE_SEED`] or [`ROLE_JOINER`].
pub const ROLE: &str = "etcd.coreos.com/role";

/// Value of [`ROLE`]: the first member of a cluster, which does not wait for others.
pub const ROLE_SEED: &str = "seed";

/// Value of [`ROLE`]: a member that may start only once the others list it.
pub const ROLE_JOINER: &str = "joiner";

/// On a first member whose data comes from a backup: that backup's ID.
pub const RESTORED_FROM: &str = "etcd.coreos.com/restored-from";

/// On a first member whose data comes from a backup: the generation of the Cluster that it was made from. A pod that
/// does not start is recreated when that changes.
pub const RESTORE_SPEC: &str = "etcd.coreos.com/restore-spec";

/// The value of `--initial-cluster` in the pod. If it no longer matches the members, the pod of a joiner is recreated.
pub const INITIAL_CLUSTER: &str = "etcd.coreos.com/initial-cluster";

/// A hash of the pod settings in the spec at the creation of the pod. If they change before etcd has run, the pod
/// is recreated. On the Deployment of the sidecar: a hash of its template.
pub const TEMPLATE: &str = "etcd.coreos.com/template";

/// A hash of the pod settings in the spec at the creation of the pod, without those that can be changed in a
/// running pod and without the settings of the operator. If the hash differs, the pod is recreated; without the
/// annotation it stays.
pub const POLICY: &str = "etcd.coreos.com/pod-policy";

/// What a pod or a Service has from the spec, in JSON: keys of labels and annotations, and the Service's type. So the
/// operator sees what the spec has no longer.
pub const GIVEN: &str = "etcd.coreos.com/from-spec";

/// The hashes of the CAs that etcd in this pod trusts, with `TLS.static` also their expiry. etcd reads CAs only at its
/// start.
pub const TRUSTS: &str = "etcd.coreos.com/trusts";

/// The image that the operator has set. The spec of the pod may contain another one, for instance if a webhook has
/// replaced it by a mirror. On the `PersistentVolumeClaim` of a member: the image that uses the volume.
pub const IMAGE: &str = "etcd.coreos.com/image";

/// On a pod that pulls the next image of a member: that image. A pod that an earlier release has left has [`IMAGE`]
/// instead.
pub const PULLED_IMAGE: &str = "etcd.coreos.com/pulled-image";

/// While the image of the pod is being changed: a [`crate::names::image::Change`] in JSON. Also on the
/// `PersistentVolumeClaim`.
pub const IMAGE_CHANGE: &str = "etcd.coreos.com/image-change";

/// The etcd version of the image without `v`. The name is from the operator of 2017.
pub const ETCD_VERSION: &str = "etcd.version";

/// On a `Cluster`, set by users: `MEMBER/TIME`, with the time since which that member has been down. Its volume may be
/// deleted to make room for its successor.
pub const DELETE_VOLUME: &str = "etcd.coreos.com/delete-volume";

/// On the pod of a new member that replaces another one: the name of the old member.
pub const INSTEAD_OF: &str = "etcd.coreos.com/instead-of";

/// On the pod of a member that shares a node or a zone and could not be moved: the name of its node. While
/// the member moves with its volume, also on the `PersistentVolumeClaim`.
pub const MOVED_FROM: &str = "etcd.coreos.com/moved-from";

/// Beside [`MOVED_FROM`]: when the move failed. Absent: when the pod was created.
pub const MOVE_FAILED: &str = "etcd.coreos.com/move-failed";

/// On the sidecar's pod template: a hash of its configuration, so that a change restarts it.
pub const CONFIG_HASH: &str = "etcd.coreos.com/config-hash";

/// On the pod template of a sidecar or a restore server: the release of the operator that wrote it. An upgrade thus
/// replaces the pod even if the name of the image stays.
pub const RELEASE: &str = "etcd.coreos.com/release";

/// On the pod template of a sidecar or a restore server: a hash of the Secrets' contents whose change replaces the pod.
pub const CREDENTIALS_VERSION: &str = "etcd.coreos.com/credentials-version";

/// On the pod of a failing sidecar: a hash of the Secrets' contents. A change makes the kubelet update the pod's files.
pub const SECRETS_VERSION: &str = "etcd.coreos.com/secrets-version";

/// On the Deployment of the sidecar: Kubernetes has refused pods with the default requests for CPU and memory, and
/// accepts them without.
pub const AMOUNTS_REFUSED: &str = "etcd.coreos.com/amounts-refused";

/// On the Deployment of the sidecar: a `PriorityClass` that its pods do without, because Kubernetes has refused it, or
/// because members need its quota.
pub const PRIORITY_CLASS_REFUSED: &str = "etcd.coreos.com/priority-class-refused";

/// On the `PersistentVolumeClaim` for backups: the `StorageClass` in the policy. Without one Kubernetes fills in the
/// default class, which then looks like a requested one.
pub const STORAGE_CLASS: &str = "etcd.coreos.com/storage-class";

/// The prefix of all annotations except [`ETCD_VERSION`].
pub const PREFIX: &str = "etcd.coreos.com/";

/// On a `Backup` that the operator has created for a stored backup: the ID of that backup. Such an object orders no
/// backup.
pub const BACKUP_ID: &str = "etcd.coreos.com/backup-id";

/// On a requested `Backup`, once it is stored: `CLUSTER-UID/BACKUP-ID`. An object that is recreated with it refers to
/// the same data, and orders no backup.
pub const STORED_AS: &str = "etcd.coreos.com/stored-as";

/// On a `Cluster`, set by users: each new value requests a restore drill. On the pod of a drill: the value at its start.
pub const DRILL: &str = "etcd.coreos.com/drill";

/// On a `Cluster`, set by users: each new value replaces the client CA and the clients' passwords.
pub const ROTATE: &str = "etcd.coreos.com/rotate";

/// The same for the one user whose name follows: it gets a new name in etcd, and a new password.
pub const ROTATE_USER: &str = "rotate.etcd.coreos.com/";

/// On a `Cluster`, set by users: the names of users that were made by hand and that `spec.auth.users` may take over,
/// separated by commas.
pub const TAKE_USERS: &str = "etcd.coreos.com/take-users";

/// On the pod of a backup sidecar, set by the operator. A new value makes the kubelet update the pod's files at once.
pub const CREDENTIALS: &str = "etcd.coreos.com/credentials";

/// On the pod of a drill: the store from which it restores.
pub const DRILL_STORE: &str = "etcd.coreos.com/drill-store";

/// On a `Cluster`, set by the operator: the last members whose data differed from the majority's, as JSON. A recovery
/// avoids the backups that were taken from them.
pub const CORRUPT_MEMBERS: &str = "etcd.coreos.com/corrupt-members";

/// On a new `Cluster`, set by users: `UID/SOURCE-UID` or `UID/SOURCE-UID/BACKUP-ID`, where `UID` is its
/// own. Chooses the data to restore, even if other data may be newer.
pub const RESTORE_FROM: &str = "etcd.coreos.com/restore-from";

/// On a new `Cluster`, set by users to its UID: no earlier cluster of this name is running.
pub const SOURCE_STOPPED: &str = "etcd.coreos.com/source-stopped";

/// On a new `Cluster`, set by users to its UID: it starts empty, whatever its stores hold.
pub const START_EMPTY: &str = "etcd.coreos.com/start-empty";

/// On a new `Cluster`, set by users: `UID/REVISION`, where `UID` is its own. The restore ends at that revision, although
/// `spec.restore.target` asks for a moment that is not stored.
pub const ACCEPT_REVISION: &str = "etcd.coreos.com/accept-revision";

/// On a `Cluster`, set by its chart: the name of a `StatefulSet` with an etcd whose clients will use this cluster.
pub const REPLACES_STATEFULSET: &str = "etcd.coreos.com/replaces-statefulset";

/// On a `Cluster` that joins a running etcd, set by users to its UID: the old members may be removed.
pub const CLIENTS_MOVED: &str = "etcd.coreos.com/clients-moved";

/// On a new `Cluster` that copies a running etcd and omits `freeze`, set by users to its UID: like `freeze: true`.
pub const FREEZE_SOURCE: &str = "etcd.coreos.com/freeze-source";

/// Like [`FREEZE_SOURCE`], for `freeze: false`.
pub const COPY_WITHOUT_FREEZE: &str = "etcd.coreos.com/copy-without-freeze";

/// On a `Cluster`, set by `export`: the revision that it found as the latest. While `spec.restore` names that revision,
/// the user has not asked for the past.
pub const LATEST_REVISION: &str = "etcd.coreos.com/latest-revision";

/// On a `Cluster`, set by `export`: the field manager that gets kubectl's fields. The operator then removes it.
pub const HAND_OVER_TO: &str = "etcd.coreos.com/hand-over-to";

/// On a `Cluster`, set by users: the ID of the backup that a recovery starts from if the store has two histories.
pub const RECOVER_FROM: &str = "etcd.coreos.com/recover-from";

/// On a `Cluster`, set by users: `ETCD-CLUSTER-ID:REVISION`, to compact a full etcd up to that revision.
pub const COMPACT: &str = "etcd.coreos.com/compact";

/// On a `Cluster`, set by users: unless it is `false`, the policy in `deploy/deletion-protection.yaml` refuses to delete
/// the Cluster.
pub const DELETION_PROTECTION: &str = "etcd.coreos.com/deletion-protection";

/// On the operator's Lease: when it last reported on a cluster, or saw that there is none.
pub const LAST_REPORT: &str = "etcd.coreos.com/last-report";
