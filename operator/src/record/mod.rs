//! What the status of a Cluster remembers for the operator, in both forms.

pub mod corrupt_members;
pub mod downtimes;
pub mod failed_joins;
pub mod hibernation;
pub mod last_good_pods;
pub mod replacements;
pub mod restore;
pub mod rollout;
