//! The `Cluster` resource, which kube derives from its spec.
//!
//! The spec keeps every field of the etcd operator of 2017 under its name and with its meaning, so manifests of that
//! time apply unchanged.

#![allow(clippy::duplicated_attributes, reason = "several columns have the same type")]

use serde::{Deserialize, Serialize};

use super::spec::adopt::{AdoptMode, AdoptPolicy};
use super::spec::auth::{AuthPolicy, DeclaredUser};
use super::spec::backup::BackupPolicy;
use super::spec::etcd::EtcdPolicy;
use super::spec::pod::PodPolicy;
use super::spec::recovery::RecoveryPolicy;
use super::spec::restore::RestorePolicy;
use super::spec::self_hosted::SelfHostedPolicy;
use super::spec::service::ServicePolicy;
use super::spec::storage::StoragePolicy;
use super::spec::tls::TlsPolicy;
#[cfg(feature = "crd")]
use super::{rules, status::ClusterStatus};

/// The desired state of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(kube::CustomResource, schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::SPEC)))]
#[cfg_attr(
    feature = "crd",
    kube(
        group = "etcd.coreos.com",
        version = "v1beta1",
        kind = "Cluster",
        plural = "clusters",
        shortname = "etcd",
        namespaced,
        doc = "An etcd cluster. The operator creates its members, keeps them healthy, and scales, upgrades and \
               repairs the cluster until it matches the spec.",
        status = "ClusterStatus",
        derive = "PartialEq",
        scale(
            spec_replicas_path = ".spec.size",
            status_replicas_path = ".status.size",
            label_selector_path = ".status.selector"
        ),
        printcolumn(
            name = "Phase",
            type_ = "string",
            json_path = ".status.phase",
            description = "The state in one word."
        ),
        printcolumn(
            name = "Ready",
            type_ = "string",
            json_path = ".status.ready",
            description = "Ready voting members, out of the requested size."
        ),
        printcolumn(
            name = "Version",
            type_ = "string",
            json_path = ".status.currentVersion",
            description = "The running etcd version."
        ),
        printcolumn(
            name = "Backup",
            type_ = "date",
            json_path = ".status.backupServiceStatus.lastSuccess",
            description = "How long ago the cluster was last known to be backed up."
        ),
        printcolumn(
            name = "Restorable",
            type_ = "date",
            json_path = ".status.backupServiceStatus.changeLog.restorable",
            description = "How far back any revision can be restored with the change log, unless the backups have a problem."
        ),
        printcolumn(
            name = "Proven",
            type_ = "date",
            json_path = ".status.drills[0].lastProven",
            description = "How long ago a drill last restored the data, with spec.backup.drill."
        ),
        printcolumn(
            name = "Restore",
            type_ = "string",
            json_path = ".status.drills[0].restoreTime",
            description = "How long that restore took."
        ),
        printcolumn(
            name = "Message",
            type_ = "string",
            json_path = ".status.message",
            priority = 1,
            description = "What is happening, and whether you need to act."
        ),
        printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
    )
)]
pub struct ClusterSpec {
    /// Number of members, 1 to 7. 3 members tolerate the loss of one, 5 of two. An even number tolerates no more than
    /// the odd number below it. Members are added and removed one at a time.
    ///
    /// When the cluster shrinks, unhealthy members are removed first, and then the followers with the highest
    /// numbers.
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::SIZE)))]
    pub size: i32,

    /// etcd version, such as 3.6.16; 3.5.11 to 3.7 are supported. If unset, a version is chosen when the cluster is
    /// created, recorded in status.currentVersion, and kept. A change upgrades the members in place, one at a time: to
    /// any patch, or one minor version up, never down. The condition UnsupportedVersion reports a version that cannot
    /// be run or reached. A cluster that restores the latest data of its own name gets the version of that backup.
    ///
    /// You can change the version during an upgrade, and go back until the last member has left the old minor
    /// version. A recovery during an upgrade starts with the old version, unless you set another one. If a member
    /// exits in an upgrade from 3.6 to 3.7, the operator tries once more, and then replaces it if the cluster has
    /// three or more members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 64), extend("x-kubernetes-validations" = rules::VERSION))
    )]
    pub version: Option<String>,

    /// Image repository of etcd, without a tag. Default: quay.io/coreos/etcd. The tag comes from the version:
    /// quay.io/coreos/etcd:v3.6.16. With a digest, as in quay.io/coreos/etcd@sha256:…, exactly that image is used, and
    /// version must match it. A change is rolled out like a change of version.
    ///
    /// No backup is taken for that change. Before a member gets a new image, the pod MEMBER-trial pulls it on the
    /// member's node. The rollout waits while that fails; delete the pod to retry at once. If Kubernetes refuses the
    /// pod, the rollout continues after a minute. To revert an upgrade whose old repository no longer exists, first
    /// set the new repository with the running version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 255), extend("x-kubernetes-validations" = rules::REPOSITORY))
    )]
    pub repository: Option<String>,

    /// While true, the operator changes nothing about the cluster, not even to heal it.
    ///
    /// You can still delete the cluster. Certificates of TLS.auto are not renewed during a pause; they last for at
    /// least four months.
    #[serde(default)]
    pub paused: bool,

    /// While true, no member runs and all data is kept on the members' volumes. Without volumes the data is kept in a
    /// last backup, which needs spec.backup. False starts the cluster again with the same data.
    ///
    /// No member is stopped or frozen while Kubernetes would refuse its next pod, and etcd is not frozen while
    /// backups are failing. Helm's --wait and Flux treat a finished hibernation as done. A Backup that you create
    /// meanwhile fails. A new cluster starts once before it hibernates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hibernated: bool,

    /// Settings and placement of the members' pods. A change recreates the pods one at a time. Labels and annotations
    /// change in place.
    ///
    /// Labels, annotations and node selection also apply to the backup sidecar. Before the operator deletes a healthy
    /// member's pod, it tries the next pod with a dry run. The member keeps its pod while a quota, a policy or a
    /// webhook refuses the new one, or while that webhook is down. The status message quotes the API server's error.
    ///
    /// If a changed pod does not start, all new pods get the last settings that worked, until pod or etcd changes
    /// again. A cluster that has never reached its size has no such settings, and waits for a correction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodPolicy>,

    /// Settings of etcd, such as the database quota and compaction. The defaults suit most clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<EtcdPolicy>,

    /// The backup policy. If unset, no backups are taken, and existing ones stay. The condition BackupHealthy reports
    /// the state of backups.
    ///
    /// A backup slows etcd's writes, so the sidecar reads at most 100 MB/s, from a follower if possible. This limit
    /// does not apply to the backups before a recovery, a hibernation, a restore in place or a deletion, or to a
    /// backup that they wait for. A failed backup is retried at least every five minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupPolicy>,

    /// Create the cluster from a backup. Needs spec.backup too, unless you set location. Keep this field until the
    /// cluster has its own backup: if all members are lost before then, the same backup is restored again. Without
    /// spec.backup, that loss is final.
    ///
    /// You can change the field until clients can reach the cluster, and the restore then starts again. Later changes
    /// only cause the condition IgnoredField. The Deployment CLUSTER-restore-reader reads the backups. For a volume,
    /// it runs on the node of the old cluster's sidecar; if the volume is ReadWriteOncePod, delete the old cluster
    /// first. Read-only credentials cannot protect the chosen backup from retention, so stop pruning until the
    /// restore has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestorePolicy>,

    /// Take over a running etcd while it serves clients. Cannot be combined with restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopt: Option<AdoptPolicy>,

    /// A field of the etcd operator of 2017. bootMemberClientEndpoint names a running etcd to take over, like
    /// adopt.endpoints. Without an endpoint, the field asks for the etcd of the surrounding Kubernetes. This release
    /// does not support that, and sets the condition UnsupportedField.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub self_hosted: Option<SelfHostedPolicy>,

    /// TLS for members and clients. Default: auto for a cluster that starts empty. A cluster that starts on a backup,
    /// on kept volumes or on a running etcd takes the TLS of that data, and a running cluster keeps what it has. The
    /// condition TLSReady reports the state of the certificates.
    ///
    /// Once the cluster has members, TLS can be turned on or off only by way of plainClients: Allow, and nothing else in
    /// this field can change.
    #[serde(rename = "TLS", default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsPolicy>,

    /// Authentication in etcd, and its users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::AUTH)))]
    pub auth: Option<AuthPolicy>,

    /// How clients outside Kubernetes reach the cluster. A change does not restart the members.
    ///
    /// If you set loadBalancerSourceRanges on the Service by hand, the operator removes it together with the load
    /// balancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServicePolicy>,

    /// Gives each member its own volume, so that its data outlives its pod. Default: volumes in the default class for
    /// a new cluster; a running cluster keeps what it has. The size can grow in place. If you add volumes, or change
    /// storageClassName or accessModes, the members are replaced one at a time. Once a volume holds data, you can
    /// neither turn storage off nor remove storageClassName.
    ///
    /// etcd is not started on a volume that has lost its data, and that member is replaced while the others have a
    /// quorum. A deleted claim has no effect until its pod is gone too; the member is then replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StoragePolicy>,

    /// How the operator handles failed members.
    #[serde(default)]
    pub recovery: RecoveryPolicy,
}

