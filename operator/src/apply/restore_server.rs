//! The restore server: a read-only sidecar that runs while a restore needs the backups of another cluster.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use api::names::{annotations, labels, objects};
use api::sidecar_protocol::ClusterIdentity;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, PodStatus, Service, Volume};
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use planner::NodeState;

use crate::apply::objects::apply_one;
use crate::apply::sidecar::BackupContext;
use crate::certificates::sidecar_secrets::SidecarSecrets;
use crate::clock;
use crate::error::Error;
use crate::k8s::containers::{condition, is_finished, is_running};
use crate::k8s::delete::remove;
use crate::observe::nodes::Nodes;
use crate::observe::pods::kubelet_message::why_waiting;
use crate::observe::scheduler_message::without_preemption;
use crate::resources::sidecar::container::COPY;
use crate::resources::sidecar::deployment::RestartTriggers;
use crate::resources::sidecar::mode::{SidecarMode, SourceVolume};
use crate::resources::sidecar::{config, deployment, service};
use crate::spec::Effective;
use crate::spec::backup::ValidatedBackup;
use crate::spec::restore::BackupQuery;

pub struct RestoreServer<'a> {
    pub backups: &'a BackupContext<'a>,
}

impl RestoreServer<'_> {
    /// Creates the restore server, or changes it for another query.
    pub async fn apply(&self, query: &BackupQuery) -> Result<(), Error> {
        let at = self.backups;
        let place = match at.with_restore_access(&query.place).await {
            // A server that runs has read its credentials.
            Err(_) if self.serves(query) => return Ok(()),
            place => place?,
        };
        let (mode, map, triggers) = self.settings(query, &place);
        let image = &at.memory.defaults.sidecar_image;
        let cluster = self.with_running_metadata();
        let deployment =
            |amounts| deployment::deployment(&cluster, &mode, &place, &triggers, image, amounts);
        let deployment = Box::pin(at.accepted_deployment(&place, deployment)).await;
        if !self.is_applied(&deployment) {
            fault::point("before-reader");
            let secrets = SidecarSecrets::new(at.client, at.cluster);
            Box::pin(secrets.ensure_reader(&at.memory.defaults.namespace, clock::now())).await?;
            fault::point("reader-secrets");
        }
        Box::pin(apply_one(at.client, &at.caches.config_maps, at.cluster, map)).await?;
        fault::point("reader-config");
        let service = service::service(at.cluster, &mode);
        Box::pin(apply_one(at.client, &at.caches.services, at.cluster, service)).await?;
        fault::point("reader-service");
        // Last, since its pod needs the others.
        Box::pin(apply_one(at.client, &at.caches.deployments, at.cluster, deployment)).await?;
        fault::point("after-reader");
        Ok(())
    }

    /// Whether every pod that can answer was made for this query, by this release. Another pod may list the backups of
    /// another place.
    pub fn serves(&self, query: &BackupQuery) -> bool {
        let Some(place) = self.backups.with_cached_access(&query.place) else { return false };
        let (_, _, triggers) = self.settings(query, &place);
        let pods = self.pods_that_may_answer();
        !pods.is_empty() && pods.iter().all(|pod| is_made_from(pod, &triggers))
    }

    fn settings(
        &self,
        query: &BackupQuery,
        place: &ValidatedBackup,
    ) -> (SidecarMode, ConfigMap, RestartTriggers) {
        let cluster = self.backups.cluster;
        let owner = query.claim.as_ref().and_then(|claim| self.other_owner(&query.cluster, claim));
        let owner = owner.as_ref().unwrap_or(&query.cluster);
        let volume = query.claim.as_ref().map(|claim| SourceVolume {
            claim,
            cluster: owner,
            is_in_use: self.must_run_beside_sidecar(owner, claim),
        });
        let mode = match &query.copied {
            Some(copied) => SidecarMode::copy(cluster, copied),
            None => SidecarMode::restore(cluster, volume.as_ref()),
        };
        let mode = SidecarMode { proxy: self.backups.memory.defaults.proxy.clone(), ..mode };
        let source = ClusterIdentity {
            namespace: query.namespace.clone(),
            name: query.cluster.clone(),
            // No backup has this UID. The list of all clusters of the name is asked for.
            uid: cluster.uid.clone(),
        };
        let (map, config) = config::restore_config_map(cluster, &mode, source, place);
        (mode, map, RestartTriggers::new(config, place.access.version.clone()))
    }

    /// The cluster whose sidecar has the volume, unless that is `source`. Imported snapshots have a name of their own.
    fn other_owner(&self, source: &str, claim: &str) -> Option<String> {
        let at = self.backups;
        let all = at.caches.deployments.in_namespace(&at.cluster.name.namespace, |_| true);
        let sidecars = all.iter().filter(|it| {
            let cluster = it.labels().get(labels::CLUSTER);
            cluster.is_some_and(|of| it.name_any() == objects::backup_sidecar(of))
                && mounts(it, claim)
        });
        let owners = sidecars.filter_map(|it| it.labels().get(labels::CLUSTER));
        owners
            .min_by_key(|owner| (*owner != source, *owner))
            .filter(|owner| *owner != source)
            .cloned()
    }

    /// Whether the sidecar of that cluster runs and uses the volume. A restore server that has started keeps its rule,
    /// since a change would restart it in the middle of a download.
    fn must_run_beside_sidecar(&self, source: &str, claim: &str) -> bool {
        let at = self.backups;
        let there = at.cached(&at.caches.deployments, &self.name());
        let has_started = self.pods_that_may_answer().iter().any(|pod| has_started(pod));
        if let Some(there) = there.filter(|_| has_started) {
            return is_bound(&there);
        }
        let key = ObjectRef::new(&objects::backup_sidecar(source));
        let sidecar = at.caches.deployments.get(&key.within(&at.cluster.name.namespace));
        sidecar.is_some_and(|sidecar| has_volume(&sidecar, claim))
    }

    /// The cluster, with the labels and annotations that the running server has: new ones would restart it in the middle of
    /// a download.
    fn with_running_metadata(&self) -> Box<Effective> {
        let at = self.backups;
        let mut cluster = Box::new(at.cluster.clone());
        let has_started = self.pods_that_may_answer().iter().any(|pod| has_started(pod));
        let there = at.cached(&at.caches.deployments, &self.name()).filter(|_| has_started);
        let running = there.and_then(|it| it.spec.as_ref()?.template.metadata.clone());
        if let Some(running) = running {
            cluster.pod.labels = running.labels.unwrap_or_default();
            cluster.pod.annotations = running.annotations.unwrap_or_default();
        }
        cluster
    }

    fn is_applied(&self, wanted: &Deployment) -> bool {
        let at = self.backups;
        let template = |it: &Deployment| it.annotations().get(annotations::TEMPLATE).cloned();
        let there = at.cached(&at.caches.deployments, &self.name());
        there.is_some_and(|there| template(&there) == template(wanted))
    }

    /// Deletes the restore server. Without one, this calls nothing.
    pub async fn remove(&self) -> Result<(), Error> {
        let at = self.backups;
        let (client, caches, name) = (at.client, at.caches, self.name());
        let (namespace, uid) = (&at.cluster.name.namespace, &at.cluster.uid);
        if at.cached(&caches.services, &name).is_some() {
            remove::<Service>(client, namespace, uid, &name).await?;
            fault::point("reader-service-gone");
        }
        if at.cached(&caches.deployments, &name).is_some() {
            remove::<Deployment>(client, namespace, uid, &name).await?;
            fault::point("reader-pod-gone");
        }
        if at.cached(&caches.config_maps, &name).is_some() {
            // Last: while the ConfigMap is there, the next reconcile tries all of this again.
            SidecarSecrets::new(client, at.cluster).remove_reader().await?;
            fault::point("reader-secret-gone");
            remove::<ConfigMap>(client, namespace, uid, &name).await?;
            fault::point("reader-gone");
        }
        Ok(())
    }

    /// Why the restore server does not answer. `error` is what the call said.
    pub fn problem(&self, error: &str) -> String {
        let mut pods = self.pods();
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
        let newest = pods.into_iter().max_by_key(|pod| pod.metadata.creation_timestamp.clone());
        let Some(pod) = newest else {
            let name = self.name();
            return match self.backups.refusal_of(&name) {
                Some(why) => format!(
                    "Kubernetes refuses the pod of Deployment {name}, which reads the backups: {why}"
                ),
                None => format!("Deployment {name}, which reads the backups, is being created"),
            };
        };
        let name = pod.name_any();
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        let node = node.and_then(|node| node_problem(node, &self.node_state(&pod)));
        match node.or_else(|| pod_problem(&pod)) {
            Some(why) => format!("pod {name}, which reads the backups, is waiting: {why}"),
            None => format!("pod {name}, which reads the backups, does not answer yet: {error}"),
        }
    }

    fn name(&self) -> String {
        objects::restore_reader(&self.backups.cluster.name.name)
    }

    /// The pods that have not ended. Kubernetes keeps an evicted pod beside its successor.
    fn pods(&self) -> Vec<Arc<Pod>> {
        let cluster = self.backups.cluster;
        let selector = labels::reader_selector(&cluster.name.name, &cluster.uid);
        let mut pods = self.backups.caches.pods.of_cluster(&cluster.name);
        pods.retain(|pod| {
            selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value))
                && !is_finished(pod)
        });
        pods
    }

    /// The pods without those whose node does not answer: the Service does not lead there.
    fn pods_that_may_answer(&self) -> Vec<Arc<Pod>> {
        let mut pods = self.pods();
        pods.retain(|pod| !matches!(self.node_state(pod), NodeState::Away(_) | NodeState::Gone));
        pods
    }

    fn node_state(&self, pod: &Pod) -> NodeState {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        let nodes = Nodes::cached(self.backups.caches);
        node.map_or(NodeState::Unknown, |node| nodes.state_of_pod(node, pod, clock::now()))
    }
}

