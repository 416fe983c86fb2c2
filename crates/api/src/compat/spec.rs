//! The exhaustive spec, and the root type that kube derives from it. The installed CRD does not come from here: see
//! `resources/spec.rs` and `resources/cluster_definition.rs`.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use super::status::ClusterStatus;
use super::tls::TlsPolicy;
#[cfg(feature = "crd")]
use crate::resources::rules;
use crate::resources::spec as today;
use crate::resources::spec::adopt::{AdoptMode, AdoptPolicy};
use crate::resources::spec::auth::AuthPolicy;
use crate::resources::spec::backup::BackupPolicy;
use crate::resources::spec::etcd::EtcdPolicy;
use crate::resources::spec::exhaustive_restore::RestorePolicy;
use crate::resources::spec::pod::PodPolicy;
use crate::resources::spec::recovery::RecoveryPolicy;
use crate::resources::spec::self_hosted::SelfHostedPolicy;
use crate::resources::spec::service::ServicePolicy;
use crate::resources::spec::storage::StoragePolicy;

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
        validation = rules::NAME,
        validation = rules::VERSION_STAYS_UP,
        validation = super::rules::TLS_STAYS,
        validation = super::rules::STORAGE_STAYS,
        validation = super::rules::VOLUMES_STAY,
        validation = rules::ONE_TOKEN_SETTING,
        validation = rules::JWT_STAYS,
        validation = rules::TOKEN_VARIABLE_STAYS,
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
            json_path = ".status.backupServiceStatus.changeLog.since",
            description = "How far back any revision can be restored, with spec.backup.changeLog."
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
    /// Number of members, 1 to 7.
    #[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::SIZE)))]
    pub size: i32,

    /// etcd version, such as 3.6.16; 3.5.11 to 3.7 are supported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 64), extend("x-kubernetes-validations" = rules::VERSION))
    )]
    pub version: Option<String>,

    /// Image repository of etcd, without a tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 255), extend("x-kubernetes-validations" = rules::REPOSITORY))
    )]
    pub repository: Option<String>,

    /// While true, the operator changes nothing about the cluster, not even to heal it.
    #[serde(default)]
    pub paused: bool,

    /// While true, no member runs and all data is kept on the members' volumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hibernated: bool,

    /// Settings and placement of the members' pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodPolicy>,

    /// Settings of etcd, such as the database quota and compaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<EtcdPolicy>,

    /// The backup policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupPolicy>,

    /// Create the cluster from a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestorePolicy>,

    /// Take over a running etcd while it serves clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopt: Option<AdoptPolicy>,

    /// A field of the etcd operator of 2017.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub self_hosted: Option<SelfHostedPolicy>,

    /// TLS for members and clients.
    #[serde(rename = "TLS", default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsPolicy>,

    /// Authentication in etcd, and the etcd user of the operator and the backup sidecar.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<AuthPolicy>,

    /// How clients outside Kubernetes reach the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServicePolicy>,

    /// Gives each member its own volume, so that its data outlives its pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StoragePolicy>,

    /// How the operator handles failed members.
    #[serde(default)]
    pub recovery: RecoveryPolicy,
}

impl ClusterSpec {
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

impl today::ClusterSpec {
    /// The exhaustive type of the same name, which lacks the newer fields.
    pub fn released(&self) -> ClusterSpec {
        ClusterSpec {
            size: self.size,
            version: self.version.clone(),
            repository: self.repository.clone(),
            paused: self.paused,
            hibernated: self.hibernated,
            pod: self.pod.clone(),
            etcd: self.etcd.clone(),
            backup: self.backup.clone(),
            restore: self.restore.as_ref().map(today::restore::RestorePolicy::released),
            adopt: self.adopt.clone(),
            self_hosted: self.self_hosted.clone(),
            tls: self.tls.as_ref().map(today::tls::TlsPolicy::released),
            auth: self.auth.clone(),
            service: self.service.clone(),
            storage: self.storage.clone(),
            recovery: self.recovery.clone(),
        }
    }
}
