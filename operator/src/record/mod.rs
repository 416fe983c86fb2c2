//! What the status of a Cluster remembers for the operator, in both forms.

pub mod corrupt_members;
pub mod downtimes;
pub mod failed_joins;
pub mod hibernation;
pub mod last_good_pods;
pub mod replacements;
pub mod restore;
pub mod rollout;

use api::resources::Cluster;
use api::resources::status::Records;

pub fn records(cluster: &Cluster) -> Option<&Records> {
    cluster.status.as_ref()?.records.as_ref()
}
