//! Whether the containers of a pod that does not exist any more have ended.
//!
//! A pod that was deleted by force may run on, and a node that was just cut off counts as Ready for
//! most of a minute. So without a quorum a member counts as gone only after its node has
//! reported since the pod was missed. Then the kubelet has seen the deletion, and kills the pod.
//! Nodes send heartbeats every ten seconds, by a Lease each, and report at once on a
//! [probe](crate::observe::members::node_probes). Either counts. A node whose container runtime hangs may
//! report and kill nothing, so the operator then calls the member at its last address
//! ([`crate::observe::members::last_address`]).
//!
//! A pod that is deleted normally exists until its kubelet has reported the end of its containers.
//! Its member is gone at once. A reconcile may miss that report, so it also counts in the pod's last
//! state, which the watch has.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use etcd::ClusterId;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::{Api, Client, ResourceExt};
use planner::{NodeState, Observed, UNUSUAL_WAIT};

use crate::clock;
use crate::error::Error;
use crate::k8s::cache::Cache;
use crate::k8s::containers::is_finished;
use crate::k8s::with_timeout;
use crate::observe::members::last_address::{LastAddress, answering};
use crate::observe::members::node_probes::NodeProbes;
use crate::observe::state::ClusterState;

/// Where Kubernetes keeps the Leases of nodes.
const NODE_LEASES: &str = "kube-node-lease";

/// When a node last renewed its Lease; none if it has no Lease.
type NodeHeartbeat = Option<MicroTime>;

#[derive(Default)]
pub struct MissingPods {
    /// The last heartbeat of each member's node at the time at which the member was first missed.
    missed: HashMap<u32, NodeHeartbeat>,
    /// Members that did not answer at their last address.
    unreachable: HashSet<u32>,
    /// When members first answered there.
    answering_since: HashMap<u32, Timestamp>,
    /// Members whose pods were being deleted, and had ended when they were last read.
    ended: HashSet<u32>,
    /// The UID of each member's pod when it was last read. On a volume, a member may have had other pods before.
    last_pods: HashMap<u32, String>,
    /// The probes of members whose nodes had not reported.
    pub probes: NodeProbes,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct MayRun {
    /// Nothing shows that these members have ended, so they count as on a node that is away.
    pub unconfirmed: BTreeSet<u32>,
    /// These members answer, although their etcd should have stopped by now.
    pub answering: BTreeSet<u32>,
}

impl MissingPods {
    /// Which members without a pod may still run. While a quorum answers that does not matter, and
    /// none is named.
    pub async fn check(
        &mut self,
        current: &ClusterState,
        client: &Client,
    ) -> Result<MayRun, Error> {
        if current.members().is_some() || !current.observed.has_served() {
            *self = Self::default();
            return Ok(MayRun::default());
        }
        self.note_ended(&current.pods);
        let mut missed = missed(current);
        self.forget_returned(&missed);
        missed.retain(|number| !self.ended.contains(number));
        let mut unconfirmed = BTreeSet::new();
        for (number, node) in on_ready_nodes(current, &missed) {
            if self.probes.is_answered(number) {
                continue;
            }
            let leases: Api<Lease> = Api::namespaced(client.clone(), NODE_LEASES);
            let lease = with_timeout("reading a node's Lease", leases.get_opt(&node)).await?;
            let heartbeat = lease.and_then(|lease| lease.spec?.renew_time);
            if self.has_reported_since(number, heartbeat.as_ref()) {
                self.probes.give_up(number);
            } else {
                unconfirmed.insert(number);
                // The data on a volume is there, whatever the node reports.
                if !current.observed.volumes.contains_key(&number) {
                    self.probes.want(number, node);
                }
            }
        }
        missed.retain(|number| !unconfirmed.contains(number));
        let asked = self.ask(current, missed).await;
        let asked = self.allow_time_to_stop(asked, clock::now());
        unconfirmed.extend(asked.unconfirmed);
        Ok(MayRun { unconfirmed, ..asked })
    }

    /// etcd answers for some seconds after its pod was deleted by force. Until the wait is unusual, such a member is
    /// only unconfirmed. The operator waits for it all the same, but does not advise restarting its node.
    fn allow_time_to_stop(&mut self, asked: MayRun, now: Timestamp) -> MayRun {
        let mut may_run = MayRun { answering: BTreeSet::new(), ..asked };
        for number in asked.answering {
            let since = *self.answering_since.entry(number).or_insert(now);
            if now.duration_since(since) >= UNUSUAL_WAIT {
                may_run.answering.insert(number);
            } else {
                may_run.unconfirmed.insert(number);
            }
        }
        may_run
    }

