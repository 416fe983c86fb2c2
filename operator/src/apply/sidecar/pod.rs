//! Gives a sidecar a pod that Kubernetes accepts. A Deployment creates the pods, so Kubernetes reports there why it
//! refuses them.

use api::names::annotations::{AMOUNTS_REFUSED, PRIORITY_CLASS_REFUSED, SECRETS_VERSION};
use api::names::objects;
use api::resources::spec::BackupPolicy;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;

use crate::apply::create_pod::is_taken;
use crate::apply::dry_run::DryRun;
use crate::apply::quota::is_exceeded;
use crate::apply::sidecar::BackupContext;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::resources::compute::{ComputeResources, LOGGING_SIDECAR, SIDECAR};
use crate::resources::sidecar::deployment::{priority_class, without_priority_class};
use crate::resources::sidecar::mode::SidecarMode;
use crate::spec::backup::ValidatedBackup;

impl BackupContext<'_> {
    /// The Deployment that `build` returns for some amounts of CPU and memory. It does without the operator's amounts or
    /// the members' `PriorityClass` if only that makes Kubernetes accept its pods. Amounts of the policy always stay.
    pub async fn accepted_deployment(
        &self,
        backup: &ValidatedBackup,
        build: impl Fn(Option<ComputeResources>) -> Deployment + Send + Sync,
    ) -> Deployment {
        let existing = self.cached(&self.caches.deployments, &build(None).name_any());
        let existing = existing.as_deref();
        let amounts = amounts(&backup.policy, existing);
        let variant = |has_amounts: bool, has_class: bool| {
            let deployment = build(has_amounts.then_some(amounts));
            Box::new(if has_class { deployment } else { without_priority_class(deployment) })
        };
        let annotation = |key: &str| existing.and_then(|it| it.annotations().get(key));
        let class = self.cluster.pod.priority_class_name.as_ref();
        let are_amounts_ours = backup.policy.resources.is_none();
        let has_amounts = !are_amounts_ours || annotation(AMOUNTS_REFUSED).is_none();
        let has_class = class.is_some() && annotation(PRIORITY_CLASS_REFUSED) != class;

        let present = variant(has_amounts, has_class);
        // The Deployment would delete a working pod before it learns that the next one is refused.
        let is_class_new = has_class && existing.and_then(priority_class) != class;
        let may_be_refused = is_class_new || existing.and_then(refusal).is_some();
        if !may_be_refused || self.is_pod_accepted(&present).await {
            return *present;
        }
        let alternatives = [
            has_class.then(|| variant(has_amounts, false)),
            are_amounts_ours.then(|| variant(!has_amounts, has_class)),
            (has_class && are_amounts_ours).then(|| variant(!has_amounts, false)),
        ];
        for alternative in alternatives.into_iter().flatten() {
            if self.is_pod_accepted(&alternative).await {
                return *alternative;
            }
        }
        *present
    }

    /// Takes the `PriorityClass` from the sidecar and the restore server if its quota keeps this member out. Such a quota
    /// may have been sized for the members alone.
    pub async fn leave_quota_to(&self, member: DryRun<'_>) -> Result<(), Error> {
        let Some(class) = &self.cluster.pod.priority_class_name else { return Ok(()) };
        let name = &self.cluster.name;
        let names = [objects::backup_sidecar(&name.name), objects::restore_reader(&name.name)];
        let existing = names.iter().filter_map(|name| self.cached(&self.caches.deployments, name));
        let holders: Vec<_> = existing.filter(|it| priority_class(it) == Some(class)).collect();
        if holders.is_empty() || !Box::pin(lacks_only_quota_of_class(member)).await {
            return Ok(());
        }
        let deployments = Objects::<Deployment>::new(self.client, &name.namespace);
        for holder in holders {
            let change = json!({"metadata": {"annotations": {PRIORITY_CLASS_REFUSED: class}}});
            deployments.patch(holder.as_ref(), change, "marking a Deployment").await?;
        }
        Ok(())
    }

    /// Hands corrected credentials to a failing sidecar at once. The kubelet updates a pod's files whenever the pod
    /// changes, and otherwise only every 60 to 90 seconds.
    pub(super) async fn refresh_secrets(
        &self,
        mode: &SidecarMode,
        backup: &ValidatedBackup,
    ) -> Result<(), Error> {
        let is_failing = self.memory.watches.is_failing(&self.cluster.uid);
        let Some(version) = backup.access.version.as_ref().filter(|_| is_failing) else {
            return Ok(());
        };
        for pod in self.caches.pods.of_cluster(&self.cluster.name) {
            if mode.selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value))
                && pod.metadata.deletion_timestamp.is_none()
                && pod.annotations().get(SECRETS_VERSION) != Some(version)
            {
                let change = json!({"metadata": {"annotations": {SECRETS_VERSION: version}}});
                self.pods().patch(pod.as_ref(), change, "updating the sidecar's Secrets").await?;
            }
        }
        Ok(())
    }

    async fn is_pod_accepted(&self, deployment: &Deployment) -> bool {
        let Some(template) = deployment.spec.as_ref().map(|spec| spec.template.clone()) else {
            return false;
        };
        let mut metadata = template.metadata.unwrap_or_default();
        metadata.name = Some(deployment.name_any());
        is_taken(&self.pods(), &Pod { metadata, spec: template.spec, status: None }).await
    }

    /// Why Kubernetes creates no pod for the sidecar, in its words.
    pub fn refusal(&self) -> Option<String> {
        self.refusal_of(&objects::backup_sidecar(&self.cluster.name.name))
    }

    pub fn refusal_of(&self, deployment: &str) -> Option<String> {
        let there = self.cached(&self.caches.deployments, deployment)?;
        refusal(&there).map(str::to_owned)
    }

    pub(super) fn pods(&self) -> Objects<Pod> {
        Objects::new(self.client, &self.cluster.name.namespace)
    }
}

