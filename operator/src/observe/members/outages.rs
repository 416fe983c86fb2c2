//! Runs the planner's clock for members that are down, and notes which of them a drain has stopped.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use api::resources::status::Downtime;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use planner::{Clock, Healing};

use crate::observe::members::replication::Replicated;
use crate::observe::placement::crowds::node_name;
use crate::observe::scheduling::is_cordoned;
use crate::observe::state::ClusterState;
use crate::record::{downtimes, failed_joins};

/// The clock, and the members that a drain has stopped. `None` until both are read from the status.
#[derive(Default)]
pub struct Outages(Option<(Clock, BTreeSet<u32>)>);

pub struct Reading {
    /// For the planner.
    pub healing: Healing,
    /// For the status.
    pub downtimes: Vec<Downtime>,
    /// The members that are down or stopping because of a drain.
    pub drained: BTreeSet<u32>,
}

impl Outages {
    /// Takes a reading. `nodes` is empty if the operator may not read them.
    pub fn read(
        &mut self,
        current: &ClusterState,
        nodes: &[Arc<Node>],
        replicated: &Replicated,
        moving: Option<u32>,
        now: Timestamp,
    ) -> Reading {
        let ClusterState { cluster, name, observed, .. } = current;
        let (clock, drained) = self.0.get_or_insert_with(|| downtimes::resume(cluster, name));
        // Without certificates, the operator cannot give a member a new pod either.
        let lacks_certificates =
            current.certificates.problem().is_some_and(|it| it.concerns_members);
        let scheduled = current.pods.iter().filter(|(_, pod)| node_name(pod).is_some());
        let scheduled = scheduled.map(|(number, _)| *number).collect();
        clock.advance(observed, &scheduled, moving, cluster.spec.paused || lacks_certificates, now);
        // The last state of a pod on a node that is down does not suggest that its etcd still runs.
        let is_replicated = |number: u32| match observed.pods.get(&number) {
            Some(pod) if pod.node.works() => !replicated.silent.contains(&number),
            _ => replicated.heard.contains(&number),
        };
        let outages = clock.outages(is_replicated, now);
        // The drained node may be deleted before its member is replaced.
        let stopping = observed.pods.iter().filter(|(_, pod)| pod.shutting_down);
        let stopped = outages.keys().chain(stopping.map(|(number, _)| number)).copied();
        *drained =
            stopped.filter(|it| drained.contains(it) || is_drained(current, nodes, *it)).collect();
        let failed_joins = failed_joins::numbers(cluster, name);
        Reading {
            healing: Healing { outages, failed_joins, ..Healing::default() },
            downtimes: downtimes::write(cluster, name, clock, drained),
            drained: drained.clone(),
        }
    }
}

/// A drain cordons the node first, unlike whatever else evicts pods. Without the nodes, any eviction counts as a drain.
fn is_drained(current: &ClusterState, nodes: &[Arc<Node>], number: u32) -> bool {
    if nodes.is_empty() {
        return current.pods.get(&number).is_some_and(|pod| is_evicted(pod));
    }
    let name = current.last_node(number);
    nodes.iter().any(|node| Some(node.name_any().as_str()) == name && is_cordoned(node))
}

fn is_evicted(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|it| it.reason.as_deref() == Some("EvictionByEvictionAPI"))
}