    /// Calls members that would count as gone. A member that did not answer is not called again,
    /// since a call to an unused address takes seconds.
    async fn ask(&mut self, current: &ClusterState, mut missed: BTreeSet<u32>) -> MayRun {
        let Some(access) = &current.certificates.connections else {
            return MayRun { unconfirmed: missed, answering: BTreeSet::new() };
        };
        missed.retain(|number| !self.unreachable.contains(number));
        let last = LastAddress::find(current, &missed, access);
        let known = current.observed.record.cluster_id.map(ClusterId);
        let answering = answering(&last, known, access).await;
        self.unreachable.extend(missed.difference(&answering));
        MayRun { unconfirmed: BTreeSet::new(), answering }
    }

    pub fn note_deleted(&mut self, pods: &Cache<Pod>) {
        let is_over = |uid: &str| pods.deleted(uid).is_some_and(|pod| has_ended(&pod));
        let over = self.last_pods.iter().filter(|(_, uid)| is_over(uid));
        self.ended.extend(over.map(|(number, _)| *number));
    }

    fn note_ended(&mut self, pods: &BTreeMap<u32, Arc<Pod>>) {
        for (&number, pod) in pods {
            self.last_pods.insert(number, pod.uid().unwrap_or_default());
            if has_ended(pod) {
                self.ended.insert(number)
            } else {
                self.ended.remove(&number)
            };
        }
    }

    /// Forgets members that have a pod again: a cache lagged, or the pod was found by its name. If
    /// such a pod disappears again, its node has to report again.
    fn forget_returned(&mut self, missed: &BTreeSet<u32>) {
        self.missed.retain(|number, _| missed.contains(number));
        self.unreachable.retain(|number| missed.contains(number));
        self.answering_since.retain(|number, _| missed.contains(number));
        self.probes.retain(missed);
    }

    /// Whether the node has sent a heartbeat since the member was first missed.
    fn has_reported_since(&mut self, number: u32, heartbeat: Option<&MicroTime>) -> bool {
        let first = self.missed.entry(number).or_insert_with(|| heartbeat.cloned());
        heartbeat.is_some() && first.as_ref() != heartbeat
    }
}

impl MayRun {
    /// Tells the planner. For it, an unconfirmed member is on a node that has just gone away.
    pub fn add_to(self, observed: &mut Observed, now: Timestamp) {
        for (number, member) in &mut observed.record.members {
            if self.unconfirmed.contains(number) {
                member.node = NodeState::Away(now);
            }
        }
        observed.still_running = self.answering;
    }
}

/// Whether the pod's kubelet has reported that none of its containers runs or will run again. Only
/// a kubelet reports the state of containers. For a pod whose containers it would restart, it
/// reports a final phase only after it has seen the deletion. A kubelet that is cut off may restart
/// a container that crashed.
fn has_ended(pod: &Pod) -> bool {
    let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    let is_over = |container: &ContainerStatus| {
        container.state.as_ref().is_some_and(|state| state.terminated.is_some())
    };
    let are_over = statuses.is_some_and(|all| !all.is_empty() && all.iter().all(is_over));
    pod.metadata.deletion_timestamp.is_some() && is_finished(pod) && are_over
}

/// The members in the record that have no pod, without those on nodes that are away.
fn missed(current: &ClusterState) -> BTreeSet<u32> {
    let recorded = current.observed.record.members.keys().copied();
    let without_pod = recorded.filter(|number| !current.observed.pods.contains_key(number));
    without_pod.filter(|number| !is_away(current, *number)).collect()
}

fn is_away(current: &ClusterState, number: u32) -> bool {
    let seen = current.observed.record.members.get(&number);
    seen.is_some_and(|seen| matches!(seen.node, NodeState::Away(_)))
}

/// Those of these members whose nodes are ready, with the node's name. A member whose pod was never
/// on a node cannot run.
fn on_ready_nodes(current: &ClusterState, missed: &BTreeSet<u32>) -> Vec<(u32, String)> {
    let rows = current.cluster.status.iter().flat_map(|status| &status.member_statuses);
    let is_on_ready_node = |number: &u32| {
        let seen = current.observed.record.members.get(number);
        missed.contains(number) && seen.is_some_and(|seen| seen.node == NodeState::Ready)
    };
    rows.filter_map(|row| Some((current.name.number(&row.name)?, row.node.clone()?)))
        .filter(|(number, _)| is_on_ready_node(number))
        .collect()
}
