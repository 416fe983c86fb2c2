//! The state of one cluster, as one reconcile has read it.

#[cfg(test)]
pub(crate) mod fixture;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::names::annotations::{INSTEAD_OF, TEMPLATE};
use api::names::labels::{self, COMPONENT_MEMBER as MEMBER};
use api::resources::{Cluster, EtcdRestore};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use planner::names::ClusterName;
use planner::{MemberPod, Members, NodeState, Observed, PodState, TlsMode};

use crate::certificates::cache::Certificates;
use crate::observe::etcd::{EtcdState, host_port};
use crate::observe::old_cluster::copy_source::CopySource;
use crate::observe::pods::containers;
use crate::observe::pods::volumes::{
    MemberVolumes, asks_for_another_size, is_unscheduled, needs_remount,
};
use crate::observe::{failed_restore, pods};
use crate::resources::no_proxy;
use crate::resources::pod::template;
use crate::spec::Effective;
use crate::spec::pod_template::template_hash;

pub struct ClusterState {
    pub cluster: Arc<Cluster>,
    pub name: ClusterName,
    pub pods: BTreeMap<u32, Arc<Pod>>,
    pub claims: MemberVolumes,
    /// The pods that pull an image, by the number of the member whose node they are on.
    pub image_pulls: BTreeMap<u32, Arc<Pod>>,
    pub etcd: EtcdState,
    /// The running etcd that a new cluster copies, or what does not fit. None if it copies none.
    pub copied: Option<Result<Box<CopySource>, String>>,
    /// The same in the form that the planner reads.
    pub observed: Observed,
    /// The `EtcdRestore` that concerns the cluster now.
    pub restore_request: Option<Arc<EtcdRestore>>,
    pub certificates: Arc<Certificates>,
}

impl ClusterState {
    /// The membership, if the answer can be this cluster's.
    pub fn members(&self) -> Option<&Members> {
        self.observed.trusted_membership().ok()
    }

    /// The number of voters, now or when the status was last written.
    pub fn voters(&self) -> usize {
        let recorded =
            || self.observed.record.members.values().filter(|member| member.voter).count();
        let listed = |it: &Members| it.members.iter().filter(|member| !member.learner).count();
        let unmanaged = || self.observed.record.unmanaged.values().filter(|voter| **voter).count();
        self.members().map_or_else(|| recorded() + unmanaged(), listed)
    }

    /// The node of this member's pod, or else the last one that it ran on.
    pub fn last_node(&self, number: u32) -> Option<&str> {
        let recorded = || {
            let (rows, name) =
                (&self.cluster.status.as_ref()?.member_statuses, self.name.member(number));
            rows.iter().find(|row| row.name == name)?.node.as_deref()
        };
        self.pods
            .get(&number)
            .and_then(|pod| pod.spec.as_ref()?.node_name.as_deref())
            .or_else(recorded)
    }

    /// How the operator reaches this member's client port.
    pub fn endpoint(&self, number: u32) -> Option<(etcd::Endpoint, Option<&etcd::Tls>)> {
        let access = self.certificates.connections.as_ref()?;
        let ip = self.pods.get(&number)?.status.as_ref()?.pod_ip.as_ref()?;
        let scheme = if access.reach.encrypted { "https" } else { "http" };
        let url = format!("{scheme}://{}", host_port(ip, api::names::ports::CLIENT));
        let server_name = Some(self.name.host_by(number, &access.reach));
        Some((etcd::Endpoint { url, server_name }, access.tls.as_ref()))
    }

    pub fn refuses_operator(&self) -> bool {
        self.observed.pods.values().any(|pod| matches!(pod.state, PodState::AuthRequired { .. }))
    }

    /// Whether a member has no pod, as far as this reconcile knows.
    pub fn misses_a_pod(&self) -> bool {
        let listed = self.members().map_or_default(Members::numbers);
        let mut all = self.observed.record.members.keys().chain(&listed);
        all.any(|number| !self.pods.contains_key(number))
    }

    /// This state, in which pods are marked that do not run and were created from an old template.
    #[must_use]
    pub fn with_outdated_pods(self, cluster: &Effective, init_image: &str) -> Self {
        let pods = self.marked_pods(cluster, init_image);
        Self { observed: Observed { pods, ..self.observed }, ..self }
    }

    pub(crate) fn marked_pods(
        &self,
        cluster: &Effective,
        init_image: &str,
    ) -> BTreeMap<u32, MemberPod> {
        let mut observed = self.observed.pods.clone();
        let (wanted, policy) =
            (&cluster.desired.template, &template_hash(&cluster.pod, &cluster.etcd));
        // While a pod that is as the spec says does not run, members that may recover keep their
        // pods: perhaps no node can run what the spec says. That does not apply to the last good
        // template, with which all members ran.
        let may_be_unrunnable =
            policy == wanted && self.pods.values().any(|pod| pods::is_down_by(pod, policy));
        for (number, pod) in &self.pods {
            let has_volume = self.claims.contains_key(number);
            let may_recreate = !may_be_unrunnable || crate::k8s::containers::never_ran(pod);
            // While new pods are not created from the spec, a pod that was ready is kept: its own
            // template may have solved the problem.
            let stays = policy != wanted && containers::was_ready(pod);
            let is_member = self.observed.record.members.contains_key(number);
            let returning = is_member.then(|| cluster.for_member(*number));
            let next = returning.as_ref().unwrap_or(cluster);
            let mode = cluster.modes.members.get(number);
            // The certificates that it waits for may no longer be in the spec.
            let has_old_tls = mode.is_some_and(|it| it.tls == TlsMode::Both)
                && next.tls_mode() == TlsMode::Plain
                && cluster.tls_progress.modes.least_secure == TlsMode::Plain;
            let is_successor = !is_member && pod.annotations().contains_key(INSTEAD_OF);
            let has_old_volume_size = (!self.observed.has_served() || is_successor)
                && self.claims.get(number).is_some_and(|it| asks_for_another_size(cluster, it));
            let claim = self.claims.get(number).map(Arc::as_ref);
            let is_outdated = pods::is_outdated(pod, &template(next, init_image))
                || failed_restore::is_outdated(pod, claim, cluster, &self.observed.record)
                || self.is_stuck_on_proxy(pod, &template(next, init_image))
                || has_old_volume_size
                // A member whose disk is full cannot wait for its turn in a rollout.
                || pods::is_down(pod) && needs_remount(claim, pod) == Some(true)
                || has_volume && has_old_tls && pods::is_down(pod)
                || has_volume && may_recreate && !stays && pods::is_down_since(pod, policy);
            if let Some(pod) = observed.get_mut(number).filter(|_| is_outdated) {
                pod.state = PodState::Outdated;
            }
        }
        observed
    }

