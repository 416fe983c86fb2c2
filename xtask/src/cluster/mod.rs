//! An etcd cluster on any Kubernetes, as a user of kubectl and etcdctl sees it.
//!
//! The demo and the benchmarks use this. Every call has a time limit, and a timeout is reported with the
//! cluster's message.

mod calls;
pub(crate) mod escrow;
mod forward;
mod kubectl;
mod namespace;
mod operator;
mod s3_server;

use ::tests::scenario::ip_of;
use anyhow::{Context, Result};
use api::names::ports;
use api::resources::Cluster;
use api::resources::status::{Phase, Role};
use k8s_openapi::api::core::v1::Pod;

pub(crate) use ::tests::scenario::is_ready;
pub(crate) use ::tests::writer::{Address, Connect, Writer, check};
pub(crate) use calls::{at_once, within};
pub(crate) use forward::Forward;
pub(crate) use kubectl::Kubectl;
pub(crate) use namespace::Namespace;
pub(crate) use operator::{Operator, manifests};
pub(crate) use s3_server::S3Server;

/// Whether the cluster is running at its size, for the newest spec.
pub(crate) fn is_cluster_ready(cluster: &Cluster) -> bool {
    let size = cluster.spec.size;
    cluster.status.as_ref().is_some_and(|status| {
        status.observed_generation == cluster.metadata.generation
            && status.phase == Some(Phase::Running)
            && status.ready == Some(format!("{size}/{size}"))
    })
}

/// The names of the members in the status.
pub(crate) fn member_names(cluster: &Cluster) -> Vec<String> {
    let rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
    rows.map(|row| row.name.clone()).collect()
}

/// The leader's name in the status.
pub(crate) fn leader(cluster: &Cluster) -> Result<String> {
    let mut rows = cluster.status.iter().flat_map(|status| &status.member_statuses);
    let leader = rows.find(|row| row.role == Role::Leader);
    Ok(leader.context("the status names no leader")?.name.clone())
}

/// The URL for clients of the member in a pod. It has the pod's own address, so that no Service hides a failure.
pub(crate) fn client_url(pod: &Pod) -> Result<String> {
    Ok(format!("http://{}:{}", ip_of(pod)?, ports::CLIENT))
}
