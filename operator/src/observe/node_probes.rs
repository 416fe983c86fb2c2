//! Probes: pods that are created on the node of a missed member, so that its kubelet reports at once.
//!
//! A kubelet learns of its pods by one watch, and handles the changes in their order (`syncLoopIteration` in
//! Kubernetes' `pkg/kubelet/kubelet.go`). A probe is created after the API server has said that the member's pod is
//! gone. So a kubelet that reports on the probe has seen the deletion. It handles no pod while its container runtime
//! is down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::labels;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;
use crate::spec::ValidatedCluster;

/// The probes of one cluster, by member number.
#[derive(Default)]
pub struct NodeProbes(BTreeMap<u32, Probe>);

#[derive(PartialEq, Eq)]
enum Probe {
    /// It is to be created on this node.
    Wanted(String),
    /// Its pod has this UID. Any other probe may be older than the deletion of the member's pod.
    Created(String),
    /// It could not be created, or is not needed any more. It is not tried again.
    GivenUp,
    /// The kubelet has reported on it.
    Answered,
}

impl NodeProbes {
    /// Asks for a probe, unless the member has had one.
    pub fn want(&mut self, number: u32, node: String) {
        self.0.entry(number).or_insert(Probe::Wanted(node));
    }

    /// The probes to create, with their nodes.
    pub fn wanted(&self) -> Vec<(u32, String)> {
        let wanted = |(&number, probe): (&u32, &Probe)| match probe {
            Probe::Wanted(node) => Some((number, node.clone())),
            _ => None,
        };
        self.0.iter().filter_map(wanted).collect()
    }

    /// Notes the UID of a new probe; none if it could not be created.
    pub fn note_created(&mut self, number: u32, uid: Option<String>) {
        self.0.insert(number, uid.map_or(Probe::GivenUp, Probe::Created));
    }

    /// Notes on which of these pods a kubelet has reported. Only a kubelet sets the start time, also in a pod that it
    /// refuses. The phase would not do, since Kubernetes itself fails the pods of a node that is gone.
    pub fn note_answers(&mut self, pods: &[Arc<Pod>]) {
        let is_reported = |pod: &&Arc<Pod>| pod.status.iter().any(|it| it.start_time.is_some());
        for created in pods.iter().filter(is_reported).filter_map(|pod| pod.uid()) {
            let created = Probe::Created(created);
            for probe in self.0.values_mut().filter(|probe| **probe == created) {
                *probe = Probe::Answered;
            }
        }
    }

    /// Whether the kubelet of this member has reported on its probe.
    pub fn is_answered(&self, number: u32) -> bool {
        self.0.get(&number) == Some(&Probe::Answered)
    }

    /// Whether a report on this pod would still count.
    pub fn awaits(&self, pod: &Pod) -> bool {
        pod.uid().map(Probe::Created).is_some_and(|it| self.0.values().any(|probe| *probe == it))
    }

    /// Stops waiting for this member's probe. A pending probe takes quota that the recovery may need.
    pub fn give_up(&mut self, number: u32) {
        if let Some(probe @ Probe::Created(_)) = self.0.get_mut(&number) {
            *probe = Probe::GivenUp;
        }
    }

    /// Forgets the probes of all other members.
    pub fn retain(&mut self, numbers: &BTreeSet<u32>) {
        self.0.retain(|number, _| numbers.contains(number));
    }
}

/// The probes that this cluster owns.
pub fn pods(caches: &Caches, cluster: &ValidatedCluster) -> Vec<Arc<Pod>> {
    let mut pods = caches.pods.in_namespace(&cluster.name.namespace, |head| {
        head.is_component(labels::COMPONENT_NODE_PROBE) && head.is_of_uid(&cluster.uid)
    });
    pods.retain(|pod| is_owned(&pod.metadata, &cluster.uid));
    pods
}