    /// Whether this pod is older than the `template`, still lets etcd use a proxy, and does not work. A member with data
    /// restarts only if all others can come back, because it would not report its revision to a recovery afterwards.
    fn is_stuck_on_proxy(&self, pod: &Pod, template: &str) -> bool {
        let can_return = |number| {
            let pod = self.observed.pods.get(number);
            self.claims.contains_key(number)
                && pod.is_some_and(|it| !matches!(it.node, NodeState::Away(_) | NodeState::Gone))
        };
        no_proxy::is_needed(pod)
            && pod.annotations().get(TEMPLATE).is_none_or(|made_from| made_from != template)
            && (pods::is_down(pod) && !pods::is_marked(pod)
                || containers::is_long_unready(pod)
                    && self.observed.record.members.keys().all(can_return))
    }
}

/// Members that no Service selects, although the status says that the restore is finished, or they have a node now.
pub fn without_service_labels<'a>(
    cluster: &'a Cluster,
    pods: &'a BTreeMap<u32, Arc<Pod>>,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    let status = cluster.status.as_ref().filter(|status| status.restore.is_none());
    let rows = status.map_or_default(|status| status.member_statuses.as_slice());
    let is_member = |pod: &Pod| rows.iter().any(|row| row.name == pod.name_any());
    pods.values().filter(move |pod| match pod.labels().get(labels::COMPONENT).map(String::as_str) {
        Some(MEMBER) => false,
        Some(labels::COMPONENT_UNSCHEDULED) => !is_unscheduled(pod),
        _ => is_member(pod),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::observe::pods::fixture::{container, exited, pod, running, waiting};
    use crate::spec::validate;

    #[test]
    fn a_pod_that_old_rules_must_not_count_gets_its_label_once_it_has_a_node() {
        let row = json!({"name": "kv-0001", "role": "Follower", "health": "Unhealthy", "since": "2026-11-24T03:00:00Z"});
        let state = fixture::state(&json!({"size": 3}), &json!({"memberStatuses": [row]}));
        for name in ["kv-0001", "kv-0007"] {
            for node in [None, Some("n1")] {
                let labels = json!({labels::COMPONENT: labels::COMPONENT_UNSCHEDULED});
                let spec = json!({"containers": [], "nodeName": node});
                let pod = json!({"metadata": {"name": name, "labels": labels}, "spec": spec});
                let pods = [(1, Arc::new(serde_json::from_value(pod).unwrap()))].into();
                let is_due = without_service_labels(&state.cluster, &pods).next().is_some();
                assert_eq!(is_due, node.is_some(), "{name}");
            }
        }
    }

    #[test]
    fn only_a_pod_that_is_stuck_on_a_proxy_and_can_return_is_recreated_for_it() {
        let is_recreated = |etcd: &serde_json::Value, edit: &dyn Fn(&mut Pod), has_volume: bool| {
            let member = json!({"name": "kv-0003", "role": "Follower", "health": "Healthy"});
            let status = json!({"served": true, "memberStatuses": [member]});
            let mut current = fixture::state(&json!({"size": 3}), &status);
            let guard = container("guard", &exited(0), &json!({}));
            let mut pod = pod("Running", &guard, &container("etcd", etcd, &exited(1)));
            let with_proxy =
                json!({"name": "etcd", "command": ["etcd"], "env": [{"name": "HTTP_PROXY"}]});
            pod.spec = from_value(json!({"containers": [with_proxy]})).unwrap();
            edit(&mut pod);
            current
                .observed
                .pods
                .insert(3, pods::read(&pod, &current.name, NodeState::Ready, true));
            current.pods.insert(3, Arc::new(pod));
            current.claims.extend(has_volume.then(|| (3, Arc::default())));
            let cluster = validate(&current.cluster);
            current.marked_pods(&cluster, "guard:1")[&3].state == PodState::Outdated
        };
        let crashing = waiting("CrashLoopBackOff");
        let unmarked = |pod: &mut Pod| drop(pod.annotations_mut().remove("etcd.coreos.com/served"));
        assert!(is_recreated(&crashing, &unmarked, false), "it never joined");
        assert!(is_recreated(&running(), &|_| (), true), "it has been unready for long");
        assert!(!is_recreated(&running(), &|_| (), false), "its data is in the pod");
        let ready = |pod: &mut Pod| {
            pod.status.as_mut().unwrap().conditions.as_mut().unwrap()[1].status = "True".into();
        };
        assert!(!is_recreated(&running(), &ready, true), "it is healthy");
        let direct = |pod: &mut Pod| *pod = no_proxy::add_to(pod.clone());
        assert!(!is_recreated(&running(), &direct, true), "it has another problem");
    }
}
