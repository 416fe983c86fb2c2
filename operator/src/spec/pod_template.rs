//! The part of `spec.pod` and `spec.etcd` that cannot change in a running pod, and its hash.

use std::collections::BTreeMap;

use api::resources::Cluster;
use api::resources::spec::{EtcdPolicy, PodPolicy};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// A short hash. Eight bytes are enough to distinguish the texts of one cluster.
pub fn hash(text: &str) -> String {
    let digest = Sha256::digest(text.as_bytes());
    let half = digest.first_chunk().map_or(0, |half| u64::from_be_bytes(*half));
    format!("{half:016x}")
}

/// A hash of the settings that need a new pod: everything but labels and annotations. It covers only the text of the
/// spec, so an operator with other defaults recreates no member.
pub fn template_hash(pod: &PodPolicy, etcd: &EtcdPolicy) -> String {
    hash(&serde_json::to_string(&(without_metadata(pod), etcd)).unwrap_or_default())
}

/// The pod settings without those that a running pod can take on. The annotation of `kubectl rollout restart` stays,
/// since it requests new pods, as in a Deployment.
pub fn without_metadata(pod: &PodPolicy) -> PodPolicy {
    let mut annotations = pod.annotations.clone();
    annotations.retain(|key, _| key == RESTARTED_AT);
    PodPolicy { labels: BTreeMap::new(), annotations, ..pod.clone() }
}

/// The annotation that `kubectl rollout restart` writes into a pod template.
pub const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The last good settings of pods, as in `status.provenPods`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PodTemplate {
    /// `spec.pod`, without labels and annotations.
    pub pod: PodPolicy,
    pub etcd: EtcdPolicy,
}

impl PodTemplate {
    /// Reads the settings from the status. An unreadable value counts as missing, and then new pods follow the spec.
    pub fn read(cluster: &Cluster) -> Option<Self> {
        let written = cluster.status.as_ref()?.proven_pods.clone()?;
        serde_json::from_value(written).ok()
    }

    /// The hash in the annotation of pods with these settings.
    pub fn policy(&self) -> String {
        template_hash(&self.pod, &self.etcd)
    }
}
