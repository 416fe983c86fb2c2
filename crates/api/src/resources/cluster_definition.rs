//! The names, the subresources and the `kubectl get` columns of the `Cluster` CRD.
//!
//! kube's derive turns them into a struct `Cluster` in this module. That struct only describes the resource: `crd.rs`
//! generates the CRD from it, and the public type in `cluster.rs` inherits its names.

#![allow(clippy::duplicated_attributes, reason = "several columns have the same type")]

use serde::{Deserialize, Serialize};

use super::spec::ClusterSpec;
use super::status::ClusterStatus;

/// Carries the derive, so that the public root type can be written by hand and be non-exhaustive.
#[derive(Clone, Debug, Serialize, Deserialize, kube::CustomResource, schemars::JsonSchema)]
#[kube(
    group = "etcd.coreos.com",
    version = "v1beta1",
    kind = "Cluster",
    plural = "clusters",
    shortname = "etcd",
    namespaced,
    doc = "An etcd cluster. The operator creates its members, keeps them healthy, and scales, upgrades and \
           repairs the cluster until it matches the spec.",
    status = "ClusterStatus",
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
)]
#[serde(transparent)]
#[schemars(description = "The desired state of the cluster.")]
pub struct WrappedSpec {
    spec: ClusterSpec,
}
