//! Probes: pods that are created on the node of a missed member, so that its kubelet reports at once.
//!
//! A kubelet learns of its pods by one watch, and handles the changes in their order (`syncLoopIteration` in
//! Kubernetes' `pkg/kubelet/kubelet.go`). A probe is created after the API server has said that the member's pod is
//! gone. So a kubelet that reports on the probe has seen the deletion. It handles no pod while its container runtime
//! is down.
//!
//! A kubelet may learn of a probe before the API server's node authorizer does. Then it is refused when it reads the pod
//! to report on it, and tries again only with the next status of any pod, or after up to ten seconds (`syncBatch` in
//! `pkg/kubelet/status/status_manager.go`). So further probes follow one that is not answered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::names::labels;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::k8s::owner::is_owned;
use crate::k8s::watches::Caches;
use crate::spec::Spec;

/// The time after each unanswered probe until the next one. There are few, since pending probes take quota.
const PAUSES: [SignedDuration; 2] =
    [SignedDuration::from_millis(200), SignedDuration::from_millis(800)];

#[derive(Default)]
pub struct NodeProbes(BTreeMap<u32, Probing>);

struct Probing {
    node: String,
    next: Option<Timestamp>,
    /// The UIDs of the awaited probes. Any other probe may be older than the deletion of the member's pod.
    awaited: Vec<String>,
    /// The kubelet has reported on one of them.
    is_answered: bool,
}

impl NodeProbes {
    /// Asks for probes, unless the member has had some.
    pub fn want(&mut self, number: u32, node: String) {
        let next = Some(Timestamp::MIN);
        let first = Probing { node, next, awaited: Vec::new(), is_answered: false };
        self.0.entry(number).or_insert(first);
    }

    pub fn wanted(&self, now: Timestamp) -> Vec<(u32, String)> {
        let due = self.0.iter().filter(|(_, it)| it.next.is_some_and(|next| next <= now));
        due.map(|(&number, it)| (number, it.node.clone())).collect()
    }

    pub fn has_more(&self) -> bool {
        self.0.values().any(|it| it.next.is_some())
    }

    /// Notes the UID of a new probe; none if it could not be created. Then no other is tried.
    pub fn note_created(&mut self, number: u32, uid: Option<String>, now: Timestamp) {
        let Some(probing) = self.0.get_mut(&number) else { return };
        let pause = PAUSES.get(probing.awaited.len()).filter(|_| uid.is_some());
        probing.next = pause.and_then(|pause| now.checked_add(*pause).ok());
        probing.awaited.extend(uid);
    }

    /// Notes on which of these pods a kubelet has reported. Only a kubelet sets the start time, also in a pod that it
    /// refuses. The phase would not do, since Kubernetes itself fails the pods of a node that is gone.
    pub fn note_answers(&mut self, pods: &[Arc<Pod>]) {
        let is_reported = |pod: &&Arc<Pod>| pod.status.iter().any(|it| it.start_time.is_some());
        for uid in pods.iter().filter(is_reported).filter_map(|pod| pod.uid()) {
            for probing in self.0.values_mut().filter(|it| it.awaited.contains(&uid)) {
                probing.is_answered = true;
                probing.end();
            }
        }
    }

    pub fn is_answered(&self, number: u32) -> bool {
        self.0.get(&number).is_some_and(|it| it.is_answered)
    }

    /// Whether a report on this pod would still count.
    pub fn awaits(&self, pod: &Pod) -> bool {
        pod.uid().is_some_and(|uid| self.0.values().any(|it| it.awaited.contains(&uid)))
    }

    /// Stops waiting for this member's probes. A pending probe takes quota that the recovery may need.
    pub fn give_up(&mut self, number: u32) {
        if let Some(probing) = self.0.get_mut(&number) {
            probing.end();
        }
    }

    pub fn retain(&mut self, numbers: &BTreeSet<u32>) {
        self.0.retain(|number, _| numbers.contains(number));
    }
}

impl Probing {
    fn end(&mut self) {
        self.next = None;
        self.awaited.clear();
    }
}

pub fn pods(caches: &Caches, cluster: &Spec) -> Vec<Arc<Pod>> {
    let mut pods = caches.pods.in_namespace(&cluster.name.namespace, |head| {
        head.is_component(labels::COMPONENT_NODE_PROBE) && head.is_of_uid(&cluster.uid)
    });
    pods.retain(|pod| is_owned(&pod.metadata, &cluster.uid));
    pods
}
