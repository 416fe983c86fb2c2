//! A new cluster, until it is decided which data it starts with.

use std::time::Duration;

use api::resources::Cluster;
use api::resources::status::{Problem, Question, StartRecord, TlsMode};
use kube::ResourceExt;
use planner::names::ClusterName;

use crate::k8s::events::ClusterEvent;
use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;
use crate::observe::lost_status;
use crate::spec::source;

/// What a check of the stores leaves to the reconcile.
#[derive(Default)]
pub struct StartCheck {
    pub record: Option<StartRecord>,
    /// The Event that goes with that change.
    pub event: Option<ClusterEvent>,
    /// The backup's etcd version, if the status must get it.
    pub version: Option<String>,
    /// The TLS mode of the backup, if the status must get it.
    pub tls: Option<TlsMode>,
    /// What is missing, and may still arrive.
    pub problem: Option<Problem>,
    pub question: Option<Question>,
    pub warnings: Vec<String>,
    /// When the source will have been silent for long enough.
    pub due_in: Option<Duration>,
}

/// Whether no CA or password may be generated yet, because those of a backup may have to take their place. Members that
/// were taken over, or whose status was lost, need their certificates.
pub fn is_held(caches: &Caches, cluster: &Cluster, name: &ClusterName) -> bool {
    let uid = cluster.uid().unwrap_or_default();
    source::is_undecided(cluster)
        && !lost_status::has_traces(caches, cluster, name)
        && caches.claims.in_namespace(&name.namespace, |head| head.is_of_uid(&uid)).is_empty()
        && !caches.pods.of_cluster(name).iter().any(|pod| is_owned(&pod.metadata, &uid))
}
