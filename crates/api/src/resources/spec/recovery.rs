//! Recovery policy: how and when the operator handles failed members.

use serde::{Deserialize, Serialize};

use crate::resources::duration::Duration;

/// How and when the operator handles failed members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct RecoveryPolicy {
    /// Applies when the data of a majority of members is gone. Automatic restores the data of a remaining member, or
    /// else the newest backup and its change log; it needs spec.backup. Manual changes nothing until you approve the
    /// recovery.
    pub quorum_loss: QuorumLossPolicy,

    /// How long a member may be down beside a healthy quorum before it is replaced, such as 90s, 5m or 1h30m. Outages add up
    /// until it has been healthy for ten minutes. An etcd that runs gets at least 15 minutes. A member whose data is gone
    /// is replaced at once.
    pub replace_after: Duration,
}

impl Default for RecoveryPolicy {
    fn default() -> Self {
        Self { quorum_loss: QuorumLossPolicy::default(), replace_after: Duration::FIVE_MINUTES }
    }
}

/// What happens when the data of a majority of members is gone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum QuorumLossPolicy {
    /// Restores the data of a remaining member, or else the newest backup and its change log. Needs spec.backup.
    #[default]
    Automatic,
    /// Nothing is changed until you approve the recovery.
    Manual,
}
