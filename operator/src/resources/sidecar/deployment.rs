//! The Deployment of a sidecar.

use std::collections::BTreeMap;

use api::names::annotations;
use api::resources::spec::PodPolicy;
use k8s_openapi::api::apps::v1::{
    Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment,
};
use k8s_openapi::api::core::v1::{Affinity, PodAffinity, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::resources::compute::ComputeResources;
use crate::resources::placement::on_supported_nodes;
use crate::resources::pod_settings::{common_spec, with_quick_eviction};
use crate::resources::sidecar::mode::SidecarMode;
use crate::resources::sidecar::{container, volumes};
use crate::resources::{merged, metadata};
use crate::spec::Effective;
use crate::spec::backup::ValidatedBackup;
use crate::spec::pod_template::hash;

/// What a sidecar reads only at its start. A change restarts the sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestartTriggers {
    /// Hash of the configuration.
    pub config: String,
    /// Version of what it reads from Secrets, if anything.
    pub credentials: Option<String>,
    pub release: &'static str,
}

impl RestartTriggers {
    pub fn new(config: String, credentials: Option<String>) -> Self {
        Self { config, credentials, release: api::names::release::CURRENT }
    }

    pub fn annotations(&self) -> BTreeMap<String, String> {
        let config = (annotations::CONFIG_HASH.to_owned(), self.config.clone());
        let credentials = self
            .credentials
            .clone()
            .map(|version| (annotations::CREDENTIALS_VERSION.to_owned(), version));
        let release = (annotations::RELEASE.to_owned(), self.release.to_owned());
        [config, release].into_iter().chain(credentials).collect()
    }
}

/// The Deployment of one pod. `amounts` is `None` where Kubernetes refuses pods with them.
///
/// An annotation holds the hash of the template. A comparison with the existing object shows only what was added to the
/// template, and not what was removed.
pub fn deployment(
    cluster: &Effective,
    mode: &SidecarMode,
    backup: &ValidatedBackup,
    triggers: &RestartTriggers,
    image: &str,
    amounts: Option<ComputeResources>,
) -> Deployment {
    let spec = pod(cluster, mode, backup, image);
    let template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(merged(&cluster.pod.labels, mode.labels.clone())),
            annotations: Some(merged(&cluster.pod.annotations, triggers.annotations())),
            ..ObjectMeta::default()
        }),
        spec: Some(
            amounts.map_or_else(|| spec.clone(), |amounts| amounts.add_to_spec(spec.clone())),
        ),
    };
    let made_from = template_hash(&template);
    let refused = amounts.is_none().then(|| (annotations::AMOUNTS_REFUSED, "true".to_owned()));
    let notes = std::iter::once((annotations::TEMPLATE, made_from)).chain(refused);
    let mut meta = metadata(cluster, mode.name.clone());
    meta.annotations = Some(notes.map(|(key, value)| (key.to_owned(), value)).collect());
    Deployment {
        metadata: meta,
        spec: Some(DeploymentSpec {
            replicas: Some(1),
            strategy: Some(strategy(backup)),
            revision_history_limit: Some(1),
            selector: LabelSelector {
                match_labels: Some(mode.selector.clone()),
                match_expressions: None,
            },
            template,
            ..DeploymentSpec::default()
        }),
        status: None,
    }
}

fn template_hash(template: &PodTemplateSpec) -> String {
    hash(&serde_json::to_string(template).unwrap_or_default())
}

pub fn priority_class(deployment: &Deployment) -> Option<&String> {
    deployment.spec.as_ref()?.template.spec.as_ref()?.priority_class_name.as_ref()
}

/// The same Deployment, with its `PriorityClass` moved from the pods to an annotation.
#[must_use]
pub fn without_priority_class(mut deployment: Deployment) -> Deployment {
    if let Some(DeploymentSpec { template, .. }) = &mut deployment.spec
        && let Some(class) = template.spec.as_mut().and_then(|pod| pod.priority_class_name.take())
    {
        let notes = deployment.metadata.annotations.get_or_insert_default();
        notes.insert(annotations::PRIORITY_CLASS_REFUSED.to_owned(), class);
        notes.insert(annotations::TEMPLATE.to_owned(), template_hash(template));
    }
    deployment
}

/// The new pod never waits until the old one is gone: a pod on a node that does not answer stays as long as that node.
/// Two sidecars may write to one archive. But a volume is for one node at a time, so the old pod is deleted first.
fn strategy(backup: &ValidatedBackup) -> DeploymentStrategy {
    let more = i32::from(backup.volume.is_none());
    DeploymentStrategy {
        type_: Some("RollingUpdate".into()),
        rolling_update: Some(RollingUpdateDeployment {
            max_surge: Some(IntOrString::Int(more)),
            // A quota may have no room for both pods.
            max_unavailable: Some(IntOrString::Int(1)),
        }),
    }
}

/// The pod may run on the same nodes as the members. Their rules about other pods do not apply to it: with three members
/// that keep apart there may be no fourth node.
fn pod(cluster: &Effective, mode: &SidecarMode, backup: &ValidatedBackup, image: &str) -> PodSpec {
    let policy = &cluster.pod;
    let (common, account) = (common_spec(policy), backup.policy.service_account_name.clone());
    let selector = (!policy.node_selector.is_empty()).then(|| policy.node_selector.clone());
    PodSpec {
        init_containers: (!mode.copied.is_empty())
            .then(|| vec![container::copy(&cluster.name, mode, backup, image)]),
        containers: vec![container::sidecar(mode, backup, image)],
        volumes: Some(volumes::volumes(mode, backup)),
        node_selector: selector,
        tolerations: Some(with_quick_eviction(&policy.tolerations)),
        priority_class_name: policy.priority_class_name.clone(),
        affinity: Some(affinity(policy, mode.beside.clone())),
        termination_grace_period_seconds: Some(grace_seconds(mode, backup)),
        service_account_name: account.or(common.service_account_name),
        ..common
    }
}

/// The sidecar of a deleted cluster copies the final backup while its pod terminates.
fn grace_seconds(mode: &SidecarMode, backup: &ValidatedBackup) -> i64 {
    if backup.copy.is_some() { mode.grace_seconds_with_copy } else { mode.grace_seconds }
}

fn affinity(policy: &PodPolicy, beside: Option<PodAffinity>) -> Affinity {
    let theirs = policy.affinity.as_ref().and_then(|affinity| affinity.node_affinity.clone());
    Affinity {
        node_affinity: Some(on_supported_nodes(theirs)),
        pod_affinity: beside,
        ..Affinity::default()
    }
}