impl ClusterSpec {
    /// The TLS of an effective or a saved spec, or `None` if it is off. Releases up to 0.1.2 saved that by omitting it.
    pub fn enabled_tls(&self) -> Option<&TlsPolicy> {
        self.tls.as_ref().filter(|tls| tls.enabled != Some(false))
    }

    /// The same as [`Self::enabled_tls`] for the members' volumes.
    pub fn enabled_storage(&self) -> Option<&StoragePolicy> {
        self.storage.as_ref().filter(|storage| storage.enabled != Some(false))
    }

    /// Whether `auth.enabled` is true.
    pub fn enables_auth(&self) -> bool {
        self.auth.as_ref().is_some_and(|auth| auth.enabled == Some(true))
    }

    /// `auth.users`.
    pub fn declared_users(&self) -> &[DeclaredUser] {
        self.auth.as_ref().map_or(&[], |auth| &auth.users)
    }

    /// The running etcd from which a new cluster starts with a copy.
    pub fn copied(&self) -> Option<&AdoptPolicy> {
        self.adopt.as_ref().filter(|policy| policy.mode == AdoptMode::Copy)
    }

    /// The running etcd to take over, by either of the two fields.
    pub fn adoption(&self) -> Option<AdoptPolicy> {
        let endpoint = self.self_hosted.as_ref().map(|it| &it.boot_member_client_endpoint);
        let endpoint = endpoint.filter(|endpoint| !endpoint.is_empty());
        let of_2017 = || Some(AdoptPolicy::join(vec![endpoint?.clone()]));
        self.adopt.clone().or_else(of_2017)
    }
}
