//! `status.phase`.

use serde::{Deserialize, Serialize};

/// The state of a cluster in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum Phase {
    /// Has not served yet.
    Creating,
    /// Matches the spec.
    Running,
    /// Members are being added or removed because `size` says so.
    Scaling,
    /// Members are being moved to another version or image, one at a time.
    Upgrading,
    /// A member is down or being replaced; the others hold a quorum.
    Healing,
    /// No majority of members answers, but their data is not known to be gone.
    NoQuorum,
    /// The data of a majority is gone, and you have to act.
    QuorumLost,
    /// It is being restored from a backup, because the data of a majority is gone or an EtcdRestore asks for it.
    Recovering,
    /// The data of a majority is gone and there is no backup to restore. Everything is kept.
    Unrecoverable,
    /// spec.hibernated is true, and no member is running.
    Hibernated,
    /// spec.paused is true.
    Paused,
    /// You have to change something.
    Failed,
    /// A phase that a newer operator wrote. It is read, so that going back to an older operator
    /// works, and never written.
    #[serde(other)]
    #[cfg_attr(feature = "crd", schemars(skip))]
    Unknown,
}

impl Phase {
    /// The word as the API writes it, for metric labels.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Creating => "Creating",
            Self::Running => "Running",
            Self::Scaling => "Scaling",
            Self::Upgrading => "Upgrading",
            Self::Healing => "Healing",
            Self::NoQuorum => "NoQuorum",
            Self::QuorumLost => "QuorumLost",
            Self::Recovering => "Recovering",
            Self::Unrecoverable => "Unrecoverable",
            Self::Hibernated => "Hibernated",
            Self::Paused => "Paused",
            Self::Failed => "Failed",
            Self::Unknown => "Unknown",
        }
    }
}
