//! The `PodDisruptionBudget`: a drain evicts one member at a time and never breaks the quorum.

use api::names::objects;
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::resources::{label_selector, metadata};
use crate::spec::Effective;

/// While a cluster scales down, the budget counts the current voters and not the future ones. A cluster of one or
/// two members allows no eviction: its members move before their node is drained ([`crate::observe::placement::shared_nodes`]).
///
/// `minAvailable` must be an integer: Kubernetes knows no expected count for pods without a controller, and would
/// refuse every eviction with `maxUnavailable`.
pub fn disruption_budget(cluster: &Effective, voters: usize) -> PodDisruptionBudget {
    let all = cluster.desired.size.max(voters);
    let least = if all <= 2 { all } else { all - 1 };
    let least = i32::try_from(least).unwrap_or(i32::MAX);
    PodDisruptionBudget {
        metadata: metadata(cluster, objects::disruption_budget(&cluster.name.name)),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(least)),
            selector: Some(label_selector(cluster)),
            ..PodDisruptionBudgetSpec::default()
        }),
        status: None,
    }
}
