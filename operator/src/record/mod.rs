//! What the status of a Cluster remembers for the operator, in both forms.

pub mod corrupt_members;
pub mod hibernation;
pub mod last_good_pods;
pub mod restore;
pub mod rollout;