fn has_volume(sidecar: &Deployment, claim: &str) -> bool {
    let runs = sidecar.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or_default();
    runs > 0 && mounts(sidecar, claim)
}

fn mounts(sidecar: &Deployment, claim: &str) -> bool {
    let pod = sidecar.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let volumes = pod.and_then(|pod| pod.volumes.as_ref()).into_iter().flatten();
    claims(volumes).any(|its| its == claim)
}

fn claims<'a>(volumes: impl Iterator<Item = &'a Volume>) -> impl Iterator<Item = &'a str> {
    volumes.filter_map(|volume| Some(volume.persistent_volume_claim.as_ref()?.claim_name.as_str()))
}

fn is_made_from(pod: &Pod, triggers: &RestartTriggers) -> bool {
    triggers.annotations().iter().all(|(key, value)| pod.annotations().get(key) == Some(value))
}

fn has_started(pod: &Pod) -> bool {
    let containers = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    let has_started =
        containers.into_iter().flatten().any(|it| is_running(it) || it.restart_count > 0);
    has_started && pod.metadata.deletion_timestamp.is_none()
}

/// Whether the pods of this Deployment must run beside the sidecar that uses the volume.
fn is_bound(deployment: &Deployment) -> bool {
    let pod = deployment.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let beside = pod.and_then(|pod| pod.affinity.as_ref()?.pod_affinity.as_ref());
    let required =
        beside.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
    required.is_some_and(|terms| !terms.is_empty())
}