/// A log that is only the default must not cost the sidecar its pod, and a quota or a node may have no room for more CPU.
fn amounts(policy: &BackupPolicy, existing: Option<&Deployment>) -> ComputeResources {
    let stays_small =
        |it: &Deployment| refusal(it).is_some() || cpu_request(it) == Some(SIDECAR.cpu());
    let gives_way = policy.change_log.is_none() && existing.is_some_and(stays_small);
    if policy.change_log().is_none() || gives_way { SIDECAR } else { LOGGING_SIDECAR }
}

fn cpu_request(deployment: &Deployment) -> Option<&str> {
    let container = deployment.spec.as_ref()?.template.spec.as_ref()?.containers.first()?;
    Some(&container.resources.as_ref()?.requests.as_ref()?.get("cpu")?.0)
}

async fn lacks_only_quota_of_class(member: DryRun<'_>) -> bool {
    let start = member.joining();
    if !member.pod(&start, &[], 1).await.is_err_and(|error| is_exceeded(&error)) {
        return false;
    }
    let mut without_class = Box::new(member.cluster.clone());
    without_class.pod.priority_class_name = None;
    DryRun { cluster: &without_class, ..member }.pod(&start, &[], 1).await.is_ok()
}

/// Why Kubernetes creates no pod for this Deployment, in its words. The name of the pod before them is left out, since it
/// changes with each attempt.
fn refusal(deployment: &Deployment) -> Option<&str> {
    let mut conditions = deployment.status.as_ref()?.conditions.iter().flatten();
    let failure = conditions.find(|one| one.type_ == "ReplicaFailure" && one.status == "True")?;
    let message = failure.message.as_deref().unwrap_or_default();
    Some(message.split_once(" is forbidden: ").map_or(message, |(_, why)| why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_log_raises_the_request_only_of_a_new_sidecar_whose_pod_is_accepted() {
        let existing = |cpu: &str, is_refused: &str| -> Option<Deployment> {
            let container = json!({"name": "sidecar", "resources": {"requests": {"cpu": cpu}}});
            serde_json::from_value(json!({
                "spec": {"selector": {}, "template": {"spec": {"containers": [container]}}},
                "status": {"conditions": [{"type": "ReplicaFailure", "status": is_refused}]},
            }))
            .unwrap()
        };
        for (log, existing, cpu) in [
            (json!(null), None, "100m"),
            (json!(null), existing("100m", "False"), "100m"),
            (json!(null), existing("100m", "True"), "10m"),
            (json!(null), existing("10m", "False"), "10m"),
            (json!({}), existing("10m", "False"), "100m"),
            (json!({"enabled": false}), None, "10m"),
        ] {
            let policy = serde_json::from_value(json!({"changeLog": log})).unwrap();
            assert_eq!(amounts(&policy, existing.as_ref()).cpu(), cpu, "{log} {existing:?}");
        }
    }

    #[test]
    fn a_refusal_is_reported_without_the_name_of_the_pod() {
        let deployment = |status: &str, message: &str| -> Deployment {
            serde_json::from_value(json!({"status": {"conditions": [
                {"type": "ReplicaFailure", "status": status, "message": message}]}}))
            .unwrap()
        };
        let text =
            "pods \"orders-backup-sidecar-6f9-x7k\" is forbidden: every pod needs the label team";
        assert_eq!(refusal(&deployment("True", text)), Some("every pod needs the label team"));
        assert_eq!(refusal(&deployment("True", "no room")), Some("no room"));
        assert_eq!(refusal(&deployment("False", text)), None);
    }
}
