//! Whether Kubernetes would refuse to delete a Cluster. The annotation does nothing without the policy.

use anyhow::Result;
use api::names::annotations::DELETION_PROTECTION;
use api::names::reason::Reason;
use api::resources::{Cluster, status::Problem};
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::ResourceExt;

use super::text::Fact;
use crate::kubernetes::{Kubernetes, Unavailable};

/// The name of both objects in `deploy/deletion-protection.yaml`.
const POLICY: &str = "etcd-deletion-protection";

pub(super) enum Protection {
    Off,
    On,
    PolicyMissing,
    /// Why the policy cannot be checked.
    Unknown(String),
}

impl Protection {
    /// For those of these Clusters that ask for it.
    pub async fn read(kubernetes: &Kubernetes, clusters: &[Cluster]) -> Self {
        if !clusters.iter().any(is_asked_for) {
            return Self::Off;
        }
        Box::pin(Self::from_policy(kubernetes)).await.unwrap_or_else(|error| {
            Self::Unknown(if error.is::<Unavailable>() {
                "you may not read admission policies and their bindings".to_owned()
            } else {
                format!("{error:#}")
            })
        })
    }

    async fn from_policy(kubernetes: &Kubernetes) -> Result<Self> {
        let policies = kubernetes.api_of_all::<ValidatingAdmissionPolicy>().await?;
        let right = "get validatingadmissionpolicies";
        if kubernetes.call(right, policies.get_metadata_opt(POLICY)).await?.is_none() {
            return Ok(Self::PolicyMissing);
        }
        let bindings = kubernetes.api_of_all::<ValidatingAdmissionPolicyBinding>().await?;
        let right = "get validatingadmissionpolicybindings";
        let binding = kubernetes.call(right, bindings.get_opt(POLICY)).await?;
        let binding = binding.and_then(|it| it.spec).unwrap_or_default();
        let denies = binding.validation_actions.iter().flatten().any(|action| action == "Deny");
        Ok(if !denies || binding.policy_name.as_deref() != Some(POLICY) {
            Self::PolicyMissing
        } else if binding.match_resources.is_some() {
            Self::Unknown("its binding has matchResources, which may exclude this Cluster".into())
        } else {
            Self::On
        })
    }

    /// The value in JSON.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Off => "Off",
            Self::On => "On",
            Self::PolicyMissing => "PolicyMissing",
            Self::Unknown(_) => "Unknown",
        }
    }

    pub fn fact(&self) -> Option<Fact> {
        let text = match self {
            Self::Off => return None,
            Self::On => "protected".to_owned(),
            Self::PolicyMissing => "NOT PROTECTED; see above".to_owned(),
            Self::Unknown(why) => format!("unknown; cannot check the policy {POLICY}: {why}"),
        };
        Some(("Deletion", text))
    }

    /// `Unknown` needs no attention, or `--strict` would always fail for those with rights in only one namespace.
    pub fn problem(&self, cluster: &Cluster) -> Option<Problem> {
        let message = format!(
            "the Cluster can be deleted despite {DELETION_PROTECTION}, because the admission policy is missing or not \
             enforced; as an administrator, apply deploy/deletion-protection.yaml"
        );
        (matches!(self, Self::PolicyMissing) && is_asked_for(cluster))
            .then(|| Problem::new(Reason::DeletionUnprotected, message))
    }
}

fn is_asked_for(cluster: &Cluster) -> bool {
    cluster.annotations().get(DELETION_PROTECTION).is_some_and(|value| value != "false")
}