fn node_problem(node: &str, state: &NodeState) -> Option<String> {
    match state {
        NodeState::Away(_) => Some(format!(
            "its node {node} is not ready; Kubernetes will create another pod if the node does not recover"
        )),
        NodeState::Gone => {
            Some(format!("its node {node} is gone; Kubernetes will create another pod"))
        }
        NodeState::Ready | NodeState::Unknown => None,
    }
}

fn pod_problem(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    if let Some(unscheduled) = condition(pod, "PodScheduled").filter(|it| it.status != "True") {
        return unscheduled.message.as_deref().map(without_preemption);
    }
    if let Some(why) = failed_copy(status) {
        return Some(why);
    }
    let container = status.container_statuses.iter().flatten().next()?;
    let why = why_waiting(container)?;
    Some(format!("{why}{}", volume(pod).filter(|_| !has_started(pod)).unwrap_or_default()))
}

/// Why the copy of a running etcd has failed last.
fn failed_copy(status: &PodStatus) -> Option<String> {
    let mut init = status.init_container_statuses.iter().flatten();
    let copy = init.find(|container| container.name == COPY)?;
    let ended = [&copy.state, &copy.last_state].into_iter().flatten();
    let ended = ended.filter_map(|state| state.terminated.as_ref()).find(|it| it.exit_code != 0)?;
    let message = ended.message.as_deref().unwrap_or("the process was terminated");
    Some(format!("the copy of the running etcd failed and will be retried: {}", message.trim()))
}

/// The node and the volume that the pod waits for. Only Events say that another node has the volume.
fn volume(pod: &Pod) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let (node, claim) = (spec.node_name.as_ref()?, claims(spec.volumes.iter().flatten()).next()?);
    Some(format!(
        " on node {node}, for the volume of PersistentVolumeClaim {claim}; to see whether the volume is attached \
         to another node, run `kubectl -n {} describe pod {}`",
        pod.namespace().unwrap_or_default(),
        pod.name_any()
    ))
}
